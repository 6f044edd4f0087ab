"""States of the migration target. Each state carries only the data that is valid in it."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from agent.actions import Action
from agent.config import Limits
from agent.events import (
    GuestIoDrained,
    GuestPaused,
    GuestResumed,
    HashesProgressed,
    MemoryDigested,
    PeerLost,
    PeerMessageReceived,
    ReserveDone,
    ReserveFailed,
    RoundArrived,
    SourceConnected,
    StorageFailed,
    StorageReady,
    VmDestroyed,
)
from agent.migration.context import (
    DeadlinePassed,
    LeaderConnected,
    Transition,
    VmLost,
    render_mermaid,
)
from agent.migration.dialing import PEER_TIMEOUT_S
from agent.migration.postcopy.events import PostcopyTargetEvent
from agent.migration.reconnect_events import ConnectionBroken, SourceReconnected
from protocol.messages import AttemptAbandoned, Decided, DeviceState, Ended, RoundRecord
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

    last_round: int = -1
    in_blackout: bool = False


@dataclass(frozen=True, slots=True)
class AwaitingSource:
    """The connection broke at `since_s` (S5 to S9).

    Memory is kept in case the source reconnects.
    """

    since_s: float
    reason: str = ""


@dataclass(frozen=True, slots=True)
class AwaitingLastPages:
    """The device state arrived before the last pages (S9)."""

    device: DeviceState


@dataclass(frozen=True, slots=True)
class OpeningDisksEarly:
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
class OpeningDisks:
    """Opening the VM's disks (S10)."""

    missing: Missing | None = None


@dataclass(frozen=True, slots=True)
class Prepared:
    """The disks are open and the source may have requested the commit (S11).

    Only the coordinator's decision ends this state.
    """

    lost: bool = False
    missing: Missing | None = None
    since_s: float = field(default=0.0, compare=False)


@dataclass(frozen=True, slots=True)
class FetchProgress:
    """Progress of fetching the missing pages.

    `progress_s`: when a page last arrived, or else when the fetch began. `awaits_late`: the guest
    cannot resume until the final set of missing pages is known. `is_broken`: there is no connection
    to the source. `has_left`: the source's incarnation is no longer in the view. `record` and
    `has_long_wait` are those of the latest `FetchProgressed`.
    """

    left_pages: int
    progress_s: float
    awaits_late: bool = False
    is_broken: bool = False
    has_left: bool = False
    record: RoundRecord | None = None
    has_long_wait: bool = False
    is_done: bool = False


@dataclass(frozen=True, slots=True)
class Resuming:
    """This node owns the VM (S12). The guest resumes as soon as the lease is valid."""

    ended: Ended
    epoch: Epoch
    since_s: float
    fetch: FetchProgress | None = None


@dataclass(frozen=True, slots=True)
class FetchingPages:
    """Post-copy (S14): the guest runs and blocks on pages that have not arrived."""

    ended: Ended
    epoch: Epoch
    fetch: FetchProgress


@dataclass(frozen=True, slots=True)
class AbortedLocally:
    """The target aborted, and the coordinator has not yet closed the attempt.

    `cleared`: the reserved VM has been destroyed.
    """

    report: AttemptAbandoned
    cleared: bool


@dataclass(frozen=True, slots=True)
class RollingBack:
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
    | AwaitingLastPages
    | OpeningDisksEarly
    | Digesting
    | Received
    | OpeningDisks
)
State = BeforePrepared | Prepared | Resuming | FetchingPages | AbortedLocally | RollingBack | Done
Event = (
    ReserveDone
    | ReserveFailed
    | HashesProgressed
    | SourceConnected
    | SourceReconnected
    | RoundArrived
    | MemoryDigested
    | StorageReady
    | StorageFailed
    | PeerMessageReceived
    | PeerLost
    | ConnectionBroken
    | GuestPaused
    | GuestResumed
    | GuestIoDrained
    | VmDestroyed
    | Decided
    | LeaderConnected
    | DeadlinePassed
    | VmLost
    | PostcopyTargetEvent
)
StepResult = tuple[State, tuple[Action, ...]]

STEPS: Mapping[type[State], Step] = {
    Reserving: Step.RESERVE,
    Listening: Step.CONNECT,
    Receiving: Step.ROUND,
    AwaitingSource: Step.ROUND,
    AwaitingLastPages: Step.LAST_PAGES,
    OpeningDisksEarly: Step.LAST_PAGES,
    Digesting: Step.LAST_PAGES,
    Received: Step.LAST_PAGES,
    OpeningDisks: Step.STORAGE,
    Prepared: Step.COMMIT,
    Resuming: Step.RESUME,
    FetchingPages: Step.PULL,
    RollingBack: Step.COMMIT,
    Done: Step.ANNOUNCE,
}


def current_step(state: State) -> Step:
    match state:
        case AbortedLocally(report):
            return report.step
        case Receiving(last_round) if last_round < 0:
            return Step.FIRST_ROUND
    return STEPS[type(state)]


