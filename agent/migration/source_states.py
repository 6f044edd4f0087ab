"""States of the migration source. Each state carries only the data that is valid in it."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from agent.actions import Action, SendToCoordinator
from agent.config import Limits
from agent.events import (
    Connected,
    GuestPaused,
    GuestResumed,
    GuestSettled,
    LastPagesSent,
    MemoryDigested,
    PagesMoved,
    PeerLost,
    PeerSaid,
    RoundSent,
    VmDestroyed,
)
from agent.migration.context import DeadlinePassed, LeaderHeard, Move, NodeContext, VmLost, mermaid
from agent.migration.postcopy.events import SourcePullEvent
from agent.migration.reconnect_events import CopyBroke, Reconnected
from agent.policies import Another
from protocol.messages import Decided, Ended, GaveUp, Migrate, Part, Progress, RoundRecord
from protocol.names import NetworkName, Step

NOTHING_ASKED = Another("The policy has not been asked yet.")


@dataclass(frozen=True, slots=True)
class PrecopyProgress:
    """The pre-copy so far.

    `waited_s`: time that a finished pre-copy waited for a leader. `decision`: the policy's last
    request for a round. `throttle`: the throttle now in effect. `post_copy`: the remaining pages
    follow after the switchover. `storage_opened`: the target has already opened the disks.
    `reconnects` and `stalled_s`: how often the current round reconnected, and how long that took.
    """

    network: NetworkName
    rounds: tuple[RoundRecord, ...] = ()
    waited_s: float = 0.0
    stop_reason: str = ""
    asked: Another = NOTHING_ASKED
    throttle: float = 0.0
    post_copy: bool = False
    opened: bool = False
    resumed: int = 0
    stood_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Switchover:
    """The blackout so far.

    The pause was requested at `requested_s`; the current part began at `part_s`.
    """

    precopy: PrecopyProgress
    asked_s: float
    part_s: float
    steps: int = 0
    parts: tuple[Part, ...] = ()
    digest: bytes = b""
    verify_s: float = 0.0
    at_once: bool = False
    """The device state and the request to open storage went in one message, which gets one
    reply.
    """

    def ended(self, now: float, *names_and_seconds: tuple[str, float]) -> "Switchover":
        parts = tuple(Part(name, max(0.0, seconds)) for name, seconds in names_and_seconds)
        return replace(self, parts=self.parts + parts, part_s=now)


@dataclass(frozen=True, slots=True)
class Connecting:
    """Opening the streams to the target (S4)."""


@dataclass(frozen=True, slots=True)
class Copying:
    """Sending a round (S5, S6). `acked`: the target's acknowledgement overtook `RoundSent`."""

    precopy: PrecopyProgress
    landed: bool = False


@dataclass(frozen=True, slots=True)
class Landing:
    """A round was sent at `since_s` and is not yet acknowledged (S5, S6)."""

    precopy: PrecopyProgress
    since_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Reconnecting:
    """The connection broke at `since_s` during pre-copy (S5 to S7).

    The guest runs unthrottled. The next round may be the remainder of an interrupted one.
    """

    precopy: PrecopyProgress
    since_s: float
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Ready:
    """Pre-copy is finished (S7), but no leader is connected to commit, so the guest keeps
    running.
    """

    precopy: PrecopyProgress
    since_s: float


@dataclass(frozen=True, slots=True)
class Listing:
    """Preparing a post-copy (S7) while the guest still runs.

    The target discards the dirty pages, and then those dirtied meanwhile (`second_bitmap`). It
    opens the disks early (`opening`) if no other node has to release them. Once `ready`, the pause
    waits only for a leader.
    """

    precopy: PrecopyProgress
    since_s: float
    opening: bool = False
    ready: bool = False
    again: bool = False


@dataclass(frozen=True, slots=True)
class Pausing:
    """The guest was asked to pause at its next instruction boundary (S8)."""

    switchover: Switchover


@dataclass(frozen=True, slots=True)
class Draining:
    """The guest is paused and `unanswered` disk requests are still in flight (S8)."""

    switchover: Switchover
    unanswered: int


@dataclass(frozen=True, slots=True)
class SendingLast:
    """Sending the paused guest's last pages and device state (S9).

    `storage_opened`: the target's reply to a pipelined request overtook `LastPagesSent`.
    """

    switchover: Switchover
    opened: bool = False


@dataclass(frozen=True, slots=True)
class Digesting:
    """Verified post-copy (S9): sending the late pages and hashing those that the target will
    have.
    """

    switchover: Switchover


@dataclass(frozen=True, slots=True)
class AwaitingState:
    """Waiting for the target to confirm the last pages and return its digest (S9)."""

    switchover: Switchover


@dataclass(frozen=True, slots=True)
class OpeningStorage:
    """Waiting for the target to open the VM's disks (S10)."""

    switchover: Switchover


