"""When each copy of a VM ran: one at a time, and nothing lost from one to the next: I1, I4, I17."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from lab.checker.finding import Contradiction, Unjudged, against
from lab.checker.record import Guest, Record


@dataclass(slots=True)
class Run:
    """A copy ran without a pause from `first` to `last`, and certainly from `began_s` to
    `ended_s`.
    """

    first: Guest
    last: Guest
    began_s: float
    ended_s: float

    @property
    def copy(self) -> str:
        return self.first.copy

    @property
    def place(self) -> str:
        return f"on {self.first.node} under epoch {self.first.epoch}"


def runs_of(copies: Iterable[Sequence[Guest]]) -> list[Run]:
    """Of one VM, by when they began. A copy that is seen later to have run until then did."""
    runs: list[Run] = []
    for copy in copies:
        run: Run | None = None
        for line in copy:
            before, run = run, followed(run, line)
            if run is not None and run is not before:
                runs.append(run)
    return sorted(runs, key=lambda run: run.began_s)


def followed(run: Run | None, line: Guest) -> Run | None:
    """The run that a copy is or was in once this was seen of it: a new one, or the same, which may
    be longer by now.
    """
    if line.does == "runs" and (run is None or run.began_s != line.since_s):
        run = Run(line, line, line.since_s, line.since_s)
    if run is not None and line.ran_s is not None:
        run.ended_s = max(run.ended_s, line.ran_s)
        run.last = line if line.does == "runs" else run.last
    return run


def at_once(vm: str, first: Run, second: Run) -> Contradiction | None:
    """Of two copies of a VM, in the order in which they began, if the first ran on."""
    if first.copy == second.copy or second.began_s >= first.ended_s:
        return None
    both_s = min(second.ended_s, first.ended_s) - second.began_s
    text = f"{vm} runs {first.place} and {second.place} at once, for {both_s:.3f} s"
    return against(text, first.first, first.last, second.first, second.last)


def copies_by_vm(record: Record) -> dict[str, list[list[Guest]]]:
    """What was seen of each copy of each VM; Unjudged if nothing was."""
    if not record.copies:
        raise Unjudged("no guest was seen")
    return record.copies


def one_copy_runs(record: Record) -> Iterator[Contradiction]:
    """I1: no copy begins to run while another one runs. Each pair of copies is told of once."""
    for vm, copies in copies_by_vm(record).items():
        told = set[tuple[str, str]]()
        longest: Run | None = None
        for run in runs_of(copies):
            if longest is not None and (found := at_once(vm, longest, run)) is not None:
                if (longest.copy, run.copy) not in told:
                    yield found
                told.add((longest.copy, run.copy))
            if longest is None or run.ended_s > longest.ended_s:
                longest = run


def others_cannot_run(record: Record) -> Iterator[Contradiction]:
    """I17: when a copy begins, each other one has stopped, or the lease that it was last seen to
    have is over: a process that sleeps may wake.
    """
    for vm, copies in copies_by_vm(record).items():
        for seen in copies:
            began = next((line for line in seen if line.does == "runs"), None)
            for other in copies:
                if began is None or other is seen:
                    continue
                last = _at(other, began.since_s)
                if last is not None and last.does == "runs" and last.until_s > began.since_s:
                    yield against(
                        f"{vm} begins on {began.node} while it may run on {last.node} for"
                        f" {last.until_s - began.since_s:.3f} s more",
                        last,
                        began,
                    )


def _at(lines: list[Guest], when_s: float) -> Guest | None:
    """What a copy did at that moment, with what was known of it by then."""
    known = [line for line in lines if line.since_s <= when_s]
    if not known or known[-1].does != "runs":
        return known[-1] if known else None
    return next((line for line in reversed(known) if line.at <= when_s), None)


def entries_stay(record: Record) -> Iterator[Contradiction]:
    """I4: a ledger counts an entry once the disk has acknowledged it, one after the other. So its
    entries are a total order, and whoever reads them later finds all that were ever counted.
    """
    books = [line for line in record.of(Guest) if line.entries is not None]
    if not books:
        raise Unjudged("no guest kept a ledger")
    most: dict[str, Guest] = {}
    begun = set[str]()
    for line in books:
        entries, known = line.entries or 0, most.get(line.vm)
        if not entries or line.does != "runs":
            continue  # it still reads its disk, or its memory is still on its way
        counted = 0 if known is None else known.entries or 0
        if known is not None and entries < counted and line.copy not in begun:
            yield against(
                f"{line.vm} had counted {counted} entries on {known.node} and finds {entries} on"
                f" {line.node}",
                known,
                line,
            )
        begun.add(line.copy)
        if entries >= counted:
            most[line.vm] = line
