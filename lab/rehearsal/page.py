"""A rehearsal's HTML report: for each finding, the script beside a time line of the run."""

import itertools
from collections.abc import Iterator, Mapping

from lab.rehearsal.explanation import Explanation, explain, source_lines
from lab.rehearsal.report import headline, healthy_run, not_tried, printable, summary
from lab.rehearsal.results import Results
from lab.rehearsal.run import Place, Run
from lab.rehearsal.subject import Subject
from lab.report.page import Machine, Section, Table, render_page
from lab.report.templating import render
from lab.scenarios.expectations import Verdict
from lab.scenarios.report import CAPTION
from lab.scenarios.time_line import BROKEN, DONE, Bar, Lane, render_lanes
from protocol.event_ids import EventId

GOOD, BAD = "#3b7d5b", "#b03a2e"
CONTEXT_LINES = 15
"""How much of the script is shown on each side of a finding. The clean run shows all of it."""

MEMBERSHIP_EVENTS = (EventId.NODE_JOINED, EventId.NODE_REMOVED, EventId.NODE_LEFT)
VM_RUNNING_EVENTS = (EventId.GROUP_ONLINE, EventId.MIGRATION_COMMITTED, EventId.VM_RESUMED)
VM_STATES = {
    EventId.RESOURCE_FAILED: "failed",
    EventId.GROUP_OFFLINE: "off",
    EventId.SAVE_COMPLETED: "stopped (saved state)",
    EventId.VM_PAUSED: "paused",
}


def as_html(results: Results, machine: Machine, command: str) -> str:
    """The verdict comes first, then the findings, and then what they were found in."""
    remarks = [text for text in (results.reason, *results.notes) if text]
    if results.verdict is Verdict.PASS:
        remarks.append(f"Not tried: {'; '.join(not_tried(results))}.")
    sections = [
        Section(summary(results), healthy_run(results), remarks=remarks),
        *(_finding_section(results, explanation) for explanation in explain(results)),
    ]
    if results.cases:
        rows = [
            (each.case.name, each.case.description, results.verdict_of(each).value, each.outcome)
            for each in results.cases
        ]
        table = Table("", ("case", "fault", "verdict", "outcome"), rows)
        sections.append(Section("The cases", "Each ran on a new lab, with one fault.", [table]))
    if results.clean is not None:
        picture = _picture(results.subject, results.clean, Place())
        about = "On a healthy lab. Every case is compared with this run."
        sections.append(Section("The clean run", about, pictures=[(picture, "")]))
    title = f"hvlab rehearse: {headline(results)}"
    return printable(render_page(title, machine, command, sections, "rehearsal/page.html"))


def _finding_section(results: Results, explanation: Explanation) -> Section:
    facts = [f"{label.capitalize()}: {text}" for label, text in explanation.rows()]
    picture = _picture(results.subject, explanation.evidence.run, explanation.finding.place)
    return Section(explanation.title, facts[0], remarks=facts[1:], pictures=[(picture, "")])


def _picture(subject: Subject, run: Run, place: Place) -> str:
    """Show the file that has the place, or else the subject."""
    source = source_lines(subject, place.script)
    blamed = place.line if source else 0
    lines = [
        (number, text)
        for number, text in enumerate(source or subject.lines, start=1)
        if not blamed or abs(number - blamed) <= CONTEXT_LINES
    ]
    return render(
        "rehearsal/run.html",
        lines=lines,
        blamed=blamed,
        time_line=render_lanes(_lanes(run), max(run.seconds, 0.001)),
        caption=CAPTION,
        run=run,
    )


def _lanes(run: Run) -> Iterator[Lane]:
    calls: dict[str, list[Bar]] = {}
    for call in run.calls:
        at_s = call.at - run.began_at
        lasts_s = run.seconds - at_s if call.took_s is None else call.took_s
        colour = BAD if call.result == "failed" else BROKEN if call.fault else DONE
        bar = Bar(at_s, lasts_s, colour, call.fault, str(call))
        calls.setdefault(f"{call.line}: {call.cmdlet}", []).append(bar)
    yield from calls.items()
    for node in run.before.nodes:
        yield node, _bars(run, _node_states(run, node))
    active = {event["vm"] for event in run.events}
    for vm in run.before.vms:
        if vm in active:
            yield vm, _bars(run, _vm_states(run, vm))
    problems = [
        Bar(event["at"] - run.began_at, 0.0, BAD, "", f"{event['id']}: {event['text']}")
        for event in run.events
        if event["level"] in ("error", "critical")
    ]
    if problems:
        yield "error events", problems


States = Mapping[float, tuple[str, str]]
"""The text and colour of each state, by the time at which it began."""


def _node_states(run: Run, name: str) -> States:
    is_up, is_paused = run.before.nodes[name].is_up, run.before.nodes[name].is_paused

    def state() -> tuple[str, str]:
        if not is_up:
            return "down", BAD
        return ("paused", BROKEN) if is_paused else ("up", GOOD)

    states = {run.began_at: state()}
    for event in run.events:
        if event["node"] == name and event["id"] in (EventId.NODE_PAUSED, EventId.NODE_RESUMED):
            is_paused = event["id"] == EventId.NODE_PAUSED
            states[event["at"]] = state()
        elif event["node"] == name and event["id"] in MEMBERSHIP_EVENTS:
            is_up = event["id"] == EventId.NODE_JOINED
            states[event["at"]] = state()
    return states


def _vm_states(run: Run, name: str) -> States:
    vm = run.before.vms[name]
    states = {run.began_at: (f"on {vm.node}", GOOD) if vm.is_running else (vm.power.lower(), DONE)}
    for event in run.events_of(*VM_RUNNING_EVENTS, *VM_STATES):
        if event["vm"] == name:
            stopped = VM_STATES.get(event["id"])
            states[event["at"]] = (stopped, BAD) if stopped else (f"on {event['node']}", GOOD)
    return states


def _bars(run: Run, states: States) -> list[Bar]:
    bars = []
    for began_at, ended_at in itertools.pairwise([*states, run.began_at + run.seconds]):
        text, colour = states[began_at]
        bars.append(Bar(began_at - run.began_at, ended_at - began_at, colour, text, text))
    return bars
