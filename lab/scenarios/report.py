"""The HTML report of scenarios: one file with a time line of each run, which reads nothing else."""

from collections.abc import Sequence

from lab.bench.report import Machine, Section, Table, page
from lab.scenarios.played import Played
from lab.scenarios.time_line import time_line

TITLE = "hvlab play: what became of scenarios"
CAPTION = (
    "The wheel goes nearer, dragging moves, a double click shows all; rest on a bar to read it."
)


def report(machine: Machine, command: str, played: Sequence[Played]) -> str:
    """The whole file."""
    sections = [_section(one) for one in played]
    return page(TITLE, machine, command, sections, "scenarios/report.html")


def _section(one: Played) -> Section:
    rows = [(judged.words, judged.verdict.value, judged.found) for judged in one.judged]
    drawn = [] if one.history is None else [(time_line(one.history), CAPTION)]
    about = f"On {one.fabric}, in {one.seconds:.1f} s: {one.script.promise}"
    return Section(
        f"{one.verdict.value}: {one.name}",
        about,
        [Table("", ("expected", "verdict", "found"), rows)],
        drawn,
    )
