"""How maintenance mode stops the VMs of a volume."""

import pytest

from coordinator.resources.maintenance import MaintainDisk
from coordinator.vms.group_operations import MoveGroup
from tests.coordinator.operating import accepted, add_vm
from tests.coordinator.storage.clusters import shared


@pytest.mark.parametrize(("strict", "state"), [(True, "Saved"), (False, "Off")])
def test_only_a_strict_lab_saves_the_vms(strict, state):
    world, _, _ = shared(strict=strict)
    add_vm(world, "sql01", "b", shared=True)
    accepted(world, MaintainDisk("Volume1", True))
    accepted(world, MaintainDisk("Volume1", False))

    assert world.vm("sql01")["power_state"] == state


def test_maintenance_ends_the_move_of_a_group_that_it_stops():
    world, _, _ = shared()
    add_vm(world, "sql01", "b", shared=True)

    world.ask_later(MoveGroup("sql01", "a"))
    accepted(world, MaintainDisk("Volume1", True))

    assert world.core.state.cache.group("sql01").move_to is None