@dataclass(frozen=True, slots=True)
class Consenting:
    """Ready to request the commit (S11), but no leader is connected. The source can still abort."""

    switchover: Switchover


@dataclass(frozen=True, slots=True)
class Deciding:
    """The commit was requested (S11). Only the coordinator's store knows which node owns the VM."""

    switchover: Switchover
    lost: bool = False
    served: RoundRecord | None = None
    """Set if a post-copy target learned of the commit first and has already fetched all pages."""


@dataclass(frozen=True, slots=True)
class Serving:
    """Post-copy (S14): the target runs the VM, and this node only serves its pages.

    `broken_s`: when the connection was lost. `has_left`: the target's incarnation is no longer in
    the view.
    """

    ended: Ended
    precopy: PrecopyProgress
    broken_s: float | None = None
    has_left: bool = False


@dataclass(frozen=True, slots=True)
class Leaving:
    """The target owns the VM (S13), and the local instance is being destroyed."""

    ended: Ended


@dataclass(frozen=True, slots=True)
class GivenUp:
    """The source aborted and the guest keeps running.

    The coordinator has not yet closed the attempt.
    """

    told: GaveUp
    lost: bool = False


@dataclass(frozen=True, slots=True)
class Done:
    """The coordinator's decision has been applied on this node."""

    ended: Ended


Switching = (
    Pausing | Draining | SendingLast | Digesting | AwaitingState | OpeningStorage | Consenting
)
BeforeConsent = Connecting | Copying | Landing | Reconnecting | Ready | Listing | Switching
AfterConsent = Deciding | Serving | Leaving
OfTheEdge = Connected | Reconnected | RoundSent | LastPagesSent | MemoryDigested
State = BeforeConsent | AfterConsent | GivenUp | Done
Event = (
    Connected
    | PagesMoved
    | RoundSent
    | LastPagesSent
    | MemoryDigested
    | PeerSaid
    | PeerLost
    | CopyBroke
    | Reconnected
    | GuestPaused
    | GuestResumed
    | GuestSettled
    | VmDestroyed
    | Decided
    | LeaderHeard
    | DeadlinePassed
    | VmLost
    | SourcePullEvent
)
Next = tuple[State, tuple[Action, ...]]

STEPS: Mapping[type[State], Step] = {
    Connecting: Step.CONNECT,
    Copying: Step.ROUND,
    Landing: Step.ROUND,
    Reconnecting: Step.ROUND,
    Ready: Step.STOP_DECISION,
    Listing: Step.STOP_DECISION,
    Pausing: Step.PAUSE,
    Draining: Step.PAUSE,
    SendingLast: Step.LAST_PAGES,
    Digesting: Step.LAST_PAGES,
    AwaitingState: Step.LAST_PAGES,
    OpeningStorage: Step.STORAGE,
    Consenting: Step.COMMIT,
    Deciding: Step.COMMIT,
    Serving: Step.PULL,
    Leaving: Step.ANNOUNCE,
    Done: Step.ANNOUNCE,
}


def step_of(state: State) -> Step:
    match state:
        case GivenUp(told):
            return told.step
        case Copying(precopy) | Reconnecting(precopy) if not precopy.rounds:
            return Step.FIRST_ROUND
        case Landing(precopy) if len(precopy.rounds) == 1:
            return Step.FIRST_ROUND
    return STEPS[type(state)]


def progress(
    order: Migrate,
    context: NodeContext,
    at: Step,
    precopy: PrecopyProgress,
    record: RoundRecord | None = None,
    reason: str = "",
    moved_pages: int = 0,
    parts: tuple[Part, ...] = (),
) -> SendToCoordinator:
    return SendToCoordinator(
        Progress(
            context.cluster,
            context.term,
            context.incarnation,
            order.attempt,
            at,
            precopy.network,
            context.pages_total,
            sum(done.pages for done in precopy.rounds) + moved_pages,
            record,
            reason,
            parts,
        )
    )


def throttle_of(state: State) -> float:
    """Return the guest's throttle in `state`."""
    match state:
        case Copying(precopy=precopy) | Landing(precopy=precopy) | Ready(precopy=precopy):
            return precopy.throttle
        case _ if isinstance(state, Switching | Deciding):
            return state.switchover.precopy.throttle
    return 0.0


def deadline_s(state: State, limits: Limits) -> float:
    """Return the time at which `state` times out, or infinity."""
    match state:
        case Serving(broken_s=float(since_s)):
            # Longer than the target's timeout, so that the target is the one to give up.
            return since_s + 2 * limits.pull_grace_s
        case Reconnecting(_, since_s):
            return since_s + limits.resume_grace_s
        case Draining(switchover):
            return switchover.asked_s + min(limits.drain_max_s, limits.switch_max_s)
        case _ if isinstance(state, Switching):
            return state.switchover.asked_s + limits.switch_max_s
    return float("inf")


