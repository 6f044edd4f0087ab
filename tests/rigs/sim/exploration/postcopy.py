"""A minimal post-copy model: one page is missing, and the source serves it as long as it is
there.
"""

from typing import Any

from agent.migration.postcopy.events import (
    DiscardBitmapReady,
    DiscardPages,
    FetchPages,
    FinishDiscard,
    LatePagesArrived,
    OpenPostcopy,
    PagesDiscarded,
    PostcopyAction,
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyDone,
    PostcopyServed,
    RescanDirty,
    SendLatePages,
    ServePages,
    StopWorker,
)
from protocol.messages import MissingPages, RoundRecord
from protocol.names import AttemptId
from tests.rigs.sim.exploration.guests import Guest
from tests.rigs.sim.exploration.lifecycle import local_item
from tests.rigs.sim.exploration.world import Item, Machine, World

GONE = "the peer is gone."


def execute_postcopy_action(world: World, machine: Machine, action: PostcopyAction) -> None:
    """Execute a post-copy action. Each result is queued as a separate item."""

    def post(event: Any) -> None:
        world.queue.append(local_item(machine, "fed", event))

    match action:
        case OpenPostcopy(attempt):
            post(DiscardBitmapReady(attempt, (MissingPages(attempt, 0, b"\x40"),)))
        case RescanDirty(attempt):
            post(DiscardBitmapReady(attempt, ()))
        case SendLatePages(attempt):
            if (target := _find_peer(world, machine, attempt)) is not None:
                world.queue.append(_peer_item(target, machine, "late", attempt))
        case DiscardPages(attempt):
            if (guest := _find_guest(machine, attempt)) is not None:
                guest.lacks_pages = guest.awaits_late_pages = True
        case FinishDiscard(attempt):
            post(PagesDiscarded(attempt, 1))
        case StopWorker(vm):
            if vm in machine.guests.by_vm:
                machine.guests.by_vm[vm].is_ended = True
        case ServePages(attempt):
            peer = _find_peer(world, machine, attempt)
            post(
                PostcopyDisconnected(attempt, GONE) if peer is None else PostcopyConnected(attempt)
            )
        case FetchPages(attempt):
            source = _find_peer(world, machine, attempt)
            post(
                PostcopyDisconnected(attempt, GONE, left_pages=1)
                if source is None
                else PostcopyConnected(attempt)
            )
            if (guest := _find_guest(machine, attempt)) is not None:
                guest.is_fetching = True
                _request_missing(world, machine, guest)


def on_postcopy_item(world: World, machine: Machine, item: Item) -> Any:
    """Handle an item on the post-copy connection. Return the event for the core, or None."""
    attempt = item.payload
    if item.kind == "complete":
        return PostcopyServed(attempt, RoundRecord(2, 1, 0, 4096, 0.0, 0))
    if item.kind == "late":
        if (receiver := _find_guest(machine, attempt)) is not None:
            receiver.awaits_late_pages = False
            _request_missing(world, machine, receiver)
        return LatePagesArrived(attempt, 1)
    other = _find_peer(world, machine, attempt)
    if other is None:
        return None
    if item.kind == "asked":
        if machine.guests.by_vm:
            world.queue.append(_peer_item(other, machine, "pages", attempt))
        return None
    guest = _find_guest(machine, attempt)
    if guest is None:
        return None
    guest.lacks_pages = False
    world.queue.append(_peer_item(other, machine, "complete", attempt))
    return PostcopyDone(attempt)


def _request_missing(world: World, machine: Machine, guest: Guest) -> None:
    """Request the missing page, once fetching has begun and the late pages have arrived."""
    assert guest.attempt is not None, "pages can be missing only during an attempt"
    source = _find_peer(world, machine, guest.attempt)
    if source is not None and guest.is_fetching and not guest.awaits_late_pages:
        world.queue.append(_peer_item(source, machine, "asked", guest.attempt))


def connection_lost_item(
    machine: Machine, attempt: AttemptId, reason: str, is_over: bool = False
) -> Item:
    """Return the item that reports the end of the post-copy connection, if there was one."""
    return local_item(machine, "fed", PostcopyDisconnected(attempt, reason, is_over, left_pages=1))


def lacks_pages(machine: Machine, attempt: AttemptId) -> bool:
    guest = _find_guest(machine, attempt)
    return guest is not None and guest.lacks_pages


def _peer_item(to: Machine, by: Machine, kind: str, attempt: AttemptId) -> Item:
    assert to.core is not None
    return Item(to.node, to.core.incarnation, kind, attempt, origin=by.node)


def _find_peer(world: World, machine: Machine, attempt: AttemptId) -> Machine | None:
    for other in world.alive():
        assert other.core is not None
        if other is not machine and attempt in other.core.attempts.sides:
            return other
    return None


def _find_guest(machine: Machine, attempt: AttemptId) -> Guest | None:
    guests = (guest for guest in machine.guests.by_vm.values() if guest.attempt == attempt)
    return next(guests, None)
