"""Dynamic memory: sharing a node's memory, the limits, and what placement counts."""

from dataclasses import replace

import pytest
from hypothesis import given, strategies

from coordinator.groups.dynamic_memory import Claim, share
from coordinator.migration.migrate_request import MigrateVm
from coordinator.resources.control import FailResource
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.power import PauseVm
from coordinator.vms.reconfigure import SetVm
from coordinator.vms.saving import SaveVm
from protocol.names import PAGE_BYTES, LinuxGuest, Verify, Workload
from protocol.vm_settings.table import StoredSettings
from protocol.workload import LINUX_WORKLOAD
from tests.coordinator.builders import MIB, spec
from tests.coordinator.driver import formed
from tests.coordinator.operating import accepted, placement, refusal

NODE_MIB = 1024
DYNAMIC = replace(
    spec(256 * MIB), workload=Workload("idle"), dynamic_memory=True, memory_in_use=10 * MIB
)
LIMITS = StoredSettings(memory_minimum=64 * MIB, memory_maximum=2048 * MIB)


def with_vms(*names, nodes="abc"):
    world = formed(nodes)
    for name in names:
        accepted(world, CreateVm(name, DYNAMIC, "a", True, settings=LIMITS))
    return world


def demand(world, vm, mib, **more):
    accepted(world, SetVm(vm, {"memory_demand": mib * MIB, **more}))


def assigned(world, *names):
    return [world.vm(name)["memory_assigned_bytes"] / MIB for name in names]


def fill(world, node, mib):
    accepted(world, CreateVm(f"static-{node}", spec(mib * MIB), node, True))


@strategies.composite
def claims(draw):
    sizes = strategies.lists(strategies.integers(1, 1000), min_size=3, max_size=3)
    rows = draw(strategies.lists(strategies.tuples(strategies.integers(0, 3), sizes), max_size=6))
    return [
        Claim(f"vm{number}", priority, *(pages * PAGE_BYTES for pages in sorted(three)))
        for number, (priority, three) in enumerate(rows)
    ]


@given(claims(), strategies.integers(-100, 5000))
def test_shares_stay_within_claims_and_budget_and_follow_priority(claims, budget_pages):
    budget = budget_pages * PAGE_BYTES
    shares = share(claims, budget)

    assert sum(shares.values()) <= max(budget, sum(claim.floor for claim in claims))
    for claim in claims:
        assert claim.floor <= shares[claim.vm] <= claim.target
        if shares[claim.vm] < claim.target:
            assert budget - sum(shares.values()) < len(claims) * PAGE_BYTES
        if shares[claim.vm] < claim.demand:
            assert all(shares[c.vm] == c.floor for c in claims if c.priority < claim.priority)
            assert all(shares[c.vm] <= c.demand for c in claims)


@pytest.mark.parametrize(
    ("demand_mib", "more", "assigned_mib", "status"),
    [
        (0, {}, 64, "OK"),
        (500, {}, 600, "OK"),
        (200, {"memory_buffer": 100}, 400, "OK"),
        (1000, {}, NODE_MIB, "Low"),
        (1500, {}, NODE_MIB, "Warning"),
        (0, {"memory_minimum": 2 * MIB}, 12, "OK"),
    ],
)
def test_assignment_follows_demand_up_and_down(demand_mib, more, assigned_mib, status):
    world = with_vms("web")
    demand(world, "web", 300)
    assert assigned(world, "web") == [360]

    demand(world, "web", demand_mib, **more)

    assert (assigned(world, "web"), world.vm("web")["memory_status"]) == ([assigned_mib], status)
    assert world.node("a")["memory_free_bytes"] == (NODE_MIB - assigned_mib) * MIB


def test_assignment_stops_at_maximum_until_that_is_raised():
    world = formed()
    limits = replace(LIMITS, memory_maximum=300 * MIB)
    accepted(world, CreateVm("web", DYNAMIC, "a", True, settings=limits))

    demand(world, "web", 500)
    assert assigned(world, "web") == [300]
    demand(world, "web", 500, memory_maximum=400 * MIB)
    assert assigned(world, "web") == [400]


def test_higher_priority_takes_memory_from_lower_under_pressure():
    world = with_vms("low", "high")
    demand(world, "low", 800)
    demand(world, "high", 800)
    assert assigned(world, "low", "high") == [512, 512]

    demand(world, "high", 800, memory_priority=80)

    assert assigned(world, "low", "high") == [224, 800]


def test_balanced_cluster_writes_nothing():
    world = with_vms("low", "high")
    demand(world, "low", 700)
    demand(world, "high", 900)
    before = world.store.range("", limit=100_000)

    world.after(120)

    assert world.store.range("", limit=100_000) == before


def test_shrunk_vms_leave_room_for_more_than_their_startup_memory():
    names = [f"vm{number}" for number in range(8)]

    assert assigned(with_vms(*names), *names) == [64] * 8


