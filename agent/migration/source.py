"""The source's state machine for a live migration (S4 to S13).

The switchover is a two-phase commit. Until the source requests the commit, it may abort on its own
and keep running the guest. After that it keeps the guest paused until it learns the decision in the
coordinator's store.

This module has the transitions and the switchover. `precopy` decides the copy rounds, and
`postcopy.source` serves the pages that a post-copy leaves behind.
"""

from dataclasses import replace

from agent.actions import (
    Action,
    BeginLastPages,
    CloseAttempt,
    Connect,
    DestroyVm,
    DigestMemory,
    Log,
    SendLastPages,
    SendToCoordinator,
    SendToPeer,
    SetHolds,
)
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
    IllegalEvent,
    LeaderConnected,
    NodeContext,
    VmLost,
    build_ended,
    build_gave_up,
)
from agent.migration.postcopy.events import (
    AfterCommit,
    DiscardBitmapReady,
    OpenPostcopy,
    PostcopyServed,
)
from agent.migration.postcopy.source import (
    build_late_pages_action,
    gap_pages,
    on_committed,
    step_preparing,
    step_serving,
)
from agent.migration.precopy import (
    ask_policy,
    can_go_on,
    clear_throttle,
    handle_late_ack,
    handle_reconnect,
    reset_reconnect_stats,
    start_round,
    with_round,
    with_wait_for_ack,
)
from agent.migration.reconnect_events import ConnectionBroken
from agent.migration.source_states import (
    AbortedLocally,
    AwaitingDecision,
    AwaitingRoundAck,
    AwaitingStateAck,
    BeforeCommitRequest,
    CleaningUp,
    Connecting,
    Copying,
    Digesting,
    Done,
    Draining,
    Event,
    IoCompletion,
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
    StepResult,
    Switchover,
    SwitchoverState,
    current_step,
    progress_report,
)
from agent.migration.statistics import with_abort_statistics, with_statistics
from agent.policies import Another, Failed, PostCopy, Stop
from agent.vm.holds import with_hold, without_hold
from protocol.messages import (
    Abandoned,
    CommitRequest,
    Decided,
    DeviceState,
    DiscardReply,
    Ended,
    Migrate,
    OpenStorage,
    RoundEnded,
    RoundReceived,
    RoundRecord,
    StateReceived,
    StopDecided,
    StorageOpened,
)
from protocol.names import AttemptId, Decision, Epoch, Hold, NetworkName, Step, Verify, VmName
from protocol.units import plural

DIGEST_MISMATCH = (
    "The target's memory differs from the source's; the guest keeps running on the source."
)

LONG_LAST_ROUND_S = 0.003
"""A shorter last round waits for the devices to be saved.

With few processors, sending pages meanwhile delays QEMU's save by about as much.
"""


def begin(order: Migrate, context: NodeContext) -> StepResult:
    """Return the initial state and the actions that connect to the target."""
    connect = Connect(
        order.cluster,
        order.attempt,
        order.vm,
        order.epoch,
        context.incarnation,
        order.target,
        order.networks,
        order.token,
        order.options,
        order.target_certificate,
    )
    return Connecting(), (
        progress_report(order, context, Step.CONNECT, PrecopyProgress(NetworkName(""))),
        connect,
    )


def describe_full_disk(vm: VmName, cause: str) -> str:
    """A guest cannot move while a write of it waits for space."""
    return f"{vm} is paused because {cause.rstrip('.')}. Free some space, and try again."


