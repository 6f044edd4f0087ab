"""Vote assignment by quorum mode, node weight and personality, and refused changes."""

from dataclasses import replace

import pytest

from coordinator.eventlog import entries
from coordinator.membership.forming import FormCluster, JoinNode
from coordinator.properties import SetProperty
from coordinator.quorum.assignment import assign_votes, check_quorum_without, default_mode
from coordinator.quorum.reconfigure import SetQuorum, SetWeight
from coordinator.requests import Accepted, Declined, Request
from protocol.names import NodeName, QuorumMode, Witness, WitnessKind
from protocol.windows.personalities import Personality
from tests.coordinator.builders import TIMING, A, B, C
from tests.coordinator.driver import World, formed
from tests.support.coordinator.quorum_assignment import (
    DISK,
    DISK_ONLY,
    NODES,
    NODES_DISK,
    NODES_SHARE,
    SHARE,
    lab,
    votes,
)

D = NodeName("d")


def refusal_of(world: World, body: Request) -> Declined:
    answer = world.ask(body)
    assert isinstance(answer, Declined), answer
    return answer


# ---- how they are dealt


@pytest.mark.parametrize(
    ("nodes", "witness", "mode"),
    [
        (1, None, NODES),
        (3, WitnessKind.DISK, NODES),
        (5, WitnessKind.SHARE, NODES),
        (2, WitnessKind.DISK, NODES_DISK),
        (4, WitnessKind.SHARE, NODES_SHARE),
        (4, None, NODES),
    ],
)
def test_the_mode_follows_the_number_of_nodes_and_the_witness(
    nodes: int, witness: WitnessKind | None, mode: QuorumMode
) -> None:
    assert default_mode(nodes, witness) is mode


def test_static_votes_equal_node_weights() -> None:
    config = assign_votes(7, NODES_DISK, DISK, {B: 0, A: 1})

    assert (config.index, config.votes) == (7, ((A, 1), (B, 0)))
    assert (config.witness_votes, config.total, config.needed) == (1, 2, 2)


def test_disk_only_mode_gives_nodes_no_votes() -> None:
    config = assign_votes(1, DISK_ONLY, DISK, {A: 1, B: 1})

    assert (config.votes, config.total, config.needed) == (((A, 0), (B, 0)), 1, 1)


def test_dynamic_votes_keep_the_sum_odd() -> None:
    weights = {A: 1, B: 1, C: 1, D: 1}

    assert assign_votes(1, NODES_DISK, DISK, weights, {A, B, C, D}).total == 5
    assert assign_votes(1, NODES_DISK, DISK, weights, {A, B, C}).total == 3
    assert assign_votes(1, NODES_DISK, DISK, weights, {A, B, C}).witness_votes == 0
    alone = assign_votes(1, NODES, None, weights, {A, B}, tie_breaker=B)
    assert (dict(alone.votes), alone.needed) == ({A: 1, B: 0, C: 0, D: 0}, 1)


def test_2012_gives_votes_to_live_nodes_and_allows_even_total() -> None:
    weights = {A: 1, B: 1, C: 1, D: 1}

    with_disk = assign_votes(1, NODES_DISK, DISK, weights, {A, B, C}, keeps_odd=False)
    assert (with_disk.total, with_disk.witness_votes) == (4, 1)
    pair = assign_votes(1, NODES, None, weights, {A, B}, tie_breaker=B, keeps_odd=False)
    assert (dict(pair.votes), pair.needed) == ({A: 1, B: 1, C: 0, D: 0}, 2)


# ---- forming and joining


def test_default_quorum_mode_depends_on_node_count_and_witness() -> None:
    assert lab("ab", witness=DISK).row("view")["votes"]["mode"] == "NodeAndDiskMajority"
    assert lab("ab", witness=SHARE).row("view")["votes"]["mode"] == "NodeAndFileShareMajority"
    odd = lab("abc", witness=DISK).row("view")["votes"]
    assert (odd["mode"], odd["witness"]) == ("NodeMajority", None)


def test_even_node_count_without_witness_logs_warning() -> None:
    assert entries.witness_recommended(2).id in formed("ab").events()
    assert entries.witness_recommended(2).id not in formed("abc").events()


def test_node_ids_are_assigned_in_join_order() -> None:
    world = formed("abc")
    world.add(D)
    world.connect("d")
    world.make_all_reachable()
    world.ask(JoinNode(D))

    assert [world.row(f"node/{name}")["id"] for name in "abcd"] == [1, 2, 3, 4]


