"""Where the rounds of a guest that outruns its wire settle, measured beside what theory says.

A guest writes pages of a set at random, λ times as fast as they travel. What a round leaves does
not fall below a share x of the set, which depends on when a page that is sent stops counting as
dirty: at the start of its round, when it is sent, or when it is sent with pages left out that were
written again meanwhile.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from lab.bench import plots
from lab.bench.figures import Spread, short
from lab.bench.migration.comparing import Compared, Found
from lab.bench.migration.comparisons import MARKED_SET_BYTES, MARKINGS, MarkedCase
from lab.bench.moving import Measured
from lab.bench.report import Section, Table, section_of
from protocol.names import PAGE_BYTES

SETTLED_ROUNDS = 3
"""So many at the end, without the very last, in which the guest stands still."""

HEADS = ("marking", "written / wire", "dirty / set", "theory", "sent in a round / set", "theory")
ABOUT = (
    "Lines: x = 1 - exp(-λx) where marks are taken at the start of a round, 1 - 1/λ where a page's"
    " mark is taken when it is sent, 1 - exp(-√λ x) where pages written again are left out as well."
)


@dataclass(frozen=True, slots=True)
class Plateau:
    """`dirty` and `sent`: shares of the set that a settled round leaves, and carries."""

    marking: str
    times_the_wire: float
    dirty: Spread
    sent: Spread


def dirty_share(marking: str, times_the_wire: float) -> float:
    """What theory says that a settled round leaves of the set."""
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
    """Who looks again leaves out what was written since its round began."""
    left_in = 1 / math.sqrt(times_the_wire) if marking == "peek" else 1.0
    return dirty_share(marking, times_the_wire) * left_in


def plateaus(result: Compared) -> list[Plateau]:
    """Of each case that was measured."""
    found = []
    for one in result.found:
        if isinstance(one.case, MarkedCase) and one.runs and not one.missing:
            found.append(_plateau(one.case, one))
    return found


def _plateau(case: MarkedCase, found: Found) -> Plateau:
    of_set = PAGE_BYTES / MARKED_SET_BYTES
    dirty = [Spread.of(_column(run, "dirty_pages_at_end")).median * of_set for run in found.runs]
    sent = [Spread.of(_column(run, "pages")).median * of_set for run in found.runs]
    return Plateau(case.marking, case.times_the_wire, Spread.of(dirty), Spread.of(sent))


def _column(run: Measured, name: str) -> list[float]:
    rows = run.rounds[-1 - SETTLED_ROUNDS : -1] or run.rounds
    return [float(row[name]) for row in rows]


def table(found: Sequence[Plateau]) -> Table:
    order = sorted(found, key=lambda one: (MARKINGS.index(one.marking), one.times_the_wire))
    rows = [
        (
            one.marking,
            short(one.times_the_wire),
            str(one.dirty),
            short(dirty_share(one.marking, one.times_the_wire)),
            str(one.sent),
            short(sent_share(one.marking, one.times_the_wire)),
        )
        for one in order
    ]
    return Table("Plateaus of a guest that writes at random", HEADS, rows)


def picture(found: Sequence[Plateau]) -> str:
    """Points as measured, with their range, on the curves of theory."""
    lines = []
    for marking in MARKINGS:
        points = [
            (one.times_the_wire, one.dirty.least, one.dirty.median, one.dirty.most)
            for one in found
            if one.marking == marking
        ]
        most = max((point[0] for point in points), default=1.0)
        axis = [1 + (most - 1) * step / 60 for step in range(61)]
        curve = [(times, dirty_share(marking, times)) for times in axis]
        lines.append(plots.Curve(marking, curve, points))
    return plots.curves(lines, "written / wire (λ)", "dirty after a round / set (x)")


def shown(result: Compared) -> Section:
    """The comparison, with its plateaus first."""
    section, found = section_of(result), plateaus(result)
    if not found:
        return section
    tables, pictures = [table(found), *section.tables], [(picture(found), ABOUT)]
    return Section(
        section.title,
        section.about,
        tables,
        [*pictures, *section.pictures],
        section.remarks,
    )