def step(
    state: State, event: Event, order: Migrate, context: NodeContext, now: float
) -> StepResult:
    """Return the next state and its actions. Raises `IllegalEvent` for an impossible event."""
    match state, event:
        case Connecting(), Connected(_, network, in_use_pages):
            return _on_connected(
                PrecopyProgress(network, in_use_pages=in_use_pages), order, context, now
            )
        case Copying(precopy), RoundProgressed(_, record):
            at = Step.ROUND if precopy.rounds else Step.FIRST_ROUND
            report = progress_report(order, context, at, precopy, moved_pages=record.pages)
            return replace(state, precopy=replace(precopy, latest_progress=record)), (report,)
        case Copying(precopy, is_acked), RoundSent(_, record, waited_s):
            precopy = with_round(precopy, record)
            if is_acked:
                return _after_round(precopy, order, context, now)
            if can_go_on(precopy, order, context):
                precopy = replace(precopy, in_flight_since_s=now - waited_s)
                return _after_round(precopy, order, context, now)
            ended = SendToPeer(order.attempt, RoundEnded(order.attempt, record.round, record.pages))
            return AwaitingRoundAck(precopy, now - waited_s), (ended,)
        case Copying(precopy), PeerMessageReceived(_, RoundReceived(_, number)) if number == len(
            precopy.rounds
        ):
            return Copying(precopy, acked=True), ()
        case AwaitingRoundAck(precopy, since_s), PeerMessageReceived(
            _, RoundReceived(_, number)
        ) if number == len(precopy.rounds) - 1:
            precopy = with_wait_for_ack(precopy, now - since_s)
            return _after_round(precopy, order, context, now, now - since_s)
        case ReadyToPause(precopy, since_s), LeaderConnected():
            # The guest kept writing while we waited, so copy one more round to keep the pause
            # short.
            precopy = replace(precopy, waited_s=precopy.waited_s + now - since_s)
            return start_round(precopy, precopy.decision, order)
        case Pausing(switchover), GuestPaused():
            return _on_guest_paused(switchover, event, order, context, now)
        case Draining(switchover), GuestIoDrained():
            return send_last_pages(switchover, order, context, now)
        case Draining(switchover), GuestPaused(unanswered=unanswered):
            return Draining(replace(switchover, progress_s=now), unanswered), ()
        case SendingLastPages(switchover), RoundProgressed(_, record):
            return replace(state, switchover=_with_progress(switchover, record, now)), ()
        case SendingLastPages(switchover), LastPagesSent():
            state = replace(state, switchover=replace(switchover, progress_s=now))
            return on_last_pages_sent(state, event, order, context)
        case Digesting(), MemoryDigested():
            return on_digested(state, event, order)
        case PreparingPostcopy(precopy, since_s, ready=True), LeaderConnected():
            return _pause(
                replace(precopy, waited_s=precopy.waited_s + now - since_s), order, context, now
            )
        case PreparingPostcopy(), PeerMessageReceived(_, DiscardReply(reason=reason)) if reason:
            return _abort(state, f"The target cannot do post-copy: {reason}", order, context, now)
        case PreparingPostcopy(), _ if (
            result := step_preparing(state, event, order, context)
        ) is not None:
            match result:
                case PreparingPostcopy(precopy, ready=True), () if context.has_leader:
                    return _pause(precopy, order, context, now)
            return result
        case AwaitingStateAck(), PeerMessageReceived(_, StateReceived(_, digest, verify_s)):
            if digest != state.switchover.digest:
                return _abort(state, DIGEST_MISMATCH, order, context, now, has_mismatch=True)
            return on_state_received(state, verify_s, order, context, now)
        case (
            (OpeningStorage() | SendingLastPages(Switchover(pipelined=True), storage_opened=False)),
            PeerMessageReceived(_, StorageOpened()),
        ):
            return on_storage_opened(state, order, context, now)
        case ReadyToCommit(switchover), LeaderConnected():
            return request_commit(switchover, order, context)
    if (acknowledged := handle_late_ack(state, event, now)) is not None:
        return acknowledged, ()
    if (resumed := handle_reconnect(state, event, order, context, now)) is not None:
        return resumed
    if isinstance(state, BeforeCommitRequest):
        return _step_before_commit_request(state, event, order, context, now)
    return _step_after_commit_request(state, event, order, context, now)


