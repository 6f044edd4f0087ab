from agent.actions import CloseLink, Log, NodeRecord, Persist, ReadWitness, Rejoin, SetLease
from agent.events import LinkUp, Tick
from agent.membership.authority import leader_timeout_s
from protocol.messages import Arbitrate, Evicted, Hello, Ping, ViewAcked, Welcome
from protocol.names import ClusterId, Term, Timing, ViewNumber, VoteConfig, Witness, WitnessKind
from tests.agent.builders import (
    CLUSTER,
    OUTLAST,
    TERM,
    TIMING,
    agent,
    incarnation_of,
    member,
    view,
    votes,
)
from tests.agent.leader import ABC, deliver, member_agent, propose, running, sent_messages, welcome

SILENCE = leader_timeout_s(TIMING)
WITNESS = VoteConfig(3, (), witness=Witness("w", WitnessKind.SHARE, "/w"), witness_votes=1)

# ---- a leader that says nothing


def test_leader_timeout_closes_link() -> None:
    core = agent("a")
    welcome(core, 10.0)
    deliver(core, Ping(CLUSTER, TERM, 1), 12.0)

    assert core.wake_at() == 12.0 + SILENCE
    note, close = core.handle(Tick(), 12.0 + SILENCE)
    assert isinstance(note, Log)
    assert close == CloseLink("No message from the leader of term 7 for 6 s.")
    assert [*core.handle(Tick(), 90.0)] == [], "once for each link"


def test_leader_timeout_restarts_after_agent_was_frozen() -> None:
    core = agent("a")
    welcome(core, 10.0)

    assert core.handle(Tick(), 40.0) == []
    deliver(core, Ping(CLUSTER, TERM, 1), 40.0)
    assert core.wake_at() == 40.0 + SILENCE


def test_no_leader_timeout_before_welcome() -> None:
    core = agent("a")
    core.handle(LinkUp(), 0.0)

    assert core.wake_at() == float("inf")
    assert core.handle(Tick(), 90.0) == []


# ---- the same leader again


def test_repeated_welcome_updates_timing_and_keeps_view() -> None:
    core = member_agent("b")
    propose(core, view(2, member("b"), member("c")), 1.0)
    slower = Timing(delay_s=2.0)

    (kept,) = deliver(core, Welcome(CLUSTER, TERM, incarnation_of("b"), slower), 1.0)

    assert isinstance(kept, Persist)
    assert kept.record.timing == slower
    assert core.views.adopted is not None
    assert core.views.adopted.number == 2, "nothing was dropped"


def test_a_pending_view_outlives_a_repeated_welcome() -> None:
    core = agent("a", 2, NodeRecord(CLUSTER, TERM, ViewNumber(1), votes("abc"), TIMING))
    welcome(core)
    propose(core, view(2, member("a", 2), member("b"), member("c")))

    deliver(core, Welcome(CLUSTER, TERM, incarnation_of("a", 2), TIMING), 1.0)

    (acked,) = sent_messages([*core.handle(Tick(), OUTLAST)])
    assert isinstance(acked, ViewAcked)


# ---- words for who was not welcomed


def arbitrate(cluster: ClusterId = CLUSTER, number: int = 1) -> Arbitrate:
    return Arbitrate(cluster, TERM, incarnation_of("a", number), WITNESS)


def test_unclustered_node_arbitrates_for_witness_without_joining() -> None:
    core = agent("a")
    core.handle(LinkUp(), 0.0)

    deliver(core, arbitrate(), 1.0)

    (looks,) = core.handle(Tick(), 1.0)
    assert isinstance(looks, ReadWitness)
    assert core.record == NodeRecord()


def test_arbitrate_from_other_cluster_or_stale_term_closes_link() -> None:
    core = agent("a", record=NodeRecord(CLUSTER, Term(8)))
    core.handle(LinkUp(), 0.0)

    for wrong in (arbitrate(ClusterId("c2")), arbitrate()):
        _, close = deliver(core, wrong)
        assert isinstance(close, CloseLink)
    assert core.wake_at() == float("inf")


def test_arbitrate_for_other_incarnation_is_ignored() -> None:
    core = agent("a")
    core.handle(LinkUp(), 0.0)

    (note,) = deliver(core, arbitrate(number=2))

    assert isinstance(note, Log)
    assert core.wake_at() == float("inf")


def evicted(core_life: int = 1, term: Term = TERM) -> Evicted:
    return Evicted(CLUSTER, term, incarnation_of("a", core_life))


def test_an_evicted_node_forgets_its_cluster_and_ends_its_guests() -> None:
    core = running(member_agent("a", ABC))

    kept, lease, note, rejoin = deliver(core, evicted(), 3.0)

    assert kept == Persist(NodeRecord(outlast_s=OUTLAST))
    assert lease == SetLease(0.0)
    assert isinstance(note, Log)
    assert rejoin == Rejoin("Node a was evicted from cluster c1.")


def test_incarnation_after_eviction_waits_for_earlier_grants_to_expire() -> None:
    core = agent("a", 2, NodeRecord(outlast_s=OUTLAST))
    (hello,) = sent_messages([*core.handle(LinkUp(), 0.0)])
    assert isinstance(hello, Hello)
    assert hello.cluster is None
    welcome(core)

    assert sent_messages(propose(core, view(1, member("a", 2), of="a"))) == []
    assert sent_messages([*core.handle(Tick(), OUTLAST - 0.001)]) == []
    (acked,) = sent_messages([*core.handle(Tick(), OUTLAST)])
    assert isinstance(acked, ViewAcked)


def test_evicted_node_clears_record_after_grants_expire() -> None:
    core = agent("a", 2, NodeRecord(outlast_s=OUTLAST))

    assert core.wake_at() == OUTLAST
    assert core.handle(Tick(), OUTLAST) == [Persist(NodeRecord())]


def test_eviction_with_stale_term_or_other_incarnation_is_ignored() -> None:
    core = member_agent("a", ABC)

    (note,) = deliver(core, evicted(core_life=2))
    assert isinstance(note, Log)
    _, close = deliver(core, evicted(term=Term(6)))
    assert isinstance(close, CloseLink)
    assert core.record.cluster == CLUSTER
