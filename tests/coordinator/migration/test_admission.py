from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordinator.groups.migration_slots import blocking_attempt
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.membership.pauses import PauseNode
from coordinator.migration import admission
from coordinator.migration.attempts import MigrateVmPlan
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.vms.host_settings import SetHostSettings
from protocol.names import Decision, NodeName, Verify, VmName
from protocol.windows.personalities import Personality
from tests.coordinator.builders import MIB
from tests.coordinator.operating import accepted, add_vm, formed_as
from tests.coordinator.plan_harness import NODE_BYTES, SQL, WEB, A, B, PlanHarness

Spoil = Callable[[PlanHarness], object]


def small(harness: PlanHarness) -> None:
    harness.vm(WEB, owner="b", memory_bytes=NODE_BYTES - 63 * MIB)


def paused(harness: PlanHarness) -> None:
    harness.node("b", paused=True)


def joining(harness: PlanHarness) -> None:
    harness.view("a", "c")
    for name in "ac":
        harness.set_reachable(name, "ac")


def unreachable(harness: PlanHarness) -> None:
    harness.cut("b")  # the others hear it: it is Up, and cannot be told anything


def pending(harness: PlanHarness) -> None:
    harness.agent("a").vms.clear()


def disabled(names: str) -> Spoil:
    def spoil(harness: PlanHarness) -> None:
        for name in names:
            harness.node(name, settings=(("migration_enabled", False),))

    return spoil


# What is wrong, the request's status and code, and what its sentence names.
REFUSALS: list[tuple[Spoil, VmName, str | None, int, str, tuple[str, ...]]] = [
    (lambda s: None, VmName("nope"), "b", 404, "unknown-vm", ("'nope'", "specify an existing VM")),
    (lambda s: None, SQL, "x", 404, "unknown-node", ("'x'", "specify a node of this cluster")),
    (lambda s: None, SQL, "a", 409, "same-node", ("sql01", "node a", "another node")),
    (lambda s: s.vm(on=False, live=False), SQL, "b", 409, "vm-off", ("sql01", "start it")),
    (lambda s: s.vm(on=False), SQL, "b", 409, "vm-off", ("sql01", "start it")),
    (lambda s: s.vm(failed="crash", live=False), SQL, "b", 409, "vm-off", ("start it",)),
    (lambda s: s.vm(on=False, live=False), SQL, "a", 409, "vm-off", ("start it",)),
    (pending, SQL, "b", 409, "vm-pending", ("sql01", "not online yet", "wait")),
    (lambda s: s.cut("a"), SQL, "b", 409, "source-unreachable", ("Node a", "sql01", "wait")),
    (lambda s: s.die("b"), SQL, "b", 409, "node-down", ("Node b is Down", "choose another")),
    (paused, SQL, "b", 409, "node-paused", ("Node b is Paused", "resume it first")),
    (joining, SQL, "b", 409, "node-joining", ("Node b is Joining", "until it is Up")),
    (unreachable, SQL, "b", 409, "node-unreachable", ("Node b", "not connected")),
    (disabled("a"), SQL, "b", 409, "migration-disabled", ("node a", "migration_enabled")),
    (disabled("b"), SQL, "b", 409, "migration-disabled", ("node b", "migration_enabled")),
    (disabled("bc"), SQL, None, 409, "migration-disabled", ("migration_enabled",)),
    (small, SQL, "b", 409, "no-memory", ("63 MiB", "64 MiB is needed", "b")),
    (lambda s: s.attempt(), SQL, "c", 409, "vm-busy", ("attempt 1", "cancel it")),
]


@pytest.mark.parametrize(("spoil", "vm", "target", "status", "code", "fragments"), REFUSALS)
def test_migration_refusal_names_cause_and_remedy(
    spoil: Spoil, vm: VmName, target: str | None, status: int, code: str, fragments: tuple[str, ...]
) -> None:
    harness = PlanHarness()
    harness.vm()
    assert not isinstance(admission.migration_target(harness.state, SQL, B), Declined)
    spoil(harness)

    refusal = admission.migration_target(harness.state, vm, NodeName(target) if target else None)

    assert isinstance(refusal, Declined)
    assert (refusal.status, refusal.code) == (status, code)
    assert refusal.message.endswith(".")
    for word in fragments:
        assert word in refusal.message, refusal.message


