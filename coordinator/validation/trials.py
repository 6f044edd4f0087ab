"""The rounds of the disk tests, and the expected result of each operation.

All disks go through each round together, so every failover is a simultaneous one. The nodes take
over the disks in order, and finally all compete for them at once.
"""

import enum
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from protocol.disks import DiskId
from protocol.messages.validations import Deed, DiskSaid, Trial, Tried
from protocol.names import NodeName


class Part(enum.Enum):
    """The property that a round tests. The value is shown as the validation's progress."""

    RESERVATION = "Disk reservation: a reservation blocks writes from other nodes"
    ARBITRATION = "Disk arbitration: the owner keeps a disk against a challenger"
    FAILOVER = "Disk failover: each node takes over the disks and their data"
    CONTEST = "Multiple arbitration: exactly one node acquires a free disk"
    END = "Disk cleanup: removing the test keys"


@dataclass(frozen=True, slots=True)
class Move:
    """What `node` does to each disk in a round.

    `expected` is None in a contest, where any node may win.
    """

    node: NodeName
    deed: Deed
    expected: DiskSaid | None = DiskSaid.DONE
    victim: NodeName | None = None


@dataclass(frozen=True, slots=True)
class Round:
    part: Part
    moves: tuple[Move, ...]

    def trials(self, disks: Sequence[DiskId]) -> dict[NodeName, tuple[Trial, ...]]:
        return {
            move.node: tuple(Trial(disk, move.deed, move.victim) for disk in disks)
            for move in self.moves
        }


@dataclass(frozen=True, slots=True)
class Done:
    """The result of one operation on one disk."""

    part: Part
    move: Move
    tried: Tried

    @property
    def is_right(self) -> bool:
        """Whether the result is as expected.

        In a contest this only means that there was no error.
        """
        if self.move.expected is None:
            return self.tried.said is not DiskSaid.FAILED
        return self.tried.said is self.move.expected


def rounds(nodes: Sequence[NodeName]) -> Iterator[Round]:
    """Yield all rounds. The first and the last remove the test keys."""
    first, others = nodes[0], nodes[1:]
    yield Round(Part.RESERVATION, (Move(first, Deed.CLEAN),))
    yield _by_all(Part.RESERVATION, nodes, Deed.REGISTER)
    yield Round(Part.RESERVATION, (Move(first, Deed.RESERVE),))
    yield Round(Part.RESERVATION, (Move(first, Deed.REWRITE),))
    if others:
        yield _by_all(Part.RESERVATION, others, Deed.REWRITE, DiskSaid.CONFLICT)
        yield _by_all(Part.ARBITRATION, others, Deed.RESERVE, DiskSaid.CONFLICT)
        yield Round(Part.ARBITRATION, (Move(first, Deed.REWRITE),))
    for before, after in zip(nodes, others, strict=False):
        yield Round(Part.FAILOVER, (Move(after, Deed.PREEMPT, victim=before),))
        refused = Move(before, Deed.REWRITE, DiskSaid.CONFLICT)
        yield Round(Part.FAILOVER, (Move(after, Deed.REWRITE), refused))
    if others:
        yield _by_all(Part.CONTEST, nodes, Deed.LEAVE)
        yield _by_all(Part.CONTEST, nodes, Deed.REGISTER)
        yield _by_all(Part.CONTEST, nodes, Deed.RESERVE, None)
    yield leaving(nodes)


def leaving(nodes: Iterable[NodeName]) -> Round:
    """Return the round in which every node removes its key from the disks."""
    return _by_all(Part.END, nodes, Deed.LEAVE)


def _by_all(
    part: Part,
    nodes: Iterable[NodeName],
    deed: Deed,
    expected: DiskSaid | None = DiskSaid.DONE,
) -> Round:
    return Round(part, tuple(Move(node, deed, expected) for node in nodes))


def outcome(
    now: Round, disks: Sequence[DiskId], answers: dict[NodeName, tuple[Tried, ...]]
) -> Iterator[Done]:
    """Yield the result of each operation on each disk. A missing answer counts as a failure."""
    for move in now.moves:
        told = {one.disk: one for one in answers.get(move.node, ()) if one.deed is move.deed}
        for disk in disks:
            silent = Tried(disk, move.deed, DiskSaid.FAILED, reason="The node did not respond.")
            yield Done(now.part, move, told.get(disk, silent))


WORDS = {
    Deed.CLEAN: "remove the keys of an earlier validation from",
    Deed.REGISTER: "register with",
    Deed.RESERVE: "reserve",
    Deed.PREEMPT: "take over",
    Deed.REWRITE: "write to",
    Deed.LEAVE: "unregister from",
}


def complaint(done: Done) -> str:
    """Describe an unexpected result."""
    move, tried = done.move, done.tried
    what = f"{WORDS[move.deed]} disk {tried.disk}"
    if tried.said is DiskSaid.DONE:
        return f"Node {move.node} was able to {what} although another node had reserved it."
    why = tried.reason or "An unexpected reservation blocked it."
    return f"Node {move.node} could not {what}: {why}"