def _step_before_commit_request(
    state: BeforeCommitRequest, event: Event, order: Migrate, context: NodeContext, now: float
) -> StepResult:
    """Handle failures before the commit request, while the source can still abort on its own."""
    match event:
        case PeerLost(_, reason) | ConnectionBroken(_, reason):
            cause = event.cause if isinstance(event, PeerLost) else ""
            return _abort(
                state,
                f"Lost the target: {reason}",
                order,
                context,
                now,
                notifies_peer=False,
                cause=cause,
            )
        case PeerMessageReceived(_, Abandoned(_, reason)):
            return _abort(
                state, f"The target aborted: {reason}", order, context, now, notifies_peer=False
            )
        case PeerMessageReceived(_, message):
            message_name = type(message).__name__
            return _abort(
                state, f"Unexpected message {message_name} from the target.", order, context, now
            )
        case PauseFailed(_, reason) | SourceFailed(_, reason):
            return _abort(state, reason, order, context, now)
        case VmLost(reason):
            return _abort(state, reason, order, context, now, lost=True)
        case DeadlinePassed():
            if isinstance(state, Reconnecting):
                timeout_text = (
                    f"could not reconnect on any network within {context.limits.resume_grace_s:g} s"
                )
                why = f"Lost the target: {state.reason}; {timeout_text}."
                return _abort(state, why, order, context, now, notifies_peer=False)
            if not isinstance(state, SwitchoverState):
                return state, ()
            if isinstance(state, Draining) and context.disk_full:
                why = describe_full_disk(order.vm, context.disk_full)
                return _abort(state, why, order, context, now)
            if isinstance(state, Draining):
                waited = f"within {context.limits.drain_max_s:g} s"
                busy = f"{plural(state.unanswered, 'disk request')} of {order.vm} did not complete"
                return _abort(state, f"The storage is busy: {busy} {waited}.", order, context, now)
            waited = f"{context.limits.switch_max_s:g} s"
            awaited = "a coordinator" if isinstance(state, ReadyToCommit) else "the target"
            if isinstance(state, Pausing):
                awaited = "the guest to pause"
            why = f"The switchover made no progress for {waited}, waiting for {awaited}."
            return _abort(state, why, order, context, now)
        case Decided(decision=Decision.ABORTED):
            ended = with_abort_statistics(build_ended(event, context, True), state, now)
            notify_peer = SendToPeer(order.attempt, Abandoned(order.attempt, event.reason))
            unthrottle = clear_throttle(state, order)
            return Done(ended), (
                notify_peer,
                *unthrottle,
                *_finish_abort(order, context, event.epoch, False, ended),
            )
        case GuestPaused() | GuestIoDrained() | GuestResumed() | VmDestroyed():
            return state, ()
        case LeaderConnected() | RoundProgressed():
            return state, ()
        case _ if isinstance(event, AfterCommit | DiscardBitmapReady):
            return state, ()  # post-copy events matter only after the commit
    raise IllegalEvent(state, event)


def _step_after_commit_request(
    state: AwaitingDecision | ServingPages | CleaningUp | AbortedLocally | Done,
    event: Event,
    order: Migrate,
    context: NodeContext,
    now: float,
) -> StepResult:
    """Handle events once only the coordinator can decide, and resend reports that may be lost."""
    match state, event:
        case AwaitingDecision(switchover), LeaderConnected():
            return state, (build_commit_request(switchover, order, context),)
        case AwaitingDecision(switchover), VmLost():
            return replace(state, lost=True), ()
        case AwaitingDecision(), PostcopyServed(_, record):
            return replace(state, served=record), ()
        case AwaitingDecision(switchover, lost, served), Decided() as decided:
            ended = with_statistics(build_ended(decided, context, True), switchover, now)
            if decided.decision is Decision.ABORTED:
                return Done(ended), _finish_abort(order, context, decided.epoch, lost, ended)
            if lost:
                return Done(ended), (CloseAttempt(order.attempt), SendToCoordinator(ended))
            if switchover.precopy.post_copy:
                return on_committed(switchover, ended, served, order, context)
            destroy = DestroyVm(order.vm, moved=True, checks_memory=order.checks_memory)
            return CleaningUp(ended), (CloseAttempt(order.attempt), destroy)
        case CleaningUp(ended), VmDestroyed(_, digest):
            ended = replace(ended, digest=digest)
            return Done(ended), (SendToCoordinator(replace(ended, term=context.term)),)
        case AbortedLocally(report), LeaderConnected():
            return state, (SendToCoordinator(replace(report, term=context.term)),)
        case AbortedLocally(), VmLost():
            return replace(state, lost=True), ()
        case AbortedLocally(_, lost), Decided(decision=Decision.ABORTED) as decided:
            ended = replace(state.ended or build_ended(decided, context, True), term=context.term)
            return Done(ended), _finish_abort(order, context, decided.epoch, lost, ended)
        case Done(ended), Decided(decision=decision) if decision is ended.decision:
            return state, (SendToCoordinator(replace(ended, term=context.term)),)
        case CleaningUp(ended), Decided(decision=decision) if decision is ended.decision:
            return state, ()
        case ServingPages(ended), Decided(decision=decision) if decision is ended.decision:
            return state, ()

        # A decision never changes, and a commit requires a commit request.
        case _, Decided():
            raise IllegalEvent(state, event)
        case AwaitingDecision() | ServingPages() | CleaningUp(), _ if isinstance(
            event, IoCompletion
        ):
            raise IllegalEvent(state, event)
        case ServingPages(), _:
            return step_serving(state, event, order, context, now)
    return state, ()


