"""The HTML report of `hvlab play`: one self-contained file with a timeline of each run."""

from collections.abc import Sequence

from lab.bench.report import Machine, Section, Table, page
from lab.scenarios.played import Played
from lab.scenarios.time_line import time_line

TITLE = "hvlab play: scenario results"
CAPTION = "Scroll to zoom, drag to pan, double-click to reset. Hover over a bar for details."


def report(machine: Machine, command: str, played: Sequence[Played]) -> str:
    """Return the complete HTML document."""
    sections = [_section(one) for one in played]
    return page(TITLE, machine, command, sections, "scenarios/report.html")


def _section(one: Played) -> Section:
    rows = [(judged.words, judged.verdict.value, judged.found) for judged in one.judged]
    drawn = [] if one.history is None else [(time_line(one.history), CAPTION)]
    about = f"{one.script.promise} Fabric: {one.fabric}. Duration: {one.seconds:.1f} s."
    return Section(
        f"{one.verdict.value}: {one.name}",
        about,
        [Table("", ("expected", "verdict", "found"), rows)],
        drawn,
    )
