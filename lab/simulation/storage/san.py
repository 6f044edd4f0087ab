"""The simulated SAN: the real logical units and reservations, on media with a volatile cache.

A command is delivered, evaluated by its unit, executed as a sequence of medium operations, and
answered. Each stage takes time, so commands overlap. Paths can be cut and the target can freeze or
crash. In a crash each cached block may or may not survive, and writes in progress are torn.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from lab.simulation.world import World
from protocol.disks import DiskId
from protocol.scsi.commands import Command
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

COMMAND_TIMEOUT_S = 15.0
"""Time after which an initiator gives up on an unanswered command."""

AnswerCallback = Callable[[CommandResult | None], None]
"""Receives the answer, or None if the outcome is unknown."""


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

    nexus: Nexus
    lun: int
    command: Command
    data: bytes
    on_answer: AnswerCallback
    stamp: Any = None
    is_aborted: bool = False
    write: medium.WriteMedium | None = None
    """The write in progress, if any."""


@dataclass(slots=True)
class Medium:
    """The blocks of one LUN, on stable storage and in the volatile cache."""

    disk: DiskId
    stable: dict[int, bytes] = field(default_factory=dict)
    cached: dict[int, bytes] = field(default_factory=dict)
    record: ReservationRecord = field(default_factory=ReservationRecord)

    def read(self, lba: int) -> bytes:
        found = self.cached.get(lba)
        return self.stable.get(lba, ZEROS) if found is None else found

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
    """The target, its LUNs, and each node's path to it."""

    def __init__(self, world: World, disks: tuple[DiskId, ...], blocks: int) -> None:
        self.world = world
        self.random = world.stream("san")
        self.media = {lun: Medium(disk) for lun, disk in enumerate(disks)}
        self.lun_of = {disk: lun for lun, disk in enumerate(disks)}
        self.blocks = blocks
        self.is_running, self.is_frozen, self.is_slow = True, False, False
        self.lost = 0
        """Commands and answers that were lost or held up.

        Faults use it to confirm that they took effect.
        """

        self.slowed = 0
        self.path_losses: Counter[str] = Counter()
        """How often each node has noticed that its paths are down."""

        self.on_accepted: Callable[[AcceptedWrite], None] = _ignore
        self.on_paths: dict[str, Callable[[bool], None]] = {}
        """By node: called with False when its paths go down, and with True when they return."""

        self._cuts: set[str] = set()
        self._nexuses: dict[Nexus, str] = {}
        self._backlog: list[Callable[[], None]] = []
        self._tasks: list[Task] = []
        self._in_flight: dict[Task, str] = {}
        """The commands that await an answer, each with its initiator's node."""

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
        """Whether it is running at normal speed and reachable from every node."""
        return self.is_running and not (self.is_frozen or self.is_slow or self._cuts)

    def is_reachable_from(self, node: str) -> bool:
        return self.is_running and node not in self._cuts

    def log_in(self, node: str, nexus: Nexus) -> bool:
        if not self.is_reachable_from(node):
            return False
        self._nexuses[nexus] = node
        self.units.on_login(nexus)
        return True

    def cut(self, node: str) -> None:
        self._cuts.add(node)
        self._reset_connections([node])

    def heal(self, node: str) -> None:
        self._cuts.discard(node)
        if self.is_reachable_from(node):
            self._schedule_path_change([node], True)

    def _reset_connections(self, nodes: Iterable[str]) -> None:
        """Reset the connections of `nodes`. Their outstanding commands are never answered."""
        hit = set(nodes)
        for task, node in list(self._in_flight.items()):
            if node in hit:
                self._lose(task)
        self._schedule_path_change(sorted(hit), False)

    def _schedule_path_change(self, nodes: Iterable[str], is_up: bool) -> None:
        for node in nodes:
            if node in self.on_paths:
                delay_s = self.random.uniform(RESET_S, 3 * RESET_S)
                self.world.after(delay_s, self._deliver_path_change, node, is_up)

    def _deliver_path_change(self, node: str, is_up: bool) -> None:
        if self.is_reachable_from(node) is is_up:
            self.path_losses[node] += not is_up
            self.on_paths[node](is_up)

    def _lose(self, task: Task) -> None:
        if self._in_flight.pop(task, None) is not None:
            self.lost += 1
            self.world.after(RESET_S, task.on_answer, None)

    # ---- process lifecycle

    def freeze(self) -> None:
        self.is_frozen = True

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
        nodes = {*self.on_paths, *self._nexuses.values()}
        self._nexuses.clear()
        self._reset_connections(nodes)

    def restart(self) -> None:
        """Restart with the same LUNs and the persisted reservations."""
        if not self.is_running:
            self.is_running = True
            self.units = self._build_units()
            self._schedule_path_change(
                [node for node in sorted(self.on_paths) if self.is_reachable_from(node)], True
            )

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
        node: str,
        nexus: Nexus,
        disk: DiskId,
        command: Command,
        data: bytes,
        on_answer: AnswerCallback,
        stamp: Any = None,
    ) -> None:
        """Send a command from `node`.

        `stamp` tells the checker for whom and at which epoch it writes.
        """
        task = Task(nexus, self.lun_of[disk], command, data, on_answer, stamp)
        self._in_flight[task] = node
        if not self.is_reachable_from(node) or self._nexuses.get(nexus) != node:
            self._lose(task)
            return
        self.world.after(COMMAND_TIMEOUT_S, self._lose, task)
        self.world.after(
            self.random.uniform(*LATENCY_S), self._call_soon, lambda: self._arrive(task)
        )

    def _call_soon(self, call: Callable[[], None]) -> None:
        if self.is_frozen:
            self.lost += 1
            self._backlog.append(call)
        elif self.is_running:
            call()

    def _arrive(self, task: Task) -> None:
        if task not in self._in_flight:
            return  # its connection was reset before it arrived
        if is_ordered(task.command) and any(
            other.nexus == task.nexus and other.lun == task.lun for other in self._tasks
        ):
            self.world.after(0.001, self._call_soon, lambda: self._arrive(task))
            return
        found = self.units.execute(task.nexus, task.lun, task.command, [task.data])
        if isinstance(found, CommandResult):
            self._answer(task, found)
            return
        self._tasks.append(task)
        self._schedule_operation(task, found, 0)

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
            self.units.on_commands_cleared(task.lun, [task.nexus])
            self._lose(task)
        else:
            self._answer(task, answer)

    def _answer(self, task: Task, answer: CommandResult) -> None:
        self.world.after(self.random.uniform(*LATENCY_S), self._deliver_answer, task, answer)

    def _deliver_answer(self, task: Task, answer: CommandResult) -> None:
        if self._in_flight.pop(task, None) is not None:
            task.on_answer(answer)


def _split_blocks(write: medium.WriteMedium) -> list[bytes]:
    data = b"".join(write.buffers)
    return [data[at : at + BLOCK_BYTES] for at in range(0, len(data), BLOCK_BYTES)]


def _ignore(_: AcceptedWrite) -> None:
    pass
