"""Records wrong certificates, tokens and passwords, for the log and for `GET /status`."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import structlog

from protocol.io.clock import boottime

LOG_INTERVAL_S = 60.0
"""The same failure of the same peer is logged at most this often."""

SHOWN_FOR_S = 60.0
ENTRIES_MAX = 32
OTHERS = "other addresses"
"""Stands for every further address once ENTRIES_MAX is reached."""


@dataclass(slots=True)
class _Entry:
    count: int = 0
    seen_at: float = 0.0
    logged_at: float = float("-inf")


class RejectionLog:
    """The recent failures. Memory and log volume are bounded, whatever peers do."""

    def __init__(self, clock: Callable[[], float] = boottime) -> None:
        self._clock = clock
        self._entries: dict[tuple[str, str, str], _Entry] = {}

    def add(self, peer: str, address: str, reason: str) -> None:
        """Record a failure. `peer` says what is at `address`, such as "etcd"."""
        now = self._expire()
        if (peer, address, reason) not in self._entries and len(self._entries) >= ENTRIES_MAX:
            address = OTHERS
        entry = self._entries.setdefault((peer, address, reason), _Entry())
        entry.count, entry.seen_at = entry.count + 1, now
        if now >= entry.logged_at + LOG_INTERVAL_S:
            entry.logged_at = now
            structlog.get_logger(part="access").warning(
                "authentication-failed",
                peer=peer,
                address=address,
                reason=reason,
                count=entry.count,
            )

    def rows(self) -> list[dict[str, Any]]:
        """Return the rows of `rejected` in the status."""
        self._expire()
        return [
            {"peer": peer, "address": address, "reason": reason, "count": entry.count}
            for (peer, address, reason), entry in self._entries.items()
        ]

    def _expire(self) -> float:
        now = self._clock()
        self._entries = {
            key: entry for key, entry in self._entries.items() if now < entry.seen_at + SHOWN_FOR_S
        }
        return now
