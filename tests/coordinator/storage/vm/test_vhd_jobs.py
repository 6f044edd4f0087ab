"""Jobs on virtual disks, and the rules that protect the parents of differencing disks."""

from dataclasses import replace

import pytest

from coordinator.membership.evicting import EvictNode
from coordinator.storage.disks import fencing
from coordinator.storage.vm import requirements
from coordinator.storage.vm.moves import MoveVmStorage
from coordinator.storage.vm.vhd_jobs import (
    CompactVhd,
    ConvertVhd,
    CreateVhd,
    InspectVhd,
    MergeVhd,
    ResizeVhd,
    SetVhdParent,
)
from coordinator.storage.vm.vhds import AddVmDisk, DeleteVhd, RemoveVmDisk
from coordinator.storage.volumes.plans import RemoveSharedVolume, RenameSharedVolume
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import DeleteVm, StartVm
from coordinator.vms.transfers import ExportVm
from protocol.messages import RemoveFiles, RunDiskJob
from protocol.messages.disk_jobs import VhdFacts
from protocol.names import VhdKind, VmDisk
from protocol.vm_files import CHAIN_DEPTH_MAX, VHD_BYTES_MAX
from tests.coordinator.builders import spec
from tests.coordinator.driver import another
from tests.coordinator.storage.clusters import DETECTED_S, SQL, V1, A, C
from tests.mutants import instead
from tests.support.coordinator.vm_vhd_jobs import BASE, CHILD, GIB, MIB, OWN, Lab, steps


@pytest.fixture
def lab():
    return Lab()


@pytest.fixture
def chain(lab):
    lab.do(CreateVhd(BASE, 127 * GIB, VhdKind.DYNAMIC), CreateVhd(CHILD, 0, parent=BASE))
    return lab


def new_vm(name, *disks, **more):
    return CreateVm(name, replace(spec(), disks=disks), A, False, **more)


# ---- jobs


def test_a_disk_exists_only_once_its_job_has_succeeded(lab):
    assert lab.world.ask(CreateVhd(BASE, MIB)) is None
    assert BASE not in lab.disks()
    assert lab.world.ask(CreateVhd(BASE, MIB)).code == "vhd-busy"

    lab.end()

    assert lab.disks()[BASE]["format"] == "vhdx"
    assert not lab.world.store.range("job/")


def test_a_failed_job_changes_no_row_and_unlocks_its_files(lab):
    refusal = lab.run(ResizeVhd(OWN, 2 * MIB), "the volume is full")

    assert refusal.code == "vhd-job-failed"
    assert "the volume is full" in refusal.message
    assert lab.disks()[OWN]["size_bytes"] == MIB
    assert lab.do(ResizeVhd(OWN, 2 * MIB))["size_bytes"] == 2 * MIB
    assert lab.world.vm(SQL)["disks"][0]["size_bytes"] == 2 * MIB


@pytest.mark.parametrize(
    "request_",
    [
        StartVm(SQL),
        DeleteVm(SQL),
        ExportVm(SQL, "/srv"),
        MoveVmStorage(SQL, "Volume2"),
        RemoveVmDisk(SQL, 1),
    ],
)
def test_a_vm_is_busy_while_a_job_has_its_disk(lab, request_):
    lab.world.ask(ResizeVhd(OWN, 2 * MIB))

    assert lab.world.ask(request_).code == "vm-busy"


def workers_after_a_death_without_fencing():
    lab = Lab()
    lab.world.ask(ResizeVhd(OWN, 2 * MIB))
    lab.san.cannot_fence = "the target refuses"
    lab.world.die(lab.worker.name)
    lab.world.after(DETECTED_S + 10)
    return lab, {send.message.incarnation for send in lab.world.sent(RunDiskJob)}


def test_a_job_passes_to_another_node_only_after_its_own_is_fenced():
    lab, workers = workers_after_a_death_without_fencing()
    assert len(workers) == 1

    lab.san.cannot_fence = ""
    lab.world.after(20)
    assert lab.order.incarnation not in workers
    lab.end()

    assert lab.disks()[OWN]["size_bytes"] == 2 * MIB


def test_mutant_that_ignores_the_fence_runs_a_job_on_two_nodes():
    with (
        instead(requirements, "volume_blocker", lambda original: lambda *args, **named: ""),
        instead(fencing, "pending_fences", lambda original: lambda *args: []),
        instead(requirements, "has_access", lambda original: lambda *args: True),
    ):
        assert len(workers_after_a_death_without_fencing()[1]) == 2


def test_a_new_leader_repeats_the_order_to_the_same_node(lab):
    lab.world.ask(ResizeVhd(OWN, 2 * MIB))
    first = lab.order

    lab.world = another(lab.world)
    lab.world.begin()
    lab.world.connect()
    lab.world.after(DETECTED_S)

    assert replace(lab.order, term=first.term) == replace(first, is_inherited=True)
    lab.end()
    assert lab.disks()[OWN]["size_bytes"] == 2 * MIB


