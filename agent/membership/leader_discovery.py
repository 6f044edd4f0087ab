"""Leader discovery: the retry backoff and timeouts for cycling through coordinator addresses."""

from protocol.messages import FromAgent, Hello, Message, Welcome

AGAIN_AFTER_S = 0.2
AGAIN_AFTER_GROWTH = 1.5
AGAIN_AFTER_MAX_S = 1.0
AGAIN_AFTER_OF_SEVERAL_MAX_S = 0.4
CONNECT_WITHIN_S = 2.0
"""A single coordinator is allowed to be slow.

With several, an unresponsive one is skipped sooner.
"""

CONNECT_WITHIN_OF_SEVERAL_S = 0.5
NEXT_AFTER_S = 0.02
"""Delay between addresses within one cycle."""

SILENT_BEATS = 2.5
SILENT_LEAST_S = 2.5
"""A leader pings every heartbeat interval; one that misses two may be frozen.

A single coordinator gets more time: see `authority.leader_timeout_s`.
"""

GATHERING_FIRST_S = 0.25
GATHERING_S = 0.75
GATHERING_MAX_S = 24.0
"""A leader may wait silently for other nodes before its Welcome, so this timeout doubles per
cycle.
"""

NEVER = float("inf")


class Search:
    """Paces attempts over `addresses` coordinator addresses, of one or `several` coordinators.

    The caller reports the outcome of each connection. Times are in seconds.
    """

    def __init__(self, addresses: int, several: bool) -> None:
        self._addresses = addresses
        self._several = several
        self._in_vain = 0
        self._pause_s = AGAIN_AFTER_S
        self._gathering_s = GATHERING_S
        self._silence_s = NEVER
        self._heard_at = 0.0
        self._was_welcome = False

    @property
    def connect_within_s(self) -> float:
        return CONNECT_WITHIN_OF_SEVERAL_S if self._several else CONNECT_WITHIN_S

    @property
    def silence_s(self) -> float:
        """How long the current coordinator may stay silent."""
        return self._silence_s

    @property
    def silent_at(self) -> float:
        """When the current coordinator times out. Never, if there is no other to try."""
        return self._heard_at + self._silence_s if self._several else NEVER

    def connected(self, now: float) -> None:
        """Record a new connection. No timeout applies yet, as an unclustered node gets no reply."""
        self._was_welcome = False
        self._silence_s = NEVER
        self._heard_at = now

    def said(self, message: FromAgent) -> None:
        """Start the Welcome timeout when the agent sends a Hello that names its cluster."""
        if isinstance(message, Hello) and message.cluster is not None:
            self._silence_s = self._gathering_s

    def heard(self, message: Message, now: float) -> None:
        self._heard_at = now
        if isinstance(message, Welcome):
            self._was_welcome = True
            self._gathering_s = GATHERING_S
            self._silence_s = max(SILENT_LEAST_S, SILENT_BEATS * message.timing.delay_s)

    def fell_silent(self) -> None:
        """Record a timeout.

        A silent leader may be reached again, so shorten the next wait for it.
        """
        if self._was_welcome:
            self._gathering_s = GATHERING_FIRST_S

    def ended(self) -> float:
        """Record a closed link, and return the delay before the next address is tried."""
        if self._was_welcome or not self._several:
            self._pause_s, self._in_vain = AGAIN_AFTER_S, -1
        return self.missed()

    def missed(self) -> float:
        """Record a failed attempt, and return the delay before the next address is tried."""
        self._in_vain += 1
        if self._in_vain % self._addresses and self._several:
            return NEXT_AFTER_S
        if self._in_vain:
            self._gathering_s = min(2 * self._gathering_s, GATHERING_MAX_S)
        pause_s = self._pause_s
        most_s = AGAIN_AFTER_OF_SEVERAL_MAX_S if self._several else AGAIN_AFTER_MAX_S
        self._pause_s = min(pause_s * AGAIN_AFTER_GROWTH, most_s)
        return pause_s
