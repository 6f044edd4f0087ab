"""Status data of VMs."""

from collections.abc import Sequence
from ipaddress import IPv4Address
from typing import NamedTuple

from coordinator.drives import firmware, slots
from coordinator.groups import dynamic_memory, releases
from coordinator.status import checkpoints, disk_io
from coordinator.status.adapters import adapters_data
from coordinator.status.checkpoint_files import checkpoint_files
from coordinator.status.nodes import processor_data
from coordinator.status.storage import storage_move, transfer, vm_disks
from coordinator.storage.vm import critical_error, requirements, usage
from coordinator.storage.vm.memory import saves_on_stop
from coordinator.store import ids
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from coordinator.vms import load
from coordinator.vms.groups import configuration_state, vm_state
from protocol.api.fields import typed_settings
from protocol.api.settings import VmSettings
from protocol.api.vms import StoredVm, Vm, VmDisk, VmDrive
from protocol.checkpoints.jobs import JobKind
from protocol.guest_ports import SERVICE_WORKLOAD_FORWARDS, FindHolder, avoid_host_ports, endpoints
from protocol.messages.power import NO_CONTACT, GuestHeartbeat, GuestReport
from protocol.names import Hold, ResourceState
from protocol.vm_files import local_node
from protocol.vm_settings.drives import HardDrive
from protocol.vm_settings.table import GENERATED_SPEC_SETTINGS, spec_values
from protocol.vm_switch import shown_addresses
from protocol.workload import format_workload

CHECKPOINT_PAUSE = "its checkpoint is being taken"
CHECKPOINT_PAUSE_SHOWN_S = 3.0
"""Every checkpoint pauses its guest. A VM is shown as paused only if that takes this long."""


class VmActivity(NamedTuple):
    """What a VM is doing, from its row and its owner's latest report."""

    state: ResourceState
    steps: int | None
    dirty_bytes_per_s: float | None
    running: bool | None = False
    """None if the VM may run, but this coordinator has no current report of it."""

    holds: Hold = Hold.NONE
    guest: GuestReport | None = None
    pause_reason: str = ""
    is_critical: bool = False
    """The guest stands still because its disk fails, or because a post-copy's pages do not come."""


def vm_activity(state: CoreState, row: VmRow) -> VmActivity:
    owner = state.agents.by_incarnation(row.owner, row.owner_incarnation)
    report = None if owner is None else owner.vms.get(row.name)
    shown = vm_state(state, row)
    steps = state.guest_steps(row)
    if report is None or report.epoch != row.epoch or shown is ResourceState.UNKNOWN:
        if row.live:
            return VmActivity(shown, steps, dirty_bytes_per_s=None, running=None)
        return VmActivity(shown, steps, dirty_bytes_per_s=0.0)
    reports_rate = row.spec.guest is None  # a Linux guest's writes are tracked only on request
    lost = report.lost_volume and f"node {row.owner} cannot reach {report.lost_volume}"
    source = report.awaited_source
    waits = source and f"its guest waits for memory pages from node {source}"
    is_held = Hold.OPERATOR in report.holds and _has_slow_checkpoint(state, row)
    reason = lost or report.disk_full or waits or (CHECKPOINT_PAUSE if is_held else "")
    return VmActivity(
        state=shown,
        steps=steps,
        dirty_bytes_per_s=report.dirty_bytes_per_s if reports_rate else None,
        running=report.running and not waits,
        holds=report.holds,
        guest=report.guest,
        pause_reason=reason,
        is_critical=Hold.FAULT in report.holds or bool(waits),
    )


def _has_slow_checkpoint(state: CoreState, row: VmRow) -> bool:
    job = row.checkpoints.job
    if job is None or job.kind is not JobKind.CREATE:
        return False
    return state.wall - job.subject.created_at > CHECKPOINT_PAUSE_SHOWN_S