def test_forming_with_mismatched_mode_and_witness_is_refused() -> None:
    world = World("ab")
    world.begin()
    world.connect()
    for mode, witness in (
        (NODES_DISK, None),
        (NODES_SHARE, None),
        (DISK_ONLY, None),
        (NODES, DISK),
        (NODES_DISK, SHARE),
        (NODES_SHARE, DISK),
        (DISK_ONLY, SHARE),
    ):
        answer = refusal_of(world, FormCluster("test", (A, B), TIMING, mode, witness))
        assert (answer.status, answer.code) == (422, "bad-witness"), (mode, witness)


@pytest.mark.parametrize(
    "path",
    [
        "/srv/ClusterStorage/Volume1/witness",
        "C:\\ClusterStorage\\Volume1",
        "\\\\a\\share",
        "//B.example.com/share",
        "relative/witness",
        "/srv/../node/a",
        "",
    ],
)
def test_a_witness_on_a_volume_or_on_a_node_is_refused(path: str) -> None:
    world = formed("ab")
    answer = refusal_of(world, SetQuorum(NODES_SHARE, Witness("w", WitnessKind.SHARE, path)))

    assert (answer.status, answer.code) == (422, "bad-witness")
    assert 1559 in world.events()
    assert world.row("view")["votes"]["index"] == 1


def test_unc_witness_is_refused_with_the_remedy() -> None:
    answer = refusal_of(formed("ab"), SetQuorum(NODES_SHARE, replace(SHARE, path=r"\\files\w")))

    assert answer.code == "bad-witness"
    assert "Set-ClusterQuorum" in answer.message
    assert answer.is_lab_limit


def test_a_witness_at_a_nodes_address_is_refused() -> None:
    world = formed("ab")
    address = dict(world["a"].hello().endpoint.addresses)[
        next(iter(dict(world["a"].hello().endpoint.addresses)))
    ]
    answer = refusal_of(world, SetQuorum(NODES_SHARE, replace(SHARE, path=f"//{address}/w")))

    assert "on node a" in answer.message


# ---- changing them


def test_the_mode_changes_while_the_cluster_runs() -> None:
    world = lab("abcd")
    done = world.ask(SetQuorum(NODES_DISK, DISK))

    assert done == Accepted(
        {"mode": "NodeAndDiskMajority", "witness": "Disk 1", "votes": 5, "needed": 3}
    )
    assert world.row("view")["votes"]["index"] == 2
    world.after(8)
    assert world["a"].holds, "the leader has asked the first one to take it"
    assert entries.witness_acquired("", A).id in world.events()
    assert isinstance(world.ask(SetQuorum(NODES, None)), Accepted)
    assert world.row("view")["votes"]["witness_votes"] == 0


def test_unchanged_quorum_setting_is_accepted_without_new_view() -> None:
    world = lab("abc")
    number = world.row("view")["number"]

    assert isinstance(world.ask(SetQuorum(NODES, None)), Accepted)
    assert isinstance(world.ask(SetWeight(A, 1)), Accepted)
    assert world.row("view")["number"] == number


def test_vote_change_is_refused_during_quiet_period() -> None:
    world = lab("abcd")
    assert isinstance(world.ask(SetQuorum(NODES_DISK, DISK)), Accepted)

    assert refusal_of(world, SetQuorum(NODES, None)).code == "view-pending"
    assert "membership" in refusal_of(world, SetQuorum(NODES, None)).waits_for
    world.after(TIMING.grant_expiry_s + 1)
    assert isinstance(world.ask(SetQuorum(NODES, None)), Accepted)


def test_disk_only_mode_requires_witness_disk_to_be_held_first() -> None:
    world = lab("abc")
    refusal = refusal_of(world, SetQuorum(DISK_ONLY, DISK))
    assert "NodeAndDiskMajority" in refusal.message
    assert refusal.is_lab_limit
    assert isinstance(world.ask(SetQuorum(NODES_DISK, DISK)), Accepted)
    world.after(8)

    assert isinstance(world.ask(SetQuorum(DISK_ONLY, DISK)), Accepted)
    world.after(8)
    assert votes(world) == {"a": 0, "b": 0, "c": 0}
    assert world.core.leads
    world.die("b", "c")
    world.after(20)
    assert world.core.leads, "one node with the disk is enough"
    assert [m["node"] for m in world.row("view")["members"]] == ["a"]


