"""The report on one migration, as it runs and afterwards."""

from collections.abc import Callable
from typing import Literal

from console.live import rates
from console.live.markup import (
    BAD,
    BUSY,
    GOOD,
    IDLE,
    WARNING,
    Content,
    Data,
    Markup,
    badge,
    bar,
    note,
    section,
    symbol,
    table,
    tag,
)
from protocol.advice import advise
from protocol.api.attempts import Attempt
from protocol.migration_notes import migration_notes
from protocol.names import PAGE_BYTES, Step
from protocol.units import format_count, format_duration, format_ms, format_size

ROUNDS_LISTED = 12
CLOSE = 0.1
"""Up to this difference from the prediction, the coordinator too says "As predicted"."""

OUTCOME_TONES = {"completed": GOOD, "cancelled": IDLE, "refused": WARNING}
PHASES = (
    ("Prepare", (Step.REQUEST, Step.ADMISSION, Step.RESERVE, Step.CONNECT)),
    ("Copy memory", (Step.FIRST_ROUND,)),
    ("Copy dirty pages", (Step.ROUND, Step.STOP_DECISION)),
    ("Switch over", (Step.PAUSE, Step.LAST_PAGES, Step.STORAGE, Step.COMMIT, Step.RESUME)),
    ("Fetch the rest", (Step.PULL,)),
)
FigureName = Literal["rounds", "wire_bytes", "total_s", "blackout_s"]
FIGURES: tuple[tuple[FigureName, str, Callable[[float], str]], ...] = (
    ("total_s", "Total time", format_duration),
    ("blackout_s", "Blackout", format_ms),
    ("wire_bytes", "On the wire", format_size),
    ("rounds", "Rounds", format_count),
)
TOPICS = {
    "outcome": "Outcome",
    "total": "Total time",
    "blackout": "Blackout",
    "forecast": "Forecast",
}


def is_running(attempt: Attempt) -> bool:
    return attempt["ended_at"] is None


def outcome_label(outcome: str) -> str:
    return outcome.replace("-", " ").capitalize()


def state_of(attempt: Attempt) -> tuple[str, str]:
    """Return the tone and the words for the attempt's state."""
    if (outcome := attempt["outcome"]) is not None:
        return OUTCOME_TONES.get(outcome, BAD), outcome_label(outcome)
    if attempt["live"] is None:
        return IDLE, attempt["state"]
    description = Step(attempt["live"]["step"]).description
    return BUSY, description[0].upper() + description[1:]


def _rounds_label(attempt: Attempt) -> str:
    """A policy's limit on rounds does not count the copy after the guest's pause."""
    if is_running(attempt):
        return "Rounds finished"
    return "Rounds, with the final copy" if attempt["outcome"] == "completed" else "Rounds"


def render_summary(attempt: Attempt) -> Markup:
    """Return the heading, the phases and the main figures."""
    live = attempt["live"]
    total_s = live["seconds"] if live and attempt["total_s"] is None else attempt["total_s"]
    route = f"{attempt['source']} → {attempt['target'] or 'no target'}"
    facts = [f"Attempt {attempt['attempt']}"]
    facts += [f"network {attempt['network']}"] if attempt["network"] else []
    facts += [f"policy {attempt['policy']}"] if attempt["policy"] else []
    facts += [attempt["because"]] if attempt["because"] else []
    facts += [attempt["memory_lost"]] if attempt.get("memory_lost") else []
    because = "Why pre-copy ended: " if attempt["decision"] == "committed" else ""
    figures = (
        ("Elapsed" if is_running(attempt) else "Total time", total_s and format_duration(total_s)),
        ("Transferred", format_size(_sent_pages(attempt) * PAGE_BYTES)),
        (_rounds_label(attempt), str(len(attempt["rounds"]))),
        ("Blackout", format_ms(attempt["blackout_s"])),
    )
    return tag(
        "div.summary",
        tag(
            "div.line",
            tag("h2", attempt["vm"]),
            tag("b", route),
            badge(*state_of(attempt)),
            tag("span.muted", " · ".join(facts)),
        ),
        _phases(attempt),
        tag("dl.figures", (tag("div", tag("dt", a), tag("dd", b or "-")) for a, b in figures)),
        tag("p.reason", because, attempt["reason"]) if attempt["reason"] else None,
        *(tag("p.reason", note) for note in migration_notes(attempt)),
    )


def render_details(attempt: Attempt, memory_map: Data | None, why: Data | None) -> Markup:
    """Return everything below the memory map. `memory_map` is the current one, if any."""
    measured = rates.intervals(attempt, memory_map)
    chart = rates.render(measured, attempt["transfer_options"]["rate_bytes_per_s"])
    return tag(
        "div.sections",
        section("Dirty rate against bandwidth", chart),
        section("Rounds", _rounds(attempt, memory_map)),
        section("Parts of the blackout", _blackout(attempt)),
        section("Predicted and measured", _forecast(attempt)),
        section("Why", _why(attempt, why), wide=True),
    )


def _sent_pages(attempt: Attempt) -> int:
    finished = sum(round_["pages"] for round_ in attempt["rounds"])
    live = attempt["live"]
    return max(finished, live["pages_sent"] if live else 0)


def _is_postcopy(attempt: Attempt) -> bool:
    return Step.PULL.value in attempt["steps"]


