"""States of the migration source. Each state carries only the data that is valid in it."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from agent.actions import Action, SendToCoordinator
from agent.config import Limits
from agent.events import (
    Connected,
    GuestIoDrained,
    GuestPaused,
    GuestResumed,
    LastPagesSent,
    MemoryDigested,
    PauseFailed,
    PeerLost,
    PeerMessageReceived,
    RoundProgressed,
    RoundSent,
    SourceFailed,
    VmDestroyed,
)
from agent.migration.context import (
    DeadlinePassed,
    LeaderConnected,
    NodeContext,
    Transition,
    VmLost,
    render_mermaid,
)
from agent.migration.postcopy.events import PostcopySourceEvent
from agent.migration.reconnect_events import ConnectionBroken, Reconnected
from agent.policies import Another
from protocol.messages import (
    AttemptAbandoned,
    BlackoutPart,
    Decided,
    Ended,
    Migrate,
    Progress,
    RoundRecord,
)
from protocol.names import NetworkName, Step

NO_DECISION_YET = Another("The policy has not been asked yet.")


@dataclass(frozen=True, slots=True)
class PrecopyProgress:
    """The pre-copy so far.

    `waited_s`: time that a finished pre-copy waited for a leader. `decision`: the policy's last
    request for a round. `throttle`: the throttle now in effect. `post_copy`: the remaining pages
    follow after the switchover. `storage_opened`: the target has already opened the disks.
    `reconnects` and `stalled_s`: how often the current round reconnected, and how long that took.
    `in_use_pages`: what the first round has to send; None for all pages.
    `is_pure_postcopy`: the policy chose post-copy before the first round, which then sends nothing.
    `latest_progress`: the newest figures of a round in progress, which may have ended since.
    `in_flight_since_s`: when the source went on from the last of `rounds`, which the target has yet
    to acknowledge.
    """

    network: NetworkName
    rounds: tuple[RoundRecord, ...] = ()
    waited_s: float = 0.0
    stop_reason: str = ""
    stopped_at_limit: bool = False
    decision: Another = NO_DECISION_YET
    throttle: float = 0.0
    post_copy: bool = False
    storage_opened: bool = False
    reconnects: int = 0
    stalled_s: float = 0.0
    in_use_pages: int | None = None
    is_pure_postcopy: bool = False
    latest_progress: RoundRecord | None = None
    in_flight_since_s: float | None = None


@dataclass(frozen=True, slots=True)
class Switchover:
    """The blackout so far.

    The pause was requested at `requested_s`; the current part began at `part_s`.
    """

    precopy: PrecopyProgress
    requested_s: float
    part_s: float
    steps: int = 0
    parts: tuple[BlackoutPart, ...] = ()
    digest: bytes = b""
    verify_s: float = 0.0
    pipelined: bool = False
    """The device state and the request to open storage went in one message, which gets one
    reply.
    """

    begins_early: bool = False
    """The last round begins while the devices are being saved."""

    progress_s: float = 0.0
    """When a page was last sent, or a disk request last completed."""

    @property
    def idle_since_s(self) -> float:
        return max(self.part_s, self.progress_s)

    def with_parts(self, now: float, *names_and_seconds: tuple[str, float]) -> "Switchover":
        parts = tuple(BlackoutPart(name, max(0.0, seconds)) for name, seconds in names_and_seconds)
        return replace(self, parts=self.parts + parts, part_s=now)


@dataclass(frozen=True, slots=True)
class Connecting:
    """Opening the streams to the target (S4)."""


@dataclass(frozen=True, slots=True)
class Copying:
    """Sending a round (S5, S6). `acked`: the target's acknowledgement overtook `RoundSent`."""

    precopy: PrecopyProgress
    acked: bool = False


@dataclass(frozen=True, slots=True)
class AwaitingRoundAck:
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
class ReadyToPause:
    """Pre-copy is finished (S7), but no leader is connected to commit, so the guest keeps
    running.
    """

    precopy: PrecopyProgress
    since_s: float


