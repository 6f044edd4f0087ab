"""The simulated SAN: the real logical units and reservations, on media with a volatile cache.

A command is delivered, evaluated by its unit, executed as a sequence of medium operations, and
answered. Each stage takes time, so commands overlap. Each node has a path to each of two portals. A
path can be cut or stall, and the target can freeze or crash. In a crash each cached block may or
may not survive, and writes in progress are torn.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from agent.storage.iscsi.session_states import SessionTimeouts
from lab.verify.simulation.world import World
from protocol.disks import DiskId
from protocol.scsi.commands import Command
from protocol.scsi.status import Status
from san import medium
from san.logical_unit import LogicalUnit, UnitProperties, is_ordered
from san.nexus import Nexus
from san.reservation_record import ReservationRecord
from san.results import CommandResult, Work
from san.units import Units

BLOCK_BYTES = 4096
ZEROS = bytes(BLOCK_BYTES)
LATENCY_S = (0.0001, 0.001)
SERVICE_S = (0.0002, 0.004)
SLOW_SERVICE_S = (0.05, 0.6)
RESET_S = 0.02
"""Time until an initiator notices a reset connection or an unreachable target."""

CONNECT_TIMEOUT_S = 3.0
_TIMEOUTS = SessionTimeouts()
SILENCE_S = (_TIMEOUTS.ping_timeout_s, _TIMEOUTS.ping_interval_s + _TIMEOUTS.ping_timeout_s)
"""Time until an initiator's ping finds a silent session dead."""

PORTALS = 2

SanPath = tuple[str, int]
"""(node, portal)"""

AnswerCallback = Callable[[CommandResult], None]


@dataclass(eq=False, slots=True)
class Session:
    """An iSCSI session. The target may still execute its commands after the initiator closed it."""

    node: str
    portal: int
    nexus: Nexus
    on_end: Callable[[str], None]
    """Called with the reason when the initiator notices that the session is dead."""

    is_open: bool = False
    """Whether the initiator still uses it."""

    @property
    def path(self) -> SanPath:
        return self.node, self.portal


@dataclass(frozen=True, slots=True)
class AcceptedWrite:
    """A write that the disk accepted: the fields of the SAN's write log, and the writer's stamp."""

    disk: DiskId
    nexus: Nexus
    key: int
    lba: int
    data: tuple[bytes, ...]
    stamp: Any


@dataclass(eq=False, slots=True)
class Task:
    """A command at the target."""

    session: Session
    lun: int
    command: Command
    data: bytes
    on_answer: AnswerCallback
    stamp: Any = None
    is_aborted: bool = False
    write: medium.WriteMedium | None = None
    """The write in progress, if any."""

    @property
    def nexus(self) -> Nexus:
        return self.session.nexus


@dataclass(slots=True)
class Medium:
    """The blocks of one LUN, on stable storage and in the volatile cache."""

    disk: DiskId
    stable: dict[int, bytes] = field(default_factory=dict)
    cached: dict[int, bytes] = field(default_factory=dict)
    record: ReservationRecord = field(default_factory=ReservationRecord)

    def read(self, lba: int) -> bytes:
        cached = self.cached.get(lba)
        return self.stable.get(lba, ZEROS) if cached is None else cached

    def write(self, lba: int, written_blocks: Iterable[bytes], is_stable: bool) -> None:
        for at, block in enumerate(written_blocks, start=lba):
            if is_stable:
                self.stable[at] = block
                self.cached.pop(at, None)
            else:
                self.cached[at] = block

    def flush(self) -> None:
        self.stable.update(self.cached)
        self.cached.clear()


