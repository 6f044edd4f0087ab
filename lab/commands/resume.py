"""Start an existing lab again, after `hvlab down --keep`, a crash or a reboot, and apply the
changes of its topology.

Nothing here deletes data: a resume that fails stops what it started and leaves the folder.
"""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from cli.errors import Inconclusive
from cli.io.client import Client
from lab.common.errors import (
    LabError,
    LabExists,
    LabRunning,
    StartFailed,
    TopologyChanged,
    TopologyError,
)
from lab.deploy import in_use, supervisor
from lab.deploy.applied import (
    Applied,
    describe_problems,
    read_applied,
    replace_topology,
    write_applied,
    write_held_back,
)
from lab.deploy.capacity import find_overload
from lab.deploy.cluster_comparison import find_remedy, has_command
from lab.deploy.fabrics import FABRICS
from lab.deploy.kept_vms import resume_vms
from lab.deploy.launch import Launch, Programs, create_drive_files
from lab.deploy.leaders import leading_api
from lab.deploy.program_sources import find_changed_sources, has_programs, read_files
from lab.deploy.provisioning import Note, Provisioner
from lab.deploy.remedy import ONLY_NEW_LAB, Remedy
from lab.deploy.settling import api_of, reporting_waits, until_settled
from lab.deploy.winrm import remove_endpoints, start_endpoints
from lab.faults import witness_folders
from lab.faults.active import ActiveFaults
from lab.faults.healing import discard_faults
from lab.faults.recovery import has_fault_in_force, killed_by_faults
from lab.faults.wires import faults as network_faults
from lab.net.fabric.layout import COMPOSE
from lab.process.home import (
    PROVISIONING,
    RESUME_LIST,
    Home,
    LabRecord,
    already_running,
    find_record,
    locked,
    witness_path,
    write_record,
)
from lab.process.interrupts import uninterrupted
from lab.process.procfs import machine_memory_bytes
from lab.topology.changes import Change, Kind, compare, settings_of
from lab.topology.checks import check_machine
from lab.topology.san import witness_lun
from lab.topology.topology import VM_FILE_KEYS, Topology, dump_topology, parse_topology
from lab.topology.unemulated import require_emulated
from protocol.advice import advise
from protocol.io.atomic_file import replace_file
from protocol.io.os_errors import in_words
from protocol.vm_settings.drives import is_windows_path

STORAGE_WAIT_S = 10.0
LEADER_WAIT_S = 30.0
BLOCKED_VM_WAIT_S = 45.0
"""After a cold start, VMs wait for their preferred owners, their start delays and each other."""

DISCARD = "delete its VMs and disks with hvlab up --fresh"
AGAIN = "hvlab up with the file"


async def resume(
    topology: Topology,
    home: Home,
    fabric: str,
    note: Note,
    *,
    on_checked: Callable[[], None] = lambda: None,
    on_applied: Callable[[Sequence[Change]], None] = lambda _changes: None,
) -> LabRecord:
    """Start the lab's processes that are not running, and wait for its cluster to recover.

    `on_checked` is called once all preconditions have passed, unless there is nothing to do. If the
    programs cannot follow the topology, nothing is changed. `not_applied` then says why, and
    otherwise has what the cluster has refused.
    """
    with home.reserved(topology.name) as folder:
        record = find_record(folder)
        is_unfinished = (folder / PROVISIONING).exists()
        if is_unfinished:
            with locked(folder / PROVISIONING, wait=False) as is_free:
                if not is_free:
                    raise already_running(topology.name)
        if record is not None:
            record.check_release()
        # Without an API, the last start was interrupted, and the command lines are incomplete.
        is_live = record is not None and record.is_running() and bool(record.api)
        is_complete = record is not None and is_live and not (record.exited() or is_unfinished)
        stored = _read_topology(topology.name, folder)
        if stored.relay and "relay" not in topology.model_fields_set:
            topology = topology.with_relay()  # it was started with --relay
        changes = compare(settings_of(stored.with_winrm(topology.winrm)), settings_of(topology))
        applied = read_applied(folder)
        has_saved_vms = (folder / RESUME_LIST).exists()
        is_unchanged = is_complete and not changes and applied is None and not has_saved_vms
        if record is not None and is_unchanged:
            is_unchanged = not await _has_changed_sources(record, topology)
        refusal = LabRunning if is_complete else TopologyChanged
        if reason := _find_other_start(topology.name, changes, fabric, record, is_unfinished):
            raise refusal(reason)
        if record is not None and is_unchanged and topology.winrm == bool(record.endpoints):
            write_held_back(folder, ())
            note(f"{record.name}: nothing to change")
            return record
        if fabric == COMPOSE or fabric not in FABRICS:
            raise LabExists(
                f"lab {topology.name!r} cannot be resumed on the fabric {fabric!r}: {DISCARD}"
            )
        if changes:
            _check_additions(stored, topology, fabric)
        _require_parts(folder, stored, is_live=is_live)
        if record is not None and is_live:
            problems = await _compare_running(record, stored, topology, changes)
        else:
            problems = await _compare_stopped(home, fabric, stored, topology, changes)
        write_held_back(folder, problems)
        if problems:
            raise refusal(_describe_refusal(topology.name, problems))
        on_checked()
        if overload := find_overload(topology, fabric):
            note(f"{topology.name}: {overload.message}")  # no refusal: its data must stay reachable
        if changes:
            _store_changes(folder, stored, topology)
        if record is not None and is_live:
            record = await _restart_exited(record, note)
            left_over = compare(applied.settings, settings_of(topology)) if applied else []
            if any(change.kind in (Kind.LINK, Kind.NODE) for change in changes + left_over):
                from lab.commands.running_changes import update_programs

                record = await update_programs(record, topology, note)
        else:
            note(f"{topology.name}: resuming the lab in {folder}")
            previous = record
            try:
                record = await _start_all(topology, home, fabric, previous)
            except LabError:
                if changes:  # they may be the cause, and the lab must still start without them
                    _store_topology(stored, folder)
                    write_applied(folder, applied)
                raise
            if previous is not None and previous.api not in ("", record.api):
                note(
                    f"{record.name}: its previous addresses were not free, so its API and nodes "
                    "have new ones; on loopback, clients cannot reach VMs that kept an old one"
                )
        in_use.mark_existing(folder, in_use.parts_of_lab(folder, topology))
        record = await (
            start_endpoints(record, note) if topology.winrm else remove_endpoints(record)
        )
        if stored.winrm != topology.winrm:
            _store_topology(topology, folder)
        nodes = [node.name for node in record.nodes]
        async with reporting_waits(
            api_of(record), nodes, lambda message: note(f"{topology.name}: {message}")
        ):
            await _recover_and_apply(topology, record, note, on_applied, is_unfinished)
        return record


