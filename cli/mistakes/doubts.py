"""Finds an option that is misspelt so that the command would take it for a name or a path."""

from collections.abc import Sequence

from cli.mistakes.calls import Command, find_call, is_malformed, read_items


def misread_option(root: Command, args: Sequence[str]) -> str | None:
    """Return the cause and the remedy. A line that does not parse gets corrections instead."""
    call = find_call(root, args)
    for item in () if call.is_group else read_items(call):
        if item.typed != item.option and not is_malformed(root, args):
            return (
                f"{item.typed} would not be read as an option: type {item.option}, or put -- "
                "before it if it is a value"
            )
    return None
