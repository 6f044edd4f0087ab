"""The coordinator's state machine for one migration attempt: `step` maps an event to actions.

No node learns of a decision before it is stored; `Deciding` waits for that write. After a
coordinator restart, an open attempt is `Reconciling`: it continues or is decided only when both
nodes have reported, one has left, or the wait has timed out.
"""

from dataclasses import dataclass, replace

from protocol.messages import AttemptReport
from protocol.names import Decision, Step

# ---- States


@dataclass(frozen=True, slots=True)
class Reserving:
    """The target is reserving memory (S3)."""

    until: float


@dataclass(frozen=True, slots=True)
class Travelling:
    """The source is transferring the VM (S4 to S10). `has_progress` is set by its first report."""

    heard: bool = False


@dataclass(frozen=True, slots=True)
class Deciding:
    """A decision is being written to the store (S11). The write determines which decision wins."""

    commit: bool


@dataclass(frozen=True, slots=True)
class Settled:
    """The decision is stored. It is re-sent to each node until that node has cleaned up or left."""

    decision: Decision
    source_ended: bool = False
    target_ended: bool = False


@dataclass(frozen=True, slots=True)
class Word:
    """One node's report to the current leader. `report` is None if it does not know the attempt."""

    heard: bool = False
    report: AttemptReport | None = None


@dataclass(frozen=True, slots=True)
class Reconciling:
    """A new leader found the attempt open and is waiting for both nodes to report."""

    until: float
    source: Word = Word()
    target: Word = Word()
    consented: bool = False


@dataclass(frozen=True, slots=True)
class Closed:
    """The final state."""


State = Reserving | Travelling | Deciding | Settled | Reconciling | Closed

# ---- Events


@dataclass(frozen=True, slots=True)
class TargetReserved:
    pass


@dataclass(frozen=True, slots=True)
class SourceProgressed:
    pass


@dataclass(frozen=True, slots=True)
class SourceConsented:
    pass


@dataclass(frozen=True, slots=True)
class EndGaveUp:
    is_source: bool
    reason: str


@dataclass(frozen=True, slots=True)
class EndLeft:
    """The node's incarnation is no longer in the committed view."""

    is_source: bool
    reason: str


@dataclass(frozen=True, slots=True)
class EndReturned:
    """The node reconnected, with its report of the attempt if it has one."""

    is_source: bool
    report: AttemptReport | None


@dataclass(frozen=True, slots=True)
class TimePassed:
    """A timer tick, once per heartbeat period."""

    now: float


@dataclass(frozen=True, slots=True)
class DecisionWritten:
    decision: Decision


@dataclass(frozen=True, slots=True)
class CommitRefused:
    """The commit's preconditions failed, for example because the target may no longer own VMs."""

    reason: str


@dataclass(frozen=True, slots=True)
class EndEnded:
    """The node has applied the decision and cleaned up."""

    is_source: bool


Event = (
    TargetReserved
    | SourceProgressed
    | SourceConsented
    | EndGaveUp
    | EndLeft
    | EndReturned
    | TimePassed
    | DecisionWritten
    | CommitRefused
    | EndEnded
)

# ---- Actions


@dataclass(frozen=True, slots=True)
class TellReserve:
    pass


@dataclass(frozen=True, slots=True)
class TellMigrate:
    pass


@dataclass(frozen=True, slots=True)
class WriteCommit:
    pass


@dataclass(frozen=True, slots=True)
class WriteAbort:
    reason: str


@dataclass(frozen=True, slots=True)
class TellDecided:
    is_source: bool
    decision: Decision


@dataclass(frozen=True, slots=True)
class WriteClosed:
    pass


Order = TellReserve | TellMigrate | WriteCommit | WriteAbort | TellDecided | WriteClosed


def step(state: State, event: Event) -> tuple[State, tuple[Order, ...]]:
    """Return the next state and the actions to execute."""
    match state:
        case Reserving():
            return _reserving(state, event)
        case Travelling():
            return _travelling(state, event)
        case Reconciling():
            return _reconciling(state, event)
        case Deciding():
            return _deciding(state, event)
        case Settled():
            return _settled(state, event)
        case Closed():
            return state, ()


def _abort(reason: str) -> tuple[State, tuple[Order, ...]]:
    return Deciding(commit=False), (WriteAbort(reason),)


