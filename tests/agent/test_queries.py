"""What a node makes of questions that change nothing: whose it hears, and what it keeps out."""

from dataclasses import replace

import pytest

from agent import events, queries
from agent.actions import CloseLink, NodeRecord, Note
from agent.core import AgentCore
from agent.storage.events import DisksSeen, SeenDisk
from agent.validation.actions import TakeMeasure
from protocol.disks import (
    NO_EPOCH,
    NO_KEY,
    DiskContent,
    DiskId,
    DiskName,
    DiskRole,
    DiskUse,
    witness_path,
)
from protocol.messages import Measure, UseDisks
from protocol.messages.validations import Deed, DiskSaid, LookAround, Surroundings, Trial
from protocol.names import ClusterId, Term, VoteConfig, Witness, WitnessKind
from tests.agent.ground import CLUSTER, TERM, agent, life
from tests.agent.leader import living, said, told

NONE = ClusterId("")
ONE, TWO = DiskId("6001"), DiskId("6002")


def order(cluster: ClusterId = CLUSTER, term: Term = TERM, number: int = 1) -> Measure:
    return Measure(cluster, term, life("a", number), 7, LookAround())


def taken(core: AgentCore, asked: Measure) -> TakeMeasure:
    (action,) = told(core, asked)
    assert isinstance(action, TakeMeasure)
    return action


def seen(disk: DiskId) -> SeenDisk:
    return SeenDisk(disk, 2**26, 512, "", 1, 1, DiskContent.BLANK, "", NO_EPOCH, NO_KEY, 0)


def test_a_node_of_no_cluster_measures_for_who_asks_and_belongs_to_none() -> None:
    core = agent("a")
    core.handle(events.LinkUp(), 0.0)

    action = taken(core, order(NONE))

    answer = queries.answer(action.order, Surroundings(()))
    assert said([*core.handle(events.Answered(answer), 1.0)]) == [answer]
    assert answer.request == 7
    assert core.record == NodeRecord()


@pytest.mark.parametrize("wrong", [order(ClusterId("c2")), order(term=Term(1))])
def test_a_member_measures_for_its_leader_alone(wrong: Measure) -> None:
    core = living("a")

    answers = told(core, wrong)

    assert any(isinstance(action, CloseLink) for action in answers)
    assert isinstance(taken(living("a"), order()), TakeMeasure)


def test_what_another_life_was_asked_is_not_measured() -> None:
    (note,) = told(living("a"), order(number=2))

    assert isinstance(note, Note)


def test_a_disk_of_the_cluster_is_kept_out_of_every_trial() -> None:
    core = living("a")
    core.handle(DisksSeen((seen(ONE), seen(TWO))), 1.0)
    use = DiskUse(ONE, DiskName("Cluster Disk 1"), DiskRole.AVAILABLE)
    told(core, UseDisks(CLUSTER, TERM, life("a"), (use,)))

    action = taken(core, order())

    assert {one.disk for one in action.seen} == {ONE, TWO}
    kept_out = queries.refused(action, Trial(ONE, Deed.RESERVE))
    assert kept_out is not None
    assert (kept_out.said, kept_out.reason) == (DiskSaid.FAILED, queries.IN_USE)
    assert queries.refused(action, Trial(TWO, Deed.RESERVE)) is None


def test_the_disk_of_the_witness_is_kept_out_as_well() -> None:
    core = living("a")
    witness = Witness("w", WitnessKind.DISK, witness_path(TWO))
    core.record = replace(core.record, votes=VoteConfig(1, (), witness=witness))

    assert taken(core, order()).used == {TWO}
