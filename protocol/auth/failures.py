"""Why a peer was rejected, and a bounded, rate-limited record of rejections."""

import enum
from dataclasses import dataclass, replace

FAILURES_MAX = 128
LOG_INTERVAL_S = 60.0
LOG_LINES_MAX = 20
"""Lines per interval for all peers together. Names and UDP addresses can be forged at will."""

CURRENT_S = 15.0
"""How long a failure counts as current. A rejected agent tries again about once a second."""

NAME_CHARS_MAX = 64


class Problem(enum.Enum):
    """The cause and the remedy. `{own}` is the name of the program that reports it."""

    WRONG_SECRET = (
        "its cluster secret differs from that of {own}: give both the same --secret-file and "
        "restart the one that you changed"
    )
    PEER_LACKS_SECRET = (
        "it has no cluster secret, but {own} has one: restart it with a copy of that --secret-file"
    )
    OWN_SECRET_MISSING = (
        "it has a cluster secret, but {own} has none: restart {own} with a copy of that "
        "--secret-file"
    )
    BAD_PROOF = "it did not prove the cluster secret: the handshake was replayed or altered"
    MISDIRECTED = (
        "its datagram has the right cluster secret but another destination: it was replayed, or "
        "an address is translated; pass the address that peers use as --network, and the local "
        "one as --listen"
    )
    NOT_HVLAB = "it sent data that is not authenticated with the cluster secret"


@dataclass(frozen=True, slots=True)
class Failure:
    """Repeated rejections of one peer for one reason.

    `peer` is the name that it claimed, or "". `address` is that of the last attempt.
    """

    peer: str
    address: str
    reason: str
    count: int
    last_s: float
    logged_s: float
    is_listed: bool


class FailureTable:
    """The most recent failures. A peer with a name has one entry for all its addresses."""

    def __init__(self) -> None:
        self._failures: dict[tuple[str, str], Failure] = {}
        self._interval_end_s = float("-inf")
        self._lines = 0

    def record(
        self, peer: str, address: str, reason: str, now: float, *, is_listed: bool = True
    ) -> Failure | None:
        """Count a failure, and return it if it is due to be logged."""
        peer = "".join(char if char.isprintable() else "?" for char in peer[:NAME_CHARS_MAX])
        key = (peer or address, reason)
        old = self._failures.pop(key, None)
        count, logged_s = (1, float("-inf")) if old is None else (old.count + 1, old.logged_s)
        is_due = now - logged_s >= LOG_INTERVAL_S and self._take_line(now)
        failure = Failure(peer, address, reason, count, now, now if is_due else logged_s, is_listed)
        self._failures[key] = failure
        if len(self._failures) > FAILURES_MAX:
            del self._failures[next(iter(self._failures))]
        return failure if is_due else None

    def resolve(self, peer: str) -> None:
        """Stop listing a peer that has been admitted. Its rate limit stays in force."""
        for key, failure in self._failures.items():
            if failure.peer == peer:
                self._failures[key] = replace(failure, is_listed=False)

    def current(self, now: float) -> list[Failure]:
        """Return the listed failures that are still recurring, sorted by peer."""
        return [
            failure
            for _, failure in sorted(self._failures.items())
            if failure.is_listed and now - failure.last_s < CURRENT_S
        ]

    def unnamed(self, now: float) -> list[Failure]:
        """Return the recurring failures of hvlab programs that gave no name, as in a heartbeat."""
        return [
            failure
            for _, failure in sorted(self._failures.items())
            if not failure.peer
            and failure.reason != Problem.NOT_HVLAB.value
            and now - failure.last_s < CURRENT_S
        ]

    def _take_line(self, now: float) -> bool:
        if now >= self._interval_end_s:
            self._interval_end_s, self._lines = now + LOG_INTERVAL_S, 0
        self._lines += 1
        return self._lines <= LOG_LINES_MAX