def is_opening_storage(state: State) -> bool:
    """Return whether some of the VM's disks may be open although that has not been reported."""
    return isinstance(state, OpeningDisks | OpeningDisksEarly)


def reconnect_timeout_s(limits: Limits) -> float:
    """Return how long memory is kept for a disconnected source.

    The source may notice the break later and then has its own timeout. This one is longer, so that
    the source is the one to give up.
    """
    return 3 * limits.resume_grace_s


def page_timeout_s(fetch: FetchProgress, limits: Limits) -> float:
    """Return how long a post-copy waits for its next page.

    Only pages count as a sign of life: a proxy or a frozen node's kernel keeps a connection open,
    and a new connection may deliver nothing either.
    """
    return min(limits.pull_grace_s, PEER_TIMEOUT_S) if fetch.has_left else limits.pull_grace_s


def deadline_s(state: State, limits: Limits) -> float:
    """Return the time at which waiting for the source times out in `state`, or infinity."""
    match state:
        case Listening(since_s):
            return since_s + limits.listen_max_s
        case AwaitingSource(since_s):
            return since_s + reconnect_timeout_s(limits)
        case Resuming(fetch=FetchProgress(is_done=False) as fetch) | FetchingPages(fetch=fetch):
            return fetch.progress_s + page_timeout_s(fetch, limits)
    return float("inf")


# ---- State diagram

_FORWARD = (
    ("Reserving", "ReserveDone", "Listening"),
    ("Listening", "SourceConnected", "Receiving"),
    ("Receiving", "ConnectionBroken: resumable", "AwaitingSource"),
    ("AwaitingSource", "SourceReconnected", "Receiving"),
    ("AwaitingSource", "DeadlinePassed", "AbortedLocally"),
    ("Receiving", "DeviceState", "Digesting"),
    ("Receiving", "DeviceState: no verification", "Received"),
    ("Receiving", "DeviceState: before the last pages", "AwaitingLastPages"),
    ("AwaitingLastPages", "RoundArrived", "Digesting"),
    ("AwaitingLastPages", "RoundArrived: no verification", "Received"),
    ("Receiving", "DeviceState: with storage", "OpeningDisks"),
    ("Receiving", "DeviceState: with storage, before the last pages", "OpeningDisksEarly"),
    ("OpeningDisksEarly", "RoundArrived", "OpeningDisks"),
    ("OpeningDisksEarly", "RoundArrived: storage open", "Prepared"),
    ("OpeningDisksEarly", "StorageFailed", "AbortedLocally"),
    ("Digesting", "MemoryDigested", "Received"),
    ("Received", "OpenStorage", "OpeningDisks"),
    ("OpeningDisks", "StorageReady", "Prepared"),
    ("Prepared", "Decided committed", "Resuming"),
    ("Prepared", "Decided committed: VM lost", "Done"),
    ("Prepared", "Decided aborted", "RollingBack"),
    ("Prepared", "Decided aborted: VM lost", "Done"),
    ("Resuming", "GuestResumed", "Done"),
    ("Resuming", "VmLost", "Done"),
    ("Receiving", "PagesDiscarded", "Received"),
    *(
        (was, "PagesDiscarded: discard failed", "AbortedLocally")
        for was in ("Receiving", "Received")
    ),
    ("Received", "DeviceState: post-copy with verification", "Digesting"),
    ("Resuming", "GuestResumed: pages missing", "FetchingPages"),
    *(
        (was, on, "Done")
        for was in ("Resuming", "FetchingPages")
        for on in (
            "PostcopyDisconnected: permanently",
            "PeerLeft: unreachable",
            "DeadlinePassed: no page arrives",
        )
    ),
    ("FetchingPages", "PostcopyDone", "Done"),
    ("FetchingPages", "VmLost", "Done"),
    ("AbortedLocally", "Decided aborted", "RollingBack"),
    ("AbortedLocally", "Decided aborted: already cleaned up", "Done"),
    ("RollingBack", "VmDestroyed", "Done"),
    ("Reserving", "ReserveFailed", "AbortedLocally"),
    ("OpeningDisks", "StorageFailed", "AbortedLocally"),
    ("Listening", "DeadlinePassed", "AbortedLocally"),
)
_STREAMING = (
    "Reserving",
    "Listening",
    "Receiving",
    "AwaitingLastPages",
    "OpeningDisksEarly",
    "Digesting",
    "Received",
    "OpeningDisks",
)
_BEFORE_PREPARED = (*_STREAMING, "AwaitingSource")

TRANSITIONS: tuple[Transition, ...] = (
    *(Transition(*move) for move in _FORWARD),
    *(
        Transition(was, on, "AbortedLocally")
        for was in _BEFORE_PREPARED
        for on in ("PeerLost", "Abandoned", "unexpected message", "VmLost")
    ),
    *(Transition(was, "ConnectionBroken", "AbortedLocally") for was in _STREAMING),
    *(Transition(was, "Decided aborted", "RollingBack") for was in _BEFORE_PREPARED),
)
"""Every state change that `target.step` can make. Text after a colon is the condition."""


def diagram() -> str:
    return render_mermaid(TRANSITIONS, "Reserving", "Done")
