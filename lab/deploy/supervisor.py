"""Start, signal, kill, restart and stop the processes of a lab.

The launcher may exit once the lab is up. Later commands find the processes in lab.json and act only
on those whose pid and start time still match.
"""

import contextlib
import dataclasses
import os
import shutil
import signal
from collections.abc import Callable, Collection
from pathlib import Path
from typing import TYPE_CHECKING

from lab.common.errors import LabError, StartFailed
from lab.common.polling import Poll
from lab.deploy import in_use
from lab.deploy.clock_control import create_clock, open_clock
from lab.deploy.console_record import running_console
from lab.deploy.etcd import until_healthy
from lab.deploy.fabrics import FABRICS
from lab.deploy.winrm import restart_endpoint, start_endpoints
from lab.net.fabric.client_registry import kill_orphaned_programs
from lab.net.fabric.layout import COMPOSE, Fabric
from lab.net.fabric.switch_config import running_switch
from lab.process.home import (
    CoordinatorRecord,
    Home,
    LabRecord,
    NodeRecord,
    Program,
    ProgramRecord,
    RelayRecord,
    SanRecord,
    StoreRecord,
    find_record,
    locked,
    update_record,
)
from lab.process.interrupts import uninterrupted
from lab.process.namespaces import list_namespaces
from lab.process.procfs import (
    Process,
    boot_id,
    descendants,
    is_running,
    machine_memory_bytes,
    send_signal,
)
from lab.process.spawn import kill, spawn, terminate, wait_until_ready
from protocol.advice import advise
from protocol.io.os_errors import in_words

if TYPE_CHECKING:
    from lab.deploy.launch import Programs
    from lab.topology.topology import Topology

COORDINATOR = "coordinator"
READY_TIMEOUT_S = 30.0
STOP_TIMEOUT_S = 5.0


async def start_lab(
    topology: "Topology",
    home: Home,
    fabric: Fabric,
    programs: "Programs | None" = None,
    *,
    ready_within_s: float = READY_TIMEOUT_S,
    on_checked: Callable[[], None] = lambda: None,
) -> LabRecord:
    """Start all processes of a new lab and wait until each is ready. Does not form the cluster.

    A failed or cancelled start stops what it started and leaves only the logs. `on_checked` is
    called once all preconditions have passed.
    """
    # Deferred: the topology's models are slow to import, and the other functions do without them.
    from lab.deploy.launch import Launch, Programs
    from lab.topology.checks import check_machine
    from lab.topology.unemulated import require_emulated

    programs = programs or Programs()
    topology = topology.with_accelerator_of(os.environ)
    require_emulated(topology, fabric.name)
    if refusal := check_machine(topology, machine_memory_bytes()):
        raise LabError(refusal)
    with home.starting(topology.name) as folder:
        layout = fabric.allocate(topology, home)
        on_checked()
        launch = Launch(topology, layout, programs, folder, fabric.name, ready_within_s)
        try:
            record = await launch.run()
            return await start_endpoints(record) if topology.winrm else record
        except BaseException as exc:
            with uninterrupted():
                await launch.undo()
                fabric.release(home, topology.name)
            if isinstance(exc, StartFailed):
                logs = home.failed_logs(topology.name)
                raise StartFailed(f"{in_words(exc)} (logs: {logs})") from exc
            raise


async def stop_lab(
    record: LabRecord, *, timeout_s: float = STOP_TIMEOUT_S, keep: bool = False
) -> None:
    """Stop every process of the lab and, unless `keep` is set, remove its directory.

    For its guests this is a power cut, so a lab that is kept needs `save_running_vms` first.
    """
    with contextlib.ExitStack() as locks:
        if not keep:
            await _exclude_restarts(record, locks)
        await _stop_lab(record, timeout_s, keep=keep)


async def save_running_vms(
    record: LabRecord, note: Callable[[str], None], *, may_refuse: bool
) -> list[str]:
    """Save the VMs of a lab that is to be stopped and kept. Return a line for each that was not.

    With `may_refuse`, raises an error and leaves the lab running, rather than cut a VM's power.
    """
    dead = {program.name for program in record.exited()}
    if not record.api or record.fabric == COMPOSE or {node.name for node in record.nodes} <= dead:
        return []
    from lab.deploy import kept_vms, settling  # deferred: slow to import

    api = settling.api_of(record, timeout_s=STOP_TIMEOUT_S)
    if may_refuse:
        await kept_vms.require_savable(api, record.state_dir, dead)
    return await kept_vms.save_vms(
        api, record.state_dir, note, dead_nodes=dead, may_refuse=may_refuse
    )


