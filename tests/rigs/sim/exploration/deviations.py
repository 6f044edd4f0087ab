"""Deviations: the faults that can be injected at one point of an execution."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from protocol.names import NodeName
from tests.rigs.sim.exploration.execution import next_actor
from tests.rigs.sim.exploration.lifecycle import break_link, kill, kill_leader
from tests.rigs.sim.exploration.world import (
    NODES,
    TIMING,
    Coordinator,
    DelayedItems,
    Item,
    Machine,
    World,
)

DELAYS_S = (0.0, TIMING.delay_s, TIMING.grant_s + TIMING.delay_s)
"""Message delays: behind everything in flight, by one heartbeat, and until lease grants have
expired.
"""

FREEZE_S = TIMING.grant_s + TIMING.delay_s
"""Longer than a lease, so the lease has expired when the process resumes."""

MESSAGE_KINDS = ("told", "beat", "peer", "greet")
LATE_PAGES_KIND = "late"
"""Item kind of the late post-copy pages.

They are re-sent on every connection until they arrive, so they can be delayed or duplicated but not
lost.
"""


@dataclass(frozen=True, slots=True)
class Budget:
    """How many more deviations an execution may have, by kind and in total."""

    crashes: int = 2
    messages: int = 2
    expiries: int = 1
    leaders: int = 1
    total: int = 6

    def spend(self, kind: str) -> "Budget":
        return replace(self, **{kind: getattr(self, kind) - 1, "total": self.total - 1})


@dataclass(frozen=True, slots=True)
class Deviation:
    """One fault. `kind` names the `Budget` field that it uses up."""

    kind: str
    action: str
    subject: str = ""
    delay_s: float = 0.0

    def __str__(self) -> str:
        late = f" by {self.delay_s:g} s" if self.action.endswith("late") else ""
        return f"{self.action} {self.subject}{late}".strip()


def deviations(world: World, budget: Budget) -> Iterator[Deviation]:
    """Yield every deviation that is possible now and within the budget.

    Only the process that handles the next event is affected: crashing an idle process now is
    equivalent to crashing it just before its next event.
    """
    if budget.total <= 0:
        return
    actor = next_actor(world)
    if actor in world.coordinators:
        yield from _leader_deviations(world, world.coordinators[actor], budget)
    elif actor:
        yield from _node_deviations(world, world.machines[NodeName(actor)], budget)
    if budget.messages:
        yield from _message_deviations(world)


def _node_deviations(world: World, machine: Machine, budget: Budget) -> Iterator[Deviation]:
    if machine.core is None:
        return
    if budget.crashes:
        yield Deviation("crashes", "crash and restart", machine.node)
        yield Deviation("crashes", "crash permanently", machine.node)
    if budget.expiries and machine.frozen_until_s <= world.now:
        yield Deviation("expiries", "freeze beyond the lease", machine.node)


def _leader_deviations(
    world: World, coordinator: Coordinator, budget: Budget
) -> Iterator[Deviation]:
    if (
        coordinator.core is None
        or not coordinator.core.leads
        or coordinator.frozen_until_s > world.now
    ):
        return
    if budget.leaders:
        yield Deviation("leaders", "take over from dead leader", coordinator.name)
        yield Deviation("leaders", "take over from frozen leader", coordinator.name)
    if budget.crashes:
        yield Deviation("crashes", "restart", coordinator.name)


def _message_deviations(world: World) -> Iterator[Deviation]:
    item = next_message(world)
    if item is None:
        return
    is_late_pages = item.kind == LATE_PAGES_KIND
    label = "late pages" if is_late_pages else type(_message(item)).__name__
    subject = f"{label} from {item.origin} to {item.to}"
    if not is_late_pages:
        yield Deviation("messages", "lose", subject)
    for late_s in DELAYS_S:
        yield Deviation("messages", "late", subject, late_s)
    yield Deviation("messages", "double", subject)


def next_message(world: World) -> Item | None:
    """Return the next item to be delivered if it is a network message, otherwise None."""
    if not world.queue:
        return None
    item = world.queue[0]
    is_from_agent = item.kind == "fed" and item.link != 0
    return item if is_from_agent or item.kind in (*MESSAGE_KINDS, LATE_PAGES_KIND) else None


def _message(item: Item) -> object:
    if item.kind == "peer":
        return item.payload[1]
    return getattr(item.payload, "message", item.payload)


def apply(world: World, deviation: Deviation) -> None:
    world.trail.append(f"{world.now:.2f} {deviation}")
    match deviation.action:
        case "crash and restart":
            kill(world, world.machines[NodeName(deviation.subject)])
        case "crash permanently":
            kill(world, world.machines[NodeName(deviation.subject)], None)
        case "freeze beyond the lease":
            machine = world.machines[NodeName(deviation.subject)]
            machine.frozen_until_s = world.now + FREEZE_S
        case "restart":
            kill_leader(world, world.coordinators[deviation.subject])
        case "take over from dead leader" | "take over from frozen leader":
            _change_leader(world, deviation)
        case _:
            _apply_message_fault(world, deviation)


def _change_leader(world: World, deviation: Deviation) -> None:
    coordinator = world.coordinators[deviation.subject]
    other = next(s for s in world.coordinators.values() if s is not coordinator)
    if other.core is None:
        other.starts_at_s = world.now
    if deviation.action.startswith("take over from dead leader"):
        kill_leader(world, coordinator, None)
        return
    coordinator.frozen_until_s = world.now + FREEZE_S
    for node in NODES:
        control_link = world.machines[node].control_link
        if control_link is not None and control_link.leader == coordinator.name:
            break_link(world, control_link.number)


def _apply_message_fault(world: World, deviation: Deviation) -> None:
    item = world.queue[0]
    if deviation.action == "double":
        world.queue.insert(1, item)
        return
    if deviation.action == "lose":
        if item.link:
            break_link(world, item.link)
            world.queue[:] = [other for other in world.queue if other is not item]
        else:
            del world.queue[0]
        return
    # A link preserves order, so everything in flight on it is delayed together.
    held = tuple(other for other in world.queue if other is item or _is_same_direction(other, item))
    world.queue[:] = [
        other for other in world.queue if not any(other is held_message for held_message in held)
    ]
    if deviation.delay_s:
        world.delayed.append(DelayedItems(world.now + deviation.delay_s, held))
    else:
        world.queue.extend(held)


def _is_same_direction(other: Item, item: Item) -> bool:
    if item.kind == "peer":
        return other.kind == "peer" and (other.origin, other.to) == (item.origin, item.to)
    return bool(item.link) and other.link == item.link and other.to == item.to