def _reserving(state: Reserving, event: Event) -> tuple[State, tuple[Order, ...]]:
    match event:
        case TargetReserved():
            return Travelling(), (TellMigrate(),)
        case TimePassed(now) if now >= state.until:
            return _abort("the target timed out while reserving memory")
        case EndReturned(is_source=False):
            return state, (TellReserve(),)  # the request may have been lost with the old link
        case _:
            return _undecided(state, event)


def _travelling(state: Travelling, event: Event) -> tuple[State, tuple[Order, ...]]:
    match event:
        case SourceProgressed():
            return Travelling(heard=True), ()
        case SourceConsented():
            return Deciding(commit=True), (WriteCommit(),)
        case EndReturned(is_source=True, report=None):
            if state.heard:
                return _abort("the source no longer has a record of the migration")
            return state, (TellMigrate(),)
        case EndReturned(is_source=True):
            return Travelling(heard=True), ()
        case EndReturned(is_source=False, report=None):
            return _abort("the target no longer has a record of the migration")
        case _:
            return _undecided(state, event)


def _undecided(
    state: Reserving | Travelling | Reconciling, event: Event
) -> tuple[State, tuple[Order, ...]]:
    """Handle the events common to all undecided states, and ignore the rest."""
    match event:
        case EndGaveUp(_, reason) | EndLeft(_, reason):
            return _abort(reason)
        case DecisionWritten(decision):
            return _settle(decision)
        case CommitRefused(reason):
            return _abort(reason)
        case _:
            return state, ()


def _deciding(state: Deciding, event: Event) -> tuple[State, tuple[Order, ...]]:
    match event:
        case DecisionWritten(decision):
            return _settle(decision)
        case CommitRefused(reason):
            return _abort(reason)
        case _:
            return state, ()  # the compare-and-swap decides


def _settle(decision: Decision) -> tuple[State, tuple[Order, ...]]:
    # Notify the node that resumes the guest first.
    first = decision is Decision.ABORTED
    return Settled(decision), (TellDecided(first, decision), TellDecided(not first, decision))


def _settled(state: Settled, event: Event) -> tuple[State, tuple[Order, ...]]:
    match event:
        case EndEnded(is_source) | EndLeft(is_source, _):
            if is_source:
                after = replace(state, source_ended=True)
            else:
                after = replace(state, target_ended=True)
            done = after.source_ended and after.target_ended and after != state
            return after, (WriteClosed(),) if done else ()
        case TimePassed():
            return state, _tell_again(state)
        case EndReturned(is_source) | EndGaveUp(is_source):
            told = state.source_ended if is_source else state.target_ended
            return state, () if told else (TellDecided(is_source, state.decision),)
        case _:
            return state, ()


def _tell_again(state: Settled) -> tuple[Order, ...]:
    if state.source_ended and state.target_ended:
        return (WriteClosed(),)
    ends = ((True, state.source_ended), (False, state.target_ended))
    return tuple(TellDecided(is_source, state.decision) for is_source, ended in ends if not ended)


def _reconciling(state: Reconciling, event: Event) -> tuple[State, tuple[Order, ...]]:
    match event:
        case EndReturned(is_source, report):
            word = Word(heard=True, report=report)
            after = replace(state, source=word) if is_source else replace(state, target=word)
            return _judge(after, waited=False)
        case SourceConsented():
            return _judge(replace(state, consented=True), waited=False)
        case TimePassed(now) if now >= state.until:
            return _judge(state, waited=True)
        case _:
            return _undecided(state, event)


def _judge(state: Reconciling, waited: bool) -> tuple[State, tuple[Order, ...]]:
    """Continue, commit or abort an attempt that was found open, based on both nodes' reports."""
    source_heard = state.source.heard or state.consented
    if not waited and not (source_heard and state.target.heard):
        return state, ()
    source, target = state.source.report, state.target.report
    if source is None and not state.consented:
        return _abort("the coordinator restarted and the source has no record of the migration")
    if target is None:
        return _abort("the coordinator restarted and the target has no record of the migration")
    if state.consented or (source is not None and source.consented):
        if reached(target.step, Step.STORAGE):
            return Deciding(commit=True), (WriteCommit(),)
        return _abort("the coordinator restarted and the target has not received the whole VM")
    return Travelling(heard=True), ()


def reached(at: Step, least: Step) -> bool:
    """Return whether step `at` is `least` or later."""
    return int(at.value[1:]) >= int(least.value[1:])