async def _exclude_restarts(record: LabRecord, locks: contextlib.ExitStack) -> None:
    """Wait for the restarts that are under way, and refuse others until `locks` is closed.

    A fault that heals while its lab is removed would otherwise leave a program without a lab.
    """
    left = [_restart_lock(record, program.name) for program in record.programs]
    with contextlib.suppress(OSError):  # the folder is gone, or its disk is full
        async for _ in Poll(STOP_TIMEOUT_S):
            left = [path for path in left if not locks.enter_context(locked(path, wait=False))]
            if not left:
                return


def _restart_lock(record: LabRecord, program: str) -> Path:
    return record.state_dir / f"{program}.lock"


async def _stop_lab(record: LabRecord, timeout_s: float, *, keep: bool) -> None:
    record = find_record(record.state_dir) or record
    # Only a killed scenario of an earlier release leaves a record with the fabric `compose`.
    if keep and record.fabric == COMPOSE:
        raise LabError(
            f"lab {record.name!r} runs in containers and cannot be kept: delete its VMs and disks "
            f"with {advise('down --name', record.name)}"
        )
    if record.boot_id == boot_id() and record.fabric != COMPOSE:  # the engine stops containers
        if keep:
            # Coordinators first, so that they record no failures; then nodes, before their disks.
            for programs in (record.coordinators, record.nodes):
                await terminate((program.process for program in programs), timeout_s)
        elif record.sans:
            # A node whose SAN has stopped waits for its guests' last writes until the timeout.
            users = (*record.coordinators, *record.nodes)
            await terminate((program.process for program in users), timeout_s)
        await terminate(record.processes, timeout_s)
    kill_orphaned_programs(record.state_dir)
    if (vm_switch := running_switch(record.state_dir)) is not None:
        await terminate([vm_switch], timeout_s)
    if (console := running_console(record.state_dir)) is not None:
        await terminate([console[0]], timeout_s)
    home = Home.containing(record)
    if keep:
        release_networks(home, record.name, record.fabric)
        return
    FABRICS[record.fabric]().release(home, record.name)
    home.remove(record.name)


def release_networks(home: Home, lab: str, fabric: str) -> None:
    """Remove the networks of a lab that is kept. On loopback, its addresses stay reserved."""
    if fabric != "loopback":
        FABRICS[fabric]().release(home, lab)


def signal_node(
    record: LabRecord, node: str, sig: signal.Signals, *, whole: bool, spared: Collection[int] = ()
) -> tuple[Process, ...]:
    """Send `sig` to the node's agent, and with `whole` to all the node's other processes.

    The pids in `spared` do not get it.
    Return the recipients. To kill a node, use `kill_node`, which also waits for it to exit.
    """
    agent = record.node(node).process
    reached = [agent] if send_signal(agent, sig) else []
    endpoints = [endpoint.process for endpoint in record.endpoints_of(node)]
    members = {*endpoints, *descendants(agent, *endpoints)} if whole else set()
    signalled: set[Process] = set()
    while new := members - signalled:  # repeat for processes that were forked meanwhile
        reached += [each for each in new if each.pid not in spared and send_signal(each, sig)]
        signalled |= new
        members = set(descendants(agent, *endpoints))
    if not reached:
        raise LabError(f"{node} is not running: restart it first")
    return tuple(reached)


async def kill_node(record: LabRecord, node: str) -> tuple[Process, ...]:
    """SIGKILL the agent, its workers and its WinRM endpoint, and wait until they exit."""
    return await _kill_program(record.node(node), *record.endpoints_of(node))


async def kill_store(record: LabRecord, name: str) -> tuple[Process, ...]:
    """SIGKILL one etcd member and wait until it exits."""
    return await _kill_program(record.store(name))


async def kill_san(record: LabRecord) -> tuple[Process, ...]:
    """SIGKILL the SAN and wait until it exits. Unflushed writes may be lost."""
    return await _kill_program(record.san)


async def kill_coordinator(record: LabRecord, name: str = COORDINATOR) -> tuple[Process, ...]:
    """SIGKILL the coordinator and wait until it exits."""
    return await _kill_program(record.coordinator(name))


async def _kill_program(program: ProgramRecord, *others: ProgramRecord) -> tuple[Process, ...]:
    killed = await kill(victim.process for victim in (program, *others))
    if not killed:
        raise LabError(f"{program.name} is not running: there is nothing to kill")
    return killed


async def restart_node(
    record: LabRecord, node: str, *, ready_within_s: float = READY_TIMEOUT_S
) -> LabRecord:
    """Restart a stopped agent, and then its WinRM endpoint. Return the updated lab record."""

    def note(restarted: NodeRecord) -> LabRecord:
        def change(now: LabRecord) -> LabRecord:
            nodes = tuple(
                restarted if existing.name == node else existing for existing in now.nodes
            )
            return dataclasses.replace(now, nodes=nodes)

        return update_record(record, change)

    fresh = _current_record(record)
    restarted = await _restart(fresh, fresh.node(node), note, ready_within_s)
    return await restart_endpoint(restarted, node)


