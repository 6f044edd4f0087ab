"""Shared set-up for tests of `agent/migration/source.py`."""

from dataclasses import replace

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
from agent.migration.context import DeadlinePassed, LeaderConnected, VmLost, build_gave_up
from agent.migration.postcopy.events import (
    DiscardBitmapReady,
    PeerLeft,
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyServed,
    ServingProgressed,
    Superseded,
)
from agent.migration.precopy import RESUMES_MAX
from agent.migration.reconnect_events import ConnectionBroken, Reconnected
from agent.migration.source_states import (
    AbortedLocally,
    AwaitingDecision,
    AwaitingRoundAck,
    AwaitingStateAck,
    CleaningUp,
    Connecting,
    Copying,
    Digesting,
    Done,
    Draining,
    Event,
    OpeningStorage,
    Pausing,
    PrecopyProgress,
    PreparingPostcopy,
    ReadyToCommit,
    ReadyToPause,
    Reconnecting,
    SendingLastPages,
    ServingPages,
    State,
    Switchover,
)
from protocol.messages import (
    Abandoned,
    Decided,
    DiscardReply,
    Ended,
    Migrate,
    MigrationMessage,
    MissingPages,
    OpenStorage,
    RoundReceived,
    RoundRecord,
    StateReceived,
    StorageOpened,
)
from protocol.names import AttemptId, Decision, Epoch, Step, Verify
from tests.agent.builders import CLUSTER, CSV, LAN, TERM, VM, here, incarnation_of, member

A, E = AttemptId(3), Epoch(4)
ORDER = Migrate(
    CLUSTER,
    TERM,
    incarnation_of("a"),
    A,
    VM,
    E,
    member("b"),
    (CSV, LAN),
    "token",
    Verify.FULL,
    "2008r2",
)
ENOUGH = RoundRecord(0, 64, 0, 64 * 4096, 0.1, dirty_pages_at_end=3)
MUCH = replace(ENOUGH, dirty_pages_at_end=60)
LAST = RoundRecord(1, 3, 0, 3 * 4096, 0.001, 0)
PRECOPY_PROGRESS = PrecopyProgress(CSV, (ENOUGH,), stop_reason="small enough")
SWITCH = Switchover(PRECOPY_PROGRESS, requested_s=1.0, part_s=1.0, steps=9, digest=b"d")
ABORTED = Decided(
    CLUSTER, TERM, incarnation_of("a"), A, VM, Epoch(5), Decision.ABORTED, "the target died"
)
COMMITTED = replace(ABORTED, decision=Decision.COMMITTED, reason="")
ENDED = Ended(CLUSTER, TERM, incarnation_of("a"), A, True, Decision.ABORTED, ())
TOLD = build_gave_up(ORDER, here(), Step.ROUND, "the target was lost")
ENDED_WELL = replace(ENDED, decision=Decision.COMMITTED)
AT_ONCE = replace(SWITCH, digest=b"", pipelined=True)
"""The target was asked for all when the guest stood."""

LEAVING = replace(PRECOPY_PROGRESS, post_copy=True)
PULLED = replace(SWITCH, precopy=replace(LEAVING, storage_opened=True), digest=b"")
"""A switch that leaves pages behind; its disks are open at the target."""

SHARED = replace(PULLED, precopy=LEAVING)
"""The same, with files that this node has to let go of first."""

PARTS = (MissingPages(A, 0, b"\x0f"),)
SLOWED = replace(PRECOPY_PROGRESS, rounds=(MUCH,), throttle=0.3)
"""Its guest loses time: the trip of a policy that throttles."""

