"""The scenarios of `--story`: where an exploration starts, and how long faults are injected."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from coordinator.membership.forming import FormCluster
from coordinator.migration.migrate_request import MigrateVm
from coordinator.vms.create_request import CreateVm
from protocol.names import PAGE_BYTES, Fill, Hold, NodeName, Verify, VmName, VmSpec, Workload
from tests.rigs.sim.exploration.execution import start_leader, step, submit
from tests.rigs.sim.exploration.guests import Guest
from tests.rigs.sim.exploration.lifecycle import kill, start
from tests.rigs.sim.exploration.world import NODES, START_TIME_S, TIMING, World

VM = VmName("vm")
FAULT_WINDOW_MAX_S = 6 * TIMING.grant_s
"""Limit on the fault window, because a permanent crash can keep a scenario from finishing."""


@dataclass(frozen=True, slots=True)
class Scenario:
    """A scenario.

    `setup` builds the first state; faults are injected until `is_finished`, for at most
    `FAULT_WINDOW_MAX_S`. `name` is the value of `--story`.
    """

    name: str
    description: str
    setup: Callable[[], World]
    is_finished: Callable[[World], bool]

    def begin(self) -> World:
        world = self.setup()
        world.began_s = world.now
        return world

    def allows_faults(self, world: World) -> bool:
        return world.now - world.began_s < FAULT_WINDOW_MAX_S and not self.is_finished(world)


def _run_until(world: World, reached: Callable[[], bool]) -> None:
    for _ in range(5000):
        if reached() and not world.queue:
            return
        step(world)
    raise AssertionError("the scenario did not reach its starting state")


def formed_cluster() -> World:
    """Return three nodes and a coordinator with a committed view, and a VM running on the first
    node.
    """
    world = World()
    start_leader(world, world.coordinators["c1"])
    for machine in world.machines.values():
        start(world, machine)
    coordinator = world.coordinators["c1"]
    _run_until(
        world,
        lambda: (
            world.now > START_TIME_S and coordinator.core is not None and coordinator.core.leads
        ),
    )
    submit(world, FormCluster("explored", NODES, TIMING))
    _run_until(world, lambda: bool((world.store.get("view").value or {}).get("held")))
    spec = VmSpec(4 * PAGE_BYTES, Workload("wave"), Fill.RANDOM, 1)
    until_s = world.now + 4 * TIMING.grant_s  # wait out the quiet period after a vote change
    _run_until(world, lambda: world.now >= until_s)
    submit(world, CreateVm(VM, spec, NODES[0], start=True))
    _run_until(world, lambda: bool(world.running()))
    until_s = world.now + 2 * TIMING.grant_s
    _run_until(world, lambda: world.now >= until_s)
    return world


def start_migration() -> World:
    world = formed_cluster()
    submit(world, MigrateVm(VM, NODES[1], "2008r2", Verify.FULL))
    return world


def start_postcopy(verify: Verify = Verify.OFF) -> World:
    """Return the start of a post-copy migration."""
    world = formed_cluster()
    world.dirty_pages = 4
    submit(world, MigrateVm(VM, NODES[1], "post-copy:rounds=1", verify))
    return world


def start_switchover() -> World:
    """Return a migration whose guest has just paused, before the last pages, storage handover and
    commit.
    """
    world = start_migration()
    while not any(guest.holds & Hold.ATTEMPT for guest in _guests(world, NODES[0])):
        step(world)
    return world


def _guests(world: World, node: NodeName) -> list[Guest]:
    return list(world.machines[node].guests.by_vm.values())


def _has_attempt_ended(world: World) -> bool:
    attempt = world.store.get("attempt/000000001").value
    return attempt is not None and attempt["ended_at"] is not None


def kill_owner() -> World:
    world = formed_cluster()
    kill(world, world.machines[NODES[0]], None)
    return world


def _is_vm_running(world: World) -> bool:
    return bool(world.running())


SCENARIOS = (
    Scenario(
        "hand-over",
        "a live migration from request to completion",
        start_migration,
        _has_attempt_ended,
    ),
    Scenario(
        "switch",
        "a live migration from the start of switchover",
        start_switchover,
        _has_attempt_ended,
    ),
    Scenario("post-copy", "a post-copy migration", start_postcopy, _has_attempt_ended),
    Scenario(
        "verified-post-copy",
        "a post-copy migration that verifies the pages already sent",
        partial(start_postcopy, Verify.FULL),
        _has_attempt_ended,
    ),
    Scenario("view-change", "the owner of a VM crashes permanently", kill_owner, _is_vm_running),
)
