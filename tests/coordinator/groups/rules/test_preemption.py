from dataclasses import replace
from random import Random

import pytest

from coordinator.groups.capacity import free_bytes
from coordinator.groups.rules.plans import SetRule
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperties
from coordinator.store.rule_rows import AffinityRule, GroupSet, RuleType
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup, SetGroup
from coordinator.vms.lifecycle import StartVm, StopVm
from lab.verify.simulation import saved
from lab.verify.simulation.cluster import MEMORY_BYTES, SimCluster, SimConfig
from lab.verify.simulation.storage.volume_operators import make_volumes
from lab.verify.simulation.violation import Violation
from protocol.names import Verify
from protocol.windows.personalities import Personality
from tests import mutants
from tests.coordinator.groups.rules.clusters import bring_back, cluster, flags, lose, vm
from tests.coordinator.operating import accepted, group, placement, refusal
from tests.rigs.sim.seeds.storage_seeds import ledger_vm
from tests.support.lab.invariants_liveness import ask

HIGH, MEDIUM, LOW = ({"Priority": priority} for priority in (3000, 2000, 1000))


def full(personality=Personality.V2012, wanted=HIGH, **properties):
    world = cluster(personality, **properties)
    vm(world, "sql", "a", 600, **wanted)
    vm(world, "web", "b", 800, **MEDIUM)
    vm(world, "test", "c", 800, **LOW)
    return world


def test_lowest_priority_gives_way_and_returns_when_there_is_room():
    world = full()

    lose(world, "a")

    assert placement(world, "sql", "web", "test") == ["Online@c", "Online@b", "Offline@c"]
    assert flags(world, "test") == {"Preempted", "PhysicalResourcesLacking"}
    assert "pre-empted" in group(world, "test")["reason"]
    assert (world.events().count(1251), world.events().count(1205)) == (1, 0)
    bring_back(world, "a")
    assert (placement(world, "test"), flags(world, "test")) == (["Online@a"], set())


@pytest.mark.parametrize(
    "arguments",
    [
        {"personality": Personality.R2008},
        {"wanted": LOW},
        {"wanted": MEDIUM, "MinimumPreemptorPriority": 3000},
        {"MinimumNeverPreemptPriority": 1000},
    ],
)
def test_group_that_may_not_preempt_waits_for_memory(arguments):
    world = full(**arguments)

    lose(world, "a")

    assert placement(world, "sql", "test") == ["Offline@a", "Online@c"]
    assert flags(world, "sql") == {"PhysicalResourcesLacking"}


def test_only_the_victims_that_are_needed_are_stopped():
    world = cluster(Personality.V2012)
    vm(world, "sql", "a", 600, **HIGH)
    vm(world, "safe", "b", 1000, **HIGH)
    vm(world, "small", "c", 100, **LOW)
    vm(world, "large", "c", 900, **MEDIUM)

    lose(world, "a")

    assert placement(world, "sql", "small", "large") == ["Online@c", "Online@c", "Offline@c"]


def test_nothing_is_stopped_if_that_would_not_be_enough():
    world = cluster(Personality.V2012)
    vm(world, "sql", "a", 600, **HIGH)
    for node in "bc":
        vm(world, f"safe-{node}", node, 500, **HIGH)
        vm(world, f"low-{node}", node, 500, **LOW)

    lose(world, "a")

    assert 1251 not in world.events()
    assert placement(world, "sql") == ["Offline@a"]


def test_memory_of_a_vm_that_is_off_is_taken_first_and_not_given_twice():
    world = full()
    accepted(world, StopVm("web"))

    lose(world, "a")

    assert placement(world, "sql", "test") == ["Online@b", "Online@c"]
    assert 1251 not in world.events()
    accepted(world, SetGroup("web", (("Priority", 1000),)))
    assert refusal(world, StartVm("web")).code == "no-memory"
    accepted(world, SetGroup("web", (("Priority", 2000),)))
    accepted(world, StartVm("web"))
    assert placement(world, "web", "test") == ["Online@c", "Offline@c"]


def test_preempted_group_that_is_stopped_stays_off_and_holds_no_memory():
    world = full()
    lose(world, "a")

    accepted(world, StopVm("test"))
    bring_back(world, "a")

    assert (placement(world, "test"), flags(world, "test")) == (["Offline@c"], set())
    assert free_bytes(world.core.state, "c") > 0


