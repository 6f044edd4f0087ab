from agent.actions import NodeRecord, Persist, Rejoin, SendHeartbeat, SendToCoordinator, SetLease
from agent.core import AgentCore
from agent.events import HeartbeatReceived, LinkDown, LinkUp, Tick
from protocol.messages import Ping, Pong, ViewAcked, Welcome
from protocol.names import Term, Timing, ViewNumber
from tests.agent.builders import (
    CLUSTER,
    OUTLAST,
    TERM,
    TIMING,
    L,
    agent,
    incarnation_of,
    member,
    view,
    votes,
)
from tests.agent.leader import (
    ABC,
    beat,
    deliver,
    lease_grant_in,
    member_agent,
    propose,
    running,
    sent_messages,
    start,
    welcome,
)

# ---- views and promises


def test_a_view_is_on_disk_before_it_is_acknowledged() -> None:
    core = agent("a")
    welcome(core)

    actions = propose(core, ABC)

    kinds = [type(action) for action in actions]
    assert kinds.index(Persist) < kinds.index(SendToCoordinator)
    assert core.record.view == 1
    assert core.record.votes == votes("abc")


def test_restarted_agent_grants_and_acks_nothing_until_old_grants_expire() -> None:
    record = NodeRecord(CLUSTER, TERM, ViewNumber(1), votes("abc"), TIMING)
    core = agent("a", 2, record)
    welcome(core)
    mine = view(2, member("a", 2), member("b"), member("c"))

    assert sent_messages(propose(core, mine)) == []
    assert core.wake_at() == OUTLAST
    assert sent_messages([*core.handle(Tick(), OUTLAST - 0.001)]) == []
    assert core.handle(beat("b", "a"), OUTLAST - 0.001) == []
    acked = sent_messages([*core.handle(Tick(), OUTLAST)])
    assert acked == [ViewAcked(CLUSTER, TERM, incarnation_of("a", 2), ViewNumber(2))]
    assert lease_grant_in([*core.handle(beat("b", "a"), OUTLAST)]) == L


def test_slower_timing_extends_restart_wait() -> None:
    core = agent("a", record=NodeRecord(CLUSTER, TERM, timing=TIMING))
    core.handle(LinkUp(), 0.0)
    slower = Timing(delay_s=2.0)

    deliver(core, Welcome(CLUSTER, TERM, incarnation_of("a"), slower))
    propose(core, view(2, member("a")))

    assert core.wake_at() == slower.grant_expiry_s


def test_excluded_node_gets_no_grant_and_view_is_acked_after_its_grants_expire() -> None:
    core = member_agent("b")
    assert lease_grant_in([*core.handle(beat("a", "b"), 2.0)]) == L

    bc = view(2, member("b"), member("c"))
    assert sent_messages(propose(core, bc, 3.0)) == []
    assert lease_grant_in([*core.handle(beat("a", "b", 2), 3.5)]) == 0.0
    assert lease_grant_in([*core.handle(beat("c", "b", 2), 3.5)]) == L
    assert sent_messages([*core.handle(Tick(), 2.0 + OUTLAST - 0.001)]) == []
    (acked,) = sent_messages([*core.handle(Tick(), 2.0 + OUTLAST)])
    assert isinstance(acked, ViewAcked)
    assert core.handle(beat("a", "b", 3), 9.0) == [], "it has no place in the view"


def test_a_pending_view_is_acknowledged_only_to_the_leader_who_proposed_it() -> None:
    core = member_agent("b")
    core.handle(beat("a", "b"), 2.0)
    propose(core, view(2, member("b"), member("c")), 3.0)

    core.handle(LinkDown("reset"), 4.0)
    welcome(core, 5.0, Term(8))

    assert sent_messages([*core.handle(Tick(), 60.0)]) == []
    assert core.record.view == 1


def test_an_adopted_view_is_acknowledged_again_under_the_term_that_asks() -> None:
    core = member_agent()
    welcome(core, term=Term(8))

    assert sent_messages(propose(core, ABC, term=Term(8))) == [
        ViewAcked(CLUSTER, Term(8), incarnation_of("a"), ViewNumber(1))
    ]


def test_node_excluded_from_view_drops_lease_and_rejoins() -> None:
    core = running(member_agent())

    stop, _, rejoin = propose(core, view(2, member("b"), member("c")))

    assert stop == SetLease(0.0)
    assert rejoin == Rejoin("View 2 excludes a#1.")
    assert core.handle(Tick(), 9.0) == []
    assert core.wake_at() == float("inf")