async def _recover_and_apply(
    topology: Topology,
    record: LabRecord,
    note: Note,
    on_applied: Callable[[Sequence[Change]], None],
    is_unfinished: bool,
) -> None:
    folder = record.state_dir
    if is_unfinished:
        await _finish_provisioning(topology, record, note)
    unsettled: Inconclusive | None = None
    try:
        if (folder / RESUME_LIST).exists():
            await _wait_for_recovery(record, blocked_vm_wait_s=0.0)
            api = api_of(record, timeout_s=LEADER_WAIT_S)
            await resume_vms(api, folder, lambda message: note(f"{record.name}: {message}"))
        await _wait_for_recovery(record, note)
    except Inconclusive as error:
        unsettled = error  # the changes may be the remedy, so they are tried all the same
    applied = read_applied(folder)
    if applied is None and await _has_changed_sources(record, topology):
        applied = Applied(settings_of(topology))
    if applied is not None:
        on_applied(await _apply_changes(topology, record, applied, note))
    if is_unfinished or applied is not None:  # nodes may have joined
        in_use.mark_existing(folder, in_use.parts_of_lab(folder, topology))
    if applied is not None:
        await _wait_for_recovery(record, blocked_vm_wait_s=0.0)
    elif unsettled is not None:
        raise unsettled


async def _has_changed_sources(record: LabRecord, topology: Topology) -> bool:
    if has_programs(topology):
        with contextlib.suppress(LabError):  # there is no leader, or no cluster
            return bool(await find_changed_sources(Client(await leading_api(record)), topology))
    return False


def _require_parts(folder: Path, stored: Topology, *, is_live: bool) -> None:
    parts = in_use.parts_of_lab(folder, stored)
    in_use.mark_earlier_lab(folder, parts)
    if is_live or parts.get(in_use.WITNESS) in witness_folders.offline(folder):
        parts.pop(in_use.WITNESS, None)  # no empty one takes its place
    in_use.require_parts(folder, parts)


def _read_topology(name: str, folder: Path) -> Topology:
    path = folder / "topology.yaml"
    try:
        return parse_topology(path.read_text(encoding="utf-8"), str(path)).with_name(name)
    except (OSError, UnicodeDecodeError, TopologyError) as exc:
        raise LabExists(
            f"lab {name!r} exists, but its topology cannot be read ({in_words(exc)}): copy the "
            f"topology that it was started from to {path}, or {DISCARD}"
        ) from exc


