"""Rolling upgrades: nodes of two releases, the functional level, and VM versions."""

import json
from dataclasses import replace

import pytest

from coordinator.membership.evicting import EvictNode
from coordinator.membership.forming import FormCluster, JoinNode
from coordinator.membership.installations import SetInstallation
from coordinator.membership.pauses import PauseNode, ResumeNode
from coordinator.membership.upgrades import UpdateFunctionalLevel, UpdateVmVersion
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperties
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.reconfigure import SetVm
from coordinator.vms.transfers import ExportVm, ImportVm
from protocol.installation import Edition, Installation
from protocol.messages import TransferFiles
from protocol.names import Verify
from protocol.vm_settings.table import StoredSettings
from protocol.windows.personalities import Personality
from tests import mutants
from tests.coordinator.builders import TIMING, spec
from tests.coordinator.driver import another
from tests.coordinator.operating import accepted, add_vm, formed_as, refusal
from tests.support.coordinator.membership_upgrades import connected, mixed

R2008, V2012, R2012, V2016, V2019, V2022, V2025 = Personality


def level(world):
    return Personality(world.row("cluster")["personality"])


def properties(world):
    return {row["name"]: row["value"] for row in world.core.snapshot().properties}


def old_vm(name="old", node="a", start=True, version="5.0"):
    return CreateVm(name, spec(), node, start, settings=StoredSettings(version=version))


def migration(target):
    return MigrateVm("old", target, "downtime", Verify.FULL)


def test_any_mix_but_two_consecutive_releases_is_refused():
    for cluster, node, reason in (
        (V2012, R2012, "requires personality 2012r2"),
        (R2012, V2019, "one release at a time"),
        (V2016, R2012, "cannot be lowered"),
    ):
        joined = refusal(mixed(cluster, None, None, None, node), JoinNode("d"))
        form = FormCluster("test", ("a", "b"), TIMING, personality=cluster)
        formed = refusal(connected(None, node), form)

        assert joined.code == formed.code == "mixed-releases"
        assert reason in joined.message
        assert node.release.title in formed.message


def test_level_update_fails_while_a_node_is_old_or_down():
    partly, down = mixed(R2012, V2016, V2016, None), mixed(R2012, V2016, V2016, V2016)
    down.die("c")
    down.after(30)

    for world, reason in ((partly, "c must first be upgraded"), (down, "c must first be started")):
        assert reason in refusal(world, UpdateFunctionalLevel(dry_run=True)).message
        assert 1664 not in world.events()
        assert refusal(world, UpdateFunctionalLevel()).code == "functional-level"
        assert (level(world), world.events()[-1]) == (R2012, 1664)


def test_vm_never_moves_to_a_host_without_its_version():
    world = mixed(V2019, None, V2022, V2022)
    accepted(world, SetProperties((("ResiliencyDefaultPeriod", 0),)))
    accepted(world, old_vm(node=None))

    for request in (migration("b"), migration(None), MoveGroup("old", "b"), MoveGroup("old", None)):
        answer = refusal(world, request)
        assert answer.code == "vm-version"
        assert "runs Windows Server 2022" in answer.message
        assert "5.0" in answer.message

    world.die("a")
    world.after(60)
    assert world.running()["b"] == world.running()["c"] == []
    assert "hvlab vm upgrade old" in world.row("vm/old")["waiting"]


@pytest.mark.parametrize(
    ("mutant", "test"),
    [
        (mutants.mix_any_releases, test_any_mix_but_two_consecutive_releases_is_refused),
        (mutants.update_the_level_early, test_level_update_fails_while_a_node_is_old_or_down),
        (mutants.forget_vm_versions, test_vm_never_moves_to_a_host_without_its_version),
    ],
    ids=lambda call: call.__name__,
)
def test_mutant_is_caught(mutant, test):
    with mutant(), pytest.raises(AssertionError, match="Accepted"):
        test()


def test_cluster_formed_without_a_personality_takes_that_of_its_oldest_node():
    world = connected(V2019, V2016)

    accepted(world, FormCluster("test", ("a", "b"), TIMING))

    assert (level(world), world.events().count(1548)) == (V2016, 1)
    assert [world.node(name)["release"]["version"] for name in "ab"] == ["10.0.17763", "10.0.14393"]


def test_evicted_node_is_reinstalled_and_joins_at_the_older_level():
    world = formed_as(R2012)
    accepted(world, SetProperties((("AddEvictDelay", 0),)), 30)
    accepted(world, EvictNode("c"), 30)
    world.connect("c")

    accepted(world, SetInstallation("c", personality=V2016))
    accepted(world, JoinNode("c"))

    assert (level(world), world["c"].installation.personality) == (R2012, V2016)
    assert {9180, 1548} <= set(world.events())
    second = another(world)
    second.begin()
    assert [second.node(name)["personality"] for name in "abc"] == ["2012r2", "2012r2", "2016"]


