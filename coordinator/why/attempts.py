"""Explanation of a migration attempt: its outcome, duration, blackout and prediction error."""

from collections.abc import Sequence

from coordinator.why.blackouts import explain_blackout
from coordinator.why.causes import Answer, Cause, Record, as_sentence, to_evidence
from coordinator.why.durations import explain_duration
from protocol.api.attempts import Attempt
from protocol.event_ids import EventId
from protocol.migration_notes import is_fetching, machine_note, network_note

PROBLEM_LEVELS = ("warning", "error", "critical")
OUTCOME_PHRASES = {
    "completed": "has completed",
    "failed": "failed",
    "cancelled": "was cancelled",
    "refused": "was refused",
    "memory-lost": "lost the guest's memory after the switchover",
    None: "has not ended",
}


def explain_attempt(
    record: Attempt, others: Sequence[Attempt], log: Sequence[Record]
) -> tuple[str, tuple[Answer, ...]]:
    """Return a summary of the attempt and the answers that apply to it.

    `others` are the other attempts. `log` is the event log from the request to the end.
    """
    own = [event for event in log if event["attempt"] == record["attempt"]]
    cluster_events = [event for event in log if event["attempt"] is None]
    storage_moves = [
        event
        for event in cluster_events
        if event["id"] == EventId.STORAGE_MOVING and event["group"] == record["vm"]
    ]
    answers = (
        explain_outcome(record, log),
        explain_duration(record, others, own + storage_moves),
        explain_blackout(record, cluster_events),
        explain_forecast(record),
    )
    return summarize(record), tuple(answer for answer in answers if answer is not None)


def summarize(record: Attempt) -> str:
    """Return a sentence that names the attempt, its outcome and why it was started."""
    where = f"from {record['source']}"
    if record["target"]:
        where += f" to {record['target']}"
    trigger = record["because"] or "an operator requested it"
    subject = f"Migration {record['attempt']} of {record['vm']} {where}"
    summary = f"{subject} {_outcome_phrase(record)}; {trigger}."
    return " ".join(filter(None, (summary, network_note(record), machine_note(record))))


def _outcome_phrase(record: Attempt) -> str:
    if is_fetching(record):
        return "has switched over, and is still fetching missing pages"
    return OUTCOME_PHRASES[record["outcome"]]


def explain_forecast(record: Attempt) -> Answer | None:
    """Explain a result outside the predicted bounds.

    Return None if it is inside or there is no prediction.
    """
    explained = record["explained"]
    if explained is None or explained["within_bounds"]:
        return None
    return Answer("forecast", explained["message"], ())


def explain_outcome(record: Attempt, log: Sequence[Record]) -> Answer | None:
    """Explain why the attempt did not complete or lost its guest, citing problems on both nodes.

    Return None if all went well.
    """
    is_committed = record["decision"] == "committed"
    if not record["memory_lost"] and (is_committed or not record["reason"]):
        return None
    ends = (record["source"], record["target"])
    problems = tuple(
        to_evidence(event)
        for event in log
        if event["level"] in PROBLEM_LEVELS
        and event["attempt"] is None
        and event["node"] in (None, *ends)
        and event["group"] in (None, record["vm"])
    )
    if record["memory_lost"]:
        loss = Cause("memory-lost", as_sentence(record["memory_lost"]), evidence=problems)
        return Answer("outcome", f"It {_outcome_phrase(record)}.", (loss,))
    summary = f"It {OUTCOME_PHRASES[record['outcome']]}." if record["outcome"] else "It is queued."
    cause = Cause(record["outcome"] or "queue", as_sentence(record["reason"]), evidence=problems)
    return Answer("outcome", summary, (cause,))
