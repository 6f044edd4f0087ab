"""The leader election state machine: a coordinator leads while it holds the election lease.

The lease only avoids contention for the store. Safety comes from the term that each leader takes
from the store, so clock errors can cost time but never correctness.
"""

import enum
from dataclasses import dataclass

POLL_INTERVAL_S = 0.25
"""How often a follower checks whether the election is open."""

RENEWALS_PER_LEASE = 6
"""Number of renewals per lease period."""

MARGIN = 0.9
"""Fraction of the lease that a leader uses, so that it steps down before another can win."""

QUORUM_TIMEOUT_MIN_S = 6.0
QUORUM_TIMEOUT_MAX_S = 60.0
"""Bounds of the timeout after which a leader without quorum yields. It doubles each time."""

COOLDOWN_S = 2.0
"""How long a coordinator that has yielded stays out of the election."""


@dataclass(frozen=True, slots=True)
class Candidate:
    """The name and API address of a coordinator in the election."""

    name: str
    api: str


@dataclass(frozen=True, slots=True)
class Tick:
    """A timer fired."""


@dataclass(frozen=True, slots=True)
class HolderObserved:
    """The election is held by `holder`, or is open if that is None."""

    holder: Candidate | None


@dataclass(frozen=True, slots=True)
class Won:
    """This coordinator won. Its lease started no earlier than `asked_at`."""

    asked_at: float


@dataclass(frozen=True, slots=True)
class NotWon:
    """Another coordinator won, or the outcome is unknown."""


@dataclass(frozen=True, slots=True)
class LeaseRenewed:
    """The lease was renewed by a request sent at `asked_at`."""

    asked_at: float


@dataclass(frozen=True, slots=True)
class LeaseEnded:
    """The election lease has expired."""


@dataclass(frozen=True, slots=True)
class Deposed:
    """The store granted a higher term to another coordinator."""


@dataclass(frozen=True, slots=True)
class QuorumChanged:
    """This coordinator gained or lost a quorum of agents."""

    has_quorum: bool


@dataclass(frozen=True, slots=True)
class ForceWaiting:
    """A request to force quorum began or ceased to wait here. Yielding would abandon it."""

    is_waiting: bool


Event = (
    Tick
    | HolderObserved
    | Won
    | NotWon
    | LeaseRenewed
    | LeaseEnded
    | Deposed
    | QuorumChanged
    | ForceWaiting
)


@dataclass(frozen=True, slots=True)
class ReadHolder:
    """Read the election holder. Yields HolderObserved, or nothing on failure."""


@dataclass(frozen=True, slots=True)
class Campaign:
    """Try to win an open election. Yields Won or NotWon."""


@dataclass(frozen=True, slots=True)
class RenewLease:
    """Renew the lease. Yields LeaseRenewed, LeaseEnded, or nothing on failure."""


@dataclass(frozen=True, slots=True)
class Lead:
    """Start leading with a fresh core."""


@dataclass(frozen=True, slots=True)
class StepDown:
    """Stop leading immediately, whatever is in progress, and become a follower."""

    reason: str


@dataclass(frozen=True, slots=True)
class RevokeLease:
    """Revoke the lease, so that others need not wait for it to expire."""


Action = ReadHolder | Campaign | RenewLease | Lead | StepDown | RevokeLease


class ElectionRole(enum.Enum):
    """A coordinator's role in the election."""

    FOLLOWER = "not the leader"
    CAMPAIGNING = "trying to win the election"
    ELECTED = "elected"


