"""An agent's iSCSI initiator: the real multipath and registration code on simulated sessions.

`IscsiLuns` and `IscsiLun` are coroutines that reach the outside only through a connection, a clock
and one kind of wait. This module provides those, and runs the coroutines on the world's events.
"""

from collections.abc import Callable, Coroutine, Generator
from functools import partial
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast

from agent.storage.errors import DiskError
from agent.storage.iscsi.commands import Unit
from agent.storage.iscsi.errors import SessionBroken
from agent.storage.iscsi.io.connection import Connection, Portal
from agent.storage.iscsi.io.device import IscsiLun
from agent.storage.iscsi.io.targets import Account, IscsiLuns
from agent.storage.iscsi.login import Identity
from agent.storage.iscsi.tasks import Task
from lab.verify.simulation.storage.san import BLOCK_BYTES, PORTALS, Session, SimSan
from protocol.disks import DiskId
from protocol.iscsi.names import lun_field
from protocol.scsi import sense
from protocol.scsi.capacity import Capacity
from protocol.scsi.cdbs import read_command
from protocol.scsi.commands import Write
from san.nexus import Nexus
from san.results import CommandResult

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent

T = TypeVar("T")

SEND_DELAY_S = 0.0008


class StampedBlocks(bytes):
    """Data to write. `stamp` tells the checker for whom and at which epoch it is written."""

    stamp: Any = None


class _Callback(Generic[T]):
    """Awaiting this calls `start(resume)`, and returns the value that `resume` is called with."""

    def __init__(self, start: Callable[[Callable[[T], None]], None]) -> None:
        self._start = start

    def __await__(self) -> Generator[Any, T, T]:
        return (yield self._start)


class SimConnection:
    """One session, with the part of `Connection` that the initiator uses."""

    portal_group = 1

    def __init__(self, initiator: "SimInitiator", on_end: Callable[[], None]) -> None:
        self._initiator, self._agent, self._on_end = initiator, initiator.agent, on_end
        self.session = self
        self.is_up, self.end_reason = False, ""
        self._pending: dict[Task, Callable[[bool], None]] = {}

    async def log_in(self, portal: int, nexus: Nexus) -> None:
        agent = self._agent
        self._session = Session(agent.node, portal, nexus, partial(agent.call_soon, self.abort))
        self.is_up = await _Callback[bool](
            lambda resume: self._initiator.san.log_in(
                self._session, partial(agent.call_soon, resume)
            )
        )
        if not (self.is_up and self._session.is_open):
            raise SessionBroken("the portal did not respond")

    async def execute(self, task: Task) -> bool:
        return self.is_up and await _Callback[bool](partial(self._submit, task))

    def _submit(self, task: Task, resume: Callable[[bool], None]) -> None:
        initiator, command = self._initiator, read_command(task.cdb)
        stamp = getattr(task.write_buffers[0].obj, "stamp", None) if task.write_buffers else None
        data, disk = b"".join(task.write_buffers), initiator.disk_of[task.lun]
        on_answer = partial(self._agent.call_soon, self._on_answer, task)
        self._pending[task] = resume

        def send() -> None:
            if self.is_up:
                initiator.san.send(self._session, disk, command, data, on_answer, stamp)

        # The process can be frozen for any time between issuing a command and sending it.
        self._agent.cluster.world.after(SEND_DELAY_S, initiator.send_or_buffer, send)
        if isinstance(command, Write):
            initiator.on_write()

    def _on_answer(self, task: Task, answer: CommandResult) -> None:
        if (resume := self._pending.pop(task, None)) is not None:
            task.status = answer.status
            task.sense = b"" if answer.sense is None else sense.fixed(answer.sense)
            task.received_bytes = len(answer.data)
            if answer.data:
                task.target[: task.received_bytes] = answer.data
            resume(True)

    def abort(self, reason: str) -> None:
        if not self.is_up:
            return
        self.is_up, self.end_reason = False, reason
        self._initiator.san.close(self._session)
        pending, self._pending = self._pending, {}
        for resume in pending.values():
            self._agent.call_later(0.0, resume, False)
        self._on_end()

    async def logout(self) -> None:
        self.abort("logged out")


