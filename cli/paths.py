"""Builds API paths so that a user-supplied name is always exactly one segment."""

from urllib.parse import quote

from cli.errors import BadWords

NAME_CHARS_MAX = 64


def path(*steps: str) -> str:
    """Quote and join `segments`.

    Raises UsageError for an empty, overlong, unprintable or dot segment.
    """
    for step in steps:
        readable = step.isprintable() and 0 < len(step) <= NAME_CHARS_MAX
        if not readable or step in (".", ".."):
            raise BadWords(
                f"invalid name {step[:NAME_CHARS_MAX]!r}: expected 1 to {NAME_CHARS_MAX} "
                "printable characters, other than . and .."
            )
    return "".join(f"/{quote(step, safe='')}" for step in steps)
