"""Derives the cases of a rehearsal from its clean run."""

import itertools
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

from hvlab.calls import Call
from lab.rehearsal.faults.case import Case, file_name
from lab.rehearsal.faults.kinds import KINDS
from lab.rehearsal.run import Run


def rank(case: Case) -> int:
    """Sorts the likeliest fault first."""
    return KINDS.index(type(case))


def plan_cases(clean: Run, *, every_call: bool = False) -> list[Case]:
    """Return each fault at the first and the last call of a line that it fits, or at every call."""
    by_line: dict[object, dict[str, Case]] = {}
    for call, case in _cases_at_calls(clean):
        line = (case.fault, call.script, call.line, call.cmdlet)
        by_line.setdefault(line, {}).setdefault(case.name, case)
    planned: list[Case] = []
    for cases in by_line.values():
        first, *later = cases.values()
        planned.append(first)
        planned += (
            later if every_call else [replace(last, is_last_pass=True) for last in later[-1:]]
        )
    for kind in KINDS:
        planned += itertools.islice(kind.at_start(clean), None if every_call else 1)
    return sorted(planned, key=rank)


def _cases_at_calls(clean: Run) -> Iterator[tuple[Call, Case]]:
    counts = Counter[tuple[str, str, int]]()
    own_lines = {(call.cmdlet, call.line) for call in clean.calls if call.script == clean.script}
    for call in clean.calls:
        file = file_name(call)
        counts[file, call.cmdlet, call.line] += 1
        nth = counts[file, call.cmdlet, call.line]
        if call.result == "failed":
            continue
        if call.script == clean.script:
            file = ""
        elif not file and (call.cmdlet, call.line) in own_lines:
            file = "inline"
        for kind in KINDS:
            for case in kind.at_call(clean, call):
                yield call, replace(case, nth=nth, file=file)
