"""Format versions of exports, saved states and traces, and the check that their readers apply."""

from protocol.errors import Refused

EXPORT_FORMAT = 2
SAVED_STATE_FORMAT = 2
TRACE_FORMAT = 1


def check_format(document: object, subject: str, supported: int) -> None:
    """Raise `Refused` unless this program can read the JSON document's format version.

    A document without a `format` key has version 1. `subject` starts the message. Call this before
    reading any other key, because a newer version may have changed them.
    """
    version = document.get("format", 1) if isinstance(document, dict) else 1
    if type(version) is not int or version < 1:
        raise Refused(
            f"{subject} has the invalid format version {version!r}: expected a positive integer."
        )
    if version > supported:
        raise Refused(
            f"{subject} has format version {version}, but this hvlab supports up to {supported}: "
            "use the hvlab that wrote it, or a newer one."
        )