# ---- State diagram

_FORWARD = (
    ("Connecting", "Connected", "Copying"),
    ("Copying", "RoundSent", "Landing"),
    ("Landing", "RoundReceived: another round", "Copying"),
    ("Landing", "RoundReceived: stop", "Pausing"),
    ("Landing", "RoundReceived: stop, no leader", "Ready"),
    ("Copying", "RoundSent: already acknowledged, stop", "Pausing"),
    ("Copying", "RoundSent: already acknowledged, stop, no leader", "Ready"),
    ("Ready", "LeaderHeard", "Copying"),
    ("Copying", "CopyBroke: resumable", "Reconnecting"),
    ("Landing", "CopyBroke: resumable", "Reconnecting"),
    ("Ready", "CopyBroke: resumable", "Reconnecting"),
    ("Reconnecting", "Reconnected", "Copying"),
    ("Reconnecting", "DeadlinePassed", "GivenUp"),
    ("Pausing", "GuestPaused", "SendingLast"),
    ("Pausing", "GuestPaused: disk I/O in flight", "Draining"),
    ("Draining", "GuestSettled", "SendingLast"),
    ("SendingLast", "LastPagesSent", "AwaitingState"),
    ("SendingLast", "LastPagesSent: pipelined", "OpeningStorage"),
    ("SendingLast", "LastPagesSent: storage open", "Deciding"),
    ("SendingLast", "LastPagesSent: storage open, no leader", "Consenting"),
    ("AwaitingState", "StateReceived: digest matches", "OpeningStorage"),
    ("OpeningStorage", "StorageOpened", "Deciding"),
    ("OpeningStorage", "StorageOpened: no leader", "Consenting"),
    ("Consenting", "LeaderHeard", "Deciding"),
    ("Deciding", "Decided committed", "Leaving"),
    ("Deciding", "Decided aborted", "Done"),
    ("Deciding", "Decided committed: VM lost", "Done"),
    ("Landing", "RoundReceived: post-copy", "Listing"),
    ("Copying", "RoundSent: already acknowledged, post-copy", "Listing"),
    ("Listing", "MissingTaken: storage opens later", "Pausing"),
    ("Listing", "StorageOpened", "Pausing"),
    ("Listing", "LeaderHeard: ready", "Pausing"),
    ("Pausing", "GuestPaused: post-copy", "OpeningStorage"),
    ("Pausing", "GuestPaused: post-copy, storage open", "Deciding"),
    ("Pausing", "GuestPaused: post-copy, storage open, no leader", "Consenting"),
    ("Draining", "GuestSettled: post-copy", "OpeningStorage"),
    ("Draining", "GuestSettled: post-copy, storage open", "Deciding"),
    ("Draining", "GuestSettled: post-copy, storage open, no leader", "Consenting"),
    ("Pausing", "GuestPaused: post-copy with verification", "Digesting"),
    ("Draining", "GuestSettled: post-copy with verification", "Digesting"),
    ("Digesting", "MemoryDigested", "AwaitingState"),
    ("Deciding", "Decided committed: post-copy", "Serving"),
    ("Serving", "PullServed", "Leaving"),
    ("Serving", "PullBroke: target aborted", "Leaving"),
    ("Serving", "PeerLeft: unreachable", "Leaving"),
    ("Serving", "Superseded", "Leaving"),
    ("Serving", "DeadlinePassed", "Leaving"),
    ("Serving", "VmLost", "Done"),
    ("Leaving", "VmDestroyed", "Done"),
    ("GivenUp", "Decided aborted", "Done"),
)
_SWITCHING = (
    "Pausing",
    "Draining",
    "SendingLast",
    "Digesting",
    "AwaitingState",
    "OpeningStorage",
    "Consenting",
)
_STREAMING = ("Connecting", "Copying", "Landing", "Ready", "Listing", *_SWITCHING)
_BEFORE_CONSENT = (*_STREAMING, "Reconnecting")

MOVES: tuple[Move, ...] = (
    *(Move(*move) for move in _FORWARD),
    *(
        Move(was, on, "GivenUp")
        for was in _BEFORE_CONSENT
        for on in ("PeerLost", "Abandoned", "unexpected message", "VmLost")
    ),
    *(Move(was, "CopyBroke", "GivenUp") for was in _STREAMING),
    *(Move(was, "DeadlinePassed", "GivenUp") for was in _SWITCHING),
    Move("AwaitingState", "StateReceived: digest differs", "GivenUp"),
    *(Move(was, "Decided aborted", "Done") for was in _BEFORE_CONSENT),
)
"""Every state change that `source.step` can make. Text after a colon is the condition."""


def diagram() -> str:
    return mermaid(MOVES, "Connecting", "Done")