def test_new_witness_does_not_count_towards_its_own_vote_change() -> None:
    world = lab("abcd")
    world.die("d")
    world.after(15)
    world["c"].acks = False
    world.disconnect("c")
    answer = refusal_of(world, SetQuorum(NODES_DISK, DISK))

    assert (answer.status, answer.code) == (409, "quorum-would-be-lost")
    assert "5954" in answer.message


def test_node_weight_can_be_set_to_zero_and_back() -> None:
    world = lab("abc")

    done = world.ask(SetWeight(C, 0))
    assert done == Accepted({"node": "c", "weight": 0, "votes": 0})
    assert votes(world) == {"a": 1, "b": 1, "c": 0}
    assert world.row("node/c")["weight"] == 0
    assert [m["node"] for m in world.row("view")["members"]] == ["a", "b", "c"]
    world.after(8)
    assert isinstance(world.ask(SetWeight(C, 1)), Accepted)
    assert votes(world) == {"a": 1, "b": 1, "c": 1}


def test_invalid_or_quorum_losing_weight_change_is_refused() -> None:
    world = lab("abc")
    assert refusal_of(world, SetWeight(NodeName("x"), 0)).code == "unknown-node"
    assert refusal_of(world, SetWeight(A, 2)).status == 422
    world.die("c")
    world.after(15)
    answer = refusal_of(world, SetWeight(A, 0))
    assert answer.code == "quorum-would-be-lost", "b would be one of two"
    assert "5954" in answer.message

    only = lab("ab", DISK_ONLY, DISK)
    assert refusal_of(only, SetWeight(A, 0)).code == "disk-only"


# ---- what would lose the quorum


def test_stop_or_eviction_that_would_lose_quorum_is_refused() -> None:
    world = lab("abc")
    state = world.core._context.state
    assert check_quorum_without(state, C) is None
    assert check_quorum_without(state, C, evict=True) is None
    world.die("c")
    world.after(15)

    assert check_quorum_without(state, C) is None, "it has gone already"
    assert check_quorum_without(state, C, evict=True) is None
    stopped = check_quorum_without(state, B)
    assert stopped is not None
    assert stopped.code == "quorum-would-be-lost"
    evicted = check_quorum_without(state, B, evict=True)
    assert evicted is not None
    assert "5939" in evicted.message
    assert "weight" not in evicted.message, "it would not be let go then, either"


def test_one_of_two_nodes_can_be_evicted_once_its_weight_is_zero() -> None:
    world = lab("ab")
    state = world.core._context.state
    refusal = check_quorum_without(state, B, evict=True)
    assert refusal is not None
    assert "weight to 0" in refusal.message
    assert isinstance(world.ask(SetWeight(B, 0)), Accepted)
    world.after(8)

    assert check_quorum_without(state, B, evict=True) is None
    assert check_quorum_without(state, B) is None


def test_disk_votes_for_leaving_disk_only_mode() -> None:
    world = lab("abc", NODES_DISK, DISK)
    assert isinstance(world.ask(SetQuorum(DISK_ONLY, DISK)), Accepted)
    world.after(8)

    world.ask_later(SetQuorum(NODES, None))
    world.after(8)

    assert world.row("view")["held_view"]["votes"]["mode"] == NODES.value


def test_disk_only_with_a_witness_without_a_vote_names_a_remedy_that_works() -> None:
    world = lab("abc", NODES_DISK, DISK, Personality.R2012)
    refusal = refusal_of(world, SetQuorum(DISK_ONLY, DISK))
    assert "DynamicQuorum to 0" in refusal.message
    assert refusal.is_lab_limit

    world.ask(SetProperty("DynamicQuorum", 0))
    world.after(8)
    world.ask(SetQuorum(DISK_ONLY, DISK))
    world.after(8)

    assert world.row("view")["votes"]["mode"] == DISK_ONLY.value


def test_held_witness_allows_stopping_one_of_two_nodes_but_not_both() -> None:
    world = lab("ab", NODES_DISK, DISK)
    state = world.core._context.state
    assert check_quorum_without(state, A) is None
    assert check_quorum_without(state, B) is None
    world.die("b")
    world.after(15)

    assert check_quorum_without(state, A) is not None
