from dataclasses import replace
from typing import Any

from lab.report.page import Machine
from lab.verify.scenarios.expectations import ExpectationResult
from lab.verify.scenarios.history import ExecutedCommand, History, Span
from lab.verify.scenarios.lab_state import LabState
from lab.verify.scenarios.report import render_report
from lab.verify.scenarios.results import ScenarioResult
from lab.verify.scenarios.script import parse
from lab.verify.scenarios.time_line import build_lanes, render_time_line
from tests.support.parsed_html import MARKUP, ParsedHtml


def round_of(number: int, seconds: float) -> dict[str, Any]:
    return {
        **{"round": number, "seconds": seconds, "stalled_s": 0.0},
        **{"pages": 16, "dirty_pages_at_end": 4},
    }


ATTEMPT = {
    **{"attempt": 1, "vm": "a", "source": "node1", "outcome": "completed", "reason": "<b>"},
    **{"asked_at": 5.0, "ended_at": 8.0, "blackout_s": 0.25},
    "rounds": [round_of(0, 1.0), round_of(1, 0.5), round_of(2, 0.2)],
}
NOBODY = {"vm": None, "epoch": None}
JOINED = {"id": 1062, "at": -1.0, "node": "node1", "text": "joined", **NOBODY}
REMOVED = {"id": 1135, "at": 20.0, "node": "node1", "text": "removed", **NOBODY}
ONLINE = {"id": 1201, "at": 0.0, "node": "node1", "text": "online", "vm": "a", "epoch": 1}
LEAVES = {"id": 1641, "at": 5.0, "node": "node1", "text": "moves", "vm": "a", "epoch": 1}
MOVED = {"id": 20418, "at": 7.2, "node": "node2", "text": "moved", "vm": "a", "epoch": 2}
HISTORY = History(
    30.0,
    (Span("a", "node1", "1", 1, 0.0, 7.0), Span("a", "node2", "2", 2, 7.25, 30.0)),
    (ExecutedCommand(5.0, "migrate a to node2"), ExecutedCommand(15.0, "kill node1")),
    (JOINED, ONLINE, LEAVES, MOVED, REMOVED),
    (ATTEMPT,),
    LabState({}, {}),
)
LANES = {name: [(bar.at_s, bar.lasts_s) for bar in bars] for name, bars in build_lanes(HISTORY)}


def test_time_line_has_lanes_for_faults_nodes_vms_and_attempts() -> None:
    things = ["script", "kill node1", "node1", "a owner", "a running", "a, attempt 1"]
    assert list(LANES) == things
    assert LANES["kill node1"] == [(15.0, 15.0)], "nobody healed it"
    assert LANES["node1"] == [(0.0, 20.0)], "a member until it was removed"
    assert LANES["a owner"] == [(0.0, 7.2), (7.2, 22.8)], "an epoch lasts until the next"
    assert LANES["a running"] == [(0.0, 7.0), (7.25, 22.75)]


def test_rounds_end_where_the_guest_was_paused_and_the_blackout_follows() -> None:
    assert LANES["a, attempt 1"] == [(7.0, 0.25), (5.5, 1.0), (6.5, 0.5), (8.0, 0.0)]


def test_time_line_escapes_html() -> None:
    drawn = render_time_line(HISTORY)

    assert "completed: &lt;b&gt;" in drawn
    assert "<b>:" not in drawn


def test_report_escapes_markup_from_the_scenario():
    def report_with(text):
        history = replace(
            HISTORY,
            spans=tuple(replace(span, vm=text, node=text) for span in HISTORY.spans),
            commands=(ExecutedCommand(5.0, f"migrate {text}"),),
            events=({**JOINED, "node": text, "text": text}, {**ONLINE, "vm": text, "text": text}),
            attempts=({**ATTEMPT, "vm": text, "reason": text},),
        )
        script = parse(f"# {text}\n0 vm a on node1\n")
        judged = (ExpectationResult.failed(text, text),)
        played = ScenarioResult(text, script, "simulated", judged, history, "", 1.0)
        return ParsedHtml(render_report(Machine("", (0, 0, 0)), text, [played]))

    harmless = "x" * len(MARKUP)  # where a label goes depends on its length
    plain, marked_up = report_with(harmless), report_with(MARKUP)

    assert marked_up.structure == plain.structure
    assert marked_up.count(MARKUP) == plain.count(harmless) > 10
    assert [tag for tag, _ in plain.structure].count("script") == 1, "the zoom script"
