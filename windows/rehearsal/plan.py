"""Derives the cases of a rehearsal from its clean run."""

import itertools
from dataclasses import replace

from windows.rehearsal.faults.case import Case, cases_at_calls
from windows.rehearsal.faults.kinds import KINDS
from windows.rehearsal.run import Run


def rank(case: Case) -> int:
    """Sorts the likeliest fault first."""
    return KINDS.index(type(case))


def plan_cases(clean: Run, *, every_call: bool = False) -> list[Case]:
    """Return each fault at the first and the last call of a line that it fits, or at every call."""
    by_line: dict[object, dict[str, Case]] = {}
    for call, case in cases_at_calls(clean, KINDS):
        line = (case.fault, call.script, call.line, call.cmdlet)
        by_line.setdefault(line, {}).setdefault(case.name, case)
    planned: list[Case] = []
    for cases in by_line.values():
        first, *later = cases.values()
        planned.append(first)
        planned += later if every_call else later[-1:]
    for kind in KINDS:
        planned += itertools.islice(kind.at_start(clean), None if every_call else 1)
    return sorted(planned, key=rank)


def plan_nights(first: Run, later: Run | None, *, every_call: bool) -> list[Case]:
    """Return the cases of two clean runs. One that fits both is tried on the later night."""
    cases = plan_cases(first, every_call=every_call)
    if later is None:
        return cases
    by_name = {case.name: case for case in cases}
    for case in plan_cases(later, every_call=every_call):
        by_name[case.name] = replace(case, earlier_nights=later.earlier_nights)
    return sorted(by_name.values(), key=rank)