def test_a_parent_without_a_file_is_created_before_its_child(lab):
    lab.do(new_vm("golden", VmDisk("", "", MIB)))
    parent = next(path for path in lab.disks() if "golden" in path)
    assert lab.run(new_vm("clone", parents=(parent,))).code == "bad-parent"

    lab.do(CreateVhd("Volume1/child.vhd", 0, parent=parent))

    assert steps(lab) == [("create", "golden/disk1.vhd"), ("create", "child.vhd")]
    lab.do(new_vm("clone", parents=(parent,)))


def test_inspection_stores_nothing_and_times_out(chain):
    events = chain.world.events()
    facts = VhdFacts(VhdKind.DYNAMIC, 127 * GIB, 4 * MIB, 2 * MIB, "id", "")

    inspection = chain.run(InspectVhd(BASE), "", "", facts).body

    assert (inspection["file_bytes"], inspection["children"], inspection["problem"]) == (
        4 * MIB,
        [CHILD],
        None,
    )
    assert chain.run(InspectVhd(CHILD, True), "changed", "BadParent").body["problem"] == "changed"
    assert chain.run(InspectVhd(CHILD, True), "no path", "PathLost").code == "vhd-job-failed"
    assert chain.world.events() == events
    chain.world.ask(InspectVhd(BASE))
    chain.world.after(30)
    assert chain.world.answers[chain.world._requests].code == "no-answer"


# ---- space and limits


def test_dynamic_disks_may_be_larger_than_their_volume_but_fixed_ones_may_not(lab):
    large = VmDisk("", "", 127 * GIB)

    assert lab.run(new_vm("fixed", large)).code == "no-volume"
    assert lab.run(CreateVhd(BASE, 127 * GIB)).code == "no-space"
    lab.do(new_vm("thin", replace(large, kind=VhdKind.DYNAMIC)))
    lab.do(AddVmDisk(SQL, VHD_BYTES_MAX, kind=VhdKind.DYNAMIC), MoveVmStorage(SQL, "Volume2"))


def test_a_chain_has_a_depth_limit(lab):
    lab.do(CreateVhd("Volume1/1.vhd", MIB))
    for depth in range(1, CHAIN_DEPTH_MAX):
        lab.do(CreateVhd(f"Volume1/{depth + 1}.vhd", 0, parent=f"Volume1/{depth}.vhd"))
    top = f"Volume1/{CHAIN_DEPTH_MAX}.vhd"

    assert lab.run(CreateVhd("Volume1/more.vhd", 0, parent=top)).code == "bad-parent"
    lab.do(MergeVhd(top, f"Volume1/{CHAIN_DEPTH_MAX - 50}.vhd"))
    assert len(lab.disks()) == 1 + CHAIN_DEPTH_MAX - 50


@pytest.mark.parametrize(
    ("request_", "code"),
    [
        (DeleteVhd(BASE), "vhd-has-children"),
        (ResizeVhd(BASE, 128 * GIB), "vhd-has-children"),
        (AddVmDisk(SQL, path=BASE), "vhd-has-children"),
        (new_vm("web", attach=(BASE,)), "vhd-has-children"),
        (RenameSharedVolume("Volume2", "Other"), "volume-in-use"),
        (RemoveSharedVolume("Volume2"), "volume-in-use"),
        (ResizeVhd(CHILD, 128 * GIB), "bad-disk-size"),
        (ResizeVhd(OWN, 512), "bad-disk-size"),
        (ResizeVhd(OWN, VHD_BYTES_MAX + 512), "bad-disk-size"),
        (CreateVhd("Volume1/x.vhd", 0, parent=BASE), "bad-parent"),
        (CreateVhd("Volume1/x.vhdx", MIB, parent=BASE), "bad-parent"),
        (CreateVhd("Volume1/x.vhdx", 0, parent="Volume1/none.vhdx"), "unknown-vhd"),
        (CreateVhd("Volume1/x.vhdx", 0, parent="Volume1/../../etc/a.vhdx"), "bad-path"),
        (MergeVhd(BASE), "bad-parent"),
        (MergeVhd(CHILD, OWN), "bad-parent"),
        (SetVhdParent(CHILD, CHILD), "bad-parent"),
        (SetVhdParent(BASE, CHILD), "bad-parent"),
        (ConvertVhd(CHILD, BASE), "file-exists"),
    ],
)
def test_a_request_that_would_break_a_chain_is_refused_and_writes_nothing(chain, request_, code):
    events = chain.world.events()

    assert chain.world.ask(request_).code == code
    assert chain.world.events() == events


# ---- parents that VMs have


