"""Compare the steady-state dirty set of a guest that outruns its link with theory.

The guest writes at random to a working set, λ times as fast as pages are sent. The dirty fraction
after a round settles at x, which depends on when dirty bits are cleared: at the start of the round
(`round`), when the page is sent (`sent`), or when it is sent, skipping pages that were dirtied
again (`peek`).
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Literal

from lab.bench.experiment.stats import Spread, format_number
from lab.bench.experiment.testbed import Measurement
from lab.bench.migration.comparison_runner import CaseResult, ComparisonResult
from lab.bench.report import comparison_section
from lab.report import plots
from lab.report.page import Section, Table
from protocol.names import PAGE_BYTES
from protocol.workload import parse_workload

MARKINGS = ("round", "sent", "peek")
SETTLED_ROUNDS = 3
"""The number of final rounds to use, excluding the last, in which the guest is paused."""

HEADINGS = (
    "marking",
    "write rate / link rate",
    "dirty / set",
    "theory",
    "sent in a round / set",
    "theory",
)
ABOUT = (
    "Lines: x = 1 - exp(-λx) if dirty bits are cleared at the start of a round, 1 - 1/λ if they "
    "are cleared when a page is sent, and 1 - exp(-√λ x) if re-dirtied pages are also skipped."
)


@dataclass(frozen=True, slots=True)
class Plateau:
    """The fractions of the working set that a steady-state round leaves `dirty` and has `sent`."""

    marking: str
    times_the_wire: float
    dirty: Spread
    sent: Spread


def dirty_share(marking: str, times_the_wire: float) -> float:
    """Return the theoretical dirty fraction after a steady-state round."""
    if times_the_wire <= 1:
        return 0.0
    if marking == "sent":
        return 1 - 1 / times_the_wire
    steepness = math.sqrt(times_the_wire) if marking == "peek" else times_the_wire
    share = 1.0
    for _ in range(500):
        share = 1 - math.exp(-steepness * share)
    return share


def sent_share(marking: str, times_the_wire: float) -> float:
    """Return the theoretical fraction sent per round.

    `peek` skips pages dirtied during the round.
    """
    left_in = 1 / math.sqrt(times_the_wire) if marking == "peek" else 1.0
    return dirty_share(marking, times_the_wire) * left_in


def plateaus(result: ComparisonResult) -> list[Plateau]:
    """Return the plateau of each measured case."""
    return [
        _plateau(case_result)
        for case_result in result.found
        if case_result.runs and not case_result.missing
    ]


def _plateau(case_result: CaseResult) -> Plateau:
    case, guest = case_result.case, parse_workload(case_result.case.workload)
    of_set, times = PAGE_BYTES / guest.set_bytes, guest.rate_bytes_per_s / case.rate_bytes_per_s
    dirty = [
        Spread.of(_column(run, "dirty_pages_at_end")).median * of_set for run in case_result.runs
    ]
    sent = [Spread.of(_column(run, "pages")).median * of_set for run in case_result.runs]
    return Plateau(case.options["marking"], round(times, 2), Spread.of(dirty), Spread.of(sent))


def _column(run: Measurement, name: Literal["pages", "dirty_pages_at_end"]) -> list[float]:
    rows = run.rounds[-1 - SETTLED_ROUNDS : -1] or run.rounds
    return [float(row[name]) for row in rows]


def table(plateaus: Sequence[Plateau]) -> Table:
    order = sorted(
        plateaus, key=lambda plateau: (MARKINGS.index(plateau.marking), plateau.times_the_wire)
    )
    rows = [
        (
            plateau.marking,
            format_number(plateau.times_the_wire),
            str(plateau.dirty),
            format_number(dirty_share(plateau.marking, plateau.times_the_wire)),
            str(plateau.sent),
            format_number(sent_share(plateau.marking, plateau.times_the_wire)),
        )
        for plateau in order
    ]
    return Table("Plateaus of a guest that writes at random", HEADINGS, rows)


def plot(plateaus: Sequence[Plateau]) -> str:
    """Plot the measured points and ranges on the theoretical curves."""
    lines = []
    for marking in MARKINGS:
        points = [
            (plateau.times_the_wire, plateau.dirty.least, plateau.dirty.median, plateau.dirty.most)
            for plateau in plateaus
            if plateau.marking == marking
        ]
        most = max((point[0] for point in points), default=1.0)
        axis = [1 + (most - 1) * step / 60 for step in range(61)]
        curve = [(times, dirty_share(marking, times)) for times in axis]
        lines.append(plots.Curve(marking, curve, points))
    return plots.curves(lines, "write rate / link rate (λ)", "dirty after a round / set (x)")


def report_section(result: ComparisonResult) -> Section:
    """Return the comparison's report section, with the plateaus first."""
    section, measured = comparison_section(result), plateaus(result)
    if not measured:
        return section
    pictures = [(plot(measured), ABOUT), *section.pictures]
    return replace(section, tables=[table(measured), *section.tables], pictures=pictures)
