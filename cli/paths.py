"""Builds API paths so that a user-supplied name is always exactly one segment."""

from urllib.parse import quote

from cli.errors import UsageError

NAME_CHARS_MAX = 64


def path(*segments: str) -> str:
    """Quote and join `segments`.

    Raises UsageError for an empty, overlong, unprintable or dot segment.
    """
    for segment in segments:
        readable = segment.isprintable() and 0 < len(segment) <= NAME_CHARS_MAX
        if not readable or segment in (".", ".."):
            raise UsageError(
                f"invalid name {segment[:NAME_CHARS_MAX]!r}: expected 1 to {NAME_CHARS_MAX} "
                "printable characters, other than '.' and '..'"
            )
    return "".join(f"/{quote(segment, safe='')}" for segment in segments)