# ---- with real agents, saved states and the simulation's invariants


def simulated(seed, vms, personality=Personality.V2012):
    """`vms` has a name, a node, a priority and the sixteenths of a node's memory for each VM."""
    sim = SimCluster(seed, SimConfig(luns=1, personality=personality, pages_per_s=4000))
    sim.start()
    make_volumes(sim)
    for name, node, priority, share in vms:
        spec = replace(ledger_vm(name, "Volume1", 1), memory_bytes=MEMORY_BYTES * share // 16)
        ask(sim, CreateVm(name, spec, node, start=True))
        ask(sim, SetGroup(name, (("Priority", priority),)))
    sim.run(3.0)
    return sim


def after_failover(failure_probability):
    vms = ("sql", "node1", 3000, 9), ("safe", "node2", 3000, 9), ("test", "node3", 1000, 9)
    with mutants.instead(saved, "FAILURE_PROBABILITY", lambda _: failure_probability):
        sim = simulated(1, vms)
        sim.machines["node1"].kill()
        sim.run(40.0)
    return sim


def event_ids(sim):
    return [row.value["id"] for row in sim.store.range("event/", limit=10_000)]


def test_victim_is_saved_and_resumes_from_its_memory():
    sim = after_failover(0.0)
    rows = sim.checker.vms
    assert (rows["sql"]["live"], bool(rows["test"]["spec"]["saved"])) == (True, True)

    sim.machines["node1"].start()

    assert sim.settle(40.0) == []
    assert [worker.is_restored for worker in sim.machines["node1"].workers] == [True]


def test_victim_whose_save_fails_keeps_running_and_is_not_tried_again():
    sim = after_failover(1.0)

    assert [worker.vm for worker in sim.machines["node3"].workers if worker.is_running()] == [
        "test"
    ]
    assert (event_ids(sim).count(1251), sim.checker.vms["test"]["epoch"]) == (1, 1)
    assert free_bytes(sim.core.state, "node3") > 0


def test_turning_off_a_victim_whose_save_failed_is_caught():
    with mutants.turn_off_a_victim_that_cannot_be_saved(), pytest.raises(AssertionError):
        test_victim_whose_save_fails_keeps_running_and_is_not_tried_again()


def test_memory_given_away_before_the_victim_has_stopped_is_caught():
    with mutants.free_a_victims_memory_at_once(), pytest.raises(Violation, match="I33"):
        after_failover(0.0)


def run_random_faults(seed):
    random, nodes = Random(seed), ("node1", "node2", "node3")
    vms = [(f"vm{n}", nodes[n % 3], random.choice([1000, 2000, 3000]), 4) for n in range(9)]
    sim = simulated(seed, vms, Personality.V2022)
    ask(sim, SetProperties((("ResiliencyDefaultPeriod", 0), ("QuarantineThreshold", 0))))
    ask(
        sim,
        SetRule(AffinityRule, "apart", True, (("type", RuleType.DIFFERENT_NODE),), ("vm0", "vm1")),
    )
    ask(sim, SetRule(AffinityRule, "together", True, (), ("vm2", "vm5")))
    ask(sim, SetRule(GroupSet, "back", True, (("startup_delay", 3),), ("vm3",)))
    ask(sim, SetRule(GroupSet, "front", True, (), ("vm6",), add_providers=("back",)))
    rows = sim.checker.vms

    def check_apart(_):
        owners = [rows[name]["owner"] for name in ("vm0", "vm1") if rows[name]["live"]]
        assert len(set(owners)) == len(owners)

    sim.store.on_change("vm/", check_apart)
    for node in random.sample(nodes, 2):
        sim.machines[node].kill()
        for _ in range(8):
            sim.run(random.uniform(0.1, 4.0))
            name, target = random.choice(sorted(rows)), random.choice([None, *nodes])
            move, migration = MoveGroup(name, target), MigrateVm(name, target, "", Verify.OFF)
            sim.submit(random.choice([StopVm(name), StartVm(name), move, migration]))
        sim.machines[node].start()
        sim.run(25.0)
    return sim


@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.slow) for n in (1, 2, 3))])
def test_rules_hold_and_all_groups_return_under_random_faults_and_requests(seed):
    assert run_random_faults(seed).settle(120.0) == []
