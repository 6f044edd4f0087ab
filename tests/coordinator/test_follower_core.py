"""A follower's status of the cluster, and how it redirects requests to the leader."""

from coordinator.follower_core import MIRRORED_PREFIXES, FollowerCore
from coordinator.leadership.candidacy import Candidate
from coordinator.requests import Declined
from coordinator.store.database import export_rows
from coordinator.store.interface import Row
from protocol.error_codes import ErrorCode
from protocol.names import QuorumMode
from tests import administration_scenarios
from tests.coordinator.builders import config
from tests.coordinator.driver import World, another, formed, with_vm

LEADER = Candidate("c1", "http://127.0.0.1:1")


def rows_of(world: World) -> tuple[Row, ...]:
    return tuple(
        row for prefix in MIRRORED_PREFIXES for row in world.store.range(prefix, limit=10_000)
    )


def leader_of(world: World) -> Candidate:
    return Candidate(str(world.row("term")["leader"]), LEADER.api)


def following(world: World) -> FollowerCore:
    follower = FollowerCore(config("c2"))
    follower.reset(rows_of(world))
    follower.set_election_holder(leader_of(world))
    return follower


def test_a_follower_shows_the_nodes_groups_and_vms_that_the_leader_does() -> None:
    world = with_vm(formed())
    there, here = world.core.snapshot(), following(world).snapshot(world.now)

    for key in ("cluster", "cluster_id", "term", "groups"):
        assert here.status[key] == there.status[key], key
    assert [node["state"] for node in here.nodes] == ["Up", "Up", "Up"]
    assert [(vm["name"], vm["state"], vm["node"]) for vm in here.vms] == [("sql01", "Online", "a")]
    assert here.view == there.view
    assert here.status["networks"] == [
        {**network, "state": "Unknown"} for network in there.status["networks"]
    ]


def test_a_follower_vouches_for_nothing_while_there_is_no_leader() -> None:
    world = with_vm(formed())
    follower = following(world)
    healthy = follower.snapshot(world.now).status

    follower.set_election_holder(None)
    status = follower.snapshot(world.now).status

    assert {row["state"] for row in (*status["nodes"], *status["groups"])} == {"Unknown"}
    assert status["quorum"]["present"] == 0
    assert not status["quorum"]["has_quorum"]
    assert not status["quorum"]["known"]
    follower.set_election_holder(leader_of(world))
    assert follower.snapshot(world.now).status == healthy


def test_follower_names_leader_and_its_api() -> None:
    world = formed()
    follower, leader = following(world), leader_of(world)

    seen = follower.snapshot(world.now)

    assert not seen.leads
    assert (seen.status["leader"], seen.status["leader_api"]) == (leader.name, leader.api)
    assert leader.name in seen.waiting
    assert leader.api in seen.waiting
    assert follower.refusal() == Declined(ErrorCode.NOT_LEADER, seen.waiting)
    assert follower.rejection_reason() == f"The leader is {leader.name}."


def test_follower_reports_no_leader_unless_election_and_term_agree() -> None:
    world = formed()
    follower = following(world)
    for holder in (None, Candidate("c7", "http://elsewhere")):
        follower.set_election_holder(holder)
        seen = follower.snapshot(world.now)
        assert seen.status["leader"] is None
        assert follower.refusal().status == 503
        assert "no leader" in seen.waiting


def test_follower_applies_new_changes_and_ignores_stale_ones() -> None:
    world = with_vm(formed())
    follower = following(world)
    row = world.store.get("vm/sql01")

    follower.apply_row(Row(row.key, None, row.revision + 5))
    assert follower.snapshot(world.now).vms == ()
    follower.apply_row(row)
    assert follower.snapshot(world.now).vms == (), "an older change told again"


def test_follower_of_empty_store_reports_no_cluster() -> None:
    follower = FollowerCore(config("c2"))
    seen = follower.snapshot(1.0)
    assert seen.status["cluster"] is None
    assert seen.nodes == ()
    assert seen.waiting


def test_a_follower_counts_the_witness_if_the_leaders_quorum_depends_on_it() -> None:
    cluster = administration_scenarios.lab(2, QuorumMode.NODE_AND_DISK)
    cluster.machines["node2"].kill()
    cluster.run(30)
    follower = FollowerCore(config("c2"))
    rows = export_rows(cluster.core.state.cache)
    follower.reset(tuple(Row(key, value, 2) for key, value in rows.items()))
    follower.apply_row(Row("term", {"term": 1, "leader": "c1"}, 1))
    follower.set_election_holder(LEADER)

    quorum = follower.snapshot(1.0).quorum

    assert [node["state"] for node in quorum["nodes"]] == ["Up", "Down"]
    assert quorum["present"] == 2
    assert quorum["has_quorum"]


def test_nobody_is_called_up_or_down_while_the_nodes_look_for_a_new_coordinator() -> None:
    elected = another(formed(), "c3")
    elected.begin()

    mirrored = following(elected).snapshot(elected.now).status
    assert mirrored["leader_api"] == LEADER.api  # a request to force quorum must go there
    for status in (mirrored, elected.core.snapshot().status):
        assert status["leader"] is None
        assert not status["quorum"]["known"]
        assert {node["state"] for node in status["nodes"]} == {"Unknown"}

    elected.after(30)
    assert {node["state"] for node in elected.core.snapshot().nodes} == {"Down"}