# ---- Transitions


def _on_connected(
    precopy: PrecopyProgress, order: Migrate, context: NodeContext, now: float
) -> StepResult:
    """Start the first round (S5) as the policy directs.

    A pure post-copy has an empty first round, which starts dirty tracking. From there on it is like
    any other post-copy.
    """
    match ask_policy(precopy, order, context):
        case Another() as policy_decision:
            pass
        case PostCopy(reason):
            precopy = replace(precopy, stop_reason=reason, is_pure_postcopy=True)
            policy_decision = Another(reason)
        case Failed(reason) | Stop(reason):
            return _abort(Copying(precopy), reason, order, context, now)
    after, actions = start_round(precopy, policy_decision, order)
    return after, (progress_report(order, context, Step.FIRST_ROUND, precopy), *actions)


def _after_round(
    precopy: PrecopyProgress, order: Migrate, context: NodeContext, now: float, lag_s: float = 0.0
) -> StepResult:
    """Ask the policy whether to stop after a round (S7)."""
    precopy = reset_reconnect_stats(precopy)
    if precopy.is_pure_postcopy:
        return _end_precopy(replace(precopy, post_copy=True), order, context, now)
    match ask_policy(precopy, order, context, lag_s):
        case Another() as policy_decision:
            report = progress_report(order, context, Step.ROUND, precopy, precopy.rounds[-1])
            after, actions = start_round(precopy, policy_decision, order)
            return after, (report, *actions)
        case Stop(reason, at_limit):
            precopy = replace(precopy, stop_reason=reason, stopped_at_limit=at_limit)
            return _end_precopy(replace(precopy, post_copy=False), order, context, now)
        case PostCopy(reason):
            precopy = replace(precopy, stop_reason=reason, stopped_at_limit=False)
            return _end_precopy(replace(precopy, post_copy=True), order, context, now)
        case Failed(reason):
            return _abort(AwaitingRoundAck(precopy), reason, order, context, now)


def _end_precopy(
    precopy: PrecopyProgress, order: Migrate, context: NodeContext, now: float
) -> StepResult:
    """End the pre-copy rounds.

    The throttle is removed on pausing, or while waiting for a leader.
    """
    report = progress_report(
        order, context, Step.STOP_DECISION, precopy, precopy.rounds[-1], precopy.stop_reason
    )
    unthrottle, updated = clear_throttle(Copying(precopy), order), replace(precopy, throttle=0.0)
    if precopy.post_copy:
        rates = tuple((network, order.rate_on(network)) for network in order.networks)
        return PreparingPostcopy(updated, now), (
            report,
            *unthrottle,
            OpenPostcopy(order.attempt, rates, gap_pages(precopy.rounds)),
        )
    if not context.has_leader:
        return ReadyToPause(updated, now), (report, *unthrottle)
    after, actions = _pause(updated, order, context, now)
    if precopy.in_flight_since_s is not None:
        # After StopDecided, a target takes the next round that arrives for the last one.
        return after, (report, *actions, *unthrottle)
    notify_peer = SendToPeer(order.attempt, StopDecided(order.attempt))
    return after, (notify_peer, report, *actions, *unthrottle)


def _abort(
    state: BeforeCommitRequest,
    reason: str,
    order: Migrate,
    context: NodeContext,
    now: float,
    *,
    lost: bool = False,
    has_mismatch: bool = False,
    notifies_peer: bool = True,
    cause: str = "",
) -> StepResult:
    report = build_gave_up(order, context, current_step(state), reason, cause)
    actions: list[Action] = [] if lost else [*clear_throttle(state, order)]
    if Hold.ATTEMPT in context.holds and not lost:
        actions.append(SetHolds(order.vm, order.epoch, without_hold(context.holds, Hold.ATTEMPT)))
    if notifies_peer:
        actions.append(SendToPeer(order.attempt, Abandoned(order.attempt, reason)))
    actions += [CloseAttempt(order.attempt), SendToCoordinator(report)]
    ended = Ended(
        cluster=context.cluster,
        term=context.term,
        incarnation=context.incarnation,
        attempt=order.attempt,
        is_source=True,
        decision=Decision.ABORTED,
        parts=(),
    )
    ended = with_abort_statistics(ended, state, now)
    if has_mismatch:
        ended = replace(ended, verified=False)
    return AbortedLocally(report, lost, ended), tuple(actions)