def _find_other_start(
    name: str, changes: Sequence[Change], fabric: str, record: LabRecord | None, is_unfinished: bool
) -> str:
    """Return a refusal if the lab must be started as it was before, or else ""."""
    if record is not None and record.fabric != fabric:
        return (
            f"lab {name!r} exists, but the fabric was {record.fabric} and is now {fabric}: choose "
            f"another --name, or keep the lab as it is with {advise('up --name', name)}"
        )
    if changes and is_unfinished:
        return (
            f"the first start of lab {name!r} was interrupted: before you change its topology, "
            f"finish that with {advise('up --name', name)}, or {DISCARD}"
        )
    return ""


def _describe_refusal(name: str, problems: Sequence[str]) -> str:
    return (
        f"lab {name!r} exists, and cannot follow some changes, so nothing was changed. Choose "
        f"another --name, keep the lab as it is with {advise('up --name', name)}, or resolve "
        "these:"
    ) + "".join(f"\n  {problem}" for problem in problems)


async def _find_lacking(
    record: LabRecord, topology: Topology, changes: Sequence[Change]
) -> list[tuple[Change, Remedy]]:
    """Return the changes that no command has made."""
    api = Client(",".join(coordinator.api for coordinator in record.coordinators))
    lab = Provisioner(api, topology, lambda _message: None, record.state_dir, _luns(record))
    remedies = [(change, await find_remedy(lab, change)) for change in changes]
    return [(change, remedy) for change, remedy in remedies if remedy is not None]


async def _compare_running(
    record: LabRecord, stored: Topology, topology: Topology, changes: Sequence[Change]
) -> list[str]:
    """Return what keeps a running lab from taking the changes."""
    if not changes:
        return []
    from lab.commands.running_changes import reason_to_stop

    fixed = [change for change in changes if change.kind is Kind.FIXED]
    if lacking := await _find_lacking(record, topology, fixed):
        return describe_problems((change, remedy.describe(AGAIN)) for change, remedy in lacking)
    at_start = [change for change in changes if change.kind is Kind.START]
    lacking = await _find_lacking(record, topology, at_start)
    if reason := reason_to_stop(record, stored, topology, [change for change, _ in lacking]):
        return [
            f"{reason}: the lab must be stopped for this. Run "
            f"{advise('down --keep --name', record.name)}, which keeps its VMs and disks, and "
            f"then {AGAIN}"
        ]
    return []


async def _compare_stopped(
    home: Home, fabric: str, stored: Topology, topology: Topology, changes: Sequence[Change]
) -> list[str]:
    """Return what keeps a stopped lab from taking the changes. It stays stopped."""
    fixed = [change for change in changes if change.kind is Kind.FIXED]
    lacking = [(change, ONLY_NEW_LAB) for change in fixed if not has_command(change)]
    if fixed and not lacking:
        previous = find_record(home.folder(stored.name))
        record = await _start_all(stored, home, fabric, previous, with_nodes=False)
        try:
            lacking = await _find_lacking(record, topology, fixed)
        finally:
            with uninterrupted():
                await supervisor.stop_lab(record, keep=True)
                write_record(previous or record)
    problems = describe_problems((change, remedy.describe(AGAIN)) for change, remedy in lacking)
    if any(remedy.commands for _, remedy in lacking):
        problems.append(
            f"those commands need the lab: first run {advise('up --name', stored.name)}"
        )
    return problems


def _check_additions(stored: Topology, topology: Topology, fabric: str) -> None:
    """Raise LabError for the mistakes that depend on this machine or on the fabric."""
    require_emulated(topology, fabric, stored)
    if refusal := check_machine(topology, machine_memory_bytes()):
        raise LabError(refusal)
    overload = find_overload(topology, fabric)
    if overload is not None and overload.is_fatal and len(topology.nodes) > len(stored.nodes):
        raise LabError(overload.message)
    for name, vm in topology.vms.items():
        if vm.files and (name not in stored.vms or vm.files != stored.vms[name].files):
            read_files(name, vm.files)
    for name in topology.vms.keys() - stored.vms.keys():
        for key in VM_FILE_KEYS:
            file = getattr(topology.vms[name], key)
            if file and not is_windows_path(file) and not Path(file).exists():
                raise TopologyError(f"vms.{name}.{key}: file not found: {file}")


def _store_changes(folder: Path, stored: Topology, topology: Topology) -> None:
    create_drive_files(folder, topology, stored)
    witness = topology.quorum.witness
    if witness is not None and witness != stored.quorum.witness and witness_lun(topology) is None:
        witness_path(folder, witness.name).mkdir(0o700, parents=True, exist_ok=True)
    replace_topology(folder, topology)


def _store_topology(topology: Topology, folder: Path) -> None:
    replace_file(folder / "topology.yaml", dump_topology(topology))


async def _apply_changes(
    topology: Topology, record: LabRecord, applied: Applied, note: Note
) -> list[Change]:
    from lab.deploy.applying import Applier  # deferred: an unchanged lab does without it

    applied.settings["name"] = topology.name  # a lab's folder can be renamed
    provisioner = await _provisioner(topology, record, note)
    save = partial(write_applied, record.state_dir)
    return await Applier(provisioner, applied, save, advise("up --name", record.name)).apply()


