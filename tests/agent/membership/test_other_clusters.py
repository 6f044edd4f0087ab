"""A node that moves between clusters carries over no state that could harm either."""

from hypothesis import given, settings
from hypothesis import strategies as st

from agent.actions import CloseLink, NodeRecord, Rejoin, SetLease
from agent.core import AgentCore
from agent.events import LinkUp, MessageReceived, Tick
from protocol.messages import Evicted, Hello, Welcome
from protocol.names import ClusterId, Term, Timing
from tests.agent.builders import CLUSTER, TERM, TIMING, agent, config, incarnation_of
from tests.agent.leader import (
    ABC,
    beat,
    deliver,
    lease_grant_in,
    member_agent,
    running,
    sent_messages,
)

OTHER = ClusterId("c2")
ANOTHER_TERM = Term(1)


def test_member_joins_other_cluster_only_after_eviction() -> None:
    core = running(member_agent("a", ABC))
    promised = lease_grant_in([*core.handle(beat("b", "a"), 2.0)])
    assert promised == TIMING.grant_s

    core.handle(LinkUp(), 3.0)
    out = deliver(core, Welcome(OTHER, ANOTHER_TERM, incarnation_of("a"), TIMING), 3.0)

    assert any(isinstance(action, CloseLink) for action in out)
    assert not any(isinstance(action, SetLease | Rejoin) for action in out), "its guests run on"
    assert core.record.cluster == CLUSTER

    deliver(core, Evicted(CLUSTER, TERM, incarnation_of("a")), 4.0)
    next_life = agent("a", 2, core.record)
    (hello,) = sent_messages([*next_life.handle(LinkUp(), 0.0)])
    assert isinstance(hello, Hello)
    assert (hello.cluster, hello.highest_term, hello.view, hello.vms) == (None, 0, 0, ())
    deliver(next_life, Welcome(OTHER, ANOTHER_TERM, incarnation_of("a", 2), TIMING), 0.0)
    assert next_life.record.cluster == OTHER, "a term of one cluster says nothing in another"


@settings(max_examples=60, deadline=None)
@given(
    st.lists(
        st.tuples(
            st.sampled_from([CLUSTER, OTHER]),
            st.sampled_from([0.25, 0.5, 1.0, 2.0]),
            st.floats(0.1, 20.0),
        ),
        min_size=2,
        max_size=8,
    )
)
def test_node_changing_clusters_grants_nothing_until_earlier_grants_expire(
    stays: list[tuple[ClusterId, float, float]],
) -> None:
    """The node joins each cluster, uses its timing for a while and is then evicted."""
    now, promised_until_s, record = 0.0, 0.0, NodeRecord()
    for number, (cluster, delay_s, stays_s) in enumerate(stays, start=1):
        core = AgentCore(config("a"), record, incarnation_of("a", number), now)
        timing = Timing(delay_s=delay_s)
        core.handle(
            MessageReceived(Welcome(cluster, TERM, incarnation_of("a", number), timing)), now
        )
        may_promise_s = core.views.waits_until_s
        assert may_promise_s >= promised_until_s

        now += stays_s
        core.handle(Tick(), now)
        if now >= may_promise_s:
            promised_until_s = now + timing.grant_expiry_s
        core.handle(MessageReceived(Evicted(cluster, TERM, incarnation_of("a", number))), now)
        record = core.record
        assert record.cluster is None
