"""I4 for each virtual disk: whoever reads a block finds the last acknowledged write.

The readers are the guests, and the recorder when it reads the disks back. A write counts as
checked only if one of them has read the block afterwards.
"""

import itertools
import math
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from lab.verify.checker.blocks import describe_value, find_nonlinearizable, replacement_times
from lab.verify.checker.disruptions import missed_arrivals
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.histories import Histories, History
from lab.verify.checker.record import Access, Guest, ReadBack, Record


@dataclass(frozen=True, slots=True)
class Gap:
    """A time in which a VM's disks may have changed without a line in the record."""

    from_s: float
    until_s: float
    reason: str


@dataclass(frozen=True, slots=True)
class Read:
    line: Access | ReadBack
    value: str
    ended_s: float
    doubt: str | None = None


@dataclass(slots=True)
class Block:
    """What happened to one block in one history of its disk."""

    accesses: list[Access] = field(default_factory=list)
    reads: list[Read] = field(default_factory=list)
    restored: list[Access] = field(default_factory=list)
    """The earlier writes that a checkpoint or an import has brought back."""

    is_continued: bool = False
    """All its writes were brought back, so they are checked in a later history."""


class BlockWrites:
    """The writes to one block, whose values may repeat.

    `started_s` orders the copies. A replaced copy's write never supersedes one of its successor.
    """

    def __init__(self, accesses: Iterable[Access], started_s: Mapping[str, float]) -> None:
        self._started_s = started_s
        writes = sorted((line for line in accesses if line.does == "writes"), key=_ended_s)
        self._writes = writes
        self._newest = list(itertools.accumulate(writes, self._newer))

    def _newer(self, first: Access, second: Access) -> Access:
        return max(second, first, key=lambda write: (self._started_s[write.copy], write.began_s))

    def may_follow(self, last: Access, until_s: float) -> Iterator[Access]:
        """Yield `last`, and the writes that may rightly have overwritten it by then."""
        writes = self.during(last.began_s, until_s)
        return (each for each in writes if self._started_s[each.copy] >= self._started_s[last.copy])

    def last_before(self, when_s: float) -> Access | None:
        """Return the newest write that had been acknowledged by then."""
        count = bisect_left(self._writes, when_s, key=_ended_s)
        return self._newest[count - 1] if count else None

    def during(self, from_s: float, until_s: float) -> Iterator[Access]:
        """Yield the writes that may have taken effect in an interval."""
        first = bisect_left(self._writes, from_s, key=_ended_s)
        later = (self._writes[index] for index in range(first, len(self._writes)))
        return (write for write in later if write.began_s <= until_s)


def _ended_s(line: Access) -> float:
    return math.inf if line.ended_s is None else line.ended_s


@dataclass(slots=True)
class Tally:
    """The result for the histories that a VM has had at one position."""

    examined: int = 0
    unchecked: Counter[str] = field(default_factory=Counter)
    discarded: Counter[str] = field(default_factory=Counter)
    """Like `unchecked`, for the blocks whose last writes a user has asked to give up."""

    violations: list[Counterexample] = field(default_factory=list)


def check_writes(record: Record) -> Iterator[Evidence]:
    if not record.lines_of(Access):
        raise NotCheckable("the record has no disk accesses")
    yield from WriteCheck(record).run()


