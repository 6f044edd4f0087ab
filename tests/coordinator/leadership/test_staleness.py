"""A store restored from a backup never reissues a number that a node still knows."""

import copy

from coordinator.eventlog import entries
from coordinator.migration.migrate_request import MigrateVm
from coordinator.quorum.force import ForceQuorum
from coordinator.quorum.reconfigure import SetWeight
from coordinator.requests import Accepted, Declined
from coordinator.vms.lifecycle import StartVm
from lab.verify.simulation.store import MemoryStore
from protocol.names import Verify, ViewNumber, VmName
from tests.coordinator.builders import MOVE, SQL, TIMING, A, B, C
from tests.coordinator.driver import World, another, formed, with_vm
from tests.support.coordinator.quorum_assignment import NODES_SHARE, SHARE, lab


def restored_in_mid_migration() -> World:
    """The backup is from before the attempt that b still has memory reserved for."""
    world = with_vm(formed(b={"reserves": False}))
    backup = copy.deepcopy(world.store)
    assert world.ask(MOVE) == Accepted({"attempt": 1})
    world.store = backup
    second = another(world)
    second.begin()
    second.connect()
    second.after(1.0)
    assert second.core.leads
    return second


def test_new_attempt_id_exceeds_ids_reported_by_nodes() -> None:
    world = restored_in_mid_migration()

    assert world.ask(MigrateVm(SQL, C, "2008r2", Verify.OFF)) == Accepted({"attempt": 2})


def test_refused_attempt_id_exceeds_ids_reported_by_nodes() -> None:
    world = restored_in_mid_migration()

    world.ask(MigrateVm(SQL, C, "no such policy", Verify.OFF))

    assert world.attempt(2)["outcome"] == "refused"


def put_back(world: World, store: MemoryStore, *names: str) -> World:
    """A coordinator on the backup, and the agents as they are."""
    world.store = store
    second = another(world)
    second.make_all_reachable()
    second.begin()
    second.connect(*names)
    return second


def aged() -> tuple[World, MemoryStore]:
    """Return a cluster and its backup from before a node restart and a vote change."""
    world = formed("abc")
    backup = copy.deepcopy(world.store)
    world["c"].restart()
    world.connect("c")
    world.after(3)
    world.ask(SetWeight(C, 0))
    world.after(10)
    return world, backup


def test_stale_store_blocks_leading_until_every_node_has_connected() -> None:
    second = put_back(*aged(), "a", "b")
    second.after(30)

    assert not second.core.leads
    answer = second.ask(StartVm(VmName("sql01")))
    assert isinstance(answer, Declined)
    assert "start c" in answer.message
    assert "1561" in answer.message

    second.connect("c")
    assert second.core.leads


def test_leader_on_stale_store_exceeds_reported_view_and_vote_index() -> None:
    world, backup = aged()
    newest = world.row("view")
    second = put_back(world, backup, "a", "b", "c")
    second.after(TIMING.grant_expiry_s + 5)

    now = second.row("view")
    assert now["held"] is True
    assert now["number"] > newest["number"]
    assert now["votes"]["index"] > newest["votes"]["index"]


def test_leader_resigns_and_regathers_when_node_reports_newer_view() -> None:
    world = formed("abc")
    world.die("c")
    world.after(15)
    world["b"].highest_view = ViewNumber(30)
    world.connect("b")
    assert not world.core.leads
    world.connect()
    assert world.core.leads
    world.after(20)

    assert world.row("view")["number"] > 30
    assert entries.store_is_stale(()).id in world.events()


def test_witness_view_number_reveals_stale_store() -> None:
    """A file share witness stores no database copy, only the newest view number."""
    world = lab("ab", NODES_SHARE, SHARE)
    backup = copy.deepcopy(world.store)
    world.die("b")
    world.after(15)
    assert world.row("view")["number"] > 1
    at = world["a"].witness
    assert at is not None
    at.holder = None
    world["b"].restart()
    second = put_back(world, backup, "b")
    second["b"].reachable.clear()
    second.after(60)

    assert not second.core.leads
    assert isinstance(second.ask(StartVm(SQL)), Declined)
    second.connect("a")
    assert second.core.leads


def test_forced_quorum_leads_on_stale_store_without_missing_nodes() -> None:
    second = put_back(*aged(), "a", "b")
    second.ask(ForceQuorum((A, B), confirmed=True))
    second.after(TIMING.grant_expiry_s + 3)

    assert second.core.leads
    assert second.row("view")["held"] is True


def test_report_that_overtakes_the_forced_view_does_not_end_the_leadership() -> None:
    second = put_back(*aged(), "a", "b")

    second.ask_later(ForceQuorum((A, B), confirmed=True))
    second.connect("b")
    second.after(TIMING.grant_expiry_s + 3)

    (answer,) = second.answers.values()
    assert isinstance(answer, Accepted)


def test_reservation_of_attempt_missing_from_store_is_released() -> None:
    world = restored_in_mid_migration()

    assert world["b"].targets == {}
    agent = world.core._context.state.agents.by_node(B)
    assert agent is not None
    assert agent.orphans == {}, "it has said that it cleaned up"