class Candidacy:
    """One coordinator's election state. Call `handle` with events, and with a Tick at `wake_at`."""

    def __init__(self, lease_s: float, now: float) -> None:
        if lease_s <= 0:
            raise ValueError(f"invalid lease of {lease_s} s: it must be positive")
        self.role = ElectionRole.FOLLOWER
        self.holder: Candidate | None = None
        self._lease_s = lease_s
        self._next_at = now
        self._lease_end = 0.0
        self._cooldown_until = now
        self._timeout_s = QUORUM_TIMEOUT_MIN_S
        self._has_quorum = False
        self._quorum_deadline = 0.0
        self._is_force_waiting = False

    def wake_at(self) -> float:
        if self.role is not ElectionRole.ELECTED:
            return self._next_at
        return min(self._next_at, self._lease_end, self._yield_at)

    @property
    def _yield_at(self) -> float:
        return float("inf") if self._has_quorum or self._is_force_waiting else self._quorum_deadline

    def handle(self, event: Event, now: float) -> tuple[Action, ...]:
        if self.role is ElectionRole.ELECTED:
            return self._handle_as_leader(event, now)
        match event:
            case Tick() if now >= self._next_at:
                return self._poll(now)
            case HolderObserved(holder):
                self.holder = holder
                if holder is None and now >= self._cooldown_until:
                    self.role = ElectionRole.CAMPAIGNING
                    return (Campaign(),)
            case NotWon():
                self.role = ElectionRole.FOLLOWER
            case Won(asked_at) if self._lease_deadline(asked_at) <= now:
                self.role = ElectionRole.FOLLOWER
                return (RevokeLease(),)
            case Won(asked_at):
                return self._win(asked_at, now)
        return ()

    def _poll(self, now: float) -> tuple[Action, ...]:
        self._next_at = now + POLL_INTERVAL_S
        return (ReadHolder(),) if self.role is ElectionRole.FOLLOWER else ()

    def _win(self, asked_at: float, now: float) -> tuple[Action, ...]:
        self.role = ElectionRole.ELECTED
        self._lease_end = self._lease_deadline(asked_at)
        self._next_at = now + self._lease_s / RENEWALS_PER_LEASE
        self._has_quorum = False
        self._quorum_deadline = now + self._timeout_s
        self._is_force_waiting = False
        return (Lead(),)

    def _handle_as_leader(self, event: Event, now: float) -> tuple[Action, ...]:
        # A frozen process may wake up with any event, so check for lease expiry first.
        if now >= self._lease_end and not isinstance(event, LeaseRenewed):
            return self._step_down("its election lease timed out", now, cooldown_s=0.0)
        match event:
            case LeaseEnded():
                return self._step_down("its election lease was ended by etcd", now, cooldown_s=0.0)
            case Deposed():
                return self._step_down(
                    "the store granted a higher term to another coordinator", now, COOLDOWN_S
                )
            case LeaseRenewed(asked_at):
                self._lease_end = max(self._lease_end, self._lease_deadline(asked_at))
                if now >= self._lease_end:
                    return self._step_down("its election lease timed out", now, cooldown_s=0.0)
            case QuorumChanged(has_quorum):
                self._on_quorum_changed(has_quorum, now)
            case ForceWaiting(is_waiting):
                self._is_force_waiting = is_waiting
            case Tick() if now >= self._yield_at:
                self._timeout_s = min(2 * self._timeout_s, QUORUM_TIMEOUT_MAX_S)
                return self._step_down("no quorum of agents connected", now, COOLDOWN_S)
            case Tick() if now >= self._next_at:
                self._next_at = now + self._lease_s / RENEWALS_PER_LEASE
                return (RenewLease(),)
        return ()

    def _on_quorum_changed(self, has_quorum: bool, now: float) -> None:
        if has_quorum:
            self._timeout_s = QUORUM_TIMEOUT_MIN_S
        elif self._has_quorum:
            self._quorum_deadline = now + self._timeout_s
        self._has_quorum = has_quorum

    def _step_down(self, reason: str, now: float, cooldown_s: float) -> tuple[Action, ...]:
        self.role = ElectionRole.FOLLOWER
        self.holder = None
        self._next_at = now
        self._cooldown_until = now + cooldown_s
        return (StepDown(reason), RevokeLease())

    def _lease_deadline(self, asked_at: float) -> float:
        return asked_at + self._lease_s * MARGIN