class WriteCheck:
    def __init__(self, record: Record) -> None:
        self._record = record
        self._histories = Histories(record)
        accesses = record.lines_of(Access)
        self._replaced_s = replacement_times(accesses)
        latest_first = sorted(accesses, key=lambda line: line.began_s, reverse=True)
        self._started_s = {line.copy: line.began_s for line in latest_first}
        self._gaps = {vm: list(_unseen_writes(record, vm)) for vm in {line.vm for line in accesses}}
        self._blocks: dict[History, defaultdict[int, Block]] = {}
        self._positions: dict[History, int] = {}
        self._read_back_s: dict[History, float] = {}
        self._read_back_doubts: dict[History, str | None] = {}

    def run(self) -> Iterator[Evidence]:
        self._divide_into_histories()
        yield from self._judge_reported_losses()
        tallies: defaultdict[tuple[str, int], Tally] = defaultdict(Tally)
        for history, position in self._positions.items():
            tally = tallies[history.vm, position]
            for number, block in self._blocks[history].items():
                where = f"block {number} of disk {position} of {history.vm}"
                count_before = len(tally.violations)
                self._check_reads(where, history, block, tally)
                if len(tally.violations) == count_before and _may_be_out_of_order(block.accesses):
                    is_complete = not self._gaps.get(history.vm)
                    tally.violations += find_nonlinearizable(
                        where, block.accesses, self._replaced_s, is_complete
                    )
        for (vm, position), tally in tallies.items():
            evidence = self._evidence(vm, position, tally)
            if evidence.examined or evidence.missing or evidence.violations:  # else only read
                yield evidence

    def _judge_reported_losses(self) -> Iterator[Evidence]:
        """Believe a workload that finds lost or torn data, if the disk has its own writes.

        A disk that a user has shrunk or replaced begins a history without any. The workload
        verifies a disk before it writes, so one write shows that the disk was sound.
        """
        reports: dict[tuple[str, History | None], Guest] = {}
        for line in self._record.lines_of(Guest):
            if line.lost_data:  # it reports the same at each restart
                history = self._histories.at(line.vm, 1, line.ran_s or line.since_s)
                reports.setdefault((line.vm, history), line)
        for (vm, history), line in reports.items():
            subject = f"the workload of {vm}"
            text = f"{vm} has stopped on {line.node}: {(line.lost_data or '').rstrip('.')}"
            blocks = () if history is None else self._blocks_of(history).values()
            accesses = (each for block in blocks for each in (*block.restored, *block.accesses))
            if any(each.does == "writes" and each.began_s < line.at for each in accesses):
                yield evidence_on(subject, 1, "reports", [counterexample(text, line)])
            else:
                doubt = f"the record does not show where the disk's data came from ({text})"
                yield evidence_on(subject, 0, "reports", missing=doubt)

    def _evidence(self, vm: str, position: int, tally: Tally) -> Evidence:
        unread = tally.unchecked + tally.discarded
        written = tally.examined + unread.total()
        reasons = [f"{why} ({count} of {written} written blocks)" for why, count in unread.items()]
        gaps = [gap for gap in self._gaps.get(vm, ()) if gap.until_s > self._record.lab.at]
        reasons += dict.fromkeys(gap.reason for gap in gaps)
        return evidence_on(
            f"disk {position} of {vm}",
            tally.examined,
            "blocks",
            sorted(tally.violations, key=lambda example: example.at_s),
            ", and ".join(reasons),
            is_expected=bool(tally.discarded) and not tally.unchecked and not gaps,
        )

    def _divide_into_histories(self) -> None:
        histories = self._histories
        for access in self._record.lines_of(Access):
            history = histories.at(access.vm, access.disk, access.began_s)
            if history is None:
                continue
            self._positions.setdefault(history, access.disk)
            block = self._blocks_of(history)[access.block]
            block.accesses.append(access)
            if access.does == "reads" and access.ended_s is not None:
                block.reads.append(Read(access, access.value, access.ended_s))
        for history, position in histories.restored:
            self._positions.setdefault(history, position)
            self._restore(history)
        for line in self._record.lines_of(ReadBack):
            history = histories.at(line.vm, line.disk, line.at)
            if history is None:
                continue
            self._read_back_s[history] = line.began_s
            self._read_back_doubts[history] = line.doubt
            blocks = self._blocks_of(history)
            values = dict.fromkeys(blocks, f"nothing ({line.error})") if line.error else line.values
            for number, value in values.items():
                if number in blocks:
                    blocks[number].reads.append(Read(line, value, line.at, line.doubt))

    def _blocks_of(self, history: History) -> defaultdict[int, Block]:
        if history not in self._blocks:
            self._blocks[history] = defaultdict(Block)
        return self._blocks[history]

    def _restore(self, history: History) -> None:
        """Begin a history with the writes that its checkpoint or export had."""
        source = history.source
        assert source is not None
        from_s, until_s = history.copied
        blocks = self._blocks_of(history)
        for number, block in self._blocks_of(source).items():
            writes = [line for line in (*block.restored, *block.accesses) if line.does == "writes"]
            if source.ending is not None:
                block.is_continued |= all(_ended_s(write) < from_s for write in writes)
            blocks[number].restored = [
                # Like an unanswered write, one during the checkpoint's job may or may not be there.
                write if _ended_s(write) < from_s else replace(write, ended_s=None)
                for write in writes
                if write.began_s < until_s
            ]

    def _check_reads(self, where: str, history: History, block: Block, tally: Tally) -> None:
        """Compare each read with the write before it, and count the block as examined or not."""
        writes = BlockWrites([*block.restored, *block.accesses], self._started_s)
        # The guest goes on writing after the last read-back, which is where the check ends.
        read_back_s = math.inf if history.ending else self._read_back_s.get(history, math.inf)
        final = writes.last_before(read_back_s)
        is_confirmed = False
        doubt = None
        for read in block.reads:
            last = writes.last_before(read.line.began_s)
            if last is None:
                continue
            candidates = writes.may_follow(last, read.ended_s)
            if any(write.value == read.value for write in candidates):
                is_confirmed |= final is not None and last.began_s >= final.began_s
            elif not (doubt := self._doubt(writes, last, read)):
                tally.examined += 1
                tally.violations.append(_lost_write(where, last, read))
                return
        if is_confirmed:
            tally.examined += 1
        elif final is None or block.is_continued:
            return
        elif doubt or history.ending is None:
            doubt = doubt or self._read_back_doubts.get(history)
            tally.unchecked[doubt or "nothing has read the last writes"] += 1
        else:
            counts = tally.discarded if history.ending.was_asked_for else tally.unchecked
            counts[f"{history.ending.value} before the read-back"] += 1

    def _doubt(self, writes: BlockWrites, last: Access, read: Read) -> str | None:
        """Return why a read may differ from the last write, although that was not lost."""
        for gap in self._gaps[last.vm] + self._gaps.get(read.line.vm, []):
            if gap.from_s <= read.ended_s and gap.until_s >= last.began_s:
                return gap.reason
        for write in writes.during(read.line.began_s, read.ended_s):
            # A read may see a part of a write, unless a later copy has overwritten it since.
            if write.ended_s is not None or self._replaced_s[write.copy] > _ended_s(last):
                return "a write was unfinished when the block was read"
        return read.doubt


def _may_be_out_of_order(accesses: Sequence[Access]) -> bool:
    return len(accesses) > 1 and any(line.does == "reads" for line in accesses)


def _lost_write(where: str, write: Access, read: Read) -> Counterexample:
    text = (
        f"{where} holds {describe_value(read.value)}, and has lost the acknowledged write of "
        f"{describe_value(write.value)}"
    )
    return counterexample(text, write, read.line, at_s=write.ended_s, found_s=read.ended_s)


def _unseen_writes(record: Record, vm: str) -> Iterator[Gap]:
    for line in record.lines_about(vm, Access):
        if line.missed:
            reason = "the guest used its disks faster than the recorder could follow"
            yield Gap(-math.inf, line.ended_s or line.at, reason)
    for event in missed_arrivals(record, vm):
        epoch = event.epoch or 0
        later = [copy[0].at for copy in record.copies.get(vm, ()) if copy[0].epoch > epoch]
        reason = f"the recorder did not find the guest's process of epoch {epoch}"
        yield Gap(-math.inf, min(later, default=math.inf), reason)
