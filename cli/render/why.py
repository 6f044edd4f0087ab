"""Output of `hvlab why`."""

from collections.abc import Iterator, Mapping
from typing import Any

from cli.session import Renderables
from cli.times import format_clock
from protocol.units import format_duration

Row = Mapping[str, Any]

MINOR_SHARE = 0.01
"""Causes with a smaller share of the time are summed into one line."""

INDENT = " " * 17


def reasons(data: Row) -> Renderables:
    """Render the summary, then each answer with its causes, largest first."""
    parts = [data["message"]]
    parts += ["\n".join(answer(row)) for row in data["answers"]]
    return ["\n\n".join(parts)]


def answer(row: Row) -> Iterator[str]:
    yield row["message"]
    small = [
        candidate
        for candidate in row["causes"]
        if candidate["share"] is not None and candidate["share"] < MINOR_SHARE
    ]
    for cause in row["causes"]:
        if cause not in small:
            yield from _cause(cause)
    if small:
        minor_total = format_duration(sum(candidate["seconds"] for candidate in small))
        yield f"{'':>5}  {minor_total:>8}  Other causes, each below 1 %."
    for note in row["unrecorded"]:
        yield f"  {note}"


def _cause(cause: Row) -> Iterator[str]:
    if cause["share"] is None:
        yield f"  {cause['message']}"
    else:
        share = f"{cause['share'] * 100:.0f} %"
        yield f"{share:>5}  {format_duration(cause['seconds']):>8}  {cause['message']}"
    indent = INDENT if cause["share"] is not None else "    "
    for evidence in cause["evidence"]:
        at = "" if evidence["at"] is None else f"{format_clock(evidence['at'])} "
        event = "" if evidence["event"] is None else f" ({evidence['event']})"
        yield f"{indent}{at}{evidence['text']}{event}"
