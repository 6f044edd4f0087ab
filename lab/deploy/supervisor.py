"""Start, signal, kill, restart and stop the processes of a lab.

The launcher may exit once the lab is up. Later commands find the processes in lab.json and act only
on those whose pid and start time still match.
"""

import dataclasses
import signal
from collections.abc import Callable

from lab.containers.launch import ContainerLaunch
from lab.deploy.etcd import until_healthy
from lab.deploy.launch import Launch, Programs
from lab.errors import LabError, StartFailed
from lab.fabric.layout import COMPOSE, Fabric
from lab.fabric.registry import FABRICS
from lab.home import (
    CoordinatorRecord,
    Home,
    LabRecord,
    NodeRecord,
    Program,
    SanRecord,
    StoreRecord,
    locked,
    read_record,
    update_record,
)
from lab.process.interrupts import uninterrupted
from lab.process.procfs import (
    Process,
    boot_id,
    descendants,
    is_running,
    machine_memory_bytes,
    send_signal,
)
from lab.process.spawn import kill, spawn, terminate, wait_until_ready
from lab.topology.checks import check_machine
from lab.topology.topology import Topology

COORDINATOR = "coordinator"
PROGRAMS = Programs()
READY_TIMEOUT_S = 30.0
STOP_TIMEOUT_S = 5.0


async def start_lab(
    topology: Topology,
    home: Home,
    fabric: Fabric,
    programs: Programs = PROGRAMS,
    *,
    ready_within_s: float = READY_TIMEOUT_S,
    on_checked: Callable[[], None] = lambda: None,
) -> LabRecord:
    """Start all processes of a lab and wait until each is ready. Does not form the cluster.

    A failed or cancelled start stops what it started and leaves only the logs. `on_checked` is
    called once all preconditions have passed.
    """
    if refusal := check_machine(topology, machine_memory_bytes()):
        raise LabError(refusal)
    await _clear_stale(home, topology.name)
    with home.starting(topology.name) as folder:
        layout = fabric.allocate(topology, home)
        on_checked()
        launch: Launch | ContainerLaunch
        if fabric.name == COMPOSE:
            launch = ContainerLaunch(topology, layout, folder, ready_within_s)
        else:
            launch = Launch(topology, layout, programs, folder, fabric.name, ready_within_s)
        try:
            return await launch.run()
        except BaseException as exc:
            with uninterrupted():
                await launch.undo()
                fabric.release(home, topology.name)
            if isinstance(exc, StartFailed):
                logs = home.failed_logs(topology.name)
                raise StartFailed(f"{exc} (logs: {logs})") from exc
            raise


async def _clear_stale(home: Home, name: str) -> None:
    """Kill the leftover processes of a lab of that name whose programs have all exited."""
    record = read_record(home.folder(name))
    if record and record.boot_id == boot_id() and not record.is_running():
        await kill(record.processes)


async def stop_lab(record: LabRecord, *, timeout_s: float = STOP_TIMEOUT_S) -> None:
    """Stop every process of the lab and remove its directory. A stale lab is only removed."""
    record = read_record(record.state_dir) or record
    if record.boot_id == boot_id() and record.fabric != COMPOSE:  # the engine stops containers
        await terminate(record.processes, timeout_s)
    home = Home.containing(record)
    FABRICS[record.fabric]().release(home, record.name)
    home.remove(record.name)


def signal_node(
    record: LabRecord, node: str, sig: signal.Signals, *, whole: bool
) -> tuple[Process, ...]:
    """Send `sig` to the node's agent, and with `whole` to its descendants. Return the recipients.

    To kill a node, use `kill_node`, which also waits for it to exit.
    """
    agent = record.node(node).process
    reached = [agent] if send_signal(agent, sig) else []
    members = set(descendants(agent)) if whole else set()
    signalled: set[Process] = set()
    while new := members - signalled:  # repeat for processes that were forked meanwhile
        reached += [member for member in new if send_signal(member, sig)]
        signalled |= new
        members = set(descendants(agent))
    if not reached:
        raise LabError(f"{node} is not running: restart it first")
    return tuple(reached)


async def kill_node(record: LabRecord, node: str) -> tuple[Process, ...]:
    """SIGKILL the agent, its fork server and its workers, and wait until they exit."""
    return await _kill_program(record.node(node))