BEFORE_CONSENT: list[State] = [
    Connecting(),
    Copying(PrecopyProgress(CSV)),
    AwaitingRoundAck(PRECOPY_PROGRESS, 2.0),
    ReadyToPause(PRECOPY_PROGRESS, 0.5),
    Reconnecting(replace(PRECOPY_PROGRESS, rounds=()), 1.0, "reset"),
    PreparingPostcopy(PRECOPY_PROGRESS, 0.5),
    PreparingPostcopy(PRECOPY_PROGRESS, 0.5, second_bitmap=True),
    Pausing(SWITCH),
    Draining(SWITCH, 2),
    SendingLastPages(SWITCH),
    Digesting(SHARED),
    AwaitingStateAck(SWITCH),
    OpeningStorage(SWITCH),
    ReadyToCommit(SWITCH),
]
STATES: list[State] = [
    *BEFORE_CONSENT,
    Copying(PrecopyProgress(CSV), acked=True),
    AwaitingRoundAck(replace(PRECOPY_PROGRESS, rounds=(MUCH,)), 2.0),
    Copying(replace(SLOWED, rounds=())),
    Copying(replace(SLOWED, rounds=()), acked=True),
    AwaitingRoundAck(SLOWED, 2.0),
    Reconnecting(PRECOPY_PROGRESS, 1.0),
    Copying(replace(PRECOPY_PROGRESS, rounds=(), reconnects=RESUMES_MAX)),
    AwaitingDecision(SWITCH),
    AwaitingDecision(SWITCH, lost=True),
    PreparingPostcopy(LEAVING, 0.5, opening=True),
    PreparingPostcopy(LEAVING, 0.5, ready=True),
    Pausing(PULLED),
    Pausing(SHARED),
    Draining(PULLED, 2),
    Draining(SHARED, 2),
    OpeningStorage(SHARED),
    ReadyToCommit(PULLED),
    SendingLastPages(AT_ONCE),
    SendingLastPages(AT_ONCE, storage_opened=True),
    OpeningStorage(AT_ONCE),
    AwaitingDecision(PULLED),
    AwaitingDecision(PULLED, served=MUCH),
    ServingPages(ENDED_WELL, PRECOPY_PROGRESS),
    ServingPages(ENDED_WELL, PRECOPY_PROGRESS, broken_s=1.0),
    ServingPages(ENDED_WELL, PRECOPY_PROGRESS, has_left=True),
    CleaningUp(replace(ENDED, decision=Decision.COMMITTED)),
    AbortedLocally(TOLD),
    Done(ENDED),
]
SAID: list[MigrationMessage] = [
    RoundReceived(A, 0, 64),
    StateReceived(A, b"d", 0.0),
    StateReceived(A, b"x", 0.0),
    StateReceived(A, b"", 0.0),
    StorageOpened(A),
    Abandoned(A, "no memory"),
    OpenStorage(A, E),
    DiscardReply(A, 60),
    DiscardReply(A, 0, "its kernel cannot."),
]
EVENTS: list[Event] = [
    Connected(A, CSV),
    RoundProgressed(A, LAST),
    RoundSent(A, ENOUGH),
    RoundSent(A, MUCH),
    LastPagesSent(A, LAST, b"d", 0.01),
    MemoryDigested(A, b"d", 0.01),
    *(PeerMessageReceived(A, message) for message in SAID),
    PeerLost(A, "reset"),
    ConnectionBroken(A, "reset"),
    Reconnected(A, LAN),
    GuestPaused(VM, 9, 0.001),
    GuestPaused(VM, 9, 0.001, unanswered=2),
    GuestIoDrained(VM),
    GuestResumed(VM, 0.001),
    VmDestroyed(VM),
    ABORTED,
    COMMITTED,
    LeaderConnected(),
    DeadlinePassed(),
    VmLost("its worker ended"),
    PauseFailed(VM, "QEMU refused."),
    SourceFailed(A, "No memory."),
    DiscardBitmapReady(A, PARTS),
    PostcopyConnected(A),
    ServingProgressed(A, 1, 3),
    PostcopyDisconnected(A, "it broke."),
    PostcopyDisconnected(A, "the target gave up", is_final=True),
    PostcopyServed(A, MUCH),
    PeerLeft("node b was removed"),
    Superseded(),
]
