"""What the status offers to the PowerShell module: GUIDs, migration state and volume state."""

import uuid
from dataclasses import replace

import pytest

from coordinator.migration.attempts import CancelAttempt
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperty
from coordinator.resources.control import SetResource
from coordinator.storage.volumes.plans import RedirectVolume
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup, MoveType
from coordinator.vms.lifecycle import DeleteVm
from coordinator.vms.reconfigure import RenameVm
from protocol.names import Verify
from protocol.windows.personalities import Personality
from tests.coordinator.builders import spec
from tests.coordinator.driver import another, formed, with_vm
from tests.coordinator.operating import (
    accepted,
    add_vm,
    formed_as,
    group,
    placement,
    refusal,
    resource,
)
from tests.coordinator.storage.clusters import shared


def guids(world):
    seen = world.core.snapshot()
    interfaces = [interface for network in seen.networks for interface in network["interfaces"]]
    kinds = (seen.nodes, seen.networks, interfaces, seen.vms, seen.groups, seen.core_groups())
    resources = seen.group_status.resources_of(group["name"] for group in seen.groups)
    resources |= seen.group_status.shared_resources()
    rows = [seen.identity, *resources.values(), *(row for kind in kinds for row in kind)]
    return sorted(str(uuid.UUID(row["guid"])) for row in rows)


def migrate(vm, node):
    return MigrateVm(vm, node, "2008r2", Verify.OFF)


def migration(world, vm="sql01"):
    parameters = resource(world, f"Virtual Machine {vm}")["parameters"]
    return parameters["MigrationState"], parameters["MigrationFailureReason"]


def test_guids_are_distinct_and_survive_a_move_a_rename_and_a_new_leader():
    world, _, _ = shared()
    add_vm(world, "sql01", start=False, shared=True)
    before = guids(world)
    assert len(set(before)) == len(before)

    accepted(world, MoveGroup("sql01", "b"))
    accepted(world, RenameVm("sql01", "sql02"))
    second = another(world)
    second.begin()
    second.connect()
    second.after(2)
    assert guids(second) == before


def test_a_vm_that_is_created_again_has_another_guid():
    world = with_vm(formed(), start=False)
    before = world.vm("sql01")["guid"]
    accepted(world, DeleteVm("sql01"))
    accepted(world, CreateVm("sql01", replace(spec(), seed=99), "a", False))

    assert world.vm("sql01")["guid"] != before


def test_migration_state_shows_progress_a_busy_node_and_a_cancellation():
    world = with_vm(with_vm(formed()), "web01")
    world["a"].requests_commit = False
    assert migration(world) == (0, 0)

    accepted(world, migrate("sql01", "b"), 0)
    assert migration(world)[0] in (2, 3)
    assert group(world, "sql01")["migration"] == {"attempt": 1, "queued": False}
    assert refusal(world, migrate("web01", "c")).code == "node-busy"
    assert migration(world, "web01") == (5, 0x800700AA)

    accepted(world, CancelAttempt(1))
    assert migration(world) == (4, 0x800704C7)
    world["a"].requests_commit = True
    accepted(world, migrate("sql01", "b"))
    assert (migration(world), world.attempt(3)["hresult"]) == ((0, 0), None)


@pytest.mark.parametrize("personality", [Personality.V2012, Personality.R2012])
def test_later_personalities_queue_by_group_priority(personality):
    world = formed_as(personality)
    accepted(world, SetProperty("MigrationsPerNode", 1), 0)
    for name, priority in (("first", 2000), ("low", 1000), ("high", 3000)):
        add_vm(world, name, Priority=priority)
    world["a"].requests_commit = False
    for name in ("first", "low", "high"):
        accepted(world, migrate(name, "b"), 0)
    assert group(world, "low")["migration"] == {"attempt": 2, "queued": True}
    assert refusal(world, migrate("first", "c")).code == "vm-busy"

    world["a"].requests_commit = True
    world["a"].request_commit(world["a"].sources[1])
    world.after(5)
    orders = [message.vm for message in world["b"].received if type(message).__name__ == "Reserve"]
    assert list(dict.fromkeys(orders)) == ["first", "high", "low"]


@pytest.mark.parametrize(
    ("move_type", "offline_action", "how"),
    [(MoveType.QUICK, 0, "saved"), (MoveType.TURN_OFF, 1, "cold"), (None, 1, "saved")],
)
def test_the_move_type_overrides_the_offline_action(move_type, offline_action, how):
    world, _, _ = shared()
    add_vm(world, "sql01", shared=True)
    accepted(world, SetResource("Virtual Machine sql01", (("OfflineAction", offline_action),)))

    assert accepted(world, MoveGroup("sql01", "b", move_type))["how"] == how
    assert placement(world, "sql01") == ["Online@b"]
    assert any(type(message).__name__ == "SaveVm" for message in world["a"].received) == (
        how == "saved"
    )


def test_a_quick_migration_needs_shared_storage():
    world = with_vm(formed())

    answer = refusal(world, MoveGroup("sql01", "b", MoveType.QUICK))
    assert answer.code == "not-highly-available"
    assert answer.is_lab_limit


def test_volume_state_distinguishes_lost_path_from_requested_redirection():
    world, san, disk = shared()

    def seen():
        (volume,) = world.core.snapshot().volumes
        node = volume["nodes"][2]
        keys = ("state_info", "file_system_reason", "block_reason")
        return volume["fault_state"], *(node[key] for key in keys)

    assert seen() == ("NoFaults", "Direct", "NotFileSystemRedirected", "NotBlockRedirected")
    san.pathless.add(("c", disk))
    san.report(world["c"])
    world.after(1)
    assert seen()[1:] == ("BlockRedirected", "NotFileSystemRedirected", "NoDiskConnectivity")
    accepted(world, RedirectVolume("Volume1", True))
    assert seen()[:3] == ("NoDirectIO", "FileSystemRedirected", "UserRequest")