def test_a_busy_node_is_named_with_the_attempt_that_keeps_it_busy() -> None:
    harness = PlanHarness("abcd")
    harness.vm()
    harness.vm(WEB, owner="c")
    harness.attempt(7)

    for source, target in ((WEB, "a"), (WEB, "b")):
        refusal = admission.migration_target(harness.state, source, NodeName(target))
        assert isinstance(refusal, Declined)
        assert refusal.code == "node-busy"
        assert f"Node {target}" in refusal.message
        assert "attempt 7 of VM sql01" in refusal.message
        assert "wait for that migration to end" in refusal.message
    chosen = admission.migration_target(harness.state, WEB, None)
    assert chosen == (harness.row(WEB), "d"), "placement leaves busy nodes out"


def test_a_decided_attempt_keeps_its_nodes_busy_until_both_ends_have_cleaned_up() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.vm(WEB, owner="c")
    harness.aborted()
    assert blocking_attempt(harness.state, B) is not None

    harness.aborted(ended_at=100.0)
    assert blocking_attempt(harness.state, B) is None
    assert not isinstance(admission.migration_target(harness.state, WEB, B), Declined)


def test_refusal_without_eligible_target_names_the_obstacle() -> None:
    harness = PlanHarness("ab")
    harness.vm()
    paused(harness)

    refusal = admission.migration_target(harness.state, SQL, None)
    assert isinstance(refusal, Declined)
    assert refusal.code == "node-paused"
    assert "node b is Paused" in refusal.message


@given(st.lists(st.tuples(st.integers(0, 5), st.sampled_from("abcdef")), max_size=12))
def test_no_node_ever_takes_part_in_two_attempts(asked: list[tuple[int, str]]) -> None:
    harness = PlanHarness("abcdef")
    names = [VmName(f"vm{number}") for number in range(6)]
    for number, name in enumerate(names):
        harness.vm(name, owner="abcdef"[number])
    for number, target in asked:
        plan = MigrateVmPlan(None, MigrateVm(names[number], NodeName(target), "2008r2", Verify.OFF))
        if not isinstance(plan.prepare(harness.state), Declined):
            harness.write(plan)

    nodes = [
        node for row in harness.state.cache.unclosed.values() for node in (row.source, row.target)
    ]
    assert len(nodes) == len(set(nodes))
    assert all(row.decision is Decision.OPEN for row in harness.state.cache.unclosed.values())


# ---- new VMs


def test_reservations_of_migrations_count_as_taken_memory() -> None:
    harness = PlanHarness("abcd", memory_bytes=100 * MIB)
    harness.vm()
    harness.attempt()
    harness.vm(WEB, owner="c")

    candidates = Candidates(harness.state, harness.row(WEB), Arrival.LIVE, soon=True)
    for node in (A, B):
        assert "36 MiB" in candidates.check(node).message


# ---- policies


@pytest.mark.parametrize(
    "policy", ["", "2008R2", "auto-converge:step=0.05", "ramp", "acme.mine", "acme.mine:pays=1"]
)
def test_builtin_or_plugin_policy_is_admitted(policy: str) -> None:
    assert admission.check_policy(policy) is None


@pytest.mark.parametrize("policy", ["never", "never:step=0.5", ":step=1"])
def test_unknown_policy_is_refused_at_admission(policy: str) -> None:
    declined = admission.check_policy(policy)

    assert declined is not None
    assert (declined.status, declined.code) == (422, "unknown-policy")
    assert "choose one of 2008r2, downtime, clark, auto-converge, ramp, post-copy" in (
        declined.message
    )


@pytest.mark.parametrize(("off", "chosen"), ["bc", "cb"])
def test_automatic_target_is_not_a_node_with_migration_disabled(off: str, chosen: str) -> None:
    harness = PlanHarness()
    harness.vm()
    disabled(off)(harness)

    assert admission.migration_target(harness.state, SQL, None)[1] == chosen


def test_drain_of_a_node_with_migration_disabled_fails_with_the_reason() -> None:
    world = formed_as(Personality.R2012)
    add_vm(world, "sql01")
    accepted(world, SetHostSettings(NodeName("a"), {"migration_enabled": False}))

    accepted(world, PauseNode(NodeName("a"), drain=True), 5)

    node = world.node("a")
    assert node["drain_status"] == "Failed"
    assert "node a: turn on migration_enabled" in node["drain_reason"]
