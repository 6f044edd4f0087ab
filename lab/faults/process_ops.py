"""The process operations of `hvlab fault`: kill, pause, unpause and restart, each verified."""

import signal
from collections.abc import Awaitable, Callable, Mapping, Sequence

from cli.errors import Inconclusive
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.deploy import shared_folder
from lab.deploy.leaders import wait_for_leader
from lab.deploy.supervisor import (
    COORDINATOR,
    kill_coordinator,
    kill_node,
    kill_san,
    kill_store,
    restart_coordinator,
    restart_node,
    restart_san,
    restart_store,
    signal_node,
)
from lab.net.fabric.layout import SUPERVISED
from lab.process.home import CoordinatorRecord, LabRecord, NodeRecord, SanRecord, StoreRecord
from lab.process.procfs import Process, command_name, stat
from lab.process.procfs import send_signal as send
from lab.topology.constants import SAN

ProcessOperation = Callable[[LabRecord, str, bool], Awaitable[tuple[Process, ...]]]
"""An operation on the named program. The flag limits it to the agent if the program is a node."""

VERIFY_TIMEOUT_S = 2.0
POLL_INTERVAL_S = 0.01
WORKER_NAME = "hvlab-vm"


async def resolve_name(record: LabRecord, target: str) -> str:
    """Resolve `coordinator` to the leader's name if there are several.

    Other names are unchanged.
    """
    if target != COORDINATOR or len(record.coordinators) <= 1:
        return target
    return (await wait_for_leader(record)).name


def find_program(
    record: LabRecord, target: str
) -> NodeRecord | CoordinatorRecord | StoreRecord | SanRecord:
    """Return the record of the named program.

    The error for an unknown name lists the valid ones.
    """
    if target == SAN:
        return record.san
    if any(target == store.name for store in record.stores):
        return record.store(target)
    if any(target == coordinator.name for coordinator in record.coordinators):
        return record.coordinator(target)
    return record.node(target)


async def kill(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    program = find_program(record, target)
    if isinstance(program, CoordinatorRecord):
        return await kill_coordinator(record, target)
    if isinstance(program, StoreRecord):
        return await kill_store(record, target)
    if isinstance(program, SanRecord):
        return await kill_san(record)
    if not agent_only:
        return await kill_node(record, target)
    processes = signal_node(record, target, signal.SIGKILL, whole=False)
    await wait_for_states(processes, "ZX")
    return processes


async def pause(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    processes = send_signal(record, target, signal.SIGSTOP, whole=not agent_only)
    await wait_for_states(processes, "TtZX")
    return processes


def send_signal(
    record: LabRecord, target: str, sig: signal.Signals, *, whole: bool
) -> tuple[Process, ...]:
    program = find_program(record, target)
    if isinstance(program, NodeRecord):
        spared = frozen_qemus(record) if whole and sig is signal.SIGCONT else ()
        return signal_node(record, target, sig, whole=whole, spared=spared)
    if not send(program.process, sig):
        raise LabError(f"{target} is not running: restart it first")
    return (program.process,)


def frozen_qemus(record: LabRecord) -> set[int]:
    """Return the pids of the QEMUs that their workers have stopped, as for `pause-guest`."""
    from lab.deploy.worker_probe import all_workers  # deferred: slow to import

    pids = set()
    for probes in all_workers(record).values():
        for probe in probes:
            with probe:
                if probe.control.is_qemu_stopped:
                    pids.add(probe.control.tracked_pid)
    return pids


async def unpause(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    processes = send_signal(record, target, signal.SIGCONT, whole=not agent_only)
    # A worker that wakes without a lease freezes its QEMU again at once.
    await wait_for_states(
        [process for process in processes if not _has_worker_as_parent(process)], "RSDIZX"
    )
    return processes


def _has_worker_as_parent(process: Process) -> bool:
    status = stat(process.pid)
    return status is not None and command_name(status.parent) == WORKER_NAME


async def restart(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    program = find_program(record, target)
    if isinstance(program, CoordinatorRecord):
        now = await restart_coordinator(record, target)
        return (now.coordinator(target).process,)
    if isinstance(program, StoreRecord):
        return ((await restart_store(record, target)).store(target).process,)
    if isinstance(program, SanRecord):
        return ((await restart_san(record)).san.process,)
    return ((await restart_node(record, target)).node(target).process,)


async def wait_for_states(processes: Sequence[Process], states: str) -> None:
    """Wait until each process is gone or in one of these /proc states.

    Raises Inconclusive on timeout.
    """
    async for _ in Poll(VERIFY_TIMEOUT_S, POLL_INTERVAL_S):
        pending = [
            process.pid
            for process in processes
            if (now := stat(process.pid)) is not None
            and now.process == process
            and now.state not in states
        ]
        if not pending:
            return
    pids = ", ".join(map(str, pending))
    raise Inconclusive(
        f"the signal was sent, but has not taken effect on pid {pids} yet: check again"
    )


OPERATIONS: Mapping[str, ProcessOperation] = {
    "kill": kill,
    "pause": pause,
    "resume": unpause,
    "restart": restart,
}


def operations_for(record: LabRecord) -> Mapping[str, ProcessOperation]:
    """Return the operations for the lab's fabric. In a container, the supervisor does a restart."""
    if record.fabric == SUPERVISED:
        return {**OPERATIONS, "restart": shared_folder.restart}
    return OPERATIONS
