"""A VM runs only on nodes that can open the ISOs in its DVD drives."""

from dataclasses import replace

import pytest

from coordinator.drives.probes import RefreshIsos
from coordinator.membership.pauses import PauseNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Accepted
from coordinator.vms.drives import SetDrive
from coordinator.vms.group_operations import MoveGroup
from coordinator.vms.lifecycle import StartVm, StopVm
from protocol.messages.isos import IsoReport, IsosProbed, ProbeIsos
from protocol.names import Verify
from tests.coordinator.driver import formed, with_vm
from tests.coordinator.plan_harness import SQL, A, B, C

ISO = r"C:\ISO\setup.iso"
EJECT = SetDrive(SQL, None, path="")


@pytest.fixture
def sizes():
    """The size of the ISO on each node that has it."""
    return {A: 2048}


@pytest.fixture
def world(sizes):
    def answer(agent, message):
        if isinstance(message, ProbeIsos):
            size = sizes.get(agent.name)
            isos = [IsoReport(path, size or 0, "" if size else "gone") for path in message.paths]
            head = agent.known, agent.term, agent.incarnation, message.request
            agent.send(IsosProbed(*head, tuple(isos)))

    world = with_vm(formed())
    for name in "abc":
        world[name].storage = answer
    assert isinstance(world.ask(SetDrive(SQL, None, path=ISO)), Accepted)
    world.after(2)
    return world


def migrate(target):
    return MigrateVm(SQL, target, "2008r2", Verify.OFF)


@pytest.mark.parametrize(
    "move", [migrate(B), migrate(None), MoveGroup(SQL, B), MoveGroup(SQL, None)]
)
def test_move_is_refused_by_the_name_of_the_iso_until_it_is_ejected(world, move):
    refusal = world.ask(move)
    assert refusal.code == "no-iso"
    assert ISO in refusal.message

    assert isinstance(world.ask(EJECT), Accepted)
    assert isinstance(world.ask(move), Accepted)
    world.after(5)

    assert world.core.state.cache.vms[SQL].owner != A


def test_migration_goes_to_the_node_that_has_the_same_file(world, sizes):
    sizes |= {B: 4096, C: 2048}
    assert isinstance(world.ask(RefreshIsos((ISO,))), Accepted)

    assert "another file" in world.ask(migrate(B)).message
    world.ask(migrate(None))
    world.after(5)

    assert world.core.state.cache.vms[SQL].owner == C


def test_drain_ends_and_names_the_iso(world):
    world.ask(PauseNode(A, True))
    world.after(30)

    assert (world.core.state.cache.vms[SQL].owner, world.core.state.cache.nodes[A].draining) == (
        A,
        False,
    )
    assert "setup.iso" in str(world.node(A))


def test_failover_waits_with_the_iso_as_its_reason_until_it_is_ejected(world):
    world.die("a")
    world.after(30)
    assert ISO in world.core.state.cache.vms[SQL].waiting

    assert isinstance(world.ask(EJECT), Accepted)
    world.after(5)

    assert SQL in world.running()["b"] + world.running()["c"]


def test_vm_does_not_start_after_its_iso_was_deleted(world, sizes):
    world.ask(StopVm(SQL))
    sizes.clear()
    world.after(3)

    refusal = world.ask(StartVm(SQL))

    assert refusal.code == "no-iso"
    assert ISO in refusal.message


def test_iso_that_the_node_cannot_open_is_inserted_only_unverified_and_off(world, sizes):
    insert = SetDrive(SQL, None, path="/srv/b.iso", is_unverified=True)
    sizes.clear()
    world.ask(RefreshIsos((insert.path,)))
    assert world.ask(insert).code == "no-iso"

    world.ask(StopVm(SQL))
    world.after(3)

    assert world.ask(replace(insert, is_unverified=False)).code == "no-iso"
    assert isinstance(world.ask(insert), Accepted)


def test_refresh_is_answered_although_a_node_stays_silent(world):
    world["b"].storage = None

    assert world.ask(RefreshIsos((ISO,))) is None
    world.after(4)

    assert world.answers[max(world.answers)] == Accepted({})
