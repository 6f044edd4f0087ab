"""The process operations of `hvlab fault`: kill, pause, unpause and restart, each verified."""

import signal
from collections.abc import Awaitable, Callable, Mapping, Sequence

from cli.errors import Inconclusive
from lab.deploy.leaders import led_by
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
from lab.errors import LabError
from lab.home import CoordinatorRecord, LabRecord, NodeRecord, SanRecord, StoreRecord
from lab.polling import Poll
from lab.process.procfs import Process, send, stat
from lab.topology.san import SAN

Deed = Callable[[LabRecord, str, bool], Awaitable[tuple[Process, ...]]]
"""An operation on the named program. The flag limits it to the agent if the program is a node."""

VERIFY_WITHIN_S = 2.0
LOOK_EVERY_S = 0.01


async def named(record: LabRecord, target: str) -> str:
    """Resolve `coordinator` to the leader's name if there are several.

    Other names are unchanged.
    """
    if target != COORDINATOR or len(record.coordinators) <= 1:
        return target
    return (await led_by(record)).name


def program(
    record: LabRecord, target: str
) -> NodeRecord | CoordinatorRecord | StoreRecord | SanRecord:
    """Return the record of the named program.

    The error for an unknown name lists the valid ones.
    """
    if target == SAN:
        return record.san
    if any(target == one.name for one in record.stores):
        return record.store(target)
    if any(target == one.name for one in record.coordinators):
        return record.coordinator(target)
    return record.node(target)


async def kill(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    hit = program(record, target)
    if isinstance(hit, CoordinatorRecord):
        return await kill_coordinator(record, target)
    if isinstance(hit, StoreRecord):
        return await kill_store(record, target)
    if isinstance(hit, SanRecord):
        return await kill_san(record)
    if not agent_only:
        return await kill_node(record, target)
    reached = signal_node(record, target, signal.SIGKILL, whole=False)
    await until_states(reached, "ZX")
    return reached


async def freeze(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    reached = signalled(record, target, signal.SIGSTOP, whole=not agent_only)
    await until_states(reached, "TtZX")
    return reached


def signalled(
    record: LabRecord, target: str, sig: signal.Signals, *, whole: bool
) -> tuple[Process, ...]:
    hit = program(record, target)
    if isinstance(hit, NodeRecord):
        return signal_node(record, target, sig, whole=whole)
    if not send(hit.process, sig):
        raise LabError(f"{target} is not running: restart it first")
    return (hit.process,)


async def thaw(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    reached = signalled(record, target, signal.SIGCONT, whole=not agent_only)
    await until_states(reached, "RSDIZX")
    return reached


async def restart(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    hit = program(record, target)
    if isinstance(hit, CoordinatorRecord):
        now = await restart_coordinator(record, target)
        return (now.coordinator(target).process,)
    if isinstance(hit, StoreRecord):
        return ((await restart_store(record, target)).store(target).process,)
    if isinstance(hit, SanRecord):
        return ((await restart_san(record)).san.process,)
    return ((await restart_node(record, target)).node(target).process,)


async def until_states(processes: Sequence[Process], states: str) -> None:
    """Wait until each process is gone or in one of these /proc states.

    Raises Inconclusive on timeout.
    """
    async for _ in Poll(VERIFY_WITHIN_S, LOOK_EVERY_S):
        left = [
            process.pid
            for process in processes
            if (now := stat(process.pid)) is not None
            and now.process == process
            and now.state not in states
        ]
        if not left:
            return
    pids = ", ".join(map(str, left))
    raise Inconclusive(
        f"the signal was sent, but has not taken effect on pid {pids} yet: check again"
    )


DEEDS: Mapping[str, Deed] = {"kill": kill, "pause": freeze, "resume": thaw, "restart": restart}
