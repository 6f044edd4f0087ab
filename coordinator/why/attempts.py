"""Explanation of a migration attempt: its outcome, duration, blackout and prediction error."""

from collections.abc import Sequence

from coordinator.why.blackouts import blackout
from coordinator.why.causes import Answer, Cause, Record, sentence
from coordinator.why.durations import duration
from coordinator.why.lines import line

GRAVE = ("warning", "error", "critical")
ENDINGS = {
    "completed": "has completed",
    "failed": "failed",
    "cancelled": "was cancelled",
    "refused": "was refused",
    None: "has not ended",
}


def why_attempt(
    record: Record, beside: Sequence[Record], log: Sequence[Record]
) -> tuple[str, tuple[Answer, ...]]:
    """Return a summary of the attempt and the answers that apply to it.

    `others` are the other attempts. `log` is the event log from the request to the end.
    """
    own = [event for event in log if event["attempt"] == record["attempt"]]
    led = [event for event in log if event["attempt"] is None]
    answers = (
        ending(record, log),
        duration(record, beside, own),
        blackout(record, led),
        forecast(record),
    )
    return told(record), tuple(answer for answer in answers if answer is not None)


def told(record: Record) -> str:
    """Return a sentence that names the attempt, its outcome and why it was started."""
    where = f"from {record['source']}"
    if record["target"]:
        where += f" to {record['target']}"
    asked = record["because"] or "an operator requested it"
    what = f"Migration {record['attempt']} of {record['vm']} {where}"
    return f"{what} {ENDINGS[record['outcome']]}; {asked}."


def forecast(record: Record) -> Answer | None:
    """Explain a result outside the predicted bounds.

    Return None if it is inside or there is no prediction.
    """
    explained = record["explained"]
    if explained is None or explained["within_bounds"]:
        return None
    return Answer("forecast", explained["sentence"], ())


def ending(record: Record, log: Sequence[Record]) -> Answer | None:
    """Explain why the attempt did not complete, citing problems on both nodes.

    Return None if it did.
    """
    if record["outcome"] == "completed" or not record["reason"]:
        return None
    ends = (record["source"], record["target"])
    wrong = tuple(
        line(event)
        for event in log
        if event["level"] in GRAVE
        and event["attempt"] is None
        and event["node"] in (None, *ends)
        and event["group"] in (None, record["vm"])
    )
    how = f"It {ENDINGS[record['outcome']]}." if record["outcome"] else "It is queued."
    cause = Cause(record["outcome"] or "queue", sentence(record["reason"]), evidence=wrong)
    return Answer("outcome", how, (cause,))
