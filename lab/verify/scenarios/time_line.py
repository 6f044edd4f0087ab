"""The time line of a scenario's run: its script, faults, nodes, VMs and migrations."""

import itertools
from collections.abc import Iterator, Mapping

from lab.report.plots import COLOURS
from lab.report.time_line import AMBER, BLUE, GREEN, GREY, RED, Bar, Lane, render_lanes
from lab.verify.scenarios.history import MEMBERSHIP, History, Span, find_fault_periods
from protocol.api.attempts import AttemptRecord, Round
from protocol.migration_notes import SWITCHED_OVER
from protocol.names import Step
from protocol.units import plural


def render_time_line(history: History) -> str:
    """Render the timeline of one run as an HTML fragment."""
    return render_lanes(build_lanes(history), history.duration_s)


def build_lanes(history: History) -> Iterator[Lane]:
    """Yield the lanes: the script, its faults, the nodes, and each VM with its migrations."""
    commands = [
        Bar(command.at_s, 0.0, GREY, command.text, command.text, is_important=True)
        for command in history.commands
    ]
    yield "script", commands
    for period in find_fault_periods(history):
        duration_s = period.ended_s - period.began_s
        yield period.text, [Bar(period.began_s, duration_s, AMBER, "", period.text)]
    nodes = sorted({event["node"] for event in history.events if event["id"] in MEMBERSHIP})
    for node in nodes:
        yield node, list(_membership_bars(history, node))
    colours = dict(zip(nodes, itertools.cycle(COLOURS), strict=False))
    for vm, spans in itertools.groupby(history.spans, key=lambda span: span.vm):
        yield f"{vm} owner", list(_owner_bars(history, vm, colours))
        yield f"{vm} running", [_span_bar(span, colours) for span in spans]
        for attempt in history.attempts:
            if attempt["vm"] == vm:
                yield f"{vm}, attempt {attempt['attempt']}", list(_migration_bars(history, attempt))


def _span_bar(span: Span, colours: Mapping[str, str]) -> Bar:
    duration_s, colour = span.ended_s - span.began_s, colours.get(span.node, GREY)
    details = f"running on {span.node} at epoch {span.epoch}"
    return Bar(span.began_s, duration_s, colour, span.node, details)


def _owner_bars(history: History, vm: str, colours: Mapping[str, str]) -> Iterator[Bar]:
    """Yield one bar per epoch, from the first event of that epoch to the first event of the
    next.
    """
    first_events = {
        event["epoch"]: event
        for event in reversed(history.events)
        if event["vm"] == vm and event["epoch"] and event["node"]
    }
    epochs = sorted(first_events)
    ends_s = [*(first_events[epoch]["at"] for epoch in epochs[1:]), history.duration_s]
    for epoch, end_s in zip(epochs, ends_s, strict=True):
        at_s, node = first_events[epoch]["at"], first_events[epoch]["node"]
        colour = colours.get(node, GREY)
        yield Bar(at_s, end_s - at_s, colour, f"{node}, epoch {epoch}", first_events[epoch]["text"])


def _membership_bars(history: History, node: str) -> Iterator[Bar]:
    """Yield the intervals in which the node was a member of the committed view."""
    since_s: float | None = None
    for event in history.events:
        if event["node"] == node and event["id"] in MEMBERSHIP:
            if since_s is not None:
                yield _member_bar(since_s, event["at"], event["text"])
            since_s = event["at"] if MEMBERSHIP[event["id"]] else None
    if since_s is not None:
        yield _member_bar(
            since_s, history.duration_s, f"Node {node} remained a member until the end."
        )


def _member_bar(since_s: float, until_s: float, text: str) -> Bar:
    since_s = max(0.0, since_s)
    return Bar(since_s, until_s - since_s, GREEN, "member", text)


def _migration_bars(history: History, attempt: AttemptRecord) -> Iterator[Bar]:
    """Yield the bars of a migration: its pre-copy rounds, which end at the pause, the blackout and
    the outcome.
    """
    blackout_s, at_s = attempt["blackout_s"] or 0.0, attempt["asked_at"]
    has_final_round = attempt["outcome"] in SWITCHED_OVER or "last pages" in attempt["blackout"]
    copied = attempt["rounds"][:-1] if blackout_s and has_final_round else attempt["rounds"]
    end_s = history.duration_s if attempt["ended_at"] is None else attempt["ended_at"]
    if blackout_s:
        paused_s = _paused_s(history, attempt, end_s)
        at_s = max(at_s, paused_s - sum(map(_round_duration_s, copied)))
        text = f"blackout: {blackout_s * 1000:.1f} ms"
        yield Bar(paused_s, blackout_s, RED, text, text, is_important=True)
    for round_record in copied:
        text = (
            f"round {round_record['round']}: {plural(round_record['pages'], 'page')} sent, "
            f"{round_record['dirty_pages_at_end']:,} dirty at the end"
        )
        yield Bar(at_s, _round_duration_s(round_record), BLUE, str(round_record["round"]), text)
        at_s += _round_duration_s(round_record)
    outcome = f"{attempt['outcome'] or 'open'}: {attempt['reason']}".rstrip(": ")
    yield Bar(end_s, 0.0, GREY, "", outcome)


def _paused_s(history: History, attempt: AttemptRecord, end_s: float) -> float:
    """Return when the guest last ran on the source before its pause."""
    if attempt["outcome"] not in SWITCHED_OVER and Step.STOP_DECISION.value in attempt["steps"]:
        # It ran there again afterwards.
        return (
            attempt["asked_at"] + attempt["steps"][Step.STOP_DECISION.value] + attempt["waited_s"]
        )
    source = (attempt["vm"], attempt["source"])
    ends_s = [span.ended_s for span in history.spans if (span.vm, span.node) == source]
    return max((at_s for at_s in ends_s if at_s <= end_s), default=end_s)


def _round_duration_s(round_record: Round) -> float:
    return float(round_record["seconds"] + round_record["stalled_s"])
