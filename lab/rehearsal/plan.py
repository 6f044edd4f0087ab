"""Derives the cases of a rehearsal from its clean run."""

import itertools
from collections import Counter
from dataclasses import replace

from lab.rehearsal.faults.case import Case
from lab.rehearsal.faults.kinds import KINDS
from lab.rehearsal.run import Run


def rank(case: Case) -> int:
    """Sorts the likeliest fault first."""
    return KINDS.index(type(case))


def plan_cases(clean: Run, *, every_call: bool = False) -> list[Case]:
    """Return each fault that fits each call. A line counts once, unless `every_call`."""
    cases: dict[object, Case] = {}
    counts = Counter[tuple[str, int]]()
    for call in clean.calls:
        counts[call.cmdlet, call.line] += 1
        if call.result == "failed":
            continue
        for kind in KINDS:
            for fitting in kind.at_call(clean, call):
                case = replace(fitting, nth=counts[call.cmdlet, call.line])
                key = case.name if every_call else (kind, call.script, call.line, call.cmdlet)
                cases.setdefault(key, case)
    planned = list(cases.values())
    for kind in KINDS:
        planned += itertools.islice(kind.at_start(clean), None if every_call else 1)
    return sorted(planned, key=rank)
