"""Rules on the copies of a VM: one runs at a time (I1, I17), and no ledger entry is lost (I4)."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.histories import Histories, History
from lab.verify.checker.record import Guest, Record, Status

UNOBSERVED = "the guest is idle, or ran too briefly to be seen"


@dataclass(slots=True)
class Run:
    """An interval in which a copy ran without a pause.

    `first` and `last` are its record lines. It certainly ran from `began_s` to `ended_s`.
    """

    first: Guest
    last: Guest
    began_s: float
    ended_s: float

    @property
    def copy(self) -> str:
        return self.first.copy

    @property
    def location(self) -> str:
        return f"on {self.first.node} at epoch {self.first.epoch}"


def find_runs(copies: Iterable[Sequence[Guest]]) -> list[Run]:
    """Return the runs of one VM's copies, sorted by start. Later lines may extend a run."""
    runs: list[Run] = []
    for copy in copies:
        run: Run | None = None
        for line in copy:
            before, run = run, advance_run(run, line)
            if run is not None and run is not before:
                runs.append(run)
    return sorted(runs, key=lambda run: run.began_s)


def advance_run(run: Run | None, line: Guest) -> Run | None:
    """Apply a line to a copy's latest run. Return a new run, or the same one, possibly extended."""
    if line.does == "runs" and (run is None or run.began_s != line.since_s):
        run = Run(line, line, line.since_s, line.since_s)
    if run is not None and line.ran_s is not None:
        run.ended_s = max(run.ended_s, line.ran_s)
        run.last = line if line.does == "runs" else run.last
    return run


def find_overlap(vm: str, first: Run, second: Run) -> Counterexample | None:
    """Return a violation if two runs of different copies overlap.

    `first` must be the earlier one.
    """
    if first.copy == second.copy or second.began_s >= first.ended_s:
        return None
    overlap_s = min(second.ended_s, first.ended_s) - second.began_s
    text = f"{vm} runs {first.location} and {second.location} at once, for {overlap_s:.3f} s"
    return counterexample(
        text, first.first, first.last, second.first, second.last, at_s=second.began_s
    )


def _unobserved_vms(record: Record, unit: str) -> Iterator[Evidence]:
    """Yield the VMs that were Online without a copy. Raises NotCheckable if there was no VM."""
    statuses = record.lines_of(Status)
    online = {vm for line in statuses for vm, state in line.vms.items() if state == "Online"}
    if not record.copies and not online:
        raise NotCheckable("the record has no guests")
    for vm in sorted(online - record.copies.keys()):
        yield evidence_on(vm, 0, unit, missing=UNOBSERVED)


def check_single_copy(record: Record) -> Iterator[Evidence]:
    """I1: no copy starts while another one runs."""
    yield from _unobserved_vms(record, "runs")
    for vm, copies in record.copies.items():
        runs = find_runs(copies)
        yield evidence_on(vm, len(runs), "runs", _find_overlaps(vm, runs))


def _find_overlaps(vm: str, runs: Iterable[Run]) -> Iterator[Counterexample]:
    """Each pair of copies is reported once."""
    reported = set[tuple[str, str]]()
    longest: Run | None = None
    for run in runs:
        if longest is not None and (overlap := find_overlap(vm, longest, run)) is not None:
            if (longest.copy, run.copy) not in reported:
                yield overlap
            reported.add((longest.copy, run.copy))
        if longest is None or run.ended_s > longest.ended_s:
            longest = run


def first_running_lines(copies: Iterable[Sequence[Guest]]) -> list[Guest]:
    """Return the line with which each copy began to run, oldest first."""
    firsts = (next((line for line in copy if line.does == "runs"), None) for copy in copies)
    return sorted(filter(None, firsts), key=lambda line: line.since_s)


def check_no_start_within_lease(record: Record) -> Iterator[Evidence]:
    """I17: when a copy starts, every other copy has stopped or its last observed lease has expired.

    A copy whose process is merely suspended could resume within its lease.
    """
    yield from _unobserved_vms(record, "starts")
    for vm, copies in record.copies.items():
        starts = first_running_lines(copies)
        violations = (example for began in starts for example in _find_leases_at(began, copies))
        yield evidence_on(vm, len(starts), "starts", violations)


def _find_leases_at(began: Guest, copies: Iterable[list[Guest]]) -> Iterator[Counterexample]:
    for other in copies:
        last = None if other[0].copy == began.copy else _state_at(other, began.since_s)
        if last is not None and last.does == "runs" and last.until_s > began.since_s:
            text = (
                f"{began.vm} starts on {began.node} while it could still run on {last.node} for "
                f"{last.until_s - began.since_s:.3f} s"
            )
            yield counterexample(text, last, began, at_s=began.since_s)


def _state_at(lines: list[Guest], when_s: float) -> Guest | None:
    """Return the line for a copy's state at that time.

    For a running copy, use only lines written by then.
    """
    known = [line for line in lines if line.since_s <= when_s]
    if not known or known[-1].does != "runs":
        return known[-1] if known else None
    return next((line for line in reversed(known) if line.at <= when_s), None)


def check_ledger_entries(record: Record) -> Iterator[Evidence]:
    """I4: every new copy of a ledger guest finds all entries that were acknowledged before.

    A ledger counts an entry once the disk has acknowledged it, strictly in order, so comparing
    counts is enough. The count begins again with each history of the VM's first disk.
    """
    ledger_lines = [line for line in record.lines_of(Guest) if line.entries is not None]
    histories = Histories(record)
    highest: dict[History | None, Guest] = {}
    started = set[str]()
    compared = Counter[str]()
    violations: defaultdict[str, list[Counterexample]] = defaultdict(list)
    with_steps = {line.copy for line in ledger_lines if line.steps is not None}
    for line in ledger_lines:
        ledger = histories.at(line.vm, 1, line.ran_s or line.since_s)
        entries = line.entries or 0
        known = highest.get(ledger)
        if not entries or line.does != "runs":
            continue  # it is still reading its disk, or its memory is still being transferred
        if line.steps is None and line.copy in with_steps:
            continue  # before its first step, a target shows the count of its cached image
        acknowledged = 0 if known is None else known.entries or 0
        if known is not None and line.copy not in started:
            compared[line.vm] += 1
            if entries < acknowledged:
                text = (
                    f"{line.vm} finds the ledger at entry {entries} on {line.node}, but entry "
                    f"{acknowledged} was acknowledged on {known.node}"
                )
                violations[line.vm].append(counterexample(text, known, line))
        started.add(line.copy)
        if entries >= acknowledged:
            highest[ledger] = line
    for vm, count in compared.items():
        yield evidence_on(f"the ledger of {vm}", count, "starts", violations[vm])


def copies_that_ran(record: Record, vm: str) -> list[list[Guest]]:
    """Return the copies in which the guest has run, in that order."""
    return sorted((copy for copy in record.copies.get(vm, ()) if copy[-1].spans), key=first_step_s)


def first_step_s(copy: Sequence[Guest]) -> float:
    return next(line.spans[0].began_s for line in copy if line.spans)