async def kill_store(record: LabRecord, name: str) -> tuple[Process, ...]:
    """SIGKILL one etcd member and wait until it exits."""
    return await _kill_program(record.store(name))


async def kill_san(record: LabRecord) -> tuple[Process, ...]:
    """SIGKILL the SAN and wait until it exits. Unflushed writes may be lost."""
    return await _kill_program(record.san)


async def kill_coordinator(record: LabRecord, name: str = COORDINATOR) -> tuple[Process, ...]:
    """SIGKILL the coordinator and wait until it exits."""
    return await _kill_program(record.coordinator(name))


async def _kill_program(
    program: NodeRecord | CoordinatorRecord | StoreRecord | SanRecord,
) -> tuple[Process, ...]:
    killed = await kill([program.process])
    if not killed:
        raise LabError(f"{program.name} is not running: there is nothing to kill")
    return killed


async def restart_node(
    record: LabRecord, node: str, *, ready_within_s: float = READY_TIMEOUT_S
) -> LabRecord:
    """Restart a stopped agent with its state directory. Return the updated lab record."""

    def note(restarted: NodeRecord) -> LabRecord:
        def change(now: LabRecord) -> LabRecord:
            nodes = tuple(restarted if one.name == node else one for one in now.nodes)
            return dataclasses.replace(now, nodes=nodes)

        return update_record(record, change)

    fresh = read_record(record.state_dir) or record
    return await _restart(fresh, fresh.node(node), note, ready_within_s)


async def restart_coordinator(
    record: LabRecord, name: str = COORDINATOR, *, ready_within_s: float = READY_TIMEOUT_S
) -> LabRecord:
    """Restart a stopped coordinator with its ports and store. Return the updated lab record."""

    def note(restarted: CoordinatorRecord) -> LabRecord:
        def change(now: LabRecord) -> LabRecord:
            records = tuple(restarted if one.name == name else one for one in now.coordinators)
            return dataclasses.replace(now, coordinators=records)

        return update_record(record, change)

    fresh = read_record(record.state_dir) or record
    return await _restart(fresh, fresh.coordinator(name), note, ready_within_s)


async def restart_store(
    record: LabRecord, name: str, *, ready_within_s: float = READY_TIMEOUT_S
) -> LabRecord:
    """Restart a stopped etcd member with its data. Return the updated lab record."""

    def note(restarted: StoreRecord) -> LabRecord:
        def change(now: LabRecord) -> LabRecord:
            records = tuple(restarted if one.name == name else one for one in now.stores)
            return dataclasses.replace(now, stores=records)

        return update_record(record, change)

    fresh = read_record(record.state_dir) or record
    return await _restart(fresh, fresh.store(name), note, ready_within_s)


async def restart_san(record: LabRecord, *, ready_within_s: float = READY_TIMEOUT_S) -> LabRecord:
    """Restart a stopped SAN with its ports and LUNs. Return the updated lab record."""

    def note(restarted: SanRecord) -> LabRecord:
        return update_record(record, lambda now: dataclasses.replace(now, sans=(restarted,)))

    fresh = read_record(record.state_dir) or record
    return await _restart(fresh, fresh.san, note, ready_within_s)


async def _restart(
    record: LabRecord, old: Program, note: Callable[[Program], LabRecord], within_s: float
) -> LabRecord:
    """Restart a program that has exited, after killing any of its remaining descendants."""
    with locked(record.state_dir / f"{old.name}.lock", wait=False) as acquired:
        if not acquired:
            raise LabError(f"{old.name} is being restarted by another command: wait for it")
        if is_running(old.process):
            raise LabError(
                f"{old.name} is still running as pid {old.pid}: kill it before a restart"
            )
        await kill([old.process])  # workers exit with their agent; make sure of it
        log, is_ours = record.log_path(old.name), not isinstance(old, StoreRecord)
        started = spawn(old.name, old.argv, log, reports_ready=is_ours, namespace=old.namespace)
        process = started.process
        restarted = dataclasses.replace(old, pid=process.pid, start_time=process.start_time)
        try:
            if isinstance(restarted, StoreRecord):
                known = note(restarted)
                await until_healthy(restarted.url, within_s, process, log)
                return known
            restarted = dataclasses.replace(restarted, ready={})
            note(restarted)
            return note(
                dataclasses.replace(restarted, ready=await wait_until_ready(started, within_s))
            )
        except BaseException:
            await kill([process])
            raise