def test_node_excluded_from_its_first_view_rejoins() -> None:
    core = agent("d")
    welcome(core)

    actions = propose(core, view(4, member("a"), of="a"))

    assert actions[-1] == Rejoin("View 4 excludes d#1.")


# ---- the lease


def exchange(cores: dict[str, AgentCore], until_s: float) -> dict[str, list[float]]:
    """Exchange heartbeats between `cores` without delay; return the lease ends set."""
    leases: dict[str, list[float]] = {name: [] for name in cores}
    while (now := min(core.wake_at() for core in cores.values())) <= until_s:
        waiting = [(n, action) for n, core in cores.items() for action in core.handle(Tick(), now)]
        while waiting:
            name, action = waiting.pop(0)
            if isinstance(action, SetLease):
                leases[name].append(action.end_s)
            if isinstance(action, SendHeartbeat) and action.message.to in cores:
                to = action.message.to
                received = cores[to].handle(HeartbeatReceived(action.network, action.message), now)
                waiting += [(to, follows) for follows in received]
    return leases


def test_connected_quorum_extends_leases_monotonically() -> None:
    cores = {name: member_agent(name) for name in "ab"}

    leases = exchange(cores, until_s=10.0)

    for ends in leases.values():
        assert ends == sorted(set(ends))
        assert 9.0 + L < ends[-1] <= 10.0 + L


def test_a_node_alone_in_a_cluster_of_three_has_no_lease() -> None:
    assert exchange({"a": member_agent()}, until_s=10.0) == {"a": []}


def test_a_cluster_of_one_renews_its_lease_by_its_own_vote() -> None:
    core = member_agent("a", view(1, member("a"), of="a"))

    (ends,) = exchange({"a": core}, until_s=3.0).values()

    assert ends[-1] == 3.0 + L


def test_routes_come_up_between_nodes_that_exchange_heartbeats() -> None:
    cores = {name: member_agent(name) for name in "ab"}

    exchange(cores, until_s=3.0)

    (pong,) = sent_messages(deliver(cores["a"], Ping(CLUSTER, TERM, 1), 3.0))
    assert isinstance(pong, Pong)
    assert {route.node for route in pong.routes if route.up} == {"b"}
    assert pong.lease_s > L - 1.0


# ---- the grace time


def turn_off_time(core: AgentCore, *, from_s: float, until_s: float = 600.0) -> float | None:
    """Tick without a stall, and return when the incarnation ends."""
    now = from_s
    while now <= until_s:
        if any(isinstance(action, Rejoin) for action in core.handle(Tick(), now)):
            return now
        now += 0.25
    return None


def with_grace(core: AgentCore, grace_s: float) -> AgentCore:
    deliver(core, Welcome(CLUSTER, TERM, core.incarnation, Timing(grace_s=grace_s)), 0.0)
    return core


def test_guests_without_a_lease_are_turned_off_after_one_heartbeat() -> None:
    assert turn_off_time(running(member_agent()), from_s=0.0) == TIMING.delay_s


def test_guests_without_a_lease_are_turned_off_after_the_grace_time() -> None:
    core = running(with_grace(member_agent(), 30.0))

    assert turn_off_time(core, from_s=0.0, until_s=29.9) is None
    stop, _, rejoin = core.handle(Tick(), 30.0)

    assert stop == SetLease(0.0)
    assert rejoin == Rejoin("No quorum for 30 s: turning off all guests.")


def test_the_grace_time_begins_when_the_lease_ends() -> None:
    core = with_grace(member_agent("a", view(1, member("a"), of="a")), 30.0)
    running(core)
    core.handle(Tick(), 4.0)

    assert core.wake_at() < 4.0 + L
    core.handle(LinkDown("reset"), 4.0)
    assert not any(isinstance(act, Rejoin) for act in core.handle(Tick(), 4.0 + L + 29.9))


def test_node_without_guests_does_not_rejoin_when_quorum_is_missing() -> None:
    core = member_agent()

    actions = core.handle(Tick(), 500.0)

    assert not any(isinstance(action, Rejoin) for action in actions)


def test_guest_started_without_lease_gets_full_grace_period() -> None:
    core = with_grace(member_agent(), 30.0)
    core.handle(Tick(), 100.0)

    deliver(core, start(core), 100.0)

    assert turn_off_time(core, from_s=100.0) == 130.0


def test_grace_period_restarts_after_agent_was_frozen() -> None:
    core = running(with_grace(member_agent(), 30.0))

    assert turn_off_time(core, from_s=500.0) == 530.0
