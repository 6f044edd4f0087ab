"""One run's response times over time, with the rounds and the pauses of its guests."""

from collections.abc import Iterator, Sequence
from typing import TypedDict

from lab.bench.experiment.runs import Run, by_outcome, of_case, with_outcome
from lab.report.chart import Axis, Series, draw
from lab.report.page import Section
from lab.report.plots import BLACKOUT, COLOURS, ROUND
from lab.verify.checker.disruptions import HOST_OVERLOAD, Disruption
from protocol.api.attempts import Attempt
from protocol.migration_notes import SWITCHED_OVER
from protocol.names import Step

PLOTS_MAX = 12
RESTART = "#7b3294"

Span = tuple[float, float]


class Timeline(TypedDict):
    """All times are seconds since the action began."""

    responses: list[tuple[float, float]]
    """When the slowest request of each time slot was due, and its response time."""

    rounds: list[Span]
    pauses: list[Span]
    restarts: list[Span]


def create_timeline(
    began_at: float,
    responses: Sequence[tuple[float, float]],
    records: Sequence[Attempt],
    account: Sequence[Disruption],
) -> Timeline:
    """The times of all arguments must be on one clock."""

    def relative(at: float) -> float:
        return round(at - began_at, 4)

    def stops(kind: str) -> list[Span]:
        return [
            (relative(stop.at_s), relative(stop.until_s))
            for stop in account
            if stop.kind == kind and stop.cause != HOST_OVERLOAD
        ]

    rounds = (span for record in records for span in _round_spans(record))
    return {
        "responses": [(relative(due_at), round(wait_s, 6)) for due_at, wait_s in responses],
        "rounds": [(relative(start), relative(end)) for start, end in rounds],
        "pauses": stops("pause"),
        "restarts": stops("restart"),
    }


def _round_spans(record: Attempt) -> Iterator[Span]:
    """Yield the rounds in which the guest ran. The record has only their lengths."""
    steps = record["steps"]
    rounds = record["rounds"]
    started_at = record["asked_at"]  # after any wait in the queue
    at = started_at + steps.get(Step.FIRST_ROUND.value, 0.0)
    for row in rounds[:-1] if record["outcome"] in SWITCHED_OVER else rounds:
        length_s = row["seconds"] + row["stalled_s"]
        yield at, at + length_s
        at += length_s
    if rounds and Step.PULL.value in steps:
        at = started_at + steps[Step.PULL.value]
        yield at, at + rounds[-1]["seconds"]


def response_sections(cases: Sequence[str], runs: Sequence[Run]) -> list[Section]:
    """Return the report's section with a typical run of each case and outcome, if any has one."""
    served = [run for run in runs if run.get("timeline")]
    typical = {
        with_outcome(case, outcome): _median_run(group)
        for case in cases
        for outcome, group in by_outcome(of_case(served, case)).items()
    }
    if not typical:
        return []
    pictures = [
        (_draw_timeline(run["timeline"]), f"{name}, repeat {run['repeat']}.")
        for name, run in list(typical.items())[:PLOTS_MAX]
    ]
    text = (
        "For each case, the run whose longest wait is the median. The line follows the slowest "
        "requests, at the times when they were due."
    )
    if len(typical) > PLOTS_MAX:
        text += f" Only the first {PLOTS_MAX} are drawn; responses.csv has all runs."
    return [Section("Response times over time", text, pictures=pictures)]


def _median_run(runs: Sequence[Run]) -> Run:
    return sorted(runs, key=lambda run: run["client_wait_s"])[len(runs) // 2]


def _draw_timeline(timeline: Timeline) -> str:
    marks = [
        Series("rounds", ROUND, bands=timeline["rounds"]),
        Series("guest paused", BLACKOUT, bands=timeline["pauses"]),
        Series("guest restarting", RESTART, bands=timeline["restarts"]),
    ]
    line = [(at_s, wait_s * 1e3) for at_s, wait_s in timeline["responses"]]
    return draw(
        [*(mark for mark in marks if mark.bands), Series("response time", COLOURS[0], line=line)],
        Axis("seconds since the action began"),
        Axis("response time, ms", is_logarithmic=True),
    )
