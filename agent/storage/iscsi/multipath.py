"""Multipath state: one session per portal, reconnect backoff and path selection.

A failed path may have left unanswered commands at the target. The path is *unsettled* until session
reinstatement ends them (RFC 7143, 6.3.5): a login with the same name and ISID, through this portal
or another in its portal group. Only then may a write be retried; otherwise the old write could
still arrive and overwrite a newer one.
"""

from collections.abc import Container, Iterable
from dataclasses import dataclass, field
from typing import TypeAlias

BACKOFF_FIRST_S = 0.1
BACKOFF_MAX_S = 2.0


@dataclass(frozen=True, slots=True)
class Down:
    """The path is down. The next connection attempt is at `retry_at`."""

    reason: str
    retry_at: float
    tries: int = 0


@dataclass(frozen=True, slots=True)
class Connecting:
    """A connection attempt is in progress."""

    tries: int


@dataclass(frozen=True, slots=True)
class Up:
    """The path carries commands. `group` is the portal group tag reported by the target."""

    group: int | None


PathState: TypeAlias = Down | Connecting | Up


@dataclass(slots=True)
class Paths:
    """All paths to one target, indexed by number."""

    states: list[PathState]
    unsettled: set[int] = field(default_factory=set)
    """Paths whose last session may still be alive at the target."""

    groups: dict[int, int] = field(default_factory=dict)
    """The last known portal group of each path."""

    _round_robin: int = 0

    @classmethod
    def create(cls, count: int) -> "Paths":
        return cls([Down("no connection attempt yet", 0.0) for _ in range(count)])

    def due(self, now: float) -> list[int]:
        """Return the paths that are due for a connection attempt."""
        return [
            path
            for path, state in enumerate(self.states)
            if isinstance(state, Down) and state.retry_at <= now
        ]

    def next_retry_at(self) -> float | None:
        """Return the time of the next connection attempt, or None if no path is down."""
        return min((s.retry_at for s in self.states if isinstance(s, Down)), default=None)

    def mark_connecting(self, path: int) -> None:
        state = self.states[path]
        assert isinstance(state, Down), state
        self.states[path] = Connecting(state.tries + 1)

    def mark_up(self, path: int, group: int | None) -> None:
        """Record a login, which also ends the commands of the path's previous session."""
        self.states[path] = Up(group)
        self.unsettled.discard(path)
        if group is not None:
            self.groups[path] = group

    def mark_down(self, path: int, reason: str, now: float, unanswered: bool = False) -> None:
        """Record a failed path or connection attempt, and schedule a retry with backoff.

        `unanswered` means that commands may still be pending at the target.
        """
        state = self.states[path]
        tries = state.tries if isinstance(state, Connecting) else 0
        wait_s = min(BACKOFF_MAX_S, BACKOFF_FIRST_S * 2 ** min(tries - 1, 10)) if tries else 0.02
        self.states[path] = Down(reason, now + wait_s, tries)
        if unanswered:
            self.unsettled.add(path)

    def mark_settled(self, path: int) -> None:
        """Record that a login through another portal has replaced this path's session."""
        self.unsettled.discard(path)

    def next_to_settle(self) -> tuple[int, int] | None:
        """Return an unsettled path that is down, and a path to settle it through.

        The second path is up and in the same portal group. Returns None if there is no such pair.
        A path must not connect while it is settled: both logins use one ISID, and the later one
        would end the session of the other.
        """
        for path in sorted(self.unsettled):
            state, group = self.states[path], self.groups.get(path)
            if not isinstance(state, Down) or group is None:
                continue
            for other, other_state in enumerate(self.states):
                if isinstance(other_state, Up) and other_state.group == group:
                    return path, other
        return None

    @property
    def up(self) -> list[int]:
        return [path for path, state in enumerate(self.states) if isinstance(state, Up)]

    @property
    def reasons(self) -> dict[int, str]:
        """The reason for each path that is down."""
        return {
            path: state.reason for path, state in enumerate(self.states) if isinstance(state, Down)
        }

    def for_read(self, eligible: Iterable[int]) -> int | None:
        """Pick an eligible path round-robin, to use the bandwidth of all of them."""
        paths = [path for path in eligible if isinstance(self.states[path], Up)]
        if not paths:
            return None
        self._round_robin += 1
        return paths[self._round_robin % len(paths)]

    def for_write(self, eligible: Container[int]) -> int | None:
        """Pick the first eligible path. The failure of another then leaves no write in doubt."""
        for path, state in enumerate(self.states):
            if isinstance(state, Up) and path in eligible:
                return path
        return None
