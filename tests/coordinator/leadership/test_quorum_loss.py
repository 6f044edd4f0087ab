"""When a leader counts the lack of leases as a split."""

from types import SimpleNamespace

from coordinator.leadership.quorum_loss import QuorumMonitor
from coordinator.store.rows import VIEW, ViewRow
from tests.coordinator.plan_harness import PlanHarness


def test_node_has_time_to_report_a_lease_after_a_view_that_was_committed_late():
    harness = PlanHarness("a")
    state = harness.state
    plans = []
    context = SimpleNamespace(state=state, writer=SimpleNamespace(put=plans.append))
    monitor = QuorumMonitor()
    committed = state.cache.view
    harness.agent("a").lease_s = 0.0

    def check_after(seconds):
        state.now += seconds
        monitor.check_leases(context)

    harness.put(VIEW, ViewRow(committed.view, None, committed.term).data())
    check_after(0.0)
    check_after(state.lease_wait_s + 1.0)  # the node's restart wait
    harness.put(VIEW, committed.data())
    check_after(0.1)

    assert not state.is_split
    assert plans == []

    check_after(state.lease_wait_s)

    assert state.is_split