class SimSan:
    """The target, its LUNs, and each node's paths to it."""

    def __init__(self, world: World, disks: tuple[DiskId, ...], blocks: int) -> None:
        self.world = world
        self.random = world.stream("san")
        self.media = {lun: Medium(disk) for lun, disk in enumerate(disks)}
        self.lun_of = {disk: lun for lun, disk in enumerate(disks)}
        self.blocks = blocks
        self.is_running, self.is_frozen, self.is_slow = True, False, False
        self.lost = 0
        """Commands and operations that were held up while the target was frozen.

        Faults use it to confirm that they took effect.
        """

        self.slowed = 0
        self.path_losses: Counter[SanPath] = Counter()
        """How often the initiator has noticed the end of its session on each path."""

        self.on_accepted: Callable[[AcceptedWrite], None] = _ignore
        self._cuts: list[SanPath] = []
        self._stalls: dict[SanPath, list[Callable[[], None]]] = {}
        """What each stalled path holds back, in both directions."""

        self._sessions: dict[Nexus, Session] = {}
        """The sessions that are alive at the target."""

        self._backlog: list[Callable[[], None]] = []
        self._tasks: list[Task] = []
        self.units = self._build_units()

    def _build_units(self) -> Units:
        return Units(
            {
                lun: LogicalUnit(
                    UnitProperties(lun_medium.disk, self.blocks, BLOCK_BYTES), lun_medium.record
                )
                for lun, lun_medium in self.media.items()
            }
        )

    # ---- paths

    @property
    def is_healthy(self) -> bool:
        """Whether the SAN is running at normal speed and reachable on every path."""
        is_impaired = self.is_frozen or self.is_slow or self._cuts or self._stalls
        return self.is_running and not is_impaired

    @property
    def is_sound(self) -> bool:
        """Whether the SAN serves all paths."""
        return self.is_running and not (self.is_frozen or self._cuts or self._stalls)

    def is_cut(self, path: SanPath) -> bool:
        return path in self._cuts

    def cut(self, path: SanPath) -> None:
        """Reset the path's connections and refuse new ones. Cuts nest."""
        self._cuts.append(path)
        self._reset([session for session in self._sessions.values() if session.path == path])

    def heal(self, path: SanPath) -> None:
        self._cuts.remove(path)

    def stall(self, path: SanPath) -> bool:
        """Hold back all that is sent on the path. Return False if it is stalled already."""
        if path in self._stalls:
            return False
        self._stalls[path] = []
        self._watch_silence(session for session in self._sessions.values() if session.path == path)
        return True

    def resume(self, path: SanPath) -> None:
        """End a stall. What was held back arrives now, however old it is."""
        for arrive in self._stalls.pop(path):
            self.world.after(0.0, arrive)

    def _transmit(self, session: Session, arrive: Callable[[], None]) -> None:
        if session.path in self._stalls:
            self._stalls[session.path].append(arrive)
        else:
            self.world.after(self.random.uniform(*LATENCY_S), arrive)

    # ---- sessions

    def log_in(self, session: Session, done: Callable[[bool], None]) -> None:
        """Log in, and tell `done` whether that succeeded.

        The login reinstates the nexus: it ends the previous session, through whichever portal, and
        succeeds only when no command of that session is left.
        """
        is_over = False

        def finish(has_succeeded: bool) -> None:
            nonlocal is_over
            if not is_over:
                is_over, session.is_open = True, has_succeeded and self._is_current(session)
                done(session.is_open)

        def reinstate() -> None:
            if is_over or self.is_cut(session.path):
                return
            if (previous := self._sessions.get(session.nexus)) is not session:
                self._reset([] if previous is None else [previous])
                self._sessions[session.nexus] = session
                self.units.on_login(session.nexus)
            remaining = [task for task in self._tasks if task.nexus == session.nexus]
            for task in remaining:
                task.is_aborted = True
            if remaining:
                self.world.after(0.01, self._call_soon, reinstate)
            else:
                self._transmit(session, lambda: finish(True))

        is_refused = not self.is_running or self.is_cut(session.path)
        self.world.after(RESET_S if is_refused else CONNECT_TIMEOUT_S, finish, False)
        if not is_refused:
            self._transmit(session, lambda: self._call_soon(reinstate))

    def close(self, session: Session) -> None:
        """Close the initiator's end. The target does not learn of it before the next login."""
        session.is_open = False

    def session_of(self, nexus: Nexus) -> Session | None:
        return self._sessions.get(nexus)

    def _is_current(self, session: Session) -> bool:
        return self._sessions.get(session.nexus) is session

    def _reset(self, sessions: list[Session]) -> None:
        """End these sessions at the target. Commands that it has begun run on, unanswered."""
        for session in sessions:
            del self._sessions[session.nexus]
            delay_s = self.random.uniform(RESET_S, 3 * RESET_S)
            self.world.after(delay_s, self._notice_end, session, "the connection was reset")

    def _watch_silence(self, sessions: Iterable[Session]) -> None:
        def on_ping_timeout(session: Session) -> None:
            if self.is_frozen or session.path in self._stalls:
                self._notice_end(session, "the target did not answer a ping")

        for session in sessions:
            self.world.after(self.random.uniform(*SILENCE_S), on_ping_timeout, session)

    def _notice_end(self, session: Session, reason: str) -> None:
        if session.is_open:
            session.is_open = False
            self.path_losses[session.path] += 1
            session.on_end(reason)

    # ---- process lifecycle

    def freeze(self) -> None:
        self.is_frozen = True
        self._watch_silence(self._sessions.values())

    def thaw(self) -> None:
        self.is_frozen = False
        waiting, self._backlog = self._backlog, []
        for call in waiting:
            self._call_soon(call)

    def crash(self) -> None:
        """Simulate SIGKILL or power loss. Each cached block survives with probability 0.5."""
        self.is_running = self.is_frozen = False
        self._backlog.clear()
        for task in self._tasks:
            if task.write is not None:
                self._tear(task, task.write)
        self._tasks.clear()
        for lun_medium in self.media.values():
            for lba, block in lun_medium.cached.items():
                if self.random.random() < 0.5:
                    lun_medium.stable[lba] = block
            lun_medium.cached.clear()
        self._reset(list(self._sessions.values()))

    def restart(self) -> None:
        """Restart with the same LUNs and the persisted reservations."""
        if not self.is_running:
            self.is_running = True
            self.units = self._build_units()

    def _tear(self, task: Task, write: medium.WriteMedium) -> None:
        written_blocks = _split_blocks(write)
        done = [
            (at, block) for at, block in enumerate(written_blocks) if self.random.random() < 0.5
        ]
        for at, block in done:
            self.media[task.lun].write(write.lba + at, [block], is_stable=True)
        if len(done) == len(written_blocks):
            self._accept(task, write, written_blocks)

    # ---- commands

    def send(
        self,
        session: Session,
        disk: DiskId,
        command: Command,
        data: bytes,
        on_answer: AnswerCallback,
        stamp: Any = None,
    ) -> None:
        """Send a command. If the session ends first, it is never answered.

        `stamp` tells the checker for whom and at which epoch it writes.
        """
        task = Task(session, self.lun_of[disk], command, data, on_answer, stamp)
        self._transmit(session, lambda: self._call_soon(lambda: self._arrive(task)))

    def _call_soon(self, call: Callable[[], None]) -> None:
        if self.is_frozen:
            self.lost += 1
            self._backlog.append(call)
        elif self.is_running:
            call()

    def _arrive(self, task: Task) -> None:
        if not self._is_current(task.session):
            return  # its session was reset or reinstated before it arrived
        if is_ordered(task.command) and any(
            other.nexus == task.nexus and other.lun == task.lun for other in self._tasks
        ):
            self.world.after(0.001, self._call_soon, lambda: self._arrive(task))
            return
        outcome = self.units.execute(task.nexus, task.lun, task.command, [task.data])
        if isinstance(outcome, CommandResult):
            self._answer(task, outcome)
            return
        self._tasks.append(task)
        self._schedule_operation(task, outcome, 0)

    def _schedule_operation(self, task: Task, work: Work, number: int) -> None:
        if task.is_aborted or number == len(work.operations):
            self._complete(task, work.answer)
            return
        operation = work.operations[number]
        if isinstance(operation, medium.AbortTasks):
            for other in self._tasks:
                if other.nexus in operation.nexuses and other.lun == task.lun and other is not task:
                    other.is_aborted = True
        if isinstance(operation, medium.WriteMedium):
            task.write = operation
        low, high = SLOW_SERVICE_S if self.is_slow else SERVICE_S
        self.slowed += self.is_slow
        duration_s = self.random.uniform(low, high)
        self.world.after(
            duration_s, self._call_soon, lambda: self._execute_operation(task, work, number)
        )

    def _execute_operation(self, task: Task, work: Work, number: int) -> None:
        if task not in self._tasks:
            return  # the target crashed meanwhile
        lun_medium, operation = self.media[task.lun], work.operations[number]
        match operation:
            case medium.ReadMedium(lba, blocks):
                data = b"".join(lun_medium.read(lba + at) for at in range(blocks))
                work = Work(work.operations, CommandResult(work.answer.status, data))
            case medium.WriteMedium(lba, _, _, fua):
                task.write, written_blocks = None, _split_blocks(operation)
                lun_medium.write(lba, written_blocks, fua)
                self._accept(task, operation, written_blocks)
            case medium.FlushMedium():
                lun_medium.flush()
            case medium.SaveReservations(record):
                if record.number >= lun_medium.record.number:
                    lun_medium.record = record
            case medium.AbortTasks() | medium.AwaitAborted() if not task.is_aborted:
                if any(t.is_aborted and t.lun == task.lun and t is not task for t in self._tasks):
                    self.world.after(
                        0.001, self._call_soon, lambda: self._execute_operation(task, work, number)
                    )
                    return
        self._schedule_operation(task, work, number + 1)

    def _accept(self, task: Task, write: medium.WriteMedium, written_blocks: list[bytes]) -> None:
        disk = self.media[task.lun].disk
        seen = AcceptedWrite(
            disk, task.nexus, write.key, write.lba, tuple(written_blocks), task.stamp
        )
        self.on_accepted(seen)

    def _complete(self, task: Task, answer: CommandResult) -> None:
        self._tasks.remove(task)
        if task.is_aborted:
            answer = CommandResult(Status.TASK_ABORTED)
        self._answer(task, answer)

    def _answer(self, task: Task, answer: CommandResult) -> None:
        def deliver() -> None:
            if task.session.is_open and self._is_current(task.session):
                task.on_answer(answer)

        self._transmit(task.session, deliver)


def _split_blocks(write: medium.WriteMedium) -> list[bytes]:
    data = b"".join(write.buffers)
    return [data[at : at + BLOCK_BYTES] for at in range(0, len(data), BLOCK_BYTES)]


def _ignore(_: AcceptedWrite) -> None:
    pass
