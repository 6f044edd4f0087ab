"""Start an existing lab again, after `hvlab down --keep`, a crash or a reboot.

Nothing here deletes data: a resume that fails stops what it started and leaves the folder.
"""

import asyncio
import contextlib
import os
from collections.abc import Callable
from pathlib import Path

from cli.errors import CliError
from cli.io.client import Client
from lab.deploy import supervisor
from lab.deploy.capacity import find_overload
from lab.deploy.differences import differences
from lab.deploy.fabrics import FABRICS
from lab.deploy.launch import Launch, Programs
from lab.deploy.leaders import leading_api
from lab.deploy.provisioning import Note, Provisioner
from lab.deploy.recovery import read_pending
from lab.deploy.winrm import remove_endpoints, start_endpoints
from lab.errors import LabError, LabExists, StartFailed, TopologyChanged, TopologyError
from lab.faults.healing import discard_faults
from lab.faults.wires import faults as network_faults
from lab.home import PROVISIONING, Home, LabRecord, already_running, find_record, locked
from lab.net.fabric.layout import COMPOSE
from lab.polling import Poll
from lab.process.interrupts import uninterrupted
from lab.process.procfs import machine_memory_bytes
from lab.topology.checks import check_machine
from lab.topology.topology import Topology, dump_topology, parse_topology

RECOVERY_TIMEOUT_S = 45.0
POLL_INTERVAL_S = 0.1
DISCARD = "delete its VMs and disks with hvlab up --fresh"


async def resume(
    topology: Topology,
    home: Home,
    fabric: str,
    note: Note,
    *,
    on_checked: Callable[[], None] = lambda: None,
) -> LabRecord:
    """Start the lab's processes that are not running, and wait for its cluster to recover.

    `on_checked` is called once all preconditions have passed.
    """
    with home.reserved(topology.name) as folder:
        record = find_record(folder)
        is_unfinished = (folder / PROVISIONING).exists()
        if is_unfinished:
            with locked(folder / PROVISIONING, wait=False) as is_free:
                if not is_free:
                    raise already_running(topology.name)
        # Without an API, the last start was interrupted, and the command lines are incomplete.
        is_live = record is not None and record.is_running() and bool(record.api)
        is_complete = record is not None and is_live and not (record.exited() or is_unfinished)
        if record is not None and is_complete and topology.winrm == bool(record.endpoints):
            raise already_running(topology.name)
        stored = _check_unchanged(topology, fabric, folder, record)
        on_checked()
        if overload := find_overload(topology, fabric):
            note(f"{topology.name}: {overload.message}")  # no refusal: its data must stay reachable
        if record is not None and is_live:
            record = await _restart_exited(record, note)
        else:
            note(f"{topology.name}: resuming the lab in {folder}")
            previous, record = record, await _start_all(topology, home, fabric, record)
            if previous is not None and previous.api not in ("", record.api):
                note(
                    f"{record.name}: its previous addresses were not free, so its API and nodes "
                    "have new ones; on loopback, clients cannot reach VMs that kept an old one"
                )
        record = await (
            start_endpoints(record, note) if topology.winrm else remove_endpoints(record)
        )
        if stored.winrm != topology.winrm:
            _store_topology(stored.with_winrm(topology.winrm), folder)
        if is_unfinished:
            await _finish_provisioning(topology, record, note)
        if pending := await _wait_for_recovery(record):
            note(
                f"{record.name}: after {RECOVERY_TIMEOUT_S:g} s, still waiting for {pending}: "
                "see hvlab status"
            )
        return record


def _check_unchanged(
    topology: Topology, fabric: str, folder: Path, record: LabRecord | None
) -> Topology:
    """Return the stored topology, if it differs from the given one in nothing but `winrm`."""
    name, path = topology.name, folder / "topology.yaml"
    try:
        stored = parse_topology(path.read_text(encoding="utf-8"), str(path))
    except (OSError, UnicodeDecodeError, TopologyError) as exc:
        raise LabExists(
            f"lab {name!r} exists, but its topology cannot be read ({exc}): copy the topology "
            f"that it was started from to {path}, or {DISCARD}"
        ) from exc
    changes = differences(stored.with_name(name).with_winrm(topology.winrm), topology)
    if record is not None and record.fabric != fabric:
        changes.append(f"the fabric was {record.fabric} and is now {fabric}")
    if changes:
        raise TopologyChanged(
            f"lab {name!r} exists with another topology ({'; '.join(changes)}): resume it "
            f"unchanged with hvlab up --name {name}, choose another --name, or {DISCARD}"
        )
    if fabric == COMPOSE or fabric not in FABRICS:
        raise LabExists(f"lab {name!r} cannot be resumed on the fabric {fabric!r}: {DISCARD}")
    return stored


def _store_topology(topology: Topology, folder: Path) -> None:
    temporary = folder / "topology.yaml.new"
    with temporary.open("w", encoding="utf-8") as file:
        file.write(dump_topology(topology))
        file.flush()
        os.fsync(file.fileno())
    temporary.replace(folder / "topology.yaml")


async def _start_all(
    topology: Topology, home: Home, fabric: str, previous: LabRecord | None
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
        return await launch.run()
    except BaseException as exc:
        with uninterrupted():
            await launch.undo()
            supervisor.release_networks(home, topology.name, fabric)
        if isinstance(exc, StartFailed):
            raise StartFailed(f"{exc} (the lab's data is kept; logs: {folder / 'logs'})") from exc
        raise


async def _restart_exited(record: LabRecord, note: Note) -> LabRecord:
    """Restart the programs that have exited. The others, and their VMs, keep running."""

    def exited() -> set[str]:
        return {program.name for program in (find_record(record.state_dir) or record).exited()}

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
    await _wait_for_recovery(record)
    api = Client(await leading_api(record))
    luns = record.san.ready["luns"] if record.sans else {}
    await Provisioner(api, topology, note, record.state_dir, luns).provision()
    (record.state_dir / PROVISIONING).unlink()


async def _wait_for_recovery(record: LabRecord) -> str:
    """Wait until the cluster runs the VMs that ran before. On timeout, return what is missing.

    A timeout is no failure: the lab may have been stopped without quorum, or with a fault. Raises
    StartFailed if a process exits meanwhile.
    """
    pending = "the coordinator"
    async for _ in Poll(RECOVERY_TIMEOUT_S, POLL_INTERVAL_S):
        for program in record.exited():
            raise StartFailed(
                f"{program.name} exited, and the rest of lab {record.name!r} is running: see "
                f"{record.log_path(program.name)}, then run hvlab up --name {record.name} again"
            )
        with contextlib.suppress(CliError, LabError):
            if not (pending := await _pending(Client(await leading_api(record)))):
                break
    return pending


async def _pending(api: Client) -> str:
    pending = await read_pending(api)
    if not pending.has_leader:
        return "a leader"
    vms = [vm["name"] for vm in pending.vms if vm["state"] != "Failed"]
    return ", ".join([*pending.nodes, *vms])