def vm_data(
    state: CoreState, row: VmRow, stored: StoredVm, find_holder: FindHolder | None = None
) -> Vm:
    """Return all fields of a VM. `stored` is the result of `stored_fields`."""
    now = vm_activity(state, row)
    power_state = _power_state(state, row, now)
    contact, report = _guest_contact(row, power_state, now.guest)
    exchanged = report if row.settings.data_exchange_service else NO_CONTACT
    started_at = row.started_at if row.live else None
    owner = state.agents.by_incarnation(row.owner, row.owner_incarnation)
    is_unreachable = row.live and (owner is None or state.is_mirror)
    is_known = now.state is not ResourceState.UNKNOWN and not is_unreachable
    return {
        # The first fields have a fixed order, so some of `stored` are named here too.
        "name": stored["name"],
        "state": now.state.value,
        "node": stored["node"],
        "epoch": stored["epoch"],
        "memory_bytes": stored["memory_bytes"],
        "workload": stored["workload"],
        "steps": now.steps,
        "dirty_bytes_per_s": now.dirty_bytes_per_s,
        **stored,
        "ports": _moved_ports(row, stored, find_holder) or stored["ports"],
        "power_state": power_state,
        "ready": _readiness(state, row, now.state),
        "listening": _listening(state, row, now),
        "guest_contact": contact,
        "heartbeat": contact if row.settings.heartbeat_service else contact and "Disabled",
        "guest_name": exchanged.name or None,
        "guest_addresses": shown_addresses(exchanged.addresses, row.spec.address),
        "uptime_s": None if started_at is None else max(0.0, state.steady - started_at),
        "reason": f"Paused because {now.pause_reason}" if now.pause_reason else stored["reason"],
        "running": now.running,
        "busy_processors": load.busy_processors(state, row) if is_known else None,
        "sent_bytes_per_s": load.sent_bytes_per_s(state, row) if is_known else None,
        "disk_io": disk_io.of_vm(state, row),
        "pause_reasons": [hold.name for hold in now.holds if hold.name],
        "storage_move": storage_move(state, row),
        "transfer": transfer(state, row),
    }


def stored_fields(state: CoreState, row: VmRow) -> StoredVm:
    guest = row.spec.guest
    disks = vm_disks(state, row)
    has_demand = row.live and row.spec.follows_demand
    tree = row.checkpoints.tree
    parent = tree.find(tree.current)
    job = row.checkpoints.job
    program = row.spec.program
    processor = row.spec.processor if row.live else None
    has_memory = row.live or row.spec.saved is not None
    return {
        "name": row.name,
        "node": row.owner,
        "epoch": row.epoch,
        "memory_bytes": row.spec.memory_bytes,
        "workload": format_workload(row.spec.workload),
        "folder": row.folder,
        "path": usage.full_path_on(state, row.spec.home, row.folder),
        "disks": disks,
        "drives": _drives(row, disks),
        "boot_devices": firmware.boot_devices(row.spec, row.settings),
        "guest": "synthetic" if guest is None else "linux",
        "kernel": None if guest is None else guest.kernel or None,
        "initrd": None if guest is None else guest.initrd or None,
        "append": None if guest is None else guest.append or None,
        "disk_image": None if guest is None else guest.disk_image or None,
        "container_image": None if program is None else program.image,
        "command": None if program is None else list(program.arguments),
        "cap_add": [] if program is None else list(program.cap_add),
        "files": {file.path: file.digest() for file in row.spec.program_files},
        "boot": None if guest is None else guest.boot or None,
        "accelerator": row.spec.accelerator if guest and has_memory else None,
        "clustered": row.clustered,
        "highly_available": row.clustered and not requirements.is_local(state, row.spec),
        "created_at": row.created_at,
        **_settings(state, row),
        "home": row.spec.home,
        "compatible": row.spec.compatible,
        "processor": None if processor is None else processor_data(processor),
        "switch": row.spec.switch,
        "address": row.spec.address,
        "adapters": adapters_data(row.spec),
        "proxied": bool(row.spec.address) and IPv4Address(row.spec.address).is_loopback,
        "ports": endpoints(row.spec.address, row.spec.forwards)
        if guest and row.spec.address
        else {},
        "shared_storage": bool(row.spec.home) and local_node(row.spec) is None,
        "fill": row.spec.fill.value,
        "seed": row.spec.seed,
        "wish": "on" if row.on else "off",
        "attempt": row.attempt,
        "reason": row.failed or row.waiting,
        "memory_assigned_bytes": row.counted_bytes if row.live else 0,
        "memory_demand_bytes": _memory_demand_bytes(row),
        "memory_status": dynamic_memory.status(row) if has_demand else "",
        "saved": row.spec.saved is not None,
        "paused": row.paused,
        "shutdown_failure": row.shutdown_failure,
        "has_integration_services": guest is None or guest.has_services,
        "guid": ids.vm_guid(state.cache, row),
        "checkpoint_count": len(tree.checkpoints),
        "parent_checkpoint_id": checkpoints.guid_or_none(state, row, tree.current),
        "parent_checkpoint_name": None if parent is None else parent.name,
        "checkpoint_job": None if job is None else job.kind.value,
        "checkpoint_files": checkpoint_files(state, row),
        "configuration_state": configuration_state(state, row).value,
    }


def _memory_demand_bytes(row: VmRow) -> int | None:
    if not row.live:
        return 0
    return dynamic_memory.demand_bytes(row) if row.spec.follows_demand else None