class _SimLun(IscsiLun):
    async def register_path(self, path: int, connection: Connection) -> None:
        """Wait for the lock here, because a contended `asyncio.Lock` needs an event loop."""
        while self._register_lock.locked():
            await self._pool.wait_for_change(1.0)
        await super().register_path(path, connection)


class SimInitiator(IscsiLuns):
    """One incarnation's paths to the SAN, one through each portal. Discovery is skipped."""

    def __init__(self, agent: "SimAgent", san: SimSan) -> None:
        portals = [Portal("san", number) for number in range(PORTALS)]
        super().__init__(portals, Account(f"iqn.2026-01.hvlab:{agent.node}", "san"))
        self.agent: SimAgent = agent
        self.san: SimSan = san
        self._isid_prefix = agent.machine.start_count.to_bytes(3, "big")
        self.on_write: Callable[[], None] = lambda: None
        """Fault hook, called after a write is issued and before it is sent."""

        self._outbox: list[Callable[[], None]] = []
        self._waiters: dict[Callable[[None], None], None] = {}
        self.disk_of: dict[int, DiskId] = {}
        for disk, number in san.lun_of.items():
            self.disk_of[lun_field(number)] = disk
            unit = Unit(disk, "simulated", Capacity(san.blocks, BLOCK_BYTES))
            lun = self._luns[disk] = _SimLun(self, unit)
            for path in range(PORTALS):
                lun.add_path(path, number)
        self.nexuses = [_nexus(self._identity(path)) for path in range(PORTALS)]

    def connect(self) -> None:
        self._spawn(self._maintain_paths())

    def run(self, work: Coroutine[Any, Any, T], done: Callable[[T | DiskError], None]) -> None:
        """Run `work`, and pass its result or its error to `done`, never before this returns."""

        def step(value: Any, is_first: bool = False) -> None:
            result: T | DiskError
            try:
                start = work.send(value)
            except StopIteration as stop:
                result = stop.value
            except DiskError as error:
                result = error
            else:
                return start(lambda value: step(value))  # type: ignore[no-any-return]
            return self.agent.call_later(0.0, done, result) if is_first else done(result)

        step(None, is_first=True)

    def send_or_buffer(self, send: Callable[[], None]) -> None:
        if self.agent.frozen:
            self._outbox.append(send)
        elif self.agent.alive:
            send()

    def flush_outbox(self) -> None:
        """Send what a frozen process had buffered. This happens before it next reads its clock."""
        outbox, self._outbox = self._outbox, []
        for send in outbox:
            send()

    # ---- in place of the event loop and the sockets

    def _now(self) -> float:
        return self.agent.machine.clock.now

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        self.run(work, _raise_error)

    async def wait_for_change(self, timeout_s: float) -> None:
        def start(resume: Callable[[None], None]) -> None:
            self._waiters[resume] = None
            self.agent.call_later(timeout_s + 1e-6, self._wake, resume)

        await _Callback[None](start)

    def _wake_waiters(self) -> None:
        for resume in self._waiters:
            self.agent.call_later(0.0, self._wake, resume)

    def _wake(self, resume: Callable[[None], None]) -> None:
        if resume in self._waiters:
            del self._waiters[resume]
            resume(None)

    async def _connect(
        self, portal: int, identity: Identity, on_end: Callable[[], None]
    ) -> Connection:
        connection = SimConnection(self, on_end)
        await connection.log_in(portal, _nexus(identity))
        return cast(Connection, connection)

    async def _discover(self, path: int, connection: Connection) -> None:
        pass


def _nexus(identity: Identity) -> Nexus:
    return Nexus(identity.initiator, identity.isid.hex())


def _raise_error(error: DiskError | None) -> None:
    if error is not None:
        raise error
