"""The leader election state machine: a coordinator leads while it holds the election lease.

The lease only avoids contention for the store. Safety comes from the term that each leader takes
from the store, so clock errors can cost time but never correctness.
"""

import enum
from dataclasses import dataclass

LOOK_S = 0.25
"""How often a follower checks whether the election is open."""

KEEP_EVERY = 6
"""Number of renewals per lease period."""

MARGIN = 0.9
"""Fraction of the lease that a leader uses, so that it steps down before another can win."""

PATIENCE_FIRST_S = 6.0
PATIENCE_LAST_S = 60.0
"""Bounds of the timeout after which a leader without quorum yields. It doubles each time."""

ASIDE_S = 2.0
"""How long a coordinator that has yielded stays out of the election."""


@dataclass(frozen=True, slots=True)
class Rival:
    """The name and API address of a coordinator in the election."""

    name: str
    api: str


@dataclass(frozen=True, slots=True)
class Tick:
    """A timer fired."""


@dataclass(frozen=True, slots=True)
class Looked:
    """The election is held by `holder`, or is open if that is None."""

    holder: Rival | None


@dataclass(frozen=True, slots=True)
class Won:
    """This coordinator won. Its lease started no earlier than `asked_at`."""

    asked_at: float


@dataclass(frozen=True, slots=True)
class NotWon:
    """Another coordinator won, or the outcome is unknown."""


@dataclass(frozen=True, slots=True)
class Kept:
    """The lease was renewed by a request sent at `asked_at`."""

    asked_at: float


@dataclass(frozen=True, slots=True)
class LeaseEnded:
    """The election lease has expired."""


@dataclass(frozen=True, slots=True)
class Deposed:
    """The store granted a higher term to another coordinator."""


@dataclass(frozen=True, slots=True)
class Decides:
    """This coordinator gained or lost a quorum of agents."""

    so: bool


Event = Tick | Looked | Won | NotWon | Kept | LeaseEnded | Deposed | Decides


@dataclass(frozen=True, slots=True)
class Look:
    """Read the election holder. Yields HolderObserved, or nothing on failure."""


@dataclass(frozen=True, slots=True)
class Campaign:
    """Try to win an open election. Yields Won or NotWon."""


@dataclass(frozen=True, slots=True)
class Keep:
    """Renew the lease. Yields LeaseRenewed, LeaseEnded, or nothing on failure."""


@dataclass(frozen=True, slots=True)
class Lead:
    """Start leading with a fresh core."""


@dataclass(frozen=True, slots=True)
class LetGo:
    """Stop leading immediately, whatever is in progress, and become a follower."""

    reason: str


@dataclass(frozen=True, slots=True)
class GiveBack:
    """Revoke the lease, so that others need not wait for it to expire."""


Action = Look | Campaign | Keep | Lead | LetGo | GiveBack


class Standing(enum.Enum):
    """A coordinator's role in the election."""

    FOLLOWER = "not the leader"
    CAMPAIGNING = "trying to win the election"
    ELECTED = "elected"


class Candidacy:
    """One coordinator's election state. Call `handle` with events, and with a Tick at `wake_at`."""

    def __init__(self, lease_s: float, now: float) -> None:
        if lease_s <= 0:
            raise ValueError(f"invalid lease of {lease_s} s: it must be positive")
        self.standing = Standing.FOLLOWER
        self.holder: Rival | None = None
        self._lease_s = lease_s
        self._next_at = now
        self._lease_end = 0.0
        self._aside_until = now
        self._timeout_s = PATIENCE_FIRST_S
        self._decides = False
        self._in_vain_at = 0.0

    def wake_at(self) -> float:
        if self.standing is not Standing.ELECTED:
            return self._next_at
        vain = float("inf") if self._decides else self._in_vain_at
        return min(self._next_at, self._lease_end, vain)

    def handle(self, event: Event, now: float) -> tuple[Action, ...]:
        if self.standing is Standing.ELECTED:
            return self._elected(event, now)
        match event:
            case Tick() if now >= self._next_at:
                return self._look_again(now)
            case Looked(holder):
                self.holder = holder
                if holder is None and now >= self._aside_until:
                    self.standing = Standing.CAMPAIGNING
                    return (Campaign(),)
            case NotWon():
                self.standing = Standing.FOLLOWER
            case Won(asked_at) if self._end_of(asked_at) <= now:
                self.standing = Standing.FOLLOWER
                return (GiveBack(),)
            case Won(asked_at):
                return self._win(asked_at, now)
        return ()

    def _look_again(self, now: float) -> tuple[Action, ...]:
        self._next_at = now + LOOK_S
        return (Look(),) if self.standing is Standing.FOLLOWER else ()

    def _win(self, asked_at: float, now: float) -> tuple[Action, ...]:
        self.standing = Standing.ELECTED
        self._lease_end = self._end_of(asked_at)
        self._next_at = now + self._lease_s / KEEP_EVERY
        self._decides = False
        self._in_vain_at = now + self._timeout_s
        return (Lead(),)

    def _elected(self, event: Event, now: float) -> tuple[Action, ...]:
        # A frozen process may wake up with any event, so check for lease expiry first.
        if now >= self._lease_end and not isinstance(event, Kept):
            return self._follow("its election lease timed out", now, aside_s=0.0)
        match event:
            case LeaseEnded():
                return self._follow("its election lease was ended by etcd", now, aside_s=0.0)
            case Deposed():
                return self._follow(
                    "the store granted a higher term to another coordinator", now, ASIDE_S
                )
            case Kept(asked_at):
                self._lease_end = max(self._lease_end, self._end_of(asked_at))
                if now >= self._lease_end:
                    return self._follow("its election lease timed out", now, aside_s=0.0)
            case Decides(so):
                self._deciding(so, now)
            case Tick() if not self._decides and now >= self._in_vain_at:
                self._timeout_s = min(2 * self._timeout_s, PATIENCE_LAST_S)
                return self._follow("no quorum of agents connected", now, ASIDE_S)
            case Tick() if now >= self._next_at:
                self._next_at = now + self._lease_s / KEEP_EVERY
                return (Keep(),)
        return ()

    def _deciding(self, so: bool, now: float) -> None:
        if so:
            self._timeout_s = PATIENCE_FIRST_S
        elif self._decides:
            self._in_vain_at = now + self._timeout_s
        self._decides = so

    def _follow(self, why: str, now: float, aside_s: float) -> tuple[Action, ...]:
        self.standing = Standing.FOLLOWER
        self.holder = None
        self._next_at = now
        self._aside_until = now + aside_s
        return (LetGo(why), GiveBack())

    def _end_of(self, asked_at: float) -> float:
        return asked_at + self._lease_s * MARGIN
