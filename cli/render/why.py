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
    parts = [data["sentence"]]
    parts += ["\n".join(answer(one)) for one in data["answers"]]
    return ["\n\n".join(parts)]


def answer(row: Row) -> Iterator[str]:
    yield row["sentence"]
    small = [
        one for one in row["causes"] if one["share"] is not None and one["share"] < MINOR_SHARE
    ]
    for cause in row["causes"]:
        if cause not in small:
            yield from _cause(cause)
    if small:
        minor_total = format_duration(sum(one["seconds"] for one in small))
        yield f"{'':>5}  {minor_total:>8}  Other causes, each below 1 %."
    for note in row["unrecorded"]:
        yield f"  {note}"


def _cause(cause: Row) -> Iterator[str]:
    if cause["share"] is None:
        yield f"  {cause['sentence']}"
    else:
        share = f"{cause['share'] * 100:.0f} %"
        yield f"{share:>5}  {format_duration(cause['seconds']):>8}  {cause['sentence']}"
    indent = INDENT if cause["share"] is not None else "    "
    for one in cause["evidence"]:
        at = "" if one["at"] is None else f"{format_clock(one['at'])} "
        event = "" if one["event"] is None else f" ({one['event']})"
        yield f"{indent}{at}{one['text']}{event}"
