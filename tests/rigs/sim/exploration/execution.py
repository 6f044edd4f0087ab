"""Advance a state by one event and execute the cores' actions."""

import functools
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from agent import actions as agent_actions
from agent import events as agent_events
from agent.migration.postcopy.events import PostcopyAction
from agent.validation.actions import RunMeasurement
from agent.validation.answers import build_reply
from coordinator import actions as lead_actions
from coordinator import events as lead_events
from coordinator.core import CoordinatorCore
from coordinator.events import LinkId, RequestId
from coordinator.requests import Request
from protocol.messages import RoundEnded, RoundRecord
from protocol.messages.validations import Measure, PathProbe, PeerProbeResults, ProbePeers
from protocol.names import Hold, NodeName
from tests.rigs.sim.exploration.guests import Guest
from tests.rigs.sim.exploration.lifecycle import (
    connect,
    disconnect,
    drop_link,
    kill,
    kill_leader,
    local_item,
    start,
)
from tests.rigs.sim.exploration.postcopy import (
    connection_lost_item,
    execute_postcopy_action,
    lacks_pages,
    on_postcopy_item,
)
from tests.rigs.sim.exploration.world import (
    NETWORK,
    NODES,
    Coordinator,
    Item,
    Machine,
    World,
    coordinator_config,
)

DIGEST = b"same"
ROWS_MAX = 10_000


def step(world: World) -> None:
    """Deliver the oldest deliverable item, or fire the next timer if there is none."""
    for index, item in enumerate(world.queue):
        if not _is_blocked(world, item):
            del world.queue[index]
            _deliver(world, item)
            break
    else:
        _fire_next_timer(world)
    if world.running():
        world.last_running_s = world.now


def next_actor(world: World) -> str:
    """Return the node or coordinator that the next event happens to; "" for the release of delayed
    items.
    """
    for item in world.queue:
        if not _is_blocked(world, item):
            return item.to
    return min(_timers(world), key=lambda timer: timer[:3])[2]


def _is_blocked(world: World, item: Item) -> bool:
    """Return whether the item's receiver is frozen. An item for a dead receiver does not wait."""
    process = world.coordinators.get(item.to) or world.machines[NodeName(item.to)]
    return process.core is not None and process.frozen_until_s > world.now


# ---- timers


def _fire_next_timer(world: World) -> None:
    """Fire the earliest timer. Ties are broken by kind and name."""
    due = min(_timers(world), key=lambda timer: timer[:3])
    world.now = max(world.now, due[0])
    due[3]()


def _timers(world: World) -> list[tuple[float, int, str, Callable[[], None]]]:
    timers: list[tuple[float, int, str, Callable[[], None]]] = []
    for late in world.delayed:
        timers.append((late.at_s, 0, "", functools.partial(_release_delayed, world, late)))
    for name, coordinator in world.coordinators.items():
        timers.append(
            (coordinator.starts_at_s, 2, name, functools.partial(start_leader, world, coordinator))
        )
        if coordinator.core is not None:
            at = max(coordinator.core.wake_at(), coordinator.frozen_until_s)
            timers.append((at, 3, name, functools.partial(_tick_leader, world, coordinator)))
    for node, machine in world.machines.items():
        timers.append((machine.starts_at_s, 2, node, functools.partial(start, world, machine)))
        if machine.core is not None:
            at = max(machine.core.wake_at(), machine.frozen_until_s)
            timers.append((at, 3, node, functools.partial(_tick, world, machine)))
            dials = max(machine.connects_at_s, machine.frozen_until_s)
            timers.append((dials, 4, node, functools.partial(connect, world, machine)))
    return timers


def _release_delayed(world: World, late: Any) -> None:
    world.delayed.remove(late)
    world.queue.extend(late.items)


def _tick(world: World, machine: Machine) -> None:
    feed(world, machine, agent_events.Tick())


def _tick_leader(world: World, coordinator: Coordinator) -> None:
    feed_leader(world, coordinator, lead_events.Tick())


# ---- process start


def start_leader(world: World, coordinator: Coordinator) -> None:
    coordinator.starts_at_s = float("inf")
    coordinator.frozen_until_s = 0.0
    coordinator.core = CoordinatorCore(coordinator_config(coordinator.name), world.now)
    _execute_leader_actions(world, coordinator, coordinator.core.begin(world.now))


# ---- delivery


def _deliver(world: World, item: Item) -> None:
    if item.to in world.coordinators:
        coordinator = world.coordinators[item.to]
        if coordinator.core is not None and (
            not item.incarnation or item.incarnation == str(coordinator.core.term)
        ):
            feed_leader(world, coordinator, item.payload)
        return
    machine = world.machines[NodeName(item.to)]
    core = machine.core
    if core is None or (item.incarnation and item.incarnation != core.incarnation):
        return
    if (
        item.link
        and item.kind == "told"
        and (machine.control_link is None or machine.control_link.number != item.link)
    ):
        return
    match item.kind:
        case "fed" | "told" | "beat":
            feed(world, machine, item.payload)
        case "made" | "holds" | "gone":
            _apply_guest_change(world, machine, item)
        case "greet":
            _on_handshake(world, machine, item)
        case "peer":
            _on_peer_message(world, machine, item)
        case "late" | "asked" | "pages" | "complete":
            if (event := on_postcopy_item(world, machine, item)) is not None:
                feed(world, machine, event)


