"""An empty or stale store is restored from the disk witness when that is provably safe."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from coordinator.leadership.db_restore import READ_TIMEOUT_S
from coordinator.membership.forming import FormCluster
from coordinator.quorum.force import ForceQuorum
from coordinator.requests import Declined
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm
from protocol.messages import HelloRejected, ReadWitnessCopy, WitnessCopyPart
from protocol.names import Epoch, NodeName, Term, ViewNumber, VmName
from tests.coordinator.agent import FakeAgent
from tests.coordinator.builders import SQL, TIMING, A, B, spec
from tests.coordinator.driver import with_vm
from tests.coordinator.leadership.lost_stores import (
    PUT_BACK,
    STALE,
    again,
    aged,
    disk,
    lost,
    on,
    rows,
)
from tests.support.coordinator.quorum_assignment import NODES_SHARE, SHARE, lab

# ---- an empty store


def test_empty_store_is_restored_once_all_nodes_have_connected() -> None:
    world = disk()
    before = rows(world)
    second = lost(world, "a")
    second.after(30)
    assert rows(second) == {}, "b may run what nobody else knows of"
    assert STALE in second.events()

    second.connect("b")
    second.after(1.5)

    assert rows(second) == before
    assert PUT_BACK in second.events()
    again(second)
    second.after(10)
    assert second.core.leads
    assert second.running() == world.running()
    assert second.row("vm/sql01")["epoch"] == before["vm/sql01"]["epoch"]


def test_term_and_view_after_restore_exceed_earlier_ones() -> None:
    world = disk()
    term, view = int(world.core.term), world.row("view")["number"]
    second = lost(world, "a", "b")
    second.after(1.5)
    again(second)
    second.after(10)
    second.die("b")
    second.after(15)

    assert int(second.core.term) > term
    assert second.row("view")["number"] > view


def test_stopped_vm_can_be_started_after_restore() -> None:
    world = disk()
    world.ask(CreateVm(VmName("off"), spec(), None, False))
    world.after(5)
    second = lost(world, "a", "b")
    second.after(1.5)
    again(second)
    second.after(10)

    second.ask(StartVm(VmName("off")))
    second.after(3)

    assert any("off" in vms for vms in second.running().values())


def test_empty_store_with_file_share_witness_rejects_nodes() -> None:
    world = with_vm(lab("ab", NODES_SHARE, SHARE))
    second = lost(world, "a", "b")
    second.after(30)

    assert rows(second) == {}
    assert not second.sent(ReadWitnessCopy)
    assert len(second.sent(HelloRejected)) == 2


def test_empty_store_without_witness_copy_rejects_nodes() -> None:
    world = disk()
    register = world["a"].witness
    assert register is not None
    register.copy = ()
    second = lost(world, "a", "b")
    second.after(30)

    assert rows(second) == {}
    assert second.links == {}
    assert second.sent(HelloRejected)


def test_node_of_lost_cluster_does_not_block_forming_a_new_one() -> None:
    world = disk()
    second = lost(world, "a")
    fresh = second.add(NodeName("z"))
    second.connect("z")
    second.ask(FormCluster("new", (NodeName("z"),), TIMING))
    second.after(10)

    assert second.row("cluster")["name"] == "new"
    assert second.row("view")["held"] is True
    second.connect("b")
    second.after(10)
    assert "vm/sql01" not in rows(second)
    assert fresh.left is False


# ---- what makes a copy useless


def knows_a_newer_view(agent: FakeAgent) -> None:
    agent.highest_view = ViewNumber(agent.highest_view + 1)


def knows_newer_votes(agent: FakeAgent) -> None:
    assert agent.votes is not None
    agent.votes = replace(agent.votes, index=agent.votes.index + 1)


def runs_under_a_newer_epoch(agent: FakeAgent) -> None:
    agent.vms[SQL] = Epoch(99)


def runs_what_nobody_knows(agent: FakeAgent) -> None:
    agent.vms[VmName("new")] = Epoch(1)


def has_a_witness_that_remembers_more(agent: FakeAgent) -> None:
    assert agent.witness is not None
    agent.witness.view = ViewNumber(agent.witness.view + 1)


@pytest.mark.parametrize(
    "newer",
    [
        knows_a_newer_view,
        knows_newer_votes,
        runs_under_a_newer_epoch,
        runs_what_nobody_knows,
        has_a_witness_that_remembers_more,
    ],
)
def test_copy_older_than_any_reported_state_is_not_restored(
    newer: Callable[[FakeAgent], None],
) -> None:
    world = disk()
    newer(world["b"])
    second = lost(world, "a", "b")
    second.after(30)

    assert rows(second) == {}
    assert STALE in second.events()


def test_node_that_lost_its_own_record_does_not_count_for_restore() -> None:
    world = disk()
    second = lost(world)
    second["b"].cluster = second["b"].votes = None
    second.connect("a", "b")
    second.after(30)

    assert rows(second) == {}


@pytest.mark.parametrize("content", [b"", b"x", b"\x00" * 70_000])
def test_corrupt_copy_is_not_restored(content: bytes) -> None:
    world = disk()
    register = world["a"].witness
    assert register is not None
    (part,) = register.copy
    register.copy = (replace(part, content=content),)
    second = lost(world, "a", "b")
    second.after(2 * READ_TIMEOUT_S + 5)

    assert rows(second) == {}
    assert second.core.leads, "and it can form another cluster"


def test_unsolicited_copy_parts_are_ignored() -> None:
    world = disk()
    assert world["a"].witness is not None
    (part,) = world["a"].witness.copy
    head = (world["b"].known, Term(1), world["b"].incarnation)
    offer = WitnessCopyPart(*head, part.term, part.revision, 0, 1, part.content)
    before = rows(world)

    world["b"].send(offer)
    world.drain()

    assert rows(world) == before


def test_copy_is_read_from_another_node_after_timeout() -> None:
    world = disk()
    second = lost(world)
    holder = next(agent for agent in second.agents.values() if agent.holds)
    other = next(agent for agent in second.agents.values() if not agent.holds)
    holder.offer = lambda order: None  # type: ignore[method-assign]
    second.connect("a", "b")
    second.after(2 * READ_TIMEOUT_S)
    second.connect(holder.name)
    second.after(2)

    assert {int(send.link) for send in second.sent(ReadWitnessCopy)} >= {1, 2}
    assert "vm/sql01" in rows(second), other.name


# ---- an old store


def test_stale_store_is_restored_from_witness_copy() -> None:
    world, backup = aged()
    before = rows(world)
    second = on(world, backup, "a", "b", "c")
    assert rows(second) == before
    again(second)
    second.after(10)

    assert second.core.leads
    assert second.running() == world.running()
    assert PUT_BACK in second.events()


def test_restore_waits_for_missing_node_and_names_it() -> None:
    world, backup = aged()
    second = on(world, backup, "a", "b")
    second.after(30)

    assert not second.core.leads
    answer = second.ask(StartVm(SQL))
    assert isinstance(answer, Declined)
    assert "start c" in answer.message
    assert "1561" in answer.message


def test_status_names_the_remedy_if_the_restore_waits_for_a_reinstalled_node() -> None:
    world, backup = aged()
    world["c"].cluster = None
    world["c"].votes = None
    second = on(world, backup, "a", "b", "c")
    second.after(30)

    assert "lost state of c: force quorum" in second.core.snapshot().waiting


def test_forced_quorum_skips_waiting_for_restore() -> None:
    world, backup = aged()
    second = on(world, backup, "a", "b")
    second.after(5)
    second.ask(ForceQuorum((A, B), confirmed=True))
    second.after(TIMING.grant_expiry_s + 5)

    assert second.core.leads


def test_store_newer_than_copy_is_not_overwritten() -> None:
    world = disk()
    register = world["a"].witness
    assert register is not None
    kept = register.copy
    world.ask(CreateVm(VmName("later"), spec(), None, True))
    world.after(6)
    register.copy = kept
    world["b"].highest_view = ViewNumber(30)
    second = on(world, world.store, "a", "b")
    second.after(30)

    assert "vm/later" in rows(second)
    assert PUT_BACK not in second.events()
    assert second.core.leads, "all were heard"
