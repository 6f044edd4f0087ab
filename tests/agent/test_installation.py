"""How a node is set up: it keeps that itself, whoever leads and whatever becomes of it."""

import pytest

from agent import events
from agent.actions import NodeRecord, Persist
from agent.membership.restart_wait import forgotten
from protocol.installation import READY, Installation, Management
from protocol.messages import ChangeInstallation, Hello, InstallationChanged
from protocol.names import ClusterId, Term
from tests.agent.ground import CLUSTER, TERM, agent, life
from tests.agent.leader import living, said, told

NONE = ClusterId("")
OFF = ((Management.MMC, False),)


def change(cluster: ClusterId = NONE, clustering: bool | None = False) -> ChangeInstallation:
    return ChangeInstallation(cluster, TERM, life("a"), 4, clustering, OFF)


def test_a_node_of_no_cluster_has_it_on_disk_before_it_says_so() -> None:
    core = agent("a")
    core.handle(events.LinkUp(), 0.0)
    wanted = READY.changed(False, dict(OFF))

    persist, tell = told(core, change())

    assert persist == Persist(NodeRecord(installation=wanted))
    assert said([tell]) == [InstallationChanged(NONE, TERM, life("a"), 4, wanted)]


def test_what_is_so_already_is_not_written_again() -> None:
    core = agent("a")
    core.handle(events.LinkUp(), 0.0)
    told(core, change())

    assert [type(answer) for answer in said(told(core, change()))] == [InstallationChanged]
    assert not any(isinstance(action, Persist) for action in told(core, change()))


def test_its_next_life_says_how_it_was_set_up() -> None:
    bare = Installation(clustering=False, managed_by=())
    core = agent("a", 2, NodeRecord(installation=bare))

    (hello,) = said([*core.handle(events.LinkUp(), 0.0)])

    assert isinstance(hello, Hello)
    assert hello.installation == bare


def test_a_member_keeps_the_feature_whoever_orders_otherwise() -> None:
    core = living("a")

    (answer,) = said(told(core, change(CLUSTER)))

    assert isinstance(answer, InstallationChanged)
    assert answer.installation == READY.changed(None, dict(OFF))


@pytest.mark.parametrize(
    "wrong", [change(ClusterId("c2")), ChangeInstallation(CLUSTER, Term(1), life("a"), 4, False)]
)
def test_a_member_is_set_up_by_its_leader_alone(wrong: ChangeInstallation) -> None:
    core = living("a")
    before = core.record

    assert said(told(core, wrong)) == []
    assert core.record == before


def test_who_is_evicted_stays_set_up() -> None:
    bare = Installation(managed_by=())

    assert forgotten(NodeRecord(CLUSTER, TERM, installation=bare)).installation == bare