def _finish_abort(
    order: Migrate, context: NodeContext, epoch: Epoch, lost: bool, ended: Ended
) -> tuple[Action, ...]:
    """Finish an aborted attempt: keep the guest under the abort's epoch and resume it if paused."""
    close = (CloseAttempt(order.attempt), SendToCoordinator(ended))
    if lost:
        return close
    return (SetHolds(order.vm, epoch, without_hold(context.holds, Hold.ATTEMPT)), *close)


# ---- Switchover (S8 to S11)
#
# The guest is paused, so everything that can overlap with the last pages does. If the target can
# prepare early, one message carries the device state (S9) and the request to open storage (S10).
# The target answers once, when it has all pages.


def _pause(
    precopy: PrecopyProgress, order: Migrate, context: NodeContext, now: float
) -> StepResult:
    """Pause the guest (S8), in pre-copy and post-copy alike."""
    hold = SetHolds(order.vm, order.epoch, with_hold(context.holds, Hold.ATTEMPT))
    return Pausing(Switchover(precopy, now, now)), (hold,)


def _on_guest_paused(
    switchover: Switchover, paused: GuestPaused, order: Migrate, context: NodeContext, now: float
) -> StepResult:
    """Record the pause (S8).

    The blackout starts when the guest got the request; it ran until then.
    """
    requested_s = max(switchover.part_s, now - paused.pause_s)
    switchover = replace(switchover, steps=paused.steps, part_s=requested_s)
    if not paused.unanswered:
        return send_last_pages(switchover, order, context, now)
    draining = Draining(switchover, paused.unanswered)
    precopy = switchover.precopy
    if precopy.post_copy or not context.has_device_state or not _is_last_round_long(precopy):
        return draining, ()
    rate = order.rate_on(precopy.network)
    draining = replace(draining, switchover=replace(switchover, begins_early=True))
    return draining, (BeginLastPages(order.attempt, len(precopy.rounds), rate),)


def _is_last_round_long(precopy: PrecopyProgress) -> bool:
    """Estimate from the previous round whether the last one is worth beginning early."""
    previous = precopy.rounds[-1]
    seconds_per_page = previous.seconds / max(previous.pages, 1)
    return previous.dirty_pages_at_end * seconds_per_page >= LONG_LAST_ROUND_S


def send_last_pages(
    switchover: Switchover, order: Migrate, context: NodeContext, now: float
) -> StepResult:
    """Send the last pages (S9), now that the guest is paused and has no disk I/O in flight."""
    switchover = switchover.with_parts(now, ("pause", now - switchover.part_s))
    number, rate = len(switchover.precopy.rounds), order.rate_on(switchover.precopy.network)
    report = progress_report(order, context, Step.LAST_PAGES, switchover.precopy)
    if switchover.precopy.post_copy:
        return _start_postcopy_switchover(switchover, order, context, report)
    last = SendLastPages(order.attempt, number, order.verify, rate)
    if not context.can_prepare_early(order.verify):
        return SendingLastPages(switchover), (last, report)
    switchover = replace(switchover, pipelined=True)
    device = DeviceState(
        order.attempt, order.vm, order.epoch, number, switchover.steps, b"", with_storage=True
    )
    return SendingLastPages(switchover), (last, SendToPeer(order.attempt, device), report)


def _with_progress(switchover: Switchover, record: RoundRecord, now: float) -> Switchover:
    """Note the figures of the last round. A stalled round reports too, with the same pages."""
    before = switchover.precopy.latest_progress
    pages_before = before.pages if before is not None and before.round == record.round else 0
    return replace(
        switchover,
        precopy=replace(switchover.precopy, latest_progress=record),
        progress_s=now if record.pages > pages_before else switchover.progress_s,
    )


