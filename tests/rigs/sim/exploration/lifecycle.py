"""Starting and killing processes in an exploration, and their control links."""

from typing import Any

from agent import events as agent_events
from agent.core import AgentCore
from agent.migration.postcopy.events import PostcopyDisconnected
from coordinator import events as lead_events
from coordinator.events import LinkId
from protocol.names import Incarnation
from tests.rigs.sim.exploration.world import (
    RECONNECT_DELAY_S,
    RESTART_DELAY_S,
    ControlLink,
    Coordinator,
    Item,
    Machine,
    World,
    agent_config,
)


def local_item(machine: Machine, kind: str, payload: Any) -> Item:
    """Return an item addressed to the machine's current incarnation."""
    assert machine.core is not None
    return Item(machine.node, machine.core.incarnation, kind, payload)


def start(world: World, machine: Machine) -> None:
    machine.starts_at_s = float("inf")
    machine.start_count += 1
    machine.frozen_until_s = 0.0
    incarnation = Incarnation(f"{machine.node}-{machine.start_count}")
    machine.core = AgentCore(agent_config(machine.node), machine.disk, incarnation, world.now)
    machine.connects_at_s = world.now


def kill(world: World, machine: Machine, restart_s: float | None = RESTART_DELAY_S) -> None:
    """Kill the agent, keeping only its disk.

    It restarts after `restart_s`, or never if that is None.
    """
    disconnect(world, machine, notify_agent=False)
    core, machine.core = machine.core, None
    assert core is not None
    machine.guests.by_vm.clear()
    machine.guests.lease_end_s = 0.0
    machine.connects_at_s = float("inf")
    machine.starts_at_s = float("inf") if restart_s is None else world.now + restart_s
    _notify_peers(world, core.incarnation)


def _notify_peers(world: World, incarnation: Incarnation) -> None:
    """Notify every migration on the remaining nodes that its connection broke."""
    for machine in world.alive():
        assert machine.core is not None
        for attempt in list(machine.core.attempts.sides):
            lost = agent_events.PeerLost(attempt, f"{incarnation} is gone")
            world.queue.append(local_item(machine, "fed", lost))
            gone = PostcopyDisconnected(attempt, f"{incarnation} is gone", left_pages=1)
            world.queue.append(local_item(machine, "fed", gone))


def kill_leader(
    world: World, coordinator: Coordinator, restart_s: float | None = RESTART_DELAY_S
) -> None:
    coordinator.core = None
    coordinator.starts_at_s = float("inf") if restart_s is None else world.now + restart_s
    for machine in world.alive():
        if machine.control_link is not None and machine.control_link.leader == coordinator.name:
            drop_link(world, machine)


# ---- links


def connect(world: World, machine: Machine) -> None:
    """Try the next coordinator in turn. A frozen one still accepts the connection."""
    assert machine.core is not None
    names = sorted(world.coordinators)
    name = names[machine.connect_count % len(names)]
    machine.connect_count += 1
    machine.connects_at_s = world.now + RECONNECT_DELAY_S
    if machine.control_link is None and world.coordinators[name].core is not None:
        world.links += 1
        number = LinkId(world.links)
        machine.control_link = ControlLink(machine.node, machine.core.incarnation, name, number)
        machine.connects_at_s = float("inf")
        world.queue.append(local_item(machine, "fed", agent_events.LinkUp()))


def disconnect(world: World, machine: Machine, notify_agent: bool = True) -> None:
    """Close the agent's end. The coordinator sees the close after the messages already sent."""
    control_link, machine.control_link = machine.control_link, None
    if control_link is None:
        return
    closed = lead_events.LinkClosed(control_link.number, "the agent disconnected")
    world.queue.append(
        Item(control_link.leader, "", "fed", closed, link=control_link.number, origin=machine.node)
    )
    if notify_agent and machine.core is not None:
        world.queue.append(local_item(machine, "fed", agent_events.LinkDown("disconnected")))
        machine.connects_at_s = world.now + RECONNECT_DELAY_S


def drop_link(world: World, machine: Machine) -> None:
    """Drop the link from the coordinator's side. Messages in flight are lost."""
    assert machine.control_link is not None
    number = machine.control_link.number
    machine.control_link = None
    world.queue[:] = [item for item in world.queue if item.link != number]
    if machine.core is not None:
        world.queue.append(local_item(machine, "fed", agent_events.LinkDown("the link broke")))
        machine.connects_at_s = world.now + RECONNECT_DELAY_S


def break_link(world: World, number: int) -> None:
    """Break a link and notify both ends. Messages in flight are lost."""
    for machine in world.machines.values():
        control_link = machine.control_link
        if control_link is not None and control_link.number == number:
            drop_link(world, machine)
            closed = lead_events.LinkClosed(control_link.number, "the link broke")
            world.queue.append(Item(control_link.leader, "", "fed", closed, origin=machine.node))
