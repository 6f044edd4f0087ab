""" "Did you mean" suggestions for unknown names."""

import difflib
from bisect import bisect_left
from collections.abc import Iterable

COMPARED_MAX = 200
CHARS_MAX = 256
"""A longer name gets no suggestion: comparing takes more than linear time in its length."""


def closest_match(name: str, known: Iterable[str]) -> str | None:
    """Return the closest match in `known`, ignoring case.

    Returns None if nothing is close or there is a tie: node9 is as close to node1 as to node2.
    """
    if len(name) > CHARS_MAX:
        return None
    by_lower = {candidate.lower(): candidate for candidate in known}
    near = difflib.get_close_matches(name.lower(), _candidates(name.lower(), by_lower), n=2)
    ratios = {difflib.SequenceMatcher(None, candidate, name.lower()).ratio() for candidate in near}
    return by_lower[near[0]] if near and len(ratios) == len(near) else None


def _candidates(name: str, known: Iterable[str]) -> list[str]:
    """Return all of a few names, or of many those that sort near `name`: comparing is slow."""
    ordered = sorted(known)
    start = max(0, min(bisect_left(ordered, name) - COMPARED_MAX // 2, len(ordered) - COMPARED_MAX))
    return ordered[start : start + COMPARED_MAX]


def unknown_name_message(kind: str, name: str, known: Iterable[str], fallback_hint: str) -> str:
    """Return the error message for an unknown name, with a suggestion or else `fallback_hint`."""
    near = closest_match(name, known)
    hint = f"did you mean {near!r}?" if near else f"{fallback_hint}."
    return f"There is no {kind} {name!r}: {hint}"


def abridged(message: str, chars_max: int = 1000) -> str:
    """Cut the middle out of a message that quotes a long input. Its cause and remedy remain."""
    half = chars_max // 2
    return message if len(message) <= chars_max else f"{message[:half]}...{message[-half:]}"