def _phases(attempt: Attempt) -> Markup | None:
    phases = PHASES if _is_postcopy(attempt) else PHASES[:-1]
    reached = [
        number
        for number, (_, steps) in enumerate(phases)
        if any(step.value in attempt["steps"] for step in steps)
    ]
    if not reached:
        return None
    current = len(phases) if attempt["outcome"] == "completed" else max(reached)
    tones = [GOOD] * current + [BUSY if attempt["outcome"] is None else BAD] + [IDLE] * len(phases)
    items = (
        tag(
            f"li.{tone}",
            symbol(tone),
            name,
            aria_current="step" if tone == BUSY else None,
        )
        for (name, _), tone in zip(phases, tones, strict=False)
    )
    return tag("ol.phases", items, aria_label="Phases")


def _rounds(attempt: Attempt, memory_map: Data | None) -> Content:
    rounds: list[tuple[str, int, int | None, float]] = []
    for round_ in attempt["rounds"]:
        is_numbered = round_["phase"] in ("pre-copy", "cut-short")
        label = str(round_["round"]) if is_numbered else round_["phase"]
        has_rate = round_["dirty_bytes_per_s"] is not None
        dirtied = round_["dirty_pages_at_end"] * PAGE_BYTES if has_rate else None
        label += f", throttled {round_['throttle']:.0%}" if round_["throttle"] else ""
        rounds.append((label, round_["pages"] * PAGE_BYTES, dirtied, round_["seconds"]))
    if memory_map and memory_map["round"] >= len(rounds) and memory_map["round_s"]:
        so_far = (memory_map[key] for key in ("round_sent_bytes", "round_written_bytes", "round_s"))
        rounds.append((f"{memory_map['round']}, running", *so_far))
    if not rounds:
        return note("No round has been sent.")
    largest = max(max(sent, dirtied or 0, 1) for _, sent, dirtied, _ in rounds)
    rows: list[list[Content]] = [
        [
            label,
            (bar(sent / largest), bar((dirtied or 0) / largest, "dirty")),
            format_size(sent),
            format_size(dirtied),
            format_duration(seconds),
        ]
        for label, sent, dirtied, seconds in rounds
    ]
    if (omitted := len(rows) - ROUNDS_LISTED) > 1:
        rows[ROUNDS_LISTED // 2 : -ROUNDS_LISTED // 2] = [[f"{omitted} more", "", "", "", ""]]
    sent, dirty = (tag("span.key.sent"), "Sent"), (tag("span.key.dirty"), "Dirtied")
    return table(("Round", "", sent, dirty, "Time"), rows, "bars")


def _blackout(attempt: Attempt) -> Content:
    parts: dict[str, float] = attempt["blackout"]
    if not parts:
        later = "They are measured during the switchover."
        return note(later if is_running(attempt) else "No pause of the guest was recorded.")
    total_s, before_s = sum(parts.values()), 0.0
    rows: list[list[Content]] = []
    for name, seconds in parts.items():
        share, offset = (seconds / total_s, before_s / total_s) if total_s else (0.0, 0.0)
        part = bar(share, "paused", min(offset, 0.995))
        rows.append([name.capitalize(), part, format_ms(seconds), f"{share:.0%}"])
        before_s += seconds
    rows.append([tag("b", "Blackout"), "", tag("b", format_ms(total_s)), ""])
    return table(("Part", "", "Time", "Share"), rows, "bars")


def _forecast(attempt: Attempt) -> Content:
    predicted, explained = attempt["predicted"], attempt["explained"]
    if predicted is None:
        return note("There is no prediction for this migration.")
    rows: list[list[Content]] = []
    for key, label, show in FIGURES:
        least, most, _ = predicted["bounds"][key]
        measured: Content = "-"
        if explained is not None:
            # The prediction excludes queueing and verification, and so does this figure.
            value = predicted[key] + explained["errors"][key] * max(predicted[key], 1e-9)
            measured = tag("b", show(value)), tag("div", _difference(predicted[key], value))
        rows.append([label, show(predicted[key]), f"{show(least)} to {show(most)}", measured])
    return (
        table(("", "Predicted", "Range", "Measured"), rows),
        note(explained["message"] if explained else f"Based on {predicted['basis']}."),
    )


def _difference(predicted: float, measured: float) -> Content:
    """Mark a figure by how far off it is. A range may be so wide or narrow that it says little."""
    if not predicted:
        return None
    share = measured / predicted - 1
    return tag("span.muted", f"{share:+.0%} "), symbol(GOOD if abs(share) <= CLOSE else WARNING)


def _why(attempt: Attempt, why: Data | None) -> Content:
    if why is None:
        return note("The explanation follows when the migration has ended.")
    answers = (
        tag(
            "div.answer",
            tag("h4", TOPICS.get(answer["about"], answer["about"].capitalize())),
            tag(
                "div",
                tag("p", answer["message"]),
                tag("ul.causes", map(_cause, answer["causes"])) if answer["causes"] else None,
                (note(f"Not recorded: {fact}") for fact in answer["unrecorded"]),
            ),
        )
        for answer in why["answers"]
    )
    return answers, note(f"The same answer: {advise('why', attempt['attempt'])}")


def _cause(cause: Data) -> Markup:
    share, seconds = cause["share"], cause["seconds"]
    figure = None
    if share is not None and seconds is not None:
        figure = tag("span.share", bar(share), format_duration(seconds), title=f"{share:.0%}")
    return tag(
        "li",
        figure,
        tag(
            "div",
            cause["message"],
            (tag("div.muted", evidence["text"]) for evidence in cause["evidence"]),
        ),
    )