def test_a_vm_whose_disk_is_a_parent_cannot_write_to_it_and_leaves_it_behind(lab):
    lab.do(CreateVhd("Volume2/child.vhd", 0, parent=OWN))

    for request in (StartVm(SQL), MoveVmStorage(SQL, "Volume2"), RemoveVmDisk(SQL, 1, True)):
        refusal = lab.run(request)
        assert refusal.code == "vhd-has-children"
        assert "Volume2/child.vhd" in refusal.message
        assert refusal.is_lab_limit
    lab.do(DeleteVm(SQL))

    assert lab.removed() == {SQL}
    assert lab.world.sent(RemoveFiles)[-1].message.keep == ("sql01/disk1.vhd",)
    assert lab.disks()[OWN]["vm"] is None


def test_the_disk_of_a_running_vm_cannot_become_a_parent_or_be_resized(lab):
    lab.do(StartVm(SQL))

    for request in (CreateVhd("Volume1/c.vhd", 0, parent=OWN), ResizeVhd(OWN, 2 * MIB)):
        assert lab.run(request).code == "vm-on"


def test_deleting_a_clone_keeps_the_shared_parent(chain):
    chain.do(new_vm("clone", parents=(BASE,)))
    (disk,) = chain.world.vm("clone")["disks"]
    assert (disk["volume"], disk["path"], disk["parent"]) == (V1, "clone/disk1.vhdx", BASE)
    assert chain.run(MergeVhd(CHILD)).code == "vhd-has-children"

    chain.do(DeleteVm("clone"))

    assert chain.removed() == {"clone"}
    assert set(chain.disks()) == {OWN, BASE, CHILD}


def test_a_merge_gives_the_vm_the_destination_and_deletes_the_merged_files(chain):
    top = "Volume1/top.vhdx"
    chain.do(CreateVhd(top, 0, parent=CHILD), AddVmDisk(SQL, path=top), MergeVhd(top, BASE))

    assert steps(chain) == [("merge", "top.vhdx"), ("merge", "child.vhdx")]
    assert {path: row["vm"] for path, row in chain.disks().items()} == {OWN: SQL, BASE: SQL}
    assert chain.world.vm(SQL)["disks"][1]["kind"] == "dynamic"
    assert chain.removed() == {"top.vhdx", "child.vhdx"}


def test_only_a_sparse_disk_without_children_is_compacted():
    lab = Lab()
    lab.do(CreateVhd(BASE, MIB, VhdKind.DYNAMIC), CreateVhd(CHILD, 0, parent=BASE))

    assert lab.do(CompactVhd(CHILD))["parent"] == BASE
    assert lab.run(CompactVhd(BASE)).code == "vhd-has-children"
    assert lab.run(CompactVhd(OWN)).code == "fixed-disk"


STRANDED = f"{C}:/VMs/child.vhd"


@pytest.fixture
def evicted_child(lab):
    """The disk of sql01 has a detached child on the drive of a node that is evicted."""
    agent = lab.world.core.state.agents.by_node(C)
    agent.hello = replace(agent.hello, has_local_storage=True)
    lab.do(CreateVhd(STRANDED, 0, parent=OWN))
    lab.world.die(C)
    lab.world.after(DETECTED_S)
    lab.world.ask(EvictNode(C))
    lab.world.after(DETECTED_S)
    assert C not in lab.world.core.state.cache.nodes
    return lab


def test_parent_of_a_disk_on_an_evicted_node_outlives_its_vm(evicted_child):
    evicted_child.do(DeleteVm(SQL))
    assert OWN in evicted_child.disks()

    refusal = evicted_child.run(DeleteVhd(OWN))
    assert refusal.code == "vhd-has-children"
    assert STRANDED in refusal.message


def test_disk_on_an_evicted_node_can_be_given_up_to_free_its_parent(evicted_child):
    evicted_child.do(DeleteVm(SQL), DeleteVhd(STRANDED.upper()), DeleteVhd(OWN))
    assert OWN not in evicted_child.disks()


@pytest.mark.parametrize(
    ("request_", "is_lab_limit"),
    [
        (DeleteVhd(OWN), True),
        (RemoveSharedVolume("Volume2"), True),
        (RenameSharedVolume("Volume2", "SQL data"), True),
        (RenameSharedVolume("Volume2", "SQL?"), False),
        (ResizeVhd(CHILD, 128 * GIB), True),
        (ResizeVhd(OWN, 512), False),
        (CreateVhd(r"\\files\vms\a.vhd", MIB), True),
        (CreateVhd("Volume9/a.vhd", MIB), False),
        (CreateVhd("Volume1/old/saved/a.vhd", MIB), True),
        (CreateVhd("Volume1/a.txt", MIB), False),
        (MoveVmStorage(SQL, "Volume2", ((OWN, "a/os.vhdx"),)), True),
    ],
)
def test_refusal_says_whether_only_hvlab_has_the_limit(chain, request_, is_lab_limit):
    assert chain.world.ask(request_).is_lab_limit == is_lab_limit
