"""A running VM takes disks, adapters, another memory size and a new name."""

import contextlib
from dataclasses import replace

import pytest

from coordinator.membership.forming import FormCluster
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperty
from coordinator.requests import Accepted
from coordinator.storage.disks.plans import AddClusterDisk
from coordinator.storage.vm.moves import MoveVmStorage
from coordinator.storage.vm.vhd_jobs import CreateVhd, ResizeVhd
from coordinator.storage.vm.vhds import AddVmDisk, RemoveVmDisk
from coordinator.storage.volumes.plans import AddSharedVolume
from coordinator.vms.adapters import AddAdapter, RemoveAdapter
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.reconfigure import RenameVm, SetVm
from coordinator.vms.saving import SaveVm, StopGroup
from protocol import messages
from protocol.names import DiskFile, LinuxGuest, Verify, VmDisk, Workload
from protocol.vm_settings.adapter_list import macs_of
from protocol.vm_settings.drives import Bus, SlotChoice
from protocol.vm_settings.table import StoredSettings
from protocol.windows.personalities import Personality
from protocol.workload import LINUX_WORKLOAD
from tests import mutants
from tests.coordinator.builders import MIB, TIMING, spec
from tests.coordinator.driver import World, another
from tests.coordinator.storage.clusters import DETECTED_S, SQL, V1, A, B
from tests.coordinator.storage.san import with_san
from tests.support.coordinator.vms_vm_changes import accept, cache_of, refuse, row

DISKS = (VmDisk(V1, "sql01/system.vhdx", MIB), VmDisk(V1, "sql01/data.vhdx", MIB))
ADD, REMOVE = AddVmDisk(SQL, MIB), RemoveVmDisk(SQL, 2)
GROW = ResizeVhd("Volume1/sql01/data.vhdx", 2 * MIB)
MORE_MEMORY = SetVm(SQL, {"memory": 256 * MIB, "notes": "larger"})
RENAME = RenameVm(SQL, "web")
ADAPTER = AddAdapter(SQL, ())


def running(personality="2016", generation=2, **fields):
    world = World()
    world.make_all_reachable()
    world.begin()
    world.connect()
    world.ask(FormCluster("test", tuple("abc"), TIMING, personality=Personality(personality)))
    world.after(1)
    for agent in world.core.snapshot().state.agents:
        agent.hello = replace(agent.hello, linux_problem="")
    world.ask(SetProperty("EnableSharedVolumes", "Enabled"))
    accept(world, AddClusterDisk(next(iter(with_san(world, 1).luns))))
    accept(world, AddSharedVolume("Cluster Disk 1"))
    vm = replace(spec(128 * MIB), home=V1, disks=DISKS, **{"workload": Workload("idle"), **fields})
    accept(world, CreateVm(SQL, vm, A, True, settings=StoredSettings(generation=generation)))
    return world


def unconfirmed(world, request):
    """Make a request that the VM's node leaves open, and return a function for its answer."""
    world[A].applies_changes = False
    assert world.ask(request) is None
    number = world._requests
    return lambda: world.answers.get(number)


def report(world, kind, *fields, node=A):
    agent = world[node]
    agent.send(kind(agent.known, agent.term, agent.incarnation, *fields))
    world.drain()


def test_changes_reach_the_guest_without_a_restart():
    world = running()
    for request in (ADD, REMOVE, ADAPTER, RemoveAdapter(SQL, "1"), MORE_MEMORY, RENAME):
        accept(world, request)

    vm = row(world, "web")
    assert (vm.hot_plug, vm.folder, vm.spec.memory_bytes) == (None, SQL, 256 * MIB)
    assert [disk.file for disk in vm.spec.disks] == [DiskFile.CREATED] * 2
    assert [len(mac) for mac in macs_of(vm.spec)] == [12]
    assert world[A].vms == {"web": vm.epoch}
    assert len(world.sent(messages.StartVm)) == 1


@pytest.mark.parametrize(
    ("lab", "requests", "cause"),
    [
        ({"personality": "2012r2"}, [MORE_MEMORY, ADAPTER], "personality 2016"),
        ({"personality": "2012", "generation": 1}, [GROW], "personality 2012r2"),
        ({"generation": 1}, [ADAPTER], "generation 2"),
        ({"generation": 1}, [replace(ADD, slot=SlotChoice(Bus.IDE)), RemoveVmDisk(SQL, 1)], "IDE"),
        ({"dynamic_memory": True}, [MORE_MEMORY], "dynamic memory"),
        ({"workload": Workload("wave")}, [SetVm(SQL, {"memory": MIB})], "128"),
        (
            {"workload": Workload("ledger")},
            [RemoveVmDisk(SQL, 1), replace(GROW, path="Volume1/sql01/system.vhdx")],
            "ledger",
        ),
        (
            {"guest": LinuxGuest(), "workload": LINUX_WORKLOAD},
            [ADD, REMOVE, GROW, MORE_MEMORY, RENAME, ADAPTER],
            "Linux",
        ),
    ],
)
def test_refusal_names_its_cause_and_changes_nothing(lab, requests, cause):
    world = running(**lab)
    before = row(world)
    for request in requests:
        refusal = refuse(world, request)
        assert refusal.code == "vm-on", refusal
        assert cause in refusal.message
        assert refusal.is_lab_limit == (cause in ("Linux", "ledger"))
    assert row(world) == before