@dataclass(frozen=True, slots=True)
class PreparingPostcopy:
    """Preparing a post-copy (S7) while the guest still runs.

    The target discards the dirty pages, and then those dirtied meanwhile (`second_bitmap`). It
    opens the disks early (`opening`) if no other node has to release them. Once `ready`, the pause
    waits only for a leader.
    """

    precopy: PrecopyProgress
    since_s: float
    opening: bool = False
    ready: bool = False
    second_bitmap: bool = False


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
class SendingLastPages:
    """Sending the paused guest's last pages and device state (S9).

    `storage_opened`: the target's reply to a pipelined request overtook `LastPagesSent`.
    """

    switchover: Switchover
    storage_opened: bool = False


@dataclass(frozen=True, slots=True)
class Digesting:
    """Verified post-copy (S9): sending the late pages and hashing those that the target will
    have.
    """

    switchover: Switchover


@dataclass(frozen=True, slots=True)
class AwaitingStateAck:
    """Waiting for the target to confirm the last pages and return its digest (S9)."""

    switchover: Switchover


@dataclass(frozen=True, slots=True)
class OpeningStorage:
    """Waiting for the target to open the VM's disks (S10)."""

    switchover: Switchover


@dataclass(frozen=True, slots=True)
class ReadyToCommit:
    """Ready to request the commit (S11), but no leader is connected. The source can still abort."""

    switchover: Switchover


@dataclass(frozen=True, slots=True)
class AwaitingDecision:
    """The commit was requested (S11). Only the coordinator's store knows which node owns the VM."""

    switchover: Switchover
    lost: bool = False
    served: RoundRecord | None = None
    """Set if a post-copy target learned of the commit first and has already fetched all pages."""


@dataclass(frozen=True, slots=True)
class ServingPages:
    """Post-copy (S14): the target runs the VM, and this node only serves its pages.

    `broken_s`: when the connection was lost. `has_left`: the target's incarnation is no longer in
    the view.
    """

    ended: Ended
    precopy: PrecopyProgress
    broken_s: float | None = None
    has_left: bool = False


@dataclass(frozen=True, slots=True)
class CleaningUp:
    """The target owns the VM (S13), and the local instance is being destroyed."""

    ended: Ended


@dataclass(frozen=True, slots=True)
class AbortedLocally:
    """The source aborted and the guest keeps running.

    The coordinator has not yet closed the attempt.
    """

    report: AttemptAbandoned
    lost: bool = False
    ended: Ended | None = None
    """The final report, with the statistics up to the abort. None if the attempt never began."""


@dataclass(frozen=True, slots=True)
class Done:
    """The coordinator's decision has been applied on this node."""

    ended: Ended


SwitchoverState = (
    Pausing
    | Draining
    | SendingLastPages
    | Digesting
    | AwaitingStateAck
    | OpeningStorage
    | ReadyToCommit
)
BeforeCommitRequest = (
    Connecting
    | Copying
    | AwaitingRoundAck
    | Reconnecting
    | ReadyToPause
    | PreparingPostcopy
    | SwitchoverState
)
AfterCommitRequest = AwaitingDecision | ServingPages | CleaningUp
IoCompletion = Connected | Reconnected | RoundSent | LastPagesSent | MemoryDigested
State = BeforeCommitRequest | AfterCommitRequest | AbortedLocally | Done
Event = (
    Connected
    | RoundProgressed
    | RoundSent
    | LastPagesSent
    | MemoryDigested
    | PeerMessageReceived
    | PeerLost
    | SourceFailed
    | ConnectionBroken
    | Reconnected
    | GuestPaused
    | GuestResumed
    | GuestIoDrained
    | PauseFailed
    | VmDestroyed
    | Decided
    | LeaderConnected
    | DeadlinePassed
    | VmLost
    | PostcopySourceEvent
)
StepResult = tuple[State, tuple[Action, ...]]