def test_migration_needs_assigned_memory_and_not_startup_memory():
    world = with_vms("web")
    fill(world, "b", NODE_MIB - 100)
    fill(world, "c", NODE_MIB - 300)

    accepted(world, MigrateVm("web", "b", "", Verify.OFF))
    assert (placement(world, "web"), assigned(world, "web")) == (["Online@b"], [64])
    accepted(world, MigrateVm("web", "a", "", Verify.OFF))
    demand(world, "web", 500)

    assert refusal(world, MigrateVm("web", "c", "", Verify.OFF)).code == "no-memory"


def test_assignment_is_frozen_during_migration_and_pause():
    world = with_vms("moving", "paused")
    world["a"].requests_commit = False
    accepted(world, PauseVm("paused"))
    accepted(world, MigrateVm("moving", "b", "", Verify.OFF))

    for name in ("moving", "paused"):
        demand(world, name, 300)

    assert assigned(world, "moving", "paused") == [64, 64]


def test_failover_boots_with_startup_memory_on_node_that_has_it():
    world = with_vms("web")
    fill(world, "b", NODE_MIB - 100)
    fill(world, "c", NODE_MIB - 256)
    demand(world, "web", 500)

    world.die("a")
    world.after(30)

    assert (placement(world, "web"), assigned(world, "web")) == (["Online@c"], [256])


def test_shrunk_vm_does_not_restart_on_node_without_its_startup_memory():
    world = with_vms("web")
    fill(world, "a", NODE_MIB - 100)

    accepted(world, FailResource("Virtual Machine web"), 5)

    assert placement(world, "web") == ["Online@b"]


def test_restart_takes_startup_memory_back_from_other_dynamic_vms():
    world = with_vms("web", "hungry")
    demand(world, "hungry", 1500)

    accepted(world, StopVm("web"), 0)
    accepted(world, StartVm("web"), 0)

    assert (world.vm("web")["node"], assigned(world, "web", "hungry")) == ("a", [256, 768])


def test_saved_vm_resumes_with_what_it_was_assigned():
    world = with_vms("web")
    accepted(world, SaveVm("web"))
    fill(world, "a", NODE_MIB - 64)
    assert assigned(world, "web") == [0]

    accepted(world, StartVm("web"))

    assert (placement(world, "web"), assigned(world, "web")) == (["Online@a"], [64])


def test_linux_guest_is_refused_dynamic_memory_but_keeps_what_an_earlier_release_stored():
    world = formed()
    for agent in world.core.state.agents:
        agent.hello = replace(agent.hello, linux_problem="")
    linux = replace(DYNAMIC, guest=LinuxGuest(), workload=LINUX_WORKLOAD, memory_in_use=0)
    creation = CreateVm("web", linux, "a", False, settings=LIMITS)
    assert refusal(world, creation).code == "not-emulated"
    accepted(world, replace(creation, spec=replace(linux, dynamic_memory=False)))
    assert refusal(world, SetVm("web", {"dynamic_memory": True})).code == "not-emulated"
    assert refusal(world, SetVm("web", {"memory_demand": 500 * MIB})).code == "not-emulated"
    vms = world.core.state.cache.vms
    vms["web"] = replace(vms["web"], spec=replace(vms["web"].spec, dynamic_memory=True))

    accepted(world, SetVm("web", {"notes": "edited"}))
    accepted(world, StartVm("web"))

    assert world.vm("web")["dynamic_memory"]
    assert assigned(world, "web") == [256]
    assert world.vm("web")["memory_status"] == ""


@pytest.mark.parametrize(
    ("changes", "running_code", "off_code"),
    [
        ({"memory_minimum": 512 * MIB}, "bad-memory", "bad-memory"),
        ({"memory_maximum": 128 * MIB}, "bad-memory", "bad-memory"),
        ({"memory_minimum": 128 * MIB}, "vm-on", None),
        ({"memory_maximum": 512 * MIB}, "vm-on", None),
        ({"dynamic_memory": False}, "vm-on", None),
        ({"memory": 32 * MIB}, "vm-on", "bad-memory"),
    ],
)
def test_limits_must_include_startup_memory_and_only_widen_while_running(
    changes, running_code, off_code
):
    world = with_vms("web")

    assert refusal(world, SetVm("web", changes)).code == running_code
    accepted(world, StopVm("web"))
    assert getattr(world.ask(SetVm("web", changes)), "code", None) == off_code


def test_new_vm_with_minimum_above_startup_memory_is_refused():
    limits = replace(LIMITS, memory_minimum=512 * MIB)

    declined = refusal(formed(), CreateVm("web", DYNAMIC, "a", True, settings=limits))

    assert declined.code == "bad-memory"
    assert "512MiB" in declined.message
