"""Builds API paths so that a user-supplied name is always exactly one segment."""

from urllib.parse import quote

from cli.errors import UsageError
from protocol.naming import VM_NAME_CHARS_MAX, is_printable

NAME_CHARS_MAX = 64
LONGER_NAMES = {
    **dict.fromkeys(("vms", "groups", "affinity-rules", "group-sets"), VM_NAME_CHARS_MAX),
    "resources": len("Virtual Machine Configuration ") + VM_NAME_CHARS_MAX,
    "jobs": NAME_CHARS_MAX + VM_NAME_CHARS_MAX,  # an id may end in a VM's name
}
"""The collections in which names may be longer, with their limits."""


def path(*segments: str) -> str:
    """Quote and join `segments`.

    Raises UsageError for an empty, overlong, unprintable or dot segment.
    """
    chars_max = LONGER_NAMES.get(segments[0], NAME_CHARS_MAX) if segments else NAME_CHARS_MAX
    for segment in segments:
        readable = is_printable(segment) and 0 < len(segment) <= chars_max
        if not readable or segment in (".", ".."):
            raise UsageError(
                f"invalid name {segment[:chars_max]!r}: expected 1 to {chars_max} "
                "printable characters, other than '.' and '..'"
            )
    return "".join(f"/{quote(segment, safe='')}" for segment in segments)
