"""A migration runs as it was asked for, or is refused before it starts."""

from dataclasses import replace

import pytest

from coordinator.events import RequestId
from coordinator.migration import estimates, queue
from coordinator.migration.attempts import MigrateVmPlan
from coordinator.migration.draining import next_to_move
from coordinator.migration.migrate_request import MigrateVm
from coordinator.store.queue_rows import QueuedRow
from coordinator.store.rows import attempt_key, vm_key
from protocol.migration_options import Compress, DirtyClearing, MigrationOptions
from protocol.names import MAP_TRACKER, LinuxGuest, LinuxTracking, Priority, Verify, Workload
from protocol.workload import LINUX_WORKLOAD
from tests.coordinator.plan_harness import SQL, PlanHarness

WRITER = {"workload": Workload("uniform", 10**6)}
LINUX = {"workload": LINUX_WORKLOAD, "guest": LinuxGuest()}


def cluster(guest, without_userfaultfd=""):
    """Return a cluster whose node a has a VM."""
    harness = PlanHarness()
    row = harness.vm()
    harness.put(vm_key(SQL), replace(row, spec=replace(row.spec, **guest)).data())
    for agent in harness.state.agents:
        tracker = MAP_TRACKER if agent.node in without_userfaultfd else "kernel"
        agent.hello = replace(agent.hello, tracker=tracker, linux_problem="")
    return harness


def migrate(harness, policy="", to="b", **options):
    request = MigrateVm(SQL, to, policy, Verify.OFF, tuple(options.items()))
    return MigrateVmPlan(RequestId(1), request).prepare(harness.state)


@pytest.mark.parametrize("policy", ["post-copy", "Post-Copy:rounds=3", "post-copy:rounds=0"])
def test_post_copy_to_a_node_without_userfaultfd_is_refused(policy):
    writes = migrate(cluster(WRITER, "b"), policy)

    assert writes.answer.code == "post-copy-unavailable"
    assert "userfaultfd" in writes.answer.message
    assert "or choose c" in writes.answer.message
    assert vm_key(SQL) not in dict(writes.puts)


def test_post_copy_chooses_a_target_that_can_do_it():
    writes = migrate(cluster(WRITER, "ab"), "post-copy", to=None)

    assert dict(writes.puts)[attempt_key(1)]["target"] == "c"


def test_post_copy_is_refused_if_no_node_can_do_it():
    assert migrate(cluster(WRITER, "bc"), "post-copy", to=None).answer.code == (
        "post-copy-unavailable"
    )


def test_other_policies_and_idle_guests_need_no_userfaultfd():
    assert migrate(cluster(WRITER, "abc"), "auto-converge").answer is None
    assert migrate(cluster({}, "abc"), "post-copy").answer is None


@pytest.mark.parametrize(
    ("tracking", "lack"),
    [
        (LinuxTracking.COMPARISON, "dirty tracking"),
        (LinuxTracking.WRITES_ONLY, "vm.unprivileged_userfaultfd"),
    ],
)
def test_post_copy_of_a_linux_guest_needs_more_of_its_target(tracking, lack):
    linux, synthetic = cluster(LINUX), cluster(WRITER)
    linux.agent("b").linux_tracking = tracking
    synthetic.agent("b").linux_tracking = tracking

    refusal = migrate(linux, "post-copy").answer

    assert refusal.code == "post-copy-unavailable"
    assert lack in refusal.message
    assert migrate(synthetic, "post-copy").answer is None


def test_queued_post_copy_is_checked_when_its_turn_comes():
    harness = cluster(WRITER, "b")
    row = QueuedRow(1, SQL, "b", "post-copy", Verify.OFF, MigrationOptions(), Priority.LOW, 0.0)

    ((_, refusal),) = queue.evaluate(harness.state, [row], {})

    assert refusal.code == "post-copy-unavailable"


def test_estimate_of_a_post_copy_is_refused_like_the_migration():
    request = estimates.EstimateVm(SQL, "b", "post-copy")

    assert estimates.check_vm(cluster(WRITER, "b").state, request).code == "post-copy-unavailable"


def test_drain_does_not_replace_the_clusters_policy():
    state = cluster(WRITER, "bc").state
    assert next_to_move(state, state.cache.nodes["a"], {}) == SQL

    state.config = replace(state.config, policy="post-copy")

    assert next_to_move(state, state.cache.nodes["a"], {}) is None


@pytest.mark.parametrize("option", [{"compress": Compress.ZSTD}, {"streams": 2}, {"reuse": True}])
def test_pure_post_copy_refuses_the_options_of_rounds(option):
    harness = cluster(WRITER)

    assert migrate(harness, "post-copy:rounds=0", **option).answer.code == "bad-transfer-options"
    assert migrate(harness, "post-copy:rounds=10", **option).answer is None


def test_pure_post_copy_accepts_compression_that_may_be_none():
    assert migrate(cluster(WRITER), "post-copy:rounds=0", compress=Compress.AUTO).answer is None


def test_source_that_compares_pages_refuses_another_way_to_clear_dirty_bits():
    harness = cluster(LINUX)
    assert migrate(harness, clear_dirty=DirtyClearing.ROUND).answer is None

    harness.agent("a").linux_tracking = LinuxTracking.COMPARISON

    assert migrate(harness, clear_dirty=DirtyClearing.ROUND).answer.code == "bad-transfer-options"
    assert migrate(harness, clear_dirty=DirtyClearing.SENT).answer is None
    assert migrate(harness).answer is None
