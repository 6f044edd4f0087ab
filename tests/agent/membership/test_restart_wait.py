from hypothesis import given
from hypothesis import strategies as st

from agent.actions import NodeRecord
from agent.events import Tick
from agent.membership.restart_wait import RestartWait, evicted_record, is_brand_new, restart_wait_s
from protocol.messages import Welcome
from protocol.names import Term, Timing
from tests.agent.builders import CLUSTER, TERM, TIMING, agent, incarnation_of
from tests.agent.leader import beat, deliver, lease_grant_in, member_agent, welcome

FAST, SLOW = Timing(delay_s=0.5), Timing(delay_s=2.0)
KNOWN = NodeRecord(CLUSTER, Term(1), timing=SLOW)


def test_new_node_has_no_restart_wait() -> None:
    pledges = RestartWait(NodeRecord(), 0.0)
    record = pledges.apply_timing(NodeRecord(), FAST, 0.0)

    assert is_brand_new(NodeRecord())
    assert record.outlast_s == 0.0
    assert pledges.expires_at_s == float("inf")


def test_faster_timing_keeps_longer_wait_persisted_until_old_grants_expire() -> None:
    pledges = RestartWait(KNOWN, 0.0)

    record = pledges.apply_timing(KNOWN, FAST, 100.0)

    assert restart_wait_s(record) == SLOW.grant_expiry_s
    assert pledges.expires_at_s == 100.0 + SLOW.grant_expiry_s
    assert pledges.drop_if_expired(record, pledges.expires_at_s - 0.001) == record
    assert (
        restart_wait_s(pledges.drop_if_expired(record, pledges.expires_at_s)) == FAST.grant_expiry_s
    )


def test_slower_timing_extends_restart_wait_immediately() -> None:
    pledges = RestartWait(KNOWN, 0.0)
    record = pledges.apply_timing(KNOWN, FAST, 100.0)

    longer = pledges.apply_timing(record, Timing(delay_s=5.0), 101.0)

    assert (restart_wait_s(longer), longer.outlast_s) == (Timing(delay_s=5.0).grant_expiry_s, 0.0)
    assert pledges.expires_at_s == float("inf")


def test_eviction_preserves_restart_wait() -> None:
    record = RestartWait(KNOWN, 0.0).apply_timing(KNOWN, FAST, 100.0)

    assert evicted_record(record) == NodeRecord(outlast_s=SLOW.grant_expiry_s)
    assert not is_brand_new(evicted_record(record))
    assert is_brand_new(evicted_record(NodeRecord()))


@given(
    st.lists(
        st.tuples(st.floats(0.1, 20.0), st.sampled_from([0.25, 0.5, 1.0, 2.0]), st.booleans()),
        max_size=20,
    )
)
def test_restart_wait_always_covers_outstanding_grants(
    steps: list[tuple[float, float, bool]],
) -> None:
    """Random timing changes, grants and restarts; the record covers every grant."""
    now, promised_until_s = 0.0, 0.0
    record = NodeRecord(CLUSTER, Term(1))
    pledges = RestartWait(record, now)
    may_promise_s = restart_wait_s(record)
    for later_s, delay_s, restarts in steps:
        now += later_s
        record = pledges.drop_if_expired(record, now)
        if restarts:
            pledges, may_promise_s = RestartWait(record, now), now + restart_wait_s(record)
            assert may_promise_s >= promised_until_s
        record = pledges.apply_timing(record, Timing(delay_s=delay_s), now)
        if now >= may_promise_s:
            promised_until_s = max(promised_until_s, now + record.timing.grant_expiry_s)
        assert now + restart_wait_s(record) >= promised_until_s


# ---- in the agent


def test_running_agent_grants_by_new_timing_and_persists_old_wait() -> None:
    core = member_agent("b")
    assert lease_grant_in([*core.handle(beat("a", "b"), 2.0)]) == TIMING.grant_s

    deliver(core, Welcome(CLUSTER, TERM, incarnation_of("b"), FAST), 3.0)

    assert lease_grant_in([*core.handle(beat("a", "b", 2), 3.0)]) == FAST.grant_s
    assert core.record.outlast_s == TIMING.grant_expiry_s
    core.handle(Tick(), 3.0 + TIMING.grant_expiry_s)
    assert core.record.outlast_s == 0.0


def test_restart_soon_after_timing_change_waits_for_longer_grants() -> None:
    core = member_agent("b")
    deliver(core, Welcome(CLUSTER, TERM, incarnation_of("b"), FAST), 3.0)

    again = agent("b", 2, core.record)
    welcome(again)

    assert again.views.waits_until_s == TIMING.grant_expiry_s


def test_slower_timing_does_not_reopen_finished_restart_wait() -> None:
    core = agent("b", record=NodeRecord(CLUSTER, TERM, timing=TIMING))
    welcome(core)

    deliver(core, Welcome(CLUSTER, TERM, incarnation_of("b"), SLOW), 6.0)

    assert core.views.may_grant(incarnation_of("a"), 6.0)


def test_node_with_lost_state_waits_by_cluster_timing_despite_late_welcome() -> None:
    core = agent("b", 2)

    deliver(core, Welcome(CLUSTER, TERM, incarnation_of("b", 2), SLOW), 8.0)

    assert core.views.waits_until_s == SLOW.grant_expiry_s
    assert not core.views.may_grant(incarnation_of("a"), 8.0)
