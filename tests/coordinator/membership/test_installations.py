"""Node installation settings, and nodes that lack the failover clustering feature."""

import pytest

from coordinator.membership.evicting import EvictNode
from coordinator.membership.forming import FormCluster, JoinNode
from coordinator.membership.installations import (
    CHANGE_TIMEOUT_S,
    SetInstallation,
    ineligible_reason,
)
from coordinator.requests import Accepted, Declined, Request, Unknown
from protocol.installation import DEFAULT_INSTALLATION, Edition, Installation, Management
from protocol.names import NodeName
from tests.coordinator.builders import TIMING
from tests.coordinator.driver import World, formed

A, D = NodeName("a"), NodeName("d")
BARE = Installation(clustering=False, managed_by=())


def with_bare(installation: Installation = BARE) -> World:
    """Return a cluster of a, b and c, and a connected node d with `installation`."""
    world = formed()
    world.add(D).installation = installation
    world.make_all_reachable()
    world.connect("d")
    return world


def refusal(world: World, body: Request) -> tuple[str, str]:
    answer = world.ask(body)
    assert isinstance(answer, Declined)
    return answer.code, answer.message


def test_join_is_refused_until_clustering_feature_is_installed() -> None:
    world = with_bare()

    code, message = refusal(world, JoinNode(D))
    assert code == "feature-missing"
    assert "hvlab sconfig d, entry 11" in message

    assert world.ask(SetInstallation(D, clustering=True)) == Accepted({"node": "d"})
    assert isinstance(world.ask(JoinNode(D)), Accepted)
    assert 9004 in world.events()


def test_forming_is_refused_until_clustering_feature_is_installed() -> None:
    world = World("ab")
    world["b"].installation = BARE
    world.make_all_reachable()
    world.begin()
    world.connect()

    code, message = refusal(world, FormCluster("lab", (A, NodeName("b")), TIMING))

    assert code == "feature-missing"
    assert "node b" in message
    assert world.ask(SetInstallation(NodeName("b"), clustering=True)) == Accepted({"node": "b"})
    assert isinstance(world.ask(FormCluster("lab", (A, NodeName("b")), TIMING)), Accepted)


def test_join_is_refused_while_feature_removal_is_pending() -> None:
    """The node would receive the join after the order to remove the feature."""
    world = with_bare(DEFAULT_INSTALLATION)
    world[D].answers = False

    assert world.ask(SetInstallation(D, clustering=False)) is None
    assert refusal(world, JoinNode(D))[0] == "feature-missing"


def test_a_member_keeps_the_feature_until_it_is_evicted() -> None:
    world = formed()

    assert refusal(world, SetInstallation(A, clustering=False))[0] == "node-in-cluster"
    assert world.ask(SetInstallation(A, management=((Management.MMC, False),))) == Accepted(
        {"node": "a"}
    )
    assert world["a"].installation == DEFAULT_INSTALLATION.with_changes(
        None, {Management.MMC: False}
    )

    world.ask(EvictNode(A))
    world.connect("a")
    assert world.ask(SetInstallation(A, clustering=False)) == Accepted({"node": "a"})


def test_standard_edition_cannot_install_clustering() -> None:
    world = with_bare(Installation(Edition.STANDARD_CORE, clustering=False))

    code, message = refusal(world, SetInstallation(D, clustering=True))

    assert code == "no-such-feature"
    assert "Windows Server 2008 R2 Standard (Server Core)" in message
    assert refusal(world, JoinNode(D)) == (
        "feature-missing",
        ineligible_reason(D, world[D].installation),
    )


def test_installation_change_on_unconnected_node_is_refused() -> None:
    assert refusal(formed(), SetInstallation(D, clustering=True))[0] == "node-unreachable"


@pytest.mark.parametrize("how", ["silent", "gone"])
def test_unanswered_installation_change_returns_unknown_outcome(how: str) -> None:
    world = with_bare()
    world[D].answers = False
    wanted = SetInstallation(D, clustering=True)
    assert world.ask(wanted) is None
    asked = max(world.answers) + 1

    if how == "gone":
        world.disconnect("d")
    world.after(1.5 if how == "gone" else CHANGE_TIMEOUT_S + 1.5)

    assert isinstance(world.answers[asked], Unknown)


def test_installation_change_sent_to_earlier_incarnation_does_not_count() -> None:
    world = with_bare()
    world[D].answers = False
    world.ask(SetInstallation(D, clustering=True))
    before = world[D].incarnation

    world[D].restart()
    world[D].installation = BARE
    world.connect("d")

    assert world[D].incarnation != before
    assert refusal(world, JoinNode(D))[0] == "feature-missing"