def _settings(state: CoreState, row: VmRow) -> VmSettings:
    values = row.settings.values() | spec_values(row.spec, GENERATED_SPEC_SETTINGS)
    settings = typed_settings(VmSettings, values)
    settings["version"] = releases.version_of(state, row.settings)
    settings["critical_error_action"] = critical_error.action_of(state, row)
    return settings


def _readiness(state: CoreState, row: VmRow, shown: ResourceState) -> bool | None:
    if shown is not ResourceState.ONLINE:
        return None if shown is ResourceState.UNKNOWN else False
    if state.agents.by_incarnation(row.owner, row.owner_incarnation) is None:
        return None  # its node may have died a moment ago
    return True if row.spec.guest is None else row.is_ready


def _moved_ports(row: VmRow, stored: StoredVm, find_holder: FindHolder | None) -> dict[str, str]:
    """Return all of a VM's endpoints, if a server of the host has displaced one."""
    if find_holder is None or not stored["proxied"]:
        return {}
    usual = row.spec.forwards if row.spec.guest else SERVICE_WORKLOAD_FORWARDS
    placed = avoid_host_ports(row.spec.address, usual.values(), find_holder)
    by_name = dict(zip(usual, placed, strict=True))
    return {} if by_name == usual else endpoints(row.spec.address, by_name)


def _listening(state: CoreState, row: VmRow, now: VmActivity) -> list[str]:
    report = now.guest
    if report is None or report.heartbeat is not GuestHeartbeat.OK or not row.spec.address:
        return []
    if now.state is not ResourceState.ONLINE:
        return []
    if report.is_ready and not _readiness(state, row, now.state):
        return []  # whoever has waited for a port must find the VM ready
    if report.ports is None:  # a guest of 0.7.0 says only whether all listen
        return list(row.spec.forwards) if report.is_ready else []
    return [name for name, port in row.spec.forwards.items() if port.guest in report.ports]


def _guest_contact(
    row: VmRow, power_state: str, report: GuestReport | None
) -> tuple[str | None, GuestReport]:
    """Return the state of the guest's heartbeat, and its report. A synthetic one's is implied."""
    if power_state in ("Off", "Saved"):
        return None, NO_CONTACT
    if row.spec.guest is None and power_state != "Starting":
        report = GuestReport(GuestHeartbeat.OK, row.name, tuple(filter(None, [row.spec.address])))
    report = report or NO_CONTACT
    if power_state == "Unknown":
        return GuestHeartbeat.LOST.value, report
    return "Paused" if power_state.startswith("Paused") else report.heartbeat.value, report


def _power_state(state: CoreState, row: VmRow, now: VmActivity) -> str:
    """Return the VM's state in Hyper-V's terms. The pause of a live migration is not shown."""
    shown, holds = now.state, now.holds
    match shown:
        case ResourceState.UNKNOWN:
            return "Unknown"
        case ResourceState.OFFLINE_PENDING:
            return "Saving" if saves_on_stop(row, state.cache.group(row.name)) else "Stopping"
        case ResourceState.OFFLINE | ResourceState.FAILED:
            return "Off" if row.spec.saved is None else "Saved"
        case _ if now.is_critical:
            return "PausedCritical"
        case _ if Hold.LEASE in holds or now.pause_reason == CHECKPOINT_PAUSE:
            return "Paused"
        case _ if row.paused:
            return "Pausing" if now.running else "Paused"
        case _ if Hold.SUSPEND in holds:
            return "Resuming"
        case _:
            return "Running" if shown is ResourceState.ONLINE else "Starting"


def _drives(vm: VmRow, disks: Sequence[VmDisk]) -> list[VmDrive]:
    pairs = zip(slots.hard_drives(vm.spec, vm.settings), disks, strict=True)
    drives = [_drive(drive, disk["full_path"], disk["number"]) for drive, disk in pairs]
    drives += [_drive(HardDrive(dvd.slot), dvd.iso, None) for dvd in vm.spec.dvds]
    return drives


def _drive(drive: HardDrive, path: str, number: int | None) -> VmDrive:
    return {
        "kind": "dvd" if number is None else "disk",
        "slot": str(drive.slot),
        "controller_type": drive.slot.bus.value,
        "controller_number": drive.slot.controller,
        "controller_location": drive.slot.location,
        "path": path or None,
        "disk": number,
        "minimum_iops": drive.minimum_iops,
        "maximum_iops": drive.maximum_iops,
        "qos_policy_id": drive.qos_policy_id,
        "persistent_reservations": drive.persistent_reservations,
    }