def _start_postcopy_switchover(
    switchover: Switchover, order: Migrate, context: NodeContext, report: SendToCoordinator
) -> StepResult:
    """Continue a post-copy switchover while the late pages (S9) are sent in parallel.

    The commit may overtake the pages; the target resumes the guest once it has both. Verification,
    if requested, comes first, as in pre-copy.
    """
    send_late = build_late_pages_action(switchover.precopy, order)
    if order.verify is not Verify.OFF:
        return Digesting(switchover), (send_late, DigestMemory(order.attempt, order.verify), report)
    if switchover.precopy.storage_opened:
        after, actions = request_commit(switchover, order, context)
        return after, (*actions, send_late, report)
    storage_report = progress_report(order, context, Step.STORAGE, switchover.precopy)
    return OpeningStorage(switchover), (
        send_late,
        report,
        storage_report,
        _request_open_storage(order),
    )


def on_last_pages_sent(
    state: SendingLastPages, sent: LastPagesSent, order: Migrate, context: NodeContext
) -> StepResult:
    switchover, record = state.switchover, sent.record
    precopy = replace(switchover.precopy, rounds=(*switchover.precopy.rounds, record))
    switchover = replace(switchover, precopy=precopy, digest=sent.digest, verify_s=sent.verify_s)
    if state.storage_opened:
        return request_commit(switchover, order, context)
    if switchover.pipelined:
        return OpeningStorage(switchover), ()
    ended = SendToPeer(order.attempt, RoundEnded(order.attempt, record.round, record.pages))
    device = DeviceState(
        order.attempt, order.vm, order.epoch, record.round, switchover.steps, sent.digest
    )
    return AwaitingStateAck(switchover), (ended, SendToPeer(order.attempt, device))


def on_digested(state: Digesting, event: MemoryDigested, order: Migrate) -> StepResult:
    switchover = replace(state.switchover, digest=event.digest, verify_s=event.verify_s)
    number = len(switchover.precopy.rounds)
    device = DeviceState(
        order.attempt, order.vm, order.epoch, number, switchover.steps, event.digest
    )
    return AwaitingStateAck(switchover), (SendToPeer(order.attempt, device),)


def on_state_received(
    state: AwaitingStateAck, verify_s: float, order: Migrate, context: NodeContext, now: float
) -> StepResult:
    """Ask the target to open storage (S10), now that it has confirmed the pages and the digest."""
    switchover = state.switchover
    verify_s += switchover.verify_s
    last_pages = ("last pages", now - switchover.part_s - verify_s)
    parts = (last_pages, ("verify", verify_s)) if switchover.digest else (last_pages,)
    switchover = switchover.with_parts(now, *parts)
    report = progress_report(order, context, Step.STORAGE, switchover.precopy)
    return OpeningStorage(switchover), (report, _request_open_storage(order))


def on_storage_opened(
    state: SendingLastPages | OpeningStorage, order: Migrate, context: NodeContext, now: float
) -> StepResult:
    """Note that the target's disks are open, and request the commit once the last pages are
    sent.
    """
    switchover, waited_s = state.switchover, now - state.switchover.part_s
    if switchover.pipelined:  # storage was opened in parallel with the last pages
        switchover = switchover.with_parts(now, ("last pages", waited_s), ("storage", 0.0))
    else:
        switchover = switchover.with_parts(now, ("storage", waited_s))
    if isinstance(state, SendingLastPages):
        return SendingLastPages(switchover, storage_opened=True), ()
    return request_commit(switchover, order, context)


def request_commit(switchover: Switchover, order: Migrate, context: NodeContext) -> StepResult:
    """Ask the coordinator to commit the migration.

    From here on the source must not resume the guest unless the coordinator aborts. If no leader is
    connected, wait for one; the source can still abort while it waits.
    """
    if not context.has_leader:
        return ReadyToCommit(switchover), ()
    log = Log("info", commit_request_log_text(order.attempt), order.vm)
    return AwaitingDecision(switchover), (build_commit_request(switchover, order, context), log)


def commit_request_log_text(attempt: AttemptId) -> str:
    """Return the log line for a commit request. Live scenarios trigger on this text."""
    return f"Attempt {attempt} is fully transferred: waiting for the coordinator to commit."


def build_commit_request(
    switchover: Switchover, order: Migrate, context: NodeContext
) -> SendToCoordinator:
    return SendToCoordinator(
        CommitRequest(
            context.cluster,
            context.term,
            context.incarnation,
            order.attempt,
            order.vm,
            order.epoch,
        )
    )


def _request_open_storage(order: Migrate) -> Action:
    return SendToPeer(order.attempt, OpenStorage(order.attempt, order.epoch))
