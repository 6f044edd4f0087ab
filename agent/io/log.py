"""Structured logging to stderr: one line per event, with key=value fields.

structlog is not used because it imports rich, which costs 5.5 MiB in every node of a lab.
"""

import contextlib
import sys
import time
from typing import Any

from protocol.io import short_log
from protocol.io.short_log import quote

LEVELS = {"debug": 10, "info": 20, "warning": 30, "error": 40, "critical": 50}
MIN_LEVEL = LEVELS["info"]
_LONG_FORMAT_ONLY = ("part", "incarnation")


class Logger:
    """A logger that adds `fields` to every line."""

    def __init__(self, **fields: Any) -> None:
        self._fields = fields

    def log(self, level: str, event: str, **fields: Any) -> None:
        if LEVELS[level] >= MIN_LEVEL:
            if short_log.is_enabled():
                pairs = sorted((self._fields | fields).items())
                shown = {name: value for name, value in pairs if name not in _LONG_FORMAT_ONLY}
                line = short_log.format_line(level, event, shown)
            else:
                timestamp = time.strftime("%Y-%m-%d %H:%M:%S")
                line = f"{timestamp} {format_line(level, event, self._fields | fields)}"
            with contextlib.suppress(OSError):  # a full disk must not end the node
                sys.stderr.write(f"{line}\n")

    def debug(self, event: str, **fields: Any) -> None:
        self.log("debug", event, **fields)

    def info(self, event: str, **fields: Any) -> None:
        self.log("info", event, **fields)

    def warning(self, event: str, **fields: Any) -> None:
        self.log("warning", event, **fields)

    def error(self, event: str, **fields: Any) -> None:
        self.log("error", event, **fields)


def format_line(level: str, event: str, fields: dict[str, Any]) -> str:
    """Format an event as a single line, with its fields sorted by name."""
    pairs = " ".join(f"{name}={quote(value)}" for name, value in sorted(fields.items()))
    return f"[{level:9}] {event if event.isprintable() else quote(event):30} {pairs}".rstrip()
