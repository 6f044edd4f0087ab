"""Structured logging to stderr: one line per event, with key=value fields.

structlog is not used because it imports rich, which costs 5.5 MiB in every node of a lab.
"""

import sys
import time
from typing import Any

LEVELS = {"debug": 10, "info": 20, "warning": 30, "error": 40, "critical": 50}
LEAST = LEVELS["info"]
_NEEDS_QUOTES = frozenset(" \t\n\r=\"'")


class Log:
    """A logger that adds `fields` to every line."""

    def __init__(self, **fields: Any) -> None:
        self._fields = fields

    def say(self, level: str, event: str, **fields: Any) -> None:
        if LEVELS[level] >= LEAST:
            moment = time.strftime("%Y-%m-%d %H:%M:%S")
            sys.stderr.write(f"{moment} {line_of(level, event, self._fields | fields)}\n")

    def debug(self, event: str, **fields: Any) -> None:
        self.say("debug", event, **fields)

    def info(self, event: str, **fields: Any) -> None:
        self.say("info", event, **fields)

    def warning(self, event: str, **fields: Any) -> None:
        self.say("warning", event, **fields)

    def error(self, event: str, **fields: Any) -> None:
        self.say("error", event, **fields)


def line_of(level: str, event: str, fields: dict[str, Any]) -> str:
    """Format an event as a single line, with its fields sorted by name."""
    words = " ".join(f"{name}={_shown(value)}" for name, value in sorted(fields.items()))
    return f"[{level:9}] {_shown(event) if chr(10) in event else event:30} {words}".rstrip()


def _shown(value: object) -> str:
    text = str(value)
    plain = text and text.isprintable() and not _NEEDS_QUOTES & set(text)
    return text if plain else repr(text)