def _apply_guest_change(world: World, machine: Machine, item: Item) -> None:
    guests = machine.guests.by_vm
    order = item.payload
    guest = guests.get(order.vm)
    if item.kind == "gone":
        guests.pop(order.vm, None)
        feed(world, machine, agent_events.VmDestroyed(order.vm))
        return
    if guest is None:
        return
    if item.kind == "made":
        guest.is_created = True
        is_create = isinstance(order, agent_actions.CreateVm)
        done = agent_events.VmCreated if is_create else agent_events.ReserveDone
        feed(world, machine, done(order.vm if is_create else order.attempt))
        return
    previous, guest.holds, guest.epoch = guest.holds, order.holds, order.epoch
    if order.holds and not previous:
        feed(world, machine, agent_events.GuestPaused(order.vm, 1, 0.0))
    elif previous and not order.holds:
        feed(world, machine, agent_events.GuestResumed(order.vm, 0.0))


def _on_handshake(world: World, machine: Machine, item: Item) -> None:
    order = item.payload
    assert machine.core is not None
    guest = machine.guests.by_vm.get(order.vm)
    source = world.machines[NodeName(item.origin)]
    is_valid = (
        order.target.incarnation == machine.core.incarnation
        and guest is not None
        and guest.is_created
        and not guest.has_source
        and guest.attempt == order.attempt
        and guest.epoch == order.epoch
        and bool(guest.holds & Hold.ATTEMPT)
    )
    if source.core is None:
        return
    if not is_valid:
        refused = agent_events.PeerLost(order.attempt, "the target rejected the handshake")
        world.queue.append(local_item(source, "fed", refused))
        return
    assert guest is not None
    guest.has_source = True
    feed(world, machine, agent_events.SourceConnected(order.attempt))
    world.queue.append(local_item(source, "fed", agent_events.Connected(order.attempt, NETWORK)))


def _on_peer_message(world: World, machine: Machine, item: Item) -> None:
    attempt, message, memory = item.payload
    if isinstance(message, RoundEnded):
        for guest in machine.guests.by_vm.values():
            if guest.attempt == attempt:
                guest.memory = memory
        arrived = agent_events.RoundArrived(attempt, message.round, message.pages)
        feed(world, machine, arrived)
    else:
        feed(world, machine, agent_events.PeerMessageReceived(attempt, message))


# ---- actions of the cores


def feed(world: World, machine: Machine, event: agent_events.Event) -> None:
    core = machine.core
    assert core is not None
    for action in core.handle(event, world.now):
        if machine.core is not core:
            return
        _execute(world, machine, action)


def feed_leader(world: World, coordinator: Coordinator, event: lead_events.Event) -> None:
    assert coordinator.core is not None
    _execute_leader_actions(world, coordinator, coordinator.core.handle(event, world.now))
    if coordinator.core.deposed:
        kill_leader(world, coordinator, None)


def _execute(world: World, machine: Machine, action: Any) -> None:
    own = functools.partial(local_item, machine)
    core, guests, put = machine.core, machine.guests, world.queue.append
    assert core is not None
    match action:
        case agent_actions.Persist(record):
            machine.disk = record
        case agent_actions.SendToCoordinator(message):
            if (control_link := machine.control_link) is not None:
                event = lead_events.AgentMessage(control_link.number, message)
                put(
                    Item(
                        control_link.leader,
                        "",
                        "fed",
                        event,
                        link=control_link.number,
                        origin=machine.node,
                    )
                )
        case agent_actions.CloseLink():
            disconnect(world, machine)
        case agent_actions.SendHeartbeat(_, address, _, message):
            receiver = NODES[int(address.rpartition(".")[2]) - 1]
            received = agent_events.HeartbeatReceived(NETWORK, message)
            put(Item(receiver, "", "beat", received, origin=machine.node))
        case agent_actions.SetLease(end_s):
            guests.lease_end_s = end_s
        case agent_actions.CreateVm(vm, epoch, _, holds):
            guests.by_vm[vm] = Guest(vm, epoch, holds, f"{core.incarnation}/{epoch}")
            put(own("made", action))
        case agent_actions.Reserve():
            guest = Guest(action.vm, action.epoch, Hold.ATTEMPT, "empty", action.attempt)
            guests.by_vm[action.vm] = guest
            put(own("made", action))
        case agent_actions.SetHolds():
            put(own("holds", action))
        case agent_actions.DestroyVm():
            put(own("gone", action))
        case agent_actions.ObserveGuests():
            for guest in guests.by_vm.values():
                runs = guests.is_guest_running(guest, world.now)
                if guest.is_created:
                    steps = int(world.now)
                    core.handle(agent_events.GuestObserved(guest.vm, runs, steps, 0.0), world.now)
        case RunMeasurement(order=Measure(task=ProbePeers(peers)) as order):
            paths = tuple(
                PathProbe(NETWORK, peer.node, NETWORK, sent=1, received=1, delay_s=0.0)
                for peer in peers
                if world.machines[peer.node].core is not None
            )
            put(own("fed", agent_events.QueryAnswered(build_reply(order, PeerProbeResults(paths)))))
        case agent_actions.Rejoin():
            kill(world, machine)
        case _:
            _execute_migration_action(world, machine, action)


