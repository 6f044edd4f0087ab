"""A dynamic MAC address on a node whose range lacks it."""

import pytest

from coordinator.migration.migrate_request import MigrateVm
from coordinator.networks.switch_plans import SetMacRange
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.saving import SaveVm
from protocol.names import Verify
from tests.coordinator.builders import spec
from tests.coordinator.driver import formed, with_vm
from tests.coordinator.operating import accepted
from tests.coordinator.storage.clusters import DETECTED_S

ON_A = "00155DAA0001"
ON_B = "00155DBB0001"


def mac(world):
    return world.vm("sql01")["adapters"][0]["mac"]


def migrated(strict):
    world = formed("abc", strict)
    accepted(world, SetMacRange("a", ON_A, ON_A))
    accepted(world, SetMacRange("b", ON_B, ON_B))
    with_vm(world)
    accepted(world, MigrateVm("sql01", "b", "2008r2", Verify.OFF))
    assert world.vm("sql01")["node"] == "b"
    return world


@pytest.mark.parametrize(("strict", "expected"), [(True, ON_B), (False, ON_A)])
def test_only_a_strict_lab_replaces_it_at_a_cold_start(strict, expected):
    world = migrated(strict)
    accepted(world, StopVm("sql01"))
    accepted(world, StartVm("sql01"))

    assert mac(world) == expected


def test_migration_and_saved_state_keep_it():
    world = migrated(strict=True)
    accepted(world, SaveVm("sql01"))
    accepted(world, StartVm("sql01"))

    assert mac(world) == ON_A


def test_failover_replaces_it():
    world = formed("abc", strict=True)
    accepted(world, SetMacRange("b", ON_B, ON_B))
    with_vm(world, node="b")
    world.die("b")
    world.after(2 * DETECTED_S)

    assert world.running()["a"] + world.running()["c"] == ["sql01"]
    assert mac(world) != ON_B


def test_node_whose_range_is_used_up_cannot_replace_it():
    world = migrated(strict=True)
    accepted(world, CreateVm("other", spec(), "b", True))
    accepted(world, StopVm("sql01"))
    accepted(world, StartVm("sql01"))

    assert world.vm("sql01")["node"] != "b"
