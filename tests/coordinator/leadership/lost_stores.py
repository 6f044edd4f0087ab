"""Clusters whose database is on a disk witness, and coordinators that have lost their store."""

import copy
from typing import Any

from coordinator.eventlog import entries
from coordinator.quorum.reconfigure import SetWeight
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.store import MemoryStore
from protocol.names import VmName
from tests.coordinator.builders import MIB, C, spec
from tests.coordinator.driver import World, another, with_vm
from tests.support.coordinator.quorum_assignment import DISK, NODES_DISK, lab

PUT_BACK = 9017
STALE = entries.store_is_stale(()).id


def disk(names: str = "ab") -> World:
    """A cluster with a VM, whose database is on the disk witness."""
    world = with_vm(lab(names, NODES_DISK, DISK))
    world.after(5)
    return world


def on(world: World, store: MemoryStore, *names: str) -> World:
    """Start a coordinator on another store, with the same agents."""
    world.store = store
    second = another(world)
    second.make_all_reachable()
    second.begin()
    if names:
        second.connect(*names)
    return second


def lost(world: World, *names: str) -> World:
    return on(world, MemoryStore(), *names)


def again(second: World) -> None:
    """Reconnect every agent whose link was closed."""
    second.connect(*(name for name in second.agents if name not in second.links))


def rows(world: World, *without: str) -> dict[str, Any]:
    """Return all rows except the event log, without their stamps."""
    values = {}
    for row in world.store.range("", limit=100_000):
        if row.key.startswith(("event/", "term", "secret", "counter", *without)):
            continue
        values[row.key] = {k: v for k, v in (row.value or {}).items() if k != "by"}
    return values


def many() -> World:
    """Return a cluster whose database takes several transactions to restore."""
    world = disk()
    for number in range(250):
        world.ask_later(CreateVm(VmName(f"off{number}"), spec(2 * MIB), None, False))
    world.drain()
    world.after(10)
    return world


def aged() -> tuple[World, MemoryStore]:
    """Return a cluster with a disk witness, and a backup before a VM and a vote change."""
    world = lab("abc", NODES_DISK, DISK)
    backup = copy.deepcopy(world.store)
    with_vm(world)
    world.ask(SetWeight(C, 0))
    world.after(15)
    return world, backup
