"""The one log format of a Compose lab, where the lines of all programs share a terminal."""

import contextlib
import logging
import os
import sys
import time
from collections.abc import Mapping
from typing import Any

VARIABLE = "HVLAB_SHORT_LOG"
_NEEDS_QUOTES = frozenset(" \t\n\r=\"'")


def is_enabled() -> bool:
    return os.environ.get(VARIABLE) == "1"


def enable() -> None:
    """Select this format for the programs that this one starts."""
    os.environ.setdefault(VARIABLE, "1")


def format_line(level: str, text: str, fields: Mapping[str, object]) -> str:
    words = [time.strftime("%H:%M:%S")]
    if level != "info":
        words.append(f"{level}:")
    words.append(text if text.isprintable() else quote(text))
    words += (f"{name}={quote(value)}" for name, value in fields.items())
    return " ".join(words)


def quote(value: object) -> str:
    text = str(value)
    is_plain = text and text.isprintable() and not _NEEDS_QUOTES & set(text)
    return text if is_plain else repr(text)


def log(text: str, level: str = "info") -> None:
    with contextlib.suppress(OSError):  # a lost line must not end the program
        sys.stderr.write(f"{format_line(level, text, {})}\n")


def render(_logger: object, level: str, entry: Mapping[str, Any]) -> str:
    """Render an entry of structlog. An event of the cluster is its sentence and its id."""
    if entry["event"] == "event":
        return format_line(entry["severity"], entry["text"], {"event": entry["id"]})
    omitted = ("event", "level", "timestamp", "part")
    fields = {name: value for name, value in entry.items() if name not in omitted}
    return format_line(level, entry["event"], fields)


class Formatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        return format_line(record.levelname.lower(), super().format(record), {})
