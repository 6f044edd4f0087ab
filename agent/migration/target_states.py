"""States of the migration target. Each state carries only the data that is valid in it."""

from collections.abc import Mapping
from dataclasses import dataclass

from agent.actions import Action
from agent.config import Limits
from agent.events import (
    GuestPaused,
    GuestResumed,
    GuestSettled,
    MemoryDigested,
    PeerLost,
    PeerSaid,
    ReserveDone,
    ReserveFailed,
    RoundLanded,
    SourceConnected,
    StorageDone,
    StorageFailed,
    VmDestroyed,
)
from agent.migration.context import DeadlinePassed, LeaderHeard, Move, VmLost, mermaid
from agent.migration.postcopy.events import TargetPullEvent
from agent.migration.reconnect_events import CopyBroke, SourceReturned
from protocol.messages import Decided, DeviceState, Ended, GaveUp
from protocol.names import Epoch, Step


@dataclass(frozen=True, slots=True)
class Reserving:
    """Populating memory and starting a worker (S3)."""


@dataclass(frozen=True, slots=True)
class Listening:
    """Reserved, and waiting since `since_s` for the source to connect (S4)."""

    since_s: float


@dataclass(frozen=True, slots=True)
class Receiving:
    """Receiving pages (S5 to S9).

    `last_round`: the last complete round. `in_blackout`: the source has decided to stop, so its
    guest is paused while the remaining pages arrive.
    """

    landed: int = -1
    is_awaited: bool = False


@dataclass(frozen=True, slots=True)
class AwaitingSource:
    """The connection broke at `since_s` (S5 to S9).

    Memory is kept in case the source reconnects.
    """

    since_s: float
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Gathering:
    """The device state arrived before the last pages (S9)."""

    device: DeviceState


@dataclass(frozen=True, slots=True)
class Preparing:
    """Receiving the last pages (S9) while opening the disks (S10).

    `are_open`: the disks are open. The source gets one reply when both are done.
    """

    device: DeviceState
    are_open: bool = False


@dataclass(frozen=True, slots=True)
class Missing:
    """The number of pages that a post-copy leaves until after the switchover.

    `has_late`: the pages dirtied after the discard bitmap have arrived or are counted as missing.
    """

    pages: int
    has_late: bool = False


@dataclass(frozen=True, slots=True)
class Digesting:
    """Computing the digest of all pages that are not `missing` (S9), once the late pages are in."""

    missing: Missing | None = None


@dataclass(frozen=True, slots=True)
class Received:
    """All pages except those `missing` were confirmed (S7 or S9).

    The source requests storage next.
    """

    missing: Missing | None = None


@dataclass(frozen=True, slots=True)
class Opening:
    """Opening the VM's disks (S10)."""

    missing: Missing | None = None


@dataclass(frozen=True, slots=True)
class Prepared:
    """The disks are open and the source may have requested the commit (S11).

    Only the coordinator's decision ends this state.
    """

    lost: bool = False
    missing: Missing | None = None


@dataclass(frozen=True, slots=True)
class Pull:
    """Progress of fetching the missing pages.

    `awaits_late`: the guest cannot resume until the final set of missing pages is known.
    `broken_s`: when the connection to the source was lost. `has_left`: the source's incarnation is
    no longer in the view.
    """

    left_pages: int
    awaits_late: bool = False
    broken_s: float | None = None
    has_left: bool = False
    is_done: bool = False


@dataclass(frozen=True, slots=True)
class Resuming:
    """This node owns the VM (S12). The guest resumes as soon as the lease is valid."""

    ended: Ended
    epoch: Epoch
    since_s: float
    pull: Pull | None = None


@dataclass(frozen=True, slots=True)
class Pulling:
    """Post-copy (S14): the guest runs and blocks on pages that have not arrived."""

    ended: Ended
    epoch: Epoch
    pull: Pull


@dataclass(frozen=True, slots=True)
class GivenUp:
    """The target aborted, and the coordinator has not yet closed the attempt.

    `cleared`: the reserved VM has been destroyed.
    """

    told: GaveUp
    cleared: bool


@dataclass(frozen=True, slots=True)
class Clearing:
    """The coordinator aborted the attempt, and the reserved VM is being destroyed."""

    ended: Ended


@dataclass(frozen=True, slots=True)
class Done:
    """The coordinator's decision has been applied on this node."""

    ended: Ended


BeforePrepared = (
    Reserving
    | Listening
    | Receiving
    | AwaitingSource
    | Gathering
    | Preparing
    | Digesting
    | Received
    | Opening
)
State = BeforePrepared | Prepared | Resuming | Pulling | GivenUp | Clearing | Done
Event = (
    ReserveDone
    | ReserveFailed
    | SourceConnected
    | SourceReturned
    | RoundLanded
    | MemoryDigested
    | StorageDone
    | StorageFailed
    | PeerSaid
    | PeerLost
    | CopyBroke
    | GuestPaused
    | GuestResumed
    | GuestSettled
    | VmDestroyed
    | Decided
    | LeaderHeard
    | DeadlinePassed
    | VmLost
    | TargetPullEvent
)
Next = tuple[State, tuple[Action, ...]]

