"""What a migration's record has to point out, in the same words wherever it is shown."""

from typing import TYPE_CHECKING

from protocol.names import Step
from protocol.units import format_duration, format_rate, plural

if TYPE_CHECKING:
    from protocol.api.attempts import Attempt, AttemptRecord

SWITCHED_OVER = ("completed", "memory-lost")
"""The outcomes of a committed migration. Its `reason` says why pre-copy ended."""


def network_note(record: "AttemptRecord") -> str:
    """Say that the migration left its preferred network, or return an empty string."""
    preferred = record.get("preferred_network")
    used = record.get("network")
    if not preferred or not used or used == preferred:
        return ""
    return f"It used network {used} instead of its preferred network {preferred}."


def downtime_note(record: "AttemptRecord") -> str:
    """Say that the migration missed its downtime target, or return an empty string."""
    missed = record.get("missed_downtime")
    return missed["message"] if missed else ""


def is_fetching(record: "Attempt") -> bool:
    """Return whether a post-copy has switched over, and has neither ended nor lost its guest."""
    live = record["live"]
    return live is not None and live["step"] == Step.PULL.value and record["outcome"] is None


def machine_note(record: "AttemptRecord") -> str:
    """Say that the machine was too slow for the link, or return an empty string."""
    if not (limit := record.get("machine_limit")):
        return ""
    return (
        "This machine was the limit, not the link: its processors reached "
        f"{format_rate(limit['reached_bytes_per_s'])} of {format_rate(limit['link_bytes_per_s'])}."
    )


def page_wait_note(record: "AttemptRecord") -> str:
    """Say for how long a post-copy's guest waited for pages, or return an empty string."""
    for round_ in record.get("rounds") or ():
        if waited_s := round_.get("guest_wait_s"):
            return (
                f"After the switchover the guest waited {format_duration(waited_s)} in total for "
                f"{plural(round_['faulted_pages'], 'page')}, during "
                f"{format_duration(round_['seconds'] + round_['stalled_s'])} of post-copy."
            )
    return ""


def has_unfinished_round(record: "AttemptRecord") -> bool:
    """Return whether an abort cut the record's final round short while the guest was running."""
    rounds = record.get("rounds")
    return bool(rounds and rounds[-1].get("phase") == "cut-short")


def _unfinished_note(record: "AttemptRecord") -> str:
    if not has_unfinished_round(record):
        return ""
    number = record["rounds"][-1]["round"]
    return f"Round {number} was cut short, so the pages dirtied during it were not counted."


def migration_notes(record: "AttemptRecord") -> list[str]:
    notes = (
        downtime_note(record),
        page_wait_note(record),
        machine_note(record),
        network_note(record),
        _unfinished_note(record),
    )
    return [note for note in notes if note]