def test_member_is_upgraded_in_place_only_when_drained_and_only_to_the_next_release():
    world = formed_as(V2016)
    add_vm(world, "sql01", "a")
    upgrade = SetInstallation("a", personality=V2019)

    assert "is not paused" in refusal(world, replace(upgrade, node="b")).message
    accepted(world, PauseNode("a", drain=False))
    assert "runs sql01" in refusal(world, upgrade).message
    accepted(world, StopVm("sql01"))
    assert refusal(world, replace(upgrade, personality=V2022)).code == "mixed-releases"
    accepted(world, upgrade)
    accepted(world, upgrade)

    assert (world.node("a")["personality"], world.events().count(1548)) == ("2019", 1)
    assert refusal(world, replace(upgrade, personality=V2016)).code == "node-in-cluster"


def test_level_update_adds_the_new_properties_and_keeps_the_others():
    world = mixed(R2012, V2016, V2016, V2016, None)
    accepted(world, SetProperties((("DrainOnShutdown", 0), ("AddEvictDelay", 7))))
    add_vm(world, "sql01", "a")
    before = properties(world)
    accepted(world, UpdateFunctionalLevel(dry_run=True))
    assert level(world) is R2012

    accepted(world, UpdateFunctionalLevel())
    accepted(world, UpdateFunctionalLevel())

    assert (level(world), world.events().count(1594)) == (V2016, 1)
    assert properties(world).items() > before.items()
    assert properties(world)["ResiliencyDefaultPeriod"] == 240
    assert refusal(world, JoinNode("d")).code == "mixed-releases"
    add_vm(world, "new", "a")
    assert [world.vm(name)["version"] for name in ("sql01", "new")] == ["5.0", "8.0"]


def test_upgrades_are_refused_before_their_first_release():
    world = formed_as(V2012)
    add_vm(world, "sql01", start=False)

    assert "2012r2 or later" in refusal(world, UpdateFunctionalLevel()).message
    assert "2016 or later" in refusal(world, UpdateVmVersion("sql01")).message


def test_vm_version_is_updated_only_when_the_vm_is_off_and_the_level_allows_it():
    world = mixed(R2012, V2016, V2016, V2016)
    add_vm(world, "sql01", "a")

    assert refusal(world, UpdateVmVersion("sql01")).code == "functional-level"
    assert refusal(world, old_vm(version="8.0")).code == "vm-version"
    accepted(world, UpdateFunctionalLevel())
    assert refusal(world, UpdateVmVersion("sql01")).code == "vm-on"
    accepted(world, StopVm("sql01"))
    accepted(world, UpdateVmVersion("sql01"))
    accepted(world, SetVm("sql01", {"version": "8.0", "notes": "updated"}))

    assert refusal(world, SetVm("sql01", {"version": "5.0"})).code == "fixed-setting"
    assert (world.vm("sql01")["version"], world.events().count(9181)) == ("8.0", 1)


def test_old_vm_on_an_upgraded_node_starts_only_after_its_version_is_updated():
    world = mixed(V2019, None, members="a")
    accepted(world, old_vm(start=False))
    for request in (
        PauseNode("a", False),
        SetInstallation("a", personality=V2022),
        ResumeNode("a"),
    ):
        accepted(world, request)

    assert refusal(world, StartVm("old")).code == "vm-version"
    accepted(world, UpdateVmVersion("old"))
    accepted(world, StartVm("old"))

    assert (world.vm("old")["version"], world.running()["a"]) == ("9.0", ["old"])


@pytest.mark.parametrize(("node", "version"), [("b", "5.0"), ("a", "10.0"), (None, "3.1")])
def test_import_is_refused_if_the_node_or_the_level_lacks_the_version(node, version):
    world = mixed(V2019, None, V2022, V2022)

    answer = refusal(world, ImportVm(old_vm(node=node, version=version), "/srv/old"))

    assert answer.code == "vm-version"
    assert f"version is {version}" in answer.message


def test_export_names_the_version_from_2016_on():
    world = mixed(R2012, V2016, V2016, V2016)
    add_vm(world, "before", start=False)
    add_vm(world, "after", start=False)

    accepted(world, ExportVm("before", "/srv"))
    assert world.sent(TransferFiles)[-1].message.settings == ()
    accepted(world, UpdateFunctionalLevel())
    accepted(world, ExportVm("after", "/srv"))

    sent = {
        action.message.vm: dict(action.message.settings) for action in world.sent(TransferFiles)
    }
    assert json.loads(sent["after"]["version"]) == "5.0"


def test_edition_follows_the_release():
    world = connected(V2016, V2025)
    world["a"].installation = Installation(Edition.STANDARD, False, personality=V2016)
    world.disconnect("a")
    world.connect("a")

    accepted(world, SetInstallation("a", clustering=True))

    editions = {row["node"]: row["edition"] for row in world.core.snapshot().installations}
    assert editions == {"a": "Standard", "b": "Datacenter Core"}
