"""The state machine of a storage migration, on the node that runs the VM.

It is a two-phase commit in which the store decides between the old and the new location. The node
may abandon the new location until it has reported `StorageMirrored`. From then on it acknowledges
only writes that are durable in both, until the decision arrives.
"""

from dataclasses import dataclass, replace

from agent.actions import LeaveMirror, Log, MirrorStorage, SwitchStorage
from agent.events import MirrorFailed, StorageCopied, StorageStands
from agent.storage.reports import Said
from protocol import messages
from protocol.messages import MoveStorage, StorageDecided
from protocol.names import Epoch, VmName


@dataclass(frozen=True, slots=True)
class Copying:
    """The old location is authoritative, and writes go to both."""

    order: MoveStorage
    copied_bytes: int = 0
    total_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Mirrored:
    """Both locations are complete, so either can be chosen. `error` is set if the new one lags."""

    order: MoveStorage
    trouble: str = ""


@dataclass(frozen=True, slots=True)
class Failed:
    """The new location was abandoned before the prepare vote. The move can only be aborted."""

    order: MoveStorage
    reason: str


State = Copying | Mirrored | Failed
Done = MirrorStorage | LeaveMirror | SwitchStorage | Log | Said


@dataclass(frozen=True, slots=True)
class Asked:
    """Repeat the current report, for a leader that may have missed it."""


MoveEvent = MoveStorage | StorageDecided | StorageCopied | StorageStands | MirrorFailed | Asked


def step(state: State | None, event: MoveEvent) -> tuple[State | None, tuple[Done, ...]]:
    """Return the next state and the actions for `event`. None means no move is in progress."""
    match state, event:
        case None, MoveStorage():
            return _begun(event)
        case ((Copying() | Failed()), MoveStorage(move=move)) if move > state.order.move:
            fresh, done = _begun(event)  # the previous move has been decided
            return fresh, (*_left(state), *done)
        case ((Copying() | Mirrored() | Failed()), MoveStorage() | Asked()):
            return state, _said(state)
        case None, Asked():
            return None, ()

        case None, StorageDecided():
            return None, (_ended(event),)
        case ((Copying() | Mirrored() | Failed()), StorageDecided(move=move)) if _is_other(
            state, move
        ):
            return state, (_ended(event),) if move < state.order.move else ()
        case ((Copying() | Mirrored() | Failed()), StorageDecided(switched=False)):
            return None, (*_left(state), _ended(event))
        case Mirrored(order), StorageDecided(switched=True):
            return None, (SwitchStorage(order.vm, order.move, order.spec), _ended(event))
        case ((Copying() | Failed()), StorageDecided(switched=True)):
            text = f"Storage move {event.move} was committed before this node had mirrored it."
            return state, (Log("error", text, event.vm),)

        # Ignore I/O events from moves that have ended.
        case None, StorageCopied() | StorageStands() | MirrorFailed():
            return None, ()
        case (
            (Copying() | Mirrored() | Failed()),
            (StorageCopied() | StorageStands() | MirrorFailed()),
        ) if _is_other(state, event.move):
            return state, ()
        case Copying(order), StorageCopied(_, _, copied, total):
            now = Copying(order, copied, total)
            return now, _said(now)
        case Copying(order), StorageStands():
            stands = Mirrored(order)
            return stands, _said(stands)
        case Copying(order), MirrorFailed(reason=reason):
            failed = Failed(order, reason)
            return failed, (*_left(state), *_said(failed))
        case Mirrored(), MirrorFailed(reason=reason):
            late = replace(state, trouble=reason)
            return late, _said(late)
        case ((Mirrored() | Failed()), StorageCopied() | StorageStands()):
            return state, ()
        case Failed(), MirrorFailed():
            return state, ()
    raise AssertionError(f"unexpected {type(event).__name__} in state {type(state).__name__}")


def absent(order: MoveStorage | StorageDecided) -> tuple[Done, ...]:
    """Answer an order for a VM that does not run here at the order's epoch."""
    if isinstance(order, StorageDecided):
        return (_ended(order),)
    return refused(order, f"{order.vm} is not running on this node at epoch {order.epoch}.")


def refused(order: MoveStorage, reason: str) -> tuple[Done, ...]:
    """Report that the move cannot start."""
    return (_failed(order, reason),)


def _is_other(state: State, move: int) -> bool:
    return move != state.order.move


def _begun(order: MoveStorage) -> tuple[State, tuple[Done, ...]]:
    return Copying(order), (MirrorStorage(order.vm, order.epoch, order.move, order.spec),)


def _left(state: State) -> tuple[Done, ...]:
    if isinstance(state, Failed):
        return ()
    return (LeaveMirror(state.order.vm, state.order.move),)


def _said(state: State) -> tuple[Done, ...]:
    order = state.order
    about: tuple[VmName, Epoch, int] = order.vm, order.epoch, order.move
    match state:
        case Copying(_, copied, total):
            return (Said(messages.StorageProgress, (*about, copied, total)),)
        case Mirrored(_, trouble):
            stands = Said(messages.StorageMirrored, about)
            return (stands, _failed(order, trouble)) if trouble else (stands,)
        case Failed(_, reason):
            return (_failed(order, reason),)


def _failed(order: MoveStorage, reason: str) -> Said:
    return Said(messages.StorageMoveFailed, (order.vm, order.epoch, order.move, reason))


def _ended(decided: StorageDecided) -> Said:
    return Said(messages.StorageMoveEnded, (decided.vm, decided.epoch, decided.move))
