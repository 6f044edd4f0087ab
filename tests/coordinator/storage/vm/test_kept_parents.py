"""What the coordinator does when a clean-up keeps a disk for a child that the database lacks."""

import pytest

from coordinator.storage.vm.cleanup import SETTLE_S
from coordinator.storage.vm.vhds import DeleteVhd
from coordinator.vms.lifecycle import DeleteVm
from protocol.messages import ListedVhd, RemoveFiles
from protocol.messages.storage import RecordedChild
from tests.coordinator.storage.clusters import SQL
from tests.support.coordinator.storage_reconciliation import MIB
from tests.support.coordinator.vm_dependents import Lab

OWN = "sql01/disk1.vhd"


def keeping(parent, child_volume):
    lab = Lab()
    lab.san.other_files = (parent,)
    lab.san.children = (RecordedChild(child_volume, "child.vhd", ListedVhd(parent, MIB)),)
    return lab


@pytest.mark.parametrize(
    ("deletion", "parent"), [(DeleteVm(SQL), OWN), (DeleteVhd("Volume1/loose.vhd"), "loose.vhd")]
)
def test_kept_parent_is_listed_until_its_evicted_child_is_given_up(deletion, parent):
    lab = keeping(parent, "gone:/VMs")
    lab.ask(deletion)
    lab.world.after(2)
    assert lab.orders(RemoveFiles)[-1].nodes_without_children == ("a", "b", "c")

    refusal = lab.world.ask(DeleteVhd(f"Volume1/{parent}"))
    assert refusal.code == "vhd-has-children"
    assert "gone:/VMs/child.vhd" in refusal.message

    lab.ask(DeleteVhd("gone:/VMs/child.vhd"))
    lab.ask(DeleteVhd(f"Volume1/{parent}"))
    assert lab.orders(RemoveFiles)[-1].abandoned_children == ("gone:/VMs/child.vhd",)


def test_removal_is_repeated_while_the_child_may_be_about_to_go():
    lab = keeping(OWN, "Volume2")
    lab.world.ask(DeleteVm(SQL))
    lab.world.after(SETTLE_S - 1)
    assert lab.state.cache.deleted[SQL].files

    lab.world.after(SETTLE_S)
    assert not lab.state.cache.deleted[SQL].files