STEPS: Mapping[type[State], Step] = {
    Connecting: Step.CONNECT,
    Copying: Step.ROUND,
    AwaitingRoundAck: Step.ROUND,
    Reconnecting: Step.ROUND,
    ReadyToPause: Step.STOP_DECISION,
    PreparingPostcopy: Step.STOP_DECISION,
    Pausing: Step.PAUSE,
    Draining: Step.PAUSE,
    SendingLastPages: Step.LAST_PAGES,
    Digesting: Step.LAST_PAGES,
    AwaitingStateAck: Step.LAST_PAGES,
    OpeningStorage: Step.STORAGE,
    ReadyToCommit: Step.COMMIT,
    AwaitingDecision: Step.COMMIT,
    ServingPages: Step.PULL,
    CleaningUp: Step.ANNOUNCE,
    Done: Step.ANNOUNCE,
}


def current_step(state: State) -> Step:
    match state:
        case AbortedLocally(report):
            return report.step
        case Copying(precopy) | Reconnecting(precopy) if not precopy.rounds:
            return Step.FIRST_ROUND
        case AwaitingRoundAck(precopy) if len(precopy.rounds) == 1:
            return Step.FIRST_ROUND
    return STEPS[type(state)]


def progress_report(
    order: Migrate,
    context: NodeContext,
    at: Step,
    precopy: PrecopyProgress,
    record: RoundRecord | None = None,
    reason: str = "",
    moved_pages: int = 0,
    parts: tuple[BlackoutPart, ...] = (),
    fetched_share: float = 0.0,
) -> SendToCoordinator:
    return SendToCoordinator(
        Progress(
            context.cluster,
            context.term,
            context.incarnation,
            order.attempt,
            at,
            precopy.network,
            context.pages_total if precopy.in_use_pages is None else precopy.in_use_pages,
            sum(done.pages for done in precopy.rounds) + moved_pages,
            record,
            reason,
            parts,
            fetched_share,
        )
    )


def current_throttle(state: State) -> float:
    """Return the guest's throttle in `state`."""
    match state:
        case (
            Copying(precopy=precopy)
            | AwaitingRoundAck(precopy=precopy)
            | ReadyToPause(precopy=precopy)
        ):
            return precopy.throttle
        case _ if isinstance(state, SwitchoverState | AwaitingDecision):
            return state.switchover.precopy.throttle
    return 0.0


def deadline_s(state: State, limits: Limits) -> float:
    """Return the time at which `state` times out, or infinity."""
    match state:
        case ServingPages(broken_s=float(since_s)):
            # Longer than the target's timeout, so that the target is the one to give up.
            return since_s + 2 * limits.pull_grace_s
        case Reconnecting(_, since_s):
            return since_s + limits.resume_grace_s
        case Draining(switchover):
            return switchover.idle_since_s + min(limits.drain_max_s, limits.switch_max_s)
        case _ if isinstance(state, SwitchoverState):
            return state.switchover.idle_since_s + limits.switch_max_s
    return float("inf")


# ---- State diagram

