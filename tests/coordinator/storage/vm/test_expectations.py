"""What orders tell a node about their files, and what its storage layer then refuses by itself."""

import pytest

from agent.storage.errors import HasChildren, NoSuchFile
from coordinator.storage.vm import expectations
from coordinator.storage.vm.vhd_files import CopyVhd
from coordinator.storage.vm.vhd_jobs import CreateVhd
from coordinator.storage.vm.vhds import AddVmDisk
from coordinator.vms.lifecycle import StartVm
from protocol import messages
from protocol.checkpoints.tree import Layer, Tree
from protocol.messages.disk_jobs import Effect
from tests import mutants
from tests.agent.vm.io.real_storage import real_storage
from tests.coordinator.storage.clusters import SQL
from tests.support.coordinator import vm_dependents
from tests.support.coordinator.vm_vhd_jobs import MIB, OWN, Lab


@pytest.fixture
def lab():
    return Lab()


@pytest.fixture
async def node(tmp_path, monkeypatch):
    monkeypatch.setattr("agent.storage.vhd.io.whole_files.IN_USE_DELAYS_S", ())
    async with real_storage(tmp_path) as storage:
        yield storage


def vm_of(lab):
    return lab.world.core.state.cache.vms[SQL]


def spec_of_start(lab):
    lab.do(StartVm(SQL))
    lab.world.after(2)
    return lab.world.sent(messages.StartVm)[-1].message.spec


def sent_spec(lab):
    state = lab.world.core.state
    return expectations.for_vm(state, vm_of(lab).spec)


async def run_last_job(lab, node):
    for step in lab.order.steps:
        result = await node.run(step.action, step.disk, step.source)
        assert not result.reason


def test_only_a_disk_that_has_been_created_must_exist(lab):
    lab.do(AddVmDisk(SQL, MIB))
    assert [disk.must_exist for disk in spec_of_start(lab).disks] == [True, False]


def test_expectations_are_not_stored(lab):
    spec_of_start(lab)
    assert not vm_of(lab).spec.disks[0].must_exist
    assert vm_of(lab).spec.nodes_without_children == ()


def test_nodes_are_cleared_only_while_no_child_is_known(lab):
    assert sent_spec(lab).nodes_without_children == ("a", "b", "c")
    lab.do(CreateVhd("Volume2/child.vhd", 0, parent=OWN))
    assert sent_spec(lab).nodes_without_children == ()


def test_no_node_is_cleared_while_a_place_is_unread():
    lab = vm_dependents.Lab()
    vm_dependents.unread_drive(lab, OWN)
    assert sent_spec(lab).nodes_without_children == ()


@pytest.mark.parametrize("result", [(), ("lost", "NotReady", None, Effect.UNKNOWN)])
def test_file_that_may_have_replaced_a_disk_gets_a_new_serial(lab, result):
    lab.do(CreateVhd("Volume2/spare.vhd", MIB))
    before = vm_of(lab).spec.disks[0].serial
    lab.run(CopyVhd("Volume2/spare.vhd", OWN, replaces=True), *result)
    assert vm_of(lab).spec.disks[0].serial > before


def test_disk_with_the_path_of_a_checkpointed_disk_on_another_volume_is_refused():
    lab = vm_dependents.Lab()
    path = OWN.removeprefix("Volume1/")
    lab.two.vhds.append(messages.ListedVhd(path, MIB))
    lab.relist()
    lab.set_tree(Tree(1, layers=(Layer("1-1.avhd", path),), active=("1-1.avhd",)))
    assert lab.world.ask(AddVmDisk(SQL, path=f"Volume2/{path}")).code == "file-exists"


async def test_storage_alone_refuses_a_blank_disk_in_place_of_a_renamed_one(lab, node):
    await node.boot(vm_of(lab).spec, vm=SQL)
    lab.do(CreateVhd("Volume1/Straße.vhd", MIB))
    await run_last_job(lab, node)
    with mutants.take_any_move_for_a_change_of_case():
        lab.do(CopyVhd("Volume1/Straße.vhd", "Volume1/Strasse.vhd", is_move=True))
    lab.do(AddVmDisk(SQL, path="Volume1/Strasse.vhd"))
    with pytest.raises(NoSuchFile, match=r"Volume1/Strasse\.vhd"):
        await node.boot(spec_of_start(lab), vm=SQL)


async def test_storage_alone_refuses_to_overwrite_a_parent(lab, node):
    await node.boot(vm_of(lab).spec, vm=SQL)
    lab.do(CreateVhd("Volume2/child.vhd", 0, parent=OWN))
    await run_last_job(lab, node)
    with mutants.ignore_dependents():
        spec = spec_of_start(lab)
    with pytest.raises(HasChildren, match=r"Volume2/child\.vhd"):
        await node.boot(spec, vm=SQL)