def _execute_migration_action(world: World, machine: Machine, action: Any) -> None:
    """Execute a migration action. Each completes with a single delivery."""
    own = functools.partial(local_item, machine)
    put = world.queue.append
    record = RoundRecord(0, 1, 0, 4096, float(world.dirty_pages), world.dirty_pages)
    match action:
        case agent_actions.Connect():
            target = world.machines[action.target.node]
            if target.core is None:
                put(own("fed", agent_events.PeerLost(action.attempt, "the target is unreachable")))
            else:
                put(Item(target.node, "", "greet", action, origin=machine.node))
        case agent_actions.SendRound(attempt, number):
            put(own("fed", agent_events.RoundSent(attempt, replace(record, round=number))))
        case agent_actions.SendLastPages(attempt, number, _):
            last = replace(record, round=number)
            put(own("fed", agent_events.LastPagesSent(attempt, last, DIGEST, 0.0)))
        case agent_actions.SendToPeer(attempt, message):
            _send_to_peer(world, machine, attempt, message)
        case agent_actions.DigestMemory(attempt):
            put(own("fed", agent_events.MemoryDigested(attempt, DIGEST, 0.0)))
        case agent_actions.OpenStorage(attempt):
            put(own("fed", agent_events.StorageReady(attempt)))
        case agent_actions.CloseAttempt(attempt):
            for other in world.alive():
                assert other.core is not None
                if other is not machine and attempt in other.core.attempts.sides:
                    lost = agent_events.PeerLost(attempt, "the peer closed the connection")
                    put(local_item(other, "fed", lost))
                    over = lacks_pages(machine, attempt)
                    put(
                        connection_lost_item(other, attempt, "the peer closed the connection", over)
                    )
        case _ if isinstance(action, PostcopyAction):
            execute_postcopy_action(world, machine, action)


def _send_to_peer(world: World, machine: Machine, attempt: Any, message: Any) -> None:
    memory = next(
        (g.memory for g in machine.guests.by_vm.values() if g.attempt in (None, attempt)), ""
    )
    for other in world.alive():
        assert other.core is not None
        if other is not machine and attempt in other.core.attempts.sides:
            payload = (attempt, message, memory)
            item = Item(other.node, other.core.incarnation, "peer", payload, origin=machine.node)
            world.queue.append(item)


def _execute_leader_actions(
    world: World, coordinator: Coordinator, orders: tuple[lead_actions.Action, ...]
) -> None:
    put = world.queue.append
    for action in orders:
        match action:
            case lead_actions.TakeTerm(work, at_least):
                term = world.store.take_term(at_least, coordinator.name)
                put(Item(coordinator.name, "", "fed", lead_events.TermTaken(work, term)))
            case lead_actions.Transact(work, txn):
                result = world.store.apply(txn)
                put(Item(coordinator.name, "", "fed", lead_events.TxnCompleted(work, result)))
            case lead_actions.ReadRows(work, prefix):
                rows = world.store.range(prefix, limit=ROWS_MAX)
                put(Item(coordinator.name, "", "fed", lead_events.RowsRead(work, rows)))
            case lead_actions.Send(link, message):
                _send_to_agent(world, coordinator, link, message)
            case lead_actions.CloseLink(link):
                for machine in world.machines.values():
                    if machine.control_link is not None and machine.control_link.number == link:
                        drop_link(world, machine)
            case _:
                pass


def _send_to_agent(world: World, coordinator: Coordinator, link: LinkId, message: Any) -> None:
    for machine in world.machines.values():
        control_link = machine.control_link
        if (
            control_link is not None
            and control_link.number == link
            and control_link.leader == coordinator.name
        ):
            event = agent_events.MessageReceived(message)
            item = Item(
                machine.node,
                control_link.incarnation,
                "told",
                event,
                link=link,
                origin=coordinator.name,
            )
            world.queue.append(item)


def submit(world: World, request: Request) -> None:
    """Submit an operator request to the leader."""
    for coordinator in world.coordinators.values():
        if coordinator.core is not None and coordinator.core.leads:
            world.requests += 1
            event = lead_events.RequestReceived(RequestId(world.requests), request)
            feed_leader(world, coordinator, event)
            return
    raise AssertionError("no coordinator is leading")
