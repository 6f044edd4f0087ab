"""Decides on which network a client reaches a volume's owner, and when the owner counts as lost."""

from collections.abc import Sequence

from agent.storage.csv.failback import Failback

ATTACH_TIMEOUT_S = 1.0
"""For each step of a connection's setup. A progress report from the owner restarts it."""

RETRY_INTERVAL_S = 0.2
RETRY_FIRST_S = 0.01
"""A new owner refuses connections while it mounts, which often takes little longer than this."""


class NetworkChoice:
    """Failover and failback among the networks to one owner, numbered from 0 for the best.

    When a connection fails or goes silent, the next network is tried at once. The owner is lost
    only after all networks have failed. The caller attaches on `network` and reports the outcome.
    """

    def __init__(self, networks: int) -> None:
        self._networks = max(1, networks)  # without any, each attempt fails as on a dead one
        self._first = 0
        self._failures = 0
        self._retry_s = RETRY_FIRST_S
        self._was_denied = False
        self._failback = Failback()
        self.has_owner = False
        """Whether the client counts as connected. Requests then wait for a change of network."""

    @property
    def network(self) -> int:
        """The network in use, or the one to try next. Those before it are probed for failback."""
        return (self._first + self._failures) % self._networks

    def on_attached(self) -> bool:
        """Return whether to report `OwnerConnected`. A change of network is not reported."""
        is_new = not self.has_owner
        self.has_owner = True
        self._start_at(self.network)
        return is_new

    def on_attach_failed(self, *, is_refusal: bool) -> float | None:
        """Return None to go on at once, or the backoff that follows a report of `OwnerLost`.

        A refusal shows that the network works, and the owner would say the same on the next.
        """
        self._failures += 1
        if self._failures < self._networks and not is_refusal:
            return None
        self.has_owner = False
        self._start_at(self._first)
        delay_s = self._retry_s
        self._retry_s = min(delay_s + RETRY_FIRST_S, RETRY_INTERVAL_S)
        return delay_s

    def on_denied(self) -> None:
        """Record that the owner denied a request. The caller reports `OwnerLost` and closes."""
        self.has_owner = False
        self._was_denied = True

    def on_probes(self, answers: Sequence[bool]) -> int | None:
        """Record which of the better networks answered. Return the one to move to, if any."""
        best = answers.index(True) if any(answers) else None
        return best if self._failback.on_probe(best) else None

    def on_closed(self, now: float, better: int | None = None) -> float:
        """Record the end of a connection, and return the delay before the next attempt.

        `better` is the network for which the caller has closed it.
        """
        was_denied = self._was_denied
        self._was_denied = False
        if better is not None:
            self._failback.on_returned(now)
            self._start_at(better)
        elif not was_denied:  # after a denial, the network has not failed
            self._failback.on_failed(now)
            self._start_at(self.network + 1)
        return RETRY_INTERVAL_S if was_denied else 0.0

    def _start_at(self, network: int) -> None:
        self._first = network
        self._failures = 0
