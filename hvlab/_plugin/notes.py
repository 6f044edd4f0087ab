"""What a lab has to tell its user without raising an error."""

import functools
import logging
from collections import deque
from collections.abc import Iterator

from hvlab._plugin.names import WARNING
from hvlab._shared import warning_handlers

_pending: deque[tuple[str, str]] = deque(maxlen=1000)


def add_note(kind: str, text: str) -> None:
    """Keep a note for pytest's summary. `names` has the kinds."""
    _pending.append((kind, text))


def warn(kind: str, text: str) -> None:
    """As `add_note`, and also log it, so that a program sees it without pytest."""
    add_note(kind, text)
    logging.getLogger("hvlab").warning("%s: %s", kind, text)


def take_notes() -> Iterator[tuple[str, str]]:
    """Yield the kind and the text of each note since the last call."""
    while _pending:
        yield _pending.popleft()


warning_handlers.append(functools.partial(warn, WARNING))
