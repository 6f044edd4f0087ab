"""The history of all guest disk operations.

The record checker evaluates it, independently of the components under test.
"""

import contextlib
import itertools
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from lab.verify.checker.finding import NotCheckable
from lab.verify.checker.record import Access, ReadBack, Record
from lab.verify.checker.writes import check_writes
from lab.verify.simulation.storage.san import BLOCK_BYTES
from lab.verify.simulation.violation import Violation
from lab.verify.simulation.world import World
from protocol.names import VmName


@dataclass(eq=False, slots=True)
class DiskOperation:
    """A read or write of some blocks.

    A read has no `data`, and an operation no `ended_s`, until the guest gets the response.
    """

    vm: VmName
    copy: int
    block: int
    is_write: bool
    data: bytes
    began_s: float
    ended_s: float | None = None


class DiskHistory:
    """The disk operations of all guests, in the order in which they were issued."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._operations: list[DiskOperation] = []
        self._last_writes: dict[tuple[int, int], DiskOperation] = {}
        """The latest write, by copy and block."""

        self._copies = itertools.count(1)

    def new_copy(self) -> int:
        """Return a unique id for a copy of a VM."""
        return next(self._copies)

    def begin(self, vm: VmName, copy: int, block: int, data: bytes | None) -> DiskOperation:
        """Record the start of a write of `data`, or of a read if it is None.

        A retry of an unanswered write counts as the same operation.
        """
        before = self._last_writes.get((copy, block))
        if data is not None and before and before.ended_s is None and before.data == data:
            return before
        operation = DiskOperation(vm, copy, block, data is not None, data or b"", self._world.now)
        self._operations.append(operation)
        if data is not None:
            self._last_writes[copy, block] = operation
        return operation

    def complete(self, operation: DiskOperation, answer: bytes) -> None:
        """Record that the guest got the response, and for a read its data."""
        operation.ended_s = self._world.now
        if not operation.is_write:
            operation.data = answer

    def lines(self) -> Iterator[Access]:
        """Yield one record line per block accessed."""
        for operation in self._operations:
            for at in range(0, len(operation.data), BLOCK_BYTES):
                yield Access(
                    at=self._world.now,
                    vm=operation.vm,
                    copy=str(operation.copy),
                    block=operation.block + at // BLOCK_BYTES,
                    does="writes" if operation.is_write else "reads",
                    value=operation.data[at : at + BLOCK_BYTES].rstrip(b"\0").decode(),
                    began_s=operation.began_s,
                    ended_s=operation.ended_s,
                )

    def read_back(self, read: Callable[[str, int], bytes | None]) -> Iterator[ReadBack]:
        """Yield what `read` finds in the blocks that each VM has written."""
        values: defaultdict[str, dict[int, str]] = defaultdict(dict)
        for write in self._last_writes.values():
            data = read(write.vm, write.block) or b""
            values[write.vm][write.block] = data.rstrip(b"\0").decode()
        for vm, blocks in values.items():
            yield ReadBack(at=self._world.now, vm=vm, began_s=self._world.now, values=blocks)

    def check(self) -> None:
        """Raise Violation if a read returned a value that no ordering of the writes explains
        (I4).
        """
        with contextlib.suppress(NotCheckable):  # for example if no guest has a disk
            for disk in check_writes(Record(self.lines())):
                if disk.counterexamples:
                    raise Violation("I4", disk.counterexamples[0].text)