def test_guest_keeps_to_its_pages_until_it_boots_again():
    world = running(workload=Workload("wave"))
    pages = row(world).spec.pages
    for request in (MORE_MEMORY, SaveVm(SQL), StartVm(SQL)):
        accept(world, request)
        assert row(world).spec.usable_pages == pages
    accept(world, StopVm(SQL))
    accept(world, StartVm(SQL))
    assert row(world).spec.usable_pages == 2 * pages


@pytest.mark.parametrize("change", [ADD, REMOVE, GROW, MORE_MEMORY])
def test_vm_is_not_moved_or_saved_until_its_node_has_confirmed(change):
    world = running()
    unconfirmed(world, change)

    for request in (MigrateVm(SQL, B, "", Verify.OFF), SaveVm(SQL), MoveVmStorage(SQL, V1), RENAME):
        assert refuse(world, request).code == "vm-busy"
    accept(world, StopGroup(SQL))
    assert not world.sent(messages.SaveVm)


@pytest.mark.parametrize("is_saved", [False, True])
@pytest.mark.parametrize("change", [ADD, AddVmDisk(SQL, path="Volume1/spare.vhdx"), MORE_MEMORY])
def test_change_that_the_node_did_not_apply_is_rolled_back(change, is_saved):
    world = running()
    accept(world, CreateVhd("Volume1/spare.vhdx", MIB))
    before, detached = row(world), dict(cache_of(world).detached_vhds)
    answer = unconfirmed(world, change)

    if is_saved:
        report(world, messages.VmStopped, SQL, before.epoch, "", True)
    else:
        report(world, messages.VmReconfigured, SQL, before.epoch, row(world).revision, "no space")

    assert answer().code == "hot-plug-failed"
    assert replace(row(world).spec, saved=None) == before.spec
    assert (row(world).settings, row(world).hot_plug) == (before.settings, None)
    assert cache_of(world).detached_vhds == detached


@pytest.mark.parametrize("is_mutant", [False, True])
def test_guest_is_neither_stopped_nor_started_again_while_it_has_its_old_name(is_mutant):
    world = running()
    with mutants.start_a_guest_that_has_its_old_name() if is_mutant else contextlib.nullcontext():
        unconfirmed(world, RENAME)
        world.after(5)

    assert world.running()[A] == ([SQL, "web"] if is_mutant else [SQL])
    assert refuse(world, CreateVm(SQL, spec(), B, True)).code == "vm-exists"


def test_next_leader_finishes_a_rename():
    first = running()
    unconfirmed(first, RENAME)
    world = another(first)
    world[A].applies_changes = True
    world.begin()
    world.connect()
    world.after(DETECTED_S)

    assert (world.running()[A], row(world, "web").hot_plug) == (["web"], None)
    assert not world.sent(messages.StartVm)


def test_vm_whose_node_dies_during_a_rename_fails_over_with_its_new_name():
    world = running()
    unconfirmed(world, RENAME)
    world.die(A)
    world.after(2 * DETECTED_S)

    assert world.running()["b"] + world.running()["c"] == ["web"]


@pytest.mark.parametrize(("reason", "size"), [("", 2 * MIB), ("the volume is full", MIB)])
def test_disk_has_its_new_size_only_when_the_owner_has_resized_it(reason, size):
    world = running()
    answer = unconfirmed(world, GROW)
    order = world.sent(messages.RunDiskJob)[-1].message
    assert order.incarnation == world[A].incarnation

    report(world, messages.DiskJobEnded, order.job, reason)

    assert isinstance(answer(), Accepted) == (not reason)
    assert (row(world).spec.disks[1].size_bytes, row(world).hot_plug) == (size, None)


def test_failover_waits_for_another_node_to_finish_a_resize():
    world = running()
    unconfirmed(world, GROW)
    world.die(A)
    world.after(2 * DETECTED_S)
    [job] = cache_of(world).disk_jobs.values()
    assert not row(world).live

    report(world, messages.DiskJobEnded, job.number, node=job.node)
    world.after(2)

    assert world.sent(messages.StartVm)[-1].message.spec.disks[1].size_bytes == 2 * MIB