STEPS: Mapping[type[State], Step] = {
    Reserving: Step.RESERVE,
    Listening: Step.CONNECT,
    Receiving: Step.ROUND,
    AwaitingSource: Step.ROUND,
    Gathering: Step.LAST_PAGES,
    Preparing: Step.LAST_PAGES,
    Digesting: Step.LAST_PAGES,
    Received: Step.LAST_PAGES,
    Opening: Step.STORAGE,
    Prepared: Step.COMMIT,
    Resuming: Step.RESUME,
    Pulling: Step.PULL,
    Clearing: Step.COMMIT,
    Done: Step.ANNOUNCE,
}


def step_of(state: State) -> Step:
    match state:
        case GivenUp(told):
            return told.step
        case Receiving(landed) if landed < 0:
            return Step.FIRST_ROUND
    return STEPS[type(state)]


def opens_storage(state: State) -> bool:
    """Return whether some of the VM's disks may be open although that has not been reported."""
    return isinstance(state, Opening | Preparing)


def patience_s(limits: Limits) -> float:
    """Return how long memory is kept for a disconnected source.

    The source may notice the break later and then has its own timeout. This one is longer, so that
    the source is the one to give up.
    """
    return 3 * limits.resume_grace_s


def deadline_s(state: State, limits: Limits) -> float:
    """Return the time at which waiting for the source times out in `state`, or infinity."""
    match state:
        case Listening(since_s):
            return since_s + limits.listen_max_s
        case AwaitingSource(since_s):
            return since_s + patience_s(limits)
        case Resuming(pull=Pull(broken_s=float(since_s), is_done=False)):
            return since_s + limits.pull_grace_s
        case Pulling(pull=Pull(broken_s=float(since_s))):
            return since_s + limits.pull_grace_s
    return float("inf")


# ---- State diagram

_FORWARD = (
    ("Reserving", "ReserveDone", "Listening"),
    ("Listening", "SourceConnected", "Receiving"),
    ("Receiving", "CopyBroke: resumable", "AwaitingSource"),
    ("AwaitingSource", "SourceReturned", "Receiving"),
    ("AwaitingSource", "DeadlinePassed", "GivenUp"),
    ("Receiving", "DeviceState", "Digesting"),
    ("Receiving", "DeviceState: no verification", "Received"),
    ("Receiving", "DeviceState: before the last pages", "Gathering"),
    ("Gathering", "RoundLanded", "Digesting"),
    ("Gathering", "RoundLanded: no verification", "Received"),
    ("Receiving", "DeviceState: with storage", "Opening"),
    ("Receiving", "DeviceState: with storage, before the last pages", "Preparing"),
    ("Preparing", "RoundLanded", "Opening"),
    ("Preparing", "RoundLanded: storage open", "Prepared"),
    ("Preparing", "StorageFailed", "GivenUp"),
    ("Digesting", "MemoryDigested", "Received"),
    ("Received", "OpenStorage", "Opening"),
    ("Opening", "StorageDone", "Prepared"),
    ("Prepared", "Decided committed", "Resuming"),
    ("Prepared", "Decided committed: VM lost", "Done"),
    ("Prepared", "Decided aborted", "Clearing"),
    ("Prepared", "Decided aborted: VM lost", "Done"),
    ("Resuming", "GuestResumed", "Done"),
    ("Resuming", "VmLost", "Done"),
    ("Receiving", "MissingCounted", "Received"),
    *((was, "MissingCounted: discard failed", "GivenUp") for was in ("Receiving", "Received")),
    ("Received", "DeviceState: post-copy with verification", "Digesting"),
    ("Resuming", "GuestResumed: pages missing", "Pulling"),
    *(
        (was, on, "Done")
        for was in ("Resuming", "Pulling")
        for on in (
            "PullBroke: permanently",
            "PeerLeft: unreachable",
            "DeadlinePassed: source unreachable",
        )
    ),
    ("Pulling", "PullDone", "Done"),
    ("Pulling", "VmLost", "Done"),
    ("GivenUp", "Decided aborted", "Clearing"),
    ("GivenUp", "Decided aborted: already cleaned up", "Done"),
    ("Clearing", "VmDestroyed", "Done"),
    ("Reserving", "ReserveFailed", "GivenUp"),
    ("Opening", "StorageFailed", "GivenUp"),
    ("Listening", "DeadlinePassed", "GivenUp"),
)
_STREAMING = (
    "Reserving",
    "Listening",
    "Receiving",
    "Gathering",
    "Preparing",
    "Digesting",
    "Received",
    "Opening",
)
_BEFORE_PREPARED = (*_STREAMING, "AwaitingSource")

MOVES: tuple[Move, ...] = (
    *(Move(*move) for move in _FORWARD),
    *(
        Move(was, on, "GivenUp")
        for was in _BEFORE_PREPARED
        for on in ("PeerLost", "Abandoned", "unexpected message", "VmLost")
    ),
    *(Move(was, "CopyBroke", "GivenUp") for was in _STREAMING),
    *(Move(was, "Decided aborted", "Clearing") for was in _BEFORE_PREPARED),
)
"""Every state change that `target.step` can make. Text after a colon is the condition."""


def diagram() -> str:
    return mermaid(MOVES, "Reserving", "Done")