async def restart_coordinator(
    record: LabRecord, name: str = COORDINATOR, *, ready_within_s: float = READY_TIMEOUT_S
) -> LabRecord:
    """Restart a stopped coordinator with its ports and store. Return the updated lab record."""

    def note(restarted: CoordinatorRecord) -> LabRecord:
        def change(now: LabRecord) -> LabRecord:
            records = tuple(
                restarted if existing.name == name else existing for existing in now.coordinators
            )
            return dataclasses.replace(now, coordinators=records)

        return update_record(record, change)

    fresh = _current_record(record)
    return await _restart(fresh, fresh.coordinator(name), note, ready_within_s)


async def restart_store(
    record: LabRecord, name: str, *, ready_within_s: float = READY_TIMEOUT_S
) -> LabRecord:
    """Restart a stopped etcd member with its data. Return the updated lab record."""

    def note(restarted: StoreRecord) -> LabRecord:
        def change(now: LabRecord) -> LabRecord:
            records = tuple(
                restarted if existing.name == name else existing for existing in now.stores
            )
            return dataclasses.replace(now, stores=records)

        return update_record(record, change)

    fresh = _current_record(record)
    return await _restart(fresh, fresh.store(name), note, ready_within_s)


async def restart_san(record: LabRecord, *, ready_within_s: float = READY_TIMEOUT_S) -> LabRecord:
    """Restart a stopped SAN with its ports and LUNs. Return the updated lab record."""

    def note(restarted: SanRecord) -> LabRecord:
        return update_record(record, lambda now: dataclasses.replace(now, sans=(restarted,)))

    fresh = _current_record(record)
    return await _restart(fresh, fresh.san, note, ready_within_s)


async def restart_relay(record: LabRecord, *, ready_within_s: float = READY_TIMEOUT_S) -> LabRecord:
    """Restart a stopped relay, without its link faults. Return the updated lab record."""

    def note(restarted: RelayRecord) -> LabRecord:
        return update_record(record, lambda now: dataclasses.replace(now, relays=(restarted,)))

    fresh = _current_record(record)
    return await _restart(fresh, fresh.relays[0], note, ready_within_s)


def _current_record(record: LabRecord) -> LabRecord:
    """Read the record before a restart. After a reboot, first move it to the current boot."""

    def adopt(now: LabRecord) -> LabRecord:
        if now.boot_id == boot_id():
            return now
        for node in now.nodes:  # a clock page counts from the boot in which it was created
            if (page := open_clock(now, node.name)) is not None:
                rate = page.rate
                page.close()
                create_clock(now.state_dir, node.name, rate)
        return dataclasses.replace(now.without_processes(), boot_id=boot_id())

    fresh = find_record(record.state_dir) or record
    if fresh.is_running():
        return fresh
    # The command lines of a moved or copied lab name the folders of the original.
    is_moved = any(
        not Path(candidate.argv[candidate.argv.index("--state-dir") + 1]).is_relative_to(
            fresh.state_dir
        )
        for candidate in fresh.programs
        if "--state-dir" in candidate.argv
    )
    has_no_relay = bool(fresh.relays) and not is_running(fresh.relays[0].process)
    has_no_namespaces = any(
        candidate.namespace and candidate.namespace not in list_namespaces()
        for candidate in fresh.programs
    )
    if is_moved or has_no_relay or has_no_namespaces or not fresh.api:
        raise LabError(
            f"lab {fresh.name!r} is stopped, and its processes cannot start one by one: resume it "
            f"with {advise('up --name', fresh.name)}"
        )
    return update_record(fresh, adopt)


async def _restart(
    record: LabRecord, old: Program, note: Callable[[Program], LabRecord], within_s: float
) -> LabRecord:
    """Restart a program that has exited, after killing any of its remaining descendants."""
    with locked(_restart_lock(record, old.name), wait=False) as acquired:
        if not acquired:
            raise LabError(
                f"{old.name} is being restarted or removed by another command: wait for it"
            )
        if is_running(old.process):
            raise LabError(
                f"{old.name} is still running as pid {old.pid}: kill it before a restart"
            )
        in_use.require_parts(record.state_dir, in_use.parts_of_program(old.argv))
        if shutil.which(old.argv[0]) is None:
            raise StartFailed(
                f"cannot start {old.name}, because {old.argv[0]} has been moved or removed: run "
                f"{advise('down --keep --name', record.name)}, and then "
                f"{advise('up --name', record.name)}"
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
