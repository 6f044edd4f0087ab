"""After a restore, the volumes say which disks are dynamic, and which depend on others."""

from dataclasses import replace

from coordinator.storage.vm.vhd_jobs import MergeVhd
from coordinator.storage.vm.vhds import DeleteVhd
from coordinator.store.vhd_rows import DetachedVhdRow
from coordinator.vms.lifecycle import StartVm, StopVm
from protocol.messages import ListedVhd, RemoveFiles
from protocol.names import ParentDisk, VhdKind
from tests.coordinator.storage.clusters import SQL
from tests.support.coordinator.storage_reconciliation import DISK, MIB, Cluster
from tests.support.coordinator.storage_reconciliation_of_chains import child

BASE = ListedVhd("base.vhd", MIB, kind=VhdKind.DYNAMIC)


def parents_of(cluster, lun, path):
    row = DetachedVhdRow.read(cluster.world.row(f"vhd/{lun.id}/{path}"))
    return [f"{parent.volume}/{parent.path}" for parent in row.parents]


def test_a_chain_across_volumes_is_found_and_protected():
    cluster = Cluster()
    cluster.one.vhds += [BASE, child("middle.vhd", "/BASE.vhd")]
    cluster.two.vhds += [child("top.vhd", "Volume1/middle.vhd")]

    cluster.new_leader()

    assert parents_of(cluster, cluster.two, "top.vhd") == ["Volume1/middle.vhd", "Volume1/base.vhd"]
    assert cluster.world.ask(DeleteVhd("Volume1/base.vhd")).code == "vhd-has-children"
    differences = cluster.differences()
    cluster.new_leader()
    assert cluster.differences() == differences


def test_checkpoint_layer_of_an_unknown_vm_is_kept_while_its_configuration_is():
    cluster = Cluster()
    cluster.put(cluster.two, epoch=9, name="web")
    cluster.two.vhds += [child("web/checkpoints/1-1.avhd", "/web/disk1.vhd")]
    cluster.new_leader()
    layer = "Volume2/web/checkpoints/1-1.avhd"

    for request in (MergeVhd(layer), DeleteVhd(layer)):
        refusal = cluster.world.ask(request)
        assert refusal.code == "disk-has-checkpoints"
        assert "Volume2/web/web.json" in refusal.message
        assert refusal.is_lab_limit

    cluster.ask(DeleteVhd("Volume2/web/web.json"))
    cluster.ask(DeleteVhd(layer))


def test_a_loop_and_a_missing_parent_end_the_chain():
    cluster = Cluster()
    cluster.two.vhds += [child("a.vhd", "/b.vhd"), child("b.vhd", "/a.vhd")]
    cluster.two.vhds += [child("orphan.vhd", "Volume9/gone.vhd")]

    cluster.new_leader()

    assert parents_of(cluster, cluster.two, "a.vhd") == []
    assert parents_of(cluster, cluster.two, "orphan.vhd") == ["Volume9/gone.vhd"]
    cluster.ask(DeleteVhd("Volume2/a.vhd"))
    cluster.ask(DeleteVhd("Volume2/b.vhd"))


def test_a_vm_learns_that_its_disk_has_a_parent():
    cluster = Cluster()
    own = replace(cluster.one.vhds[0], kind=VhdKind.DIFFERENCING, parent="Volume2/base.vhd")
    cluster.one.vhds, cluster.two.vhds = [own], [BASE]

    cluster.new_leader()

    assert cluster.vm.spec.disks[0].parents == (ParentDisk("Volume2", "base.vhd", VhdKind.DYNAMIC),)
    assert cluster.world.vm(SQL)["state"] == "Online"


def test_a_vm_does_not_start_on_a_disk_that_became_a_parent_after_the_backup():
    cluster = Cluster()
    cluster.two.vhds += [child("clone.vhd", f"Volume1/{DISK}")]

    cluster.new_leader()

    assert cluster.world.running() == {"a": [], "b": [], "c": []}
    cluster.ask(StopVm(SQL))
    assert cluster.world.ask(StartVm(SQL)).code == "vhd-has-children"


def test_a_pending_removal_spares_a_file_that_turns_out_to_be_a_parent():
    cluster = Cluster()
    cluster.two.vhds += [BASE]
    cluster.new_leader()
    cluster.san.cannot_remove = "not now"
    cluster.ask(DeleteVhd("Volume2/base.vhd"))
    cluster.two.vhds += [child("clone.vhd", "/base.vhd")]

    cluster.new_leader()

    assert cluster.orders(RemoveFiles) == []
    assert cluster.detached == {"Volume2/base.vhd", "Volume2/clone.vhd"}
