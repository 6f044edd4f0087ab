"""What guests asked of their disks, and what they were told. The checker of records judges it, and
nobody who was hurt is asked.
"""

import contextlib
import itertools
from collections.abc import Iterator
from dataclasses import dataclass

from lab.checker.blocks import reads_find_the_last_write
from lab.checker.finding import Unjudged
from lab.checker.record import Access, Record
from lab.simulation.invariants.votes import Violation
from lab.simulation.storage.san import BLOCK_BYTES
from lab.simulation.world import World
from protocol.names import VmName


@dataclass(eq=False, slots=True)
class Asked:
    """A read or a write of some blocks. Without `data` nobody was told what was read; without
    `ended_s` the guest never heard of an answer.
    """

    vm: VmName
    copy: int
    block: int
    is_write: bool
    data: bytes
    began_s: float
    ended_s: float | None = None


class DiskHistory:
    """Of all guests of a lab, in the order in which they asked."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._asked: list[Asked] = []
        self._open: dict[tuple[int, int], Asked] = {}
        """By copy and block: the newest write."""

        self._copies = itertools.count(1)

    def new_copy(self) -> int:
        """A name for one copy of a VM, which no other has."""
        return next(self._copies)

    def asks(self, vm: VmName, copy: int, block: int, data: bytes | None) -> Asked:
        """`data` is what is written; None is read. Who writes the same again because nobody
        answered is still at the same write.
        """
        before = self._open.get((copy, block))
        if data is not None and before and before.ended_s is None and before.data == data:
            return before
        asked = Asked(vm, copy, block, data is not None, data or b"", self._world.now)
        self._asked.append(asked)
        if data is not None:
            self._open[copy, block] = asked
        return asked

    def hears(self, asked: Asked, answer: bytes) -> None:
        """The guest was answered, and if it has read, with this."""
        asked.ended_s = self._world.now
        if not asked.is_write:
            asked.data = answer

    def lines(self) -> Iterator[Access]:
        """A line for each block."""
        for one in self._asked:
            for at in range(0, len(one.data), BLOCK_BYTES):
                yield Access(
                    at=self._world.now,
                    vm=one.vm,
                    copy=str(one.copy),
                    block=one.block + at // BLOCK_BYTES,
                    does="writes" if one.is_write else "reads",
                    value=one.data[at : at + BLOCK_BYTES].rstrip(b"\0").decode(),
                    began_s=one.began_s,
                    ended_s=one.ended_s,
                )

    def check(self) -> None:
        """Violation if a read found what no order of all writes explains (I4)."""
        with contextlib.suppress(Unjudged):  # as where no guest has a disk
            for wrong in reads_find_the_last_write(Record(self.lines())):
                raise Violation("I4", wrong.text)