_FORWARD = (
    ("Connecting", "Connected", "Copying"),
    ("Copying", "RoundSent", "AwaitingRoundAck"),
    ("AwaitingRoundAck", "RoundReceived: another round", "Copying"),
    ("AwaitingRoundAck", "RoundReceived: stop", "Pausing"),
    ("AwaitingRoundAck", "RoundReceived: stop, no leader", "ReadyToPause"),
    ("Copying", "RoundSent: already acknowledged, stop", "Pausing"),
    ("Copying", "RoundSent: already acknowledged, stop, no leader", "ReadyToPause"),
    ("Copying", "RoundSent: long link, stop", "Pausing"),
    ("ReadyToPause", "LeaderConnected", "Copying"),
    ("Copying", "ConnectionBroken: resumable", "Reconnecting"),
    ("AwaitingRoundAck", "ConnectionBroken: resumable", "Reconnecting"),
    ("ReadyToPause", "ConnectionBroken: resumable", "Reconnecting"),
    ("Reconnecting", "Reconnected", "Copying"),
    ("Reconnecting", "DeadlinePassed", "AbortedLocally"),
    ("Pausing", "GuestPaused", "SendingLastPages"),
    ("Pausing", "GuestPaused: disk I/O in flight", "Draining"),
    ("Draining", "GuestIoDrained", "SendingLastPages"),
    ("SendingLastPages", "LastPagesSent", "AwaitingStateAck"),
    ("SendingLastPages", "LastPagesSent: pipelined", "OpeningStorage"),
    ("SendingLastPages", "LastPagesSent: storage open", "AwaitingDecision"),
    ("SendingLastPages", "LastPagesSent: storage open, no leader", "ReadyToCommit"),
    ("AwaitingStateAck", "StateReceived: digest matches", "OpeningStorage"),
    ("OpeningStorage", "StorageOpened", "AwaitingDecision"),
    ("OpeningStorage", "StorageOpened: no leader", "ReadyToCommit"),
    ("ReadyToCommit", "LeaderConnected", "AwaitingDecision"),
    ("AwaitingDecision", "Decided committed", "CleaningUp"),
    ("AwaitingDecision", "Decided aborted", "Done"),
    ("AwaitingDecision", "Decided committed: VM lost", "Done"),
    ("AwaitingRoundAck", "RoundReceived: post-copy", "PreparingPostcopy"),
    ("Copying", "RoundSent: already acknowledged, post-copy", "PreparingPostcopy"),
    ("PreparingPostcopy", "DiscardReply: storage opens later", "Pausing"),
    ("PreparingPostcopy", "StorageOpened", "Pausing"),
    ("PreparingPostcopy", "LeaderConnected: ready", "Pausing"),
    ("Pausing", "GuestPaused: post-copy", "OpeningStorage"),
    ("Pausing", "GuestPaused: post-copy, storage open", "AwaitingDecision"),
    ("Pausing", "GuestPaused: post-copy, storage open, no leader", "ReadyToCommit"),
    ("Draining", "GuestIoDrained: post-copy", "OpeningStorage"),
    ("Draining", "GuestIoDrained: post-copy, storage open", "AwaitingDecision"),
    ("Draining", "GuestIoDrained: post-copy, storage open, no leader", "ReadyToCommit"),
    ("Pausing", "GuestPaused: post-copy with verification", "Digesting"),
    ("Draining", "GuestIoDrained: post-copy with verification", "Digesting"),
    ("Digesting", "MemoryDigested", "AwaitingStateAck"),
    ("AwaitingDecision", "Decided committed: post-copy", "ServingPages"),
    ("ServingPages", "PostcopyServed", "CleaningUp"),
    ("ServingPages", "PostcopyDisconnected: target aborted", "CleaningUp"),
    ("ServingPages", "PeerLeft: unreachable", "CleaningUp"),
    ("ServingPages", "Superseded", "CleaningUp"),
    ("ServingPages", "DeadlinePassed", "CleaningUp"),
    ("ServingPages", "VmLost", "Done"),
    ("CleaningUp", "VmDestroyed", "Done"),
    ("AbortedLocally", "Decided aborted", "Done"),
)
_SWITCHING = (
    "Pausing",
    "Draining",
    "SendingLastPages",
    "Digesting",
    "AwaitingStateAck",
    "OpeningStorage",
    "ReadyToCommit",
)
_STREAMING = (
    "Connecting",
    "Copying",
    "AwaitingRoundAck",
    "ReadyToPause",
    "PreparingPostcopy",
    *_SWITCHING,
)
_BEFORE_COMMIT_REQUEST = (*_STREAMING, "Reconnecting")

TRANSITIONS: tuple[Transition, ...] = (
    *(Transition(*move) for move in _FORWARD),
    *(
        Transition(was, on, "AbortedLocally")
        for was in _BEFORE_COMMIT_REQUEST
        for on in (
            "PeerLost",
            "Abandoned",
            "unexpected message",
            "VmLost",
            "PauseFailed",
            "SourceFailed",
        )
    ),
    *(Transition(was, "ConnectionBroken", "AbortedLocally") for was in _STREAMING),
    *(Transition(was, "DeadlinePassed", "AbortedLocally") for was in _SWITCHING),
    Transition("AwaitingStateAck", "StateReceived: digest differs", "AbortedLocally"),
    *(Transition(was, "Decided aborted", "Done") for was in _BEFORE_COMMIT_REQUEST),
)
"""Every state change that `source.step` can make. Text after a colon is the condition."""


def diagram() -> str:
    return render_mermaid(TRANSITIONS, "Connecting", "Done")