async def _provisioner(topology: Topology, record: LabRecord, note: Note) -> Provisioner:
    api = Client(await leading_api(record))
    return Provisioner(api, topology, note, record.state_dir, _luns(record))


def _luns(record: LabRecord) -> dict[str, str]:
    return dict(record.san.ready["luns"]) if record.sans else {}


async def _start_all(
    topology: Topology,
    home: Home,
    fabric: str,
    previous: LabRecord | None,
    *,
    with_nodes: bool = True,
) -> LabRecord:
    """Start every process on new networks.

    The command lines are built anew, because the installation may have changed or moved.
    """
    if refusal := check_machine(topology, machine_memory_bytes()):
        raise LabError(refusal)
    folder = home.folder(topology.name)
    if previous is not None:
        await supervisor.stop_lab(previous, keep=True)  # whatever outlived the programs
    home.make_private_dir(folder / "logs")
    discard_faults(folder)
    (folder / "relay.sock").unlink(missing_ok=True)
    layout = FABRICS[fabric]().allocate(topology, home)
    launch = Launch(
        topology, layout, Programs(), folder, fabric, supervisor.READY_TIMEOUT_S, previous
    )
    try:
        return await launch.run(with_nodes=with_nodes)
    except BaseException as exc:
        with uninterrupted():
            await launch.undo()
            supervisor.release_networks(home, topology.name, fabric)
        if isinstance(exc, StartFailed):
            raise StartFailed(
                f"{in_words(exc)} (the lab's data is kept; logs: {folder / 'logs'})"
            ) from exc
        raise


async def _restart_exited(record: LabRecord, note: Note) -> LabRecord:
    """Restart the programs that have exited, unless a fault has killed them.

    The others, and their VMs, keep running.
    """
    killed = killed_by_faults(ActiveFaults(record).stored())
    held_down = {each.name: killed[each.name] for each in record.exited() if each.name in killed}
    for name, fault in sorted(held_down.items()):
        heal = advise("fault heal --id", str(fault.id))
        note(f"{record.name}: {name} stays down because of the fault {fault}: end it with {heal}")

    def exited() -> set[str]:
        programs = (find_record(record.state_dir) or record).exited()
        return {program.name for program in programs} - held_down.keys()

    if names := exited():
        note(f"{record.name}: restarting {', '.join(sorted(names))}")
    if any(relay.name in exited() for relay in record.relays):
        network_faults.reapply(await supervisor.restart_relay(record))
    # Together, because an etcd member is ready only once a majority runs.
    stores = [supervisor.restart_store(record, s.name) for s in record.stores if s.name in exited()]
    for result in await asyncio.gather(*stores, return_exceptions=True):
        if isinstance(result, BaseException):
            raise result
    if any(san.name in exited() for san in record.sans):
        await supervisor.restart_san(record)
    for coordinator in record.coordinators:
        if coordinator.name in exited():
            await supervisor.restart_coordinator(record, coordinator.name)
    for node in record.nodes:
        if node.name in exited():
            await supervisor.restart_node(record, node.name)
    return find_record(record.state_dir) or record


async def _finish_provisioning(topology: Topology, record: LabRecord, note: Note) -> None:
    """Create the parts of the topology that an interrupted first start did not."""
    with contextlib.suppress(Inconclusive):  # what is missing may be among those parts
        await _wait_for_recovery(record)
    provisioner = await _provisioner(topology, record, note)
    await provisioner.provision()
    (record.state_dir / PROVISIONING).unlink()


async def _wait_for_recovery(
    record: LabRecord,
    note: Note = lambda _message: None,
    blocked_vm_wait_s: float = BLOCKED_VM_WAIT_S,
) -> None:
    """Wait until the cluster has settled, unless the lab has kept running with a fault.

    Raises Inconclusive if it does not, and StartFailed if a process exits meanwhile.
    """

    def can_settle() -> bool:
        held_down = killed_by_faults(ActiveFaults(record).stored())
        exited = record.exited()
        for program in (program for program in exited if program.name not in held_down):
            raise StartFailed(
                f"{program.name} exited, and the rest of lab {record.name!r} is running: see "
                f"{record.log_path(program.name)}, then run {advise('up --name', record.name)} "
                "again"
            )
        return not exited and not has_fault_in_force(record)

    await until_settled(
        api_of(record),
        f"lab {record.name!r} is running",
        lambda message: note(f"{record.name}: {message}"),
        nodes=[node.name for node in record.nodes],
        is_expected=can_settle,
        blocked_vm_wait_s=blocked_vm_wait_s,
        storage_wait_s=STORAGE_WAIT_S,
    )
