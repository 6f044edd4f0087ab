"""The rounds of the disk tests, and the expected result of each operation.

All disks go through each round together, so every failover is a simultaneous one. The nodes take
over the disks in order, and finally all compete for them at once.
"""

import enum
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from protocol.disks import DiskId
from protocol.messages.validations import DiskTest, DiskTestOp, DiskTestOutcome, DiskTestResult
from protocol.names import NodeName


class Phase(enum.Enum):
    """The property that a round tests. The value is shown as the validation's progress."""

    RESERVATION = "Disk reservation: a reservation blocks writes from other nodes"
    ARBITRATION = "Disk arbitration: the owner keeps a disk against a challenger"
    FAILOVER = "Disk failover: each node takes over the disks and their data"
    CONTEST = "Multiple arbitration: exactly one node acquires a free disk"
    END = "Disk cleanup: removing the test keys"


@dataclass(frozen=True, slots=True)
class Operation:
    """What `node` does to each disk in a round.

    `expected` is None in a contest, where any node may win.
    """

    node: NodeName
    kind: DiskTestOp
    expected: DiskTestOutcome | None = DiskTestOutcome.DONE
    victim: NodeName | None = None


@dataclass(frozen=True, slots=True)
class Round:
    phase: Phase
    operations: tuple[Operation, ...]

    def tests_by_node(self, disks: Sequence[DiskId]) -> dict[NodeName, tuple[DiskTest, ...]]:
        return {
            operation.node: tuple(
                DiskTest(disk, operation.kind, operation.victim) for disk in disks
            )
            for operation in self.operations
        }


@dataclass(frozen=True, slots=True)
class OperationResult:
    """The result of one operation on one disk."""

    phase: Phase
    operation: Operation
    test_result: DiskTestResult

    @property
    def is_expected(self) -> bool:
        """Whether the result is as expected.

        In a contest this only means that there was no error.
        """
        if self.operation.expected is None:
            return self.test_result.outcome is not DiskTestOutcome.FAILED
        return self.test_result.outcome is self.operation.expected


def rounds(nodes: Sequence[NodeName]) -> Iterator[Round]:
    """Yield all rounds. The first and the last remove the test keys."""
    first, others = nodes[0], nodes[1:]
    yield Round(Phase.RESERVATION, (Operation(first, DiskTestOp.CLEAN),))
    yield _round_for_all(Phase.RESERVATION, nodes, DiskTestOp.REGISTER)
    yield Round(Phase.RESERVATION, (Operation(first, DiskTestOp.RESERVE),))
    yield Round(Phase.RESERVATION, (Operation(first, DiskTestOp.REWRITE),))
    if others:
        yield _round_for_all(
            Phase.RESERVATION, others, DiskTestOp.REWRITE, DiskTestOutcome.CONFLICT
        )
        yield _round_for_all(
            Phase.ARBITRATION, others, DiskTestOp.RESERVE, DiskTestOutcome.CONFLICT
        )
        yield Round(Phase.ARBITRATION, (Operation(first, DiskTestOp.REWRITE),))
    for before, after in zip(nodes, others, strict=False):
        yield Round(Phase.FAILOVER, (Operation(after, DiskTestOp.PREEMPT, victim=before),))
        refused = Operation(before, DiskTestOp.REWRITE, DiskTestOutcome.CONFLICT)
        yield Round(Phase.FAILOVER, (Operation(after, DiskTestOp.REWRITE), refused))
    if others:
        yield _round_for_all(Phase.CONTEST, nodes, DiskTestOp.LEAVE)
        yield _round_for_all(Phase.CONTEST, nodes, DiskTestOp.REGISTER)
        yield _round_for_all(Phase.CONTEST, nodes, DiskTestOp.RESERVE, None)
    yield cleanup_round(nodes)


def cleanup_round(nodes: Iterable[NodeName]) -> Round:
    """Return the round in which every node removes its key from the disks."""
    return _round_for_all(Phase.END, nodes, DiskTestOp.LEAVE)


def _round_for_all(
    phase: Phase,
    nodes: Iterable[NodeName],
    kind: DiskTestOp,
    expected: DiskTestOutcome | None = DiskTestOutcome.DONE,
) -> Round:
    return Round(phase, tuple(Operation(node, kind, expected) for node in nodes))


def round_results(
    test_round: Round, disks: Sequence[DiskId], answers: dict[NodeName, tuple[DiskTestResult, ...]]
) -> Iterator[OperationResult]:
    """Yield the result of each operation on each disk. A missing answer counts as a failure."""
    for operation in test_round.operations:
        by_disk = {
            answer.disk: answer
            for answer in answers.get(operation.node, ())
            if answer.operation is operation.kind
        }
        for disk in disks:
            no_response = DiskTestResult(
                disk, operation.kind, DiskTestOutcome.FAILED, reason="The node did not respond."
            )
            yield OperationResult(test_round.phase, operation, by_disk.get(disk, no_response))


OPERATION_PHRASES = {
    DiskTestOp.CLEAN: "remove the keys of an earlier validation from",
    DiskTestOp.REGISTER: "register with",
    DiskTestOp.RESERVE: "reserve",
    DiskTestOp.PREEMPT: "take over",
    DiskTestOp.REWRITE: "write to",
    DiskTestOp.LEAVE: "unregister from",
    DiskTestOp.CLEAR: "clear the reservation of",
}


def describe_failure(result: OperationResult, disk_number: str) -> str:
    """Describe an unexpected result."""
    operation, test_result = result.operation, result.test_result
    subject = f"{OPERATION_PHRASES[operation.kind]} disk {disk_number}"
    if test_result.outcome is DiskTestOutcome.DONE:
        return f"Node {operation.node} was able to {subject} although another node had reserved it."
    why = test_result.reason or "An unexpected reservation blocked it."
    return f"Node {operation.node} could not {subject}: {why}"
