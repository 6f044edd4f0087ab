"""A minimal post-copy model: one page is missing, and the source serves it as long as it is
there.
"""

from typing import Any

from agent.migration.postcopy.events import (
    CountMissing,
    EndGuest,
    LateLanded,
    MapDrawn,
    MissingCounted,
    NameAgain,
    OpenPull,
    PullAction,
    PullBroke,
    PullDone,
    PullJoined,
    PullPages,
    PullServed,
    PunchPages,
    SendLate,
    ServePages,
)
from lab.exploration.guests import Guest
from lab.exploration.lives import own_item
from lab.exploration.world import Item, Machine, World
from protocol.messages import MissingPages, RoundRecord
from protocol.names import AttemptId

GONE = "the peer is gone."


def pull(world: World, machine: Machine, action: PullAction) -> None:
    """Execute a post-copy action. Each result is queued as a separate item."""

    def fed(event: Any) -> None:
        world.queue.append(own_item(machine, "fed", event))

    match action:
        case OpenPull(attempt):
            fed(MapDrawn(attempt, (MissingPages(attempt, 0, b"\x40"),)))
        case NameAgain(attempt):
            fed(MapDrawn(attempt, ()))
        case SendLate(attempt):
            if (target := _other(world, machine, attempt)) is not None:
                world.queue.append(_said(target, machine, "late", attempt))
        case PunchPages(attempt):
            if (guest := _guest_of(machine, attempt)) is not None:
                guest.lacks_pages = guest.lacks_late = True
        case CountMissing(attempt):
            fed(MissingCounted(attempt, 1))
        case EndGuest(vm):
            if vm in machine.guests.there:
                machine.guests.there[vm].is_ended = True
        case ServePages(attempt):
            there = _other(world, machine, attempt)
            fed(PullBroke(attempt, GONE) if there is None else PullJoined(attempt))
        case PullPages(attempt):
            source = _other(world, machine, attempt)
            fed(PullBroke(attempt, GONE, left_pages=1) if source is None else PullJoined(attempt))
            if (guest := _guest_of(machine, attempt)) is not None:
                guest.pulls = True
                _ask(world, machine, guest)


def pull_said(world: World, machine: Machine, item: Item) -> Any:
    """Handle an item on the post-copy connection. Return the event for the core, or None."""
    attempt = item.what
    if item.kind == "complete":
        return PullServed(attempt, RoundRecord(2, 1, 0, 4096, 0.0, 0))
    if item.kind == "late":
        if (here := _guest_of(machine, attempt)) is not None:
            here.lacks_late = False
            _ask(world, machine, here)
        return LateLanded(attempt, 1)
    other = _other(world, machine, attempt)
    if other is None:
        return None
    if item.kind == "asked":
        if machine.guests.there:
            world.queue.append(_said(other, machine, "pages", attempt))
        return None
    guest = _guest_of(machine, attempt)
    if guest is None:
        return None
    guest.lacks_pages = False
    world.queue.append(_said(other, machine, "complete", attempt))
    return PullDone(attempt)


def _ask(world: World, machine: Machine, guest: Guest) -> None:
    """Request the missing page, once fetching has begun and the late pages have arrived."""
    assert guest.attempt is not None, "pages can be missing only during an attempt"
    source = _other(world, machine, guest.attempt)
    if source is not None and guest.pulls and not guest.lacks_late:
        world.queue.append(_said(source, machine, "asked", guest.attempt))


def broken(machine: Machine, attempt: AttemptId, reason: str, is_over: bool = False) -> Item:
    """Return the item that reports the end of the post-copy connection, if there was one."""
    return own_item(machine, "fed", PullBroke(attempt, reason, is_over, left_pages=1))


def lacks_pages(machine: Machine, attempt: AttemptId) -> bool:
    guest = _guest_of(machine, attempt)
    return guest is not None and guest.lacks_pages


def _said(to: Machine, by: Machine, kind: str, attempt: AttemptId) -> Item:
    assert to.core is not None
    return Item(to.node, to.core.incarnation, kind, attempt, origin=by.node)


def _other(world: World, machine: Machine, attempt: AttemptId) -> Machine | None:
    for other in world.alive():
        assert other.core is not None
        if other is not machine and attempt in other.core.attempts.sides:
            return other
    return None


def _guest_of(machine: Machine, attempt: AttemptId) -> Guest | None:
    found = (guest for guest in machine.guests.there.values() if guest.attempt == attempt)
    return next(found, None)
