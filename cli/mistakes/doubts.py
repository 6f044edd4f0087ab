"""Names the words of a valid command line that probably do not mean what the user thinks.

They cannot be refused, because earlier releases accepted them.
"""

import re
from collections.abc import Iterator, Sequence

from cli.mistakes.calls import Call, Command, find_call, is_malformed, placeholders, read_items

_SMALL_NUMBER = re.compile("[1-9][0-9]{0,5}")
"""As bytes, this is less than a megabyte. Programs that count in bytes pass larger numbers."""

UNITS = {"SIZE": ("bytes", "{0}MiB or {0}GiB"), "RATE": ("bytes per second", "{0}MB/s")}
"""For a placeholder, what a plain number means and what it was probably meant to be."""


def doubts(root: Command, args: Sequence[str]) -> list[str]:
    """Return a sentence for each such word. A line that does not parse gets corrections instead."""
    call = find_call(root, args)
    sentences = [] if call.is_group else list(_doubts(call))
    return [] if sentences and is_malformed(root, args) else sentences


def _doubts(call: Call) -> Iterator[str]:
    options = call.options
    arguments = iter(call.arguments)
    for item in read_items(call):
        parameter = options.get(item.option) if item.option else next(arguments, None)
        if parameter is None:
            continue
        if item.typed != item.option:
            yield f"{item.typed} was not read as an option: type {item.option}"
        elif _SMALL_NUMBER.fullmatch(item.value or "") and placeholders(parameter)[0] in UNITS:
            unit, remedy = UNITS[placeholders(parameter)[0]]
            typed = " ".join(item.words)
            yield f"{typed} has no unit, so it means {unit}: write {remedy.format(item.value)}"
