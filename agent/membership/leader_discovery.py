"""Leader discovery: the retry backoff and timeouts for cycling through coordinator addresses."""

from protocol.messages import FromAgent, Hello, Message, Welcome

BACKOFF_INITIAL_S = 0.2
BACKOFF_FACTOR = 1.5
BACKOFF_MAX_S = 1.0
MULTI_BACKOFF_MAX_S = 0.4
CONNECT_TIMEOUT_S = 2.0
"""A single coordinator is allowed to be slow.

With several, an unresponsive one is skipped sooner.
"""

MULTI_CONNECT_TIMEOUT_S = 0.5
NEXT_ADDRESS_DELAY_S = 0.02
"""Delay between addresses within one cycle."""

IDLE_TIMEOUT_BEATS = 2.5
IDLE_TIMEOUT_MIN_S = 2.5
"""A leader pings every heartbeat interval; one that misses two may be frozen.

A single coordinator gets more time: see `authority.leader_timeout_s`.
"""

WELCOME_TIMEOUT_SHORT_S = 0.25
WELCOME_TIMEOUT_S = 0.75
WELCOME_TIMEOUT_MAX_S = 24.0
"""A leader may wait silently for other nodes before its Welcome, so this timeout doubles per
cycle.
"""

MULTI_HANDSHAKE_TIMEOUT_MAX_S = 1.5
"""Even a coordinator that waits for quorum answers the handshake at once."""

NEVER = float("inf")


class LeaderDiscovery:
    """Paces attempts over `addresses` coordinator addresses, of one or `several` coordinators.

    The caller reports the outcome of each connection. Times are in seconds.
    """

    def __init__(self, addresses: int, several: bool) -> None:
        self._addresses = addresses
        self._several = several
        self._failures = 0
        self._backoff_s = BACKOFF_INITIAL_S
        self._welcome_timeout_s = WELCOME_TIMEOUT_S
        self._idle_timeout_s = NEVER
        self._last_received_at = 0.0
        self.was_welcomed = False

    @property
    def connect_timeout_s(self) -> float:
        return MULTI_CONNECT_TIMEOUT_S if self._several else CONNECT_TIMEOUT_S

    @property
    def handshake_timeout_s(self) -> float:
        """A frozen coordinator still accepts connections, but does not answer the handshake."""
        if not self._several:
            return WELCOME_TIMEOUT_MAX_S
        return min(self._welcome_timeout_s, MULTI_HANDSHAKE_TIMEOUT_MAX_S)

    @property
    def idle_timeout_s(self) -> float:
        """How long the current coordinator may stay silent."""
        return self._idle_timeout_s

    @property
    def deadline(self) -> float:
        """When the current coordinator times out. Never, if there is no other to try."""
        return self._last_received_at + self._idle_timeout_s if self._several else NEVER

    def on_connected(self, now: float) -> None:
        """Record a new connection. No timeout applies yet, as an unclustered node gets no reply."""
        self.was_welcomed = False
        self._idle_timeout_s = NEVER
        self._last_received_at = now

    def on_sent(self, message: FromAgent) -> None:
        """Start the Welcome timeout when the agent sends a Hello that names its cluster."""
        if isinstance(message, Hello) and message.cluster is not None:
            self._idle_timeout_s = self._welcome_timeout_s

    def on_received(self, message: Message, now: float) -> None:
        self._last_received_at = now
        if isinstance(message, Welcome):
            self.was_welcomed = True
            self._welcome_timeout_s = WELCOME_TIMEOUT_S
            self._idle_timeout_s = max(
                IDLE_TIMEOUT_MIN_S, IDLE_TIMEOUT_BEATS * message.timing.delay_s
            )

    def on_timeout(self) -> None:
        """Record a timeout.

        A silent leader may be reached again, so shorten the next wait for it.
        """
        if self.was_welcomed:
            self._welcome_timeout_s = WELCOME_TIMEOUT_SHORT_S

    def on_disconnected(self) -> float:
        """Record a closed link, and return the delay before the next address is tried."""
        if self.was_welcomed or not self._several:
            self._backoff_s, self._failures = BACKOFF_INITIAL_S, -1
        return self.on_attempt_failed()

    def on_attempt_failed(self) -> float:
        """Record a failed attempt, and return the delay before the next address is tried."""
        self._failures += 1
        if self._failures % self._addresses and self._several:
            return NEXT_ADDRESS_DELAY_S
        if self._failures:
            self._welcome_timeout_s = min(2 * self._welcome_timeout_s, WELCOME_TIMEOUT_MAX_S)
        delay_s = self._backoff_s
        limit_s = MULTI_BACKOFF_MAX_S if self._several else BACKOFF_MAX_S
        self._backoff_s = min(delay_s * BACKOFF_FACTOR, limit_s)
        return delay_s
