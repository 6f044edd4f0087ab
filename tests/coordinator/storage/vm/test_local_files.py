"""VMs with files on a node's local storage: paths, pinning, moves and reconciliation."""

from dataclasses import replace

import pytest

from agent.storage import reports
from agent.storage.events import ContentsListed
from coordinator.membership.evicting import EvictNode
from coordinator.membership.forming import FormCluster
from coordinator.migration.attempts import CancelAttempt
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Accepted, Declined
from coordinator.status.attempts import attempt_data
from coordinator.status.storage import vhds_of
from coordinator.storage.reconciliation.listings import WAIT_MAX_S
from coordinator.storage.vm.moves import CancelStorageMove, MoveVmStorage
from coordinator.storage.vm.vhd_jobs import CreateVhd
from coordinator.storage.vm.vhds import AddVmDisk, DeleteVhd, kind_data
from coordinator.store.rows import VmRow
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import DeleteVm, StartVm, StopVm
from coordinator.vms.roles import SetVmRole
from coordinator.vms.saving import SaveVm
from protocol import messages
from protocol.messages import ListedFolder, ListedVhd
from protocol.names import DiskFile, Outcome, SavedState, Verify, VhdKind, VmDisk
from protocol.windows.personalities import Personality
from tests import mutants
from tests.coordinator.builders import TIMING, spec
from tests.coordinator.driver import World, another

MIB = 1 << 20
DETECTED_S = 3 * TIMING.grant_expiry_s
WEB = replace(spec(), disks=(VmDisk("", "", MIB),), home="a:/VMs")


class Cluster:
    """Three nodes without a SAN. `folders` and `vhds` are what each lists of its drive."""

    def __init__(self, personality=Personality.V2012):
        self.world = World("abc")
        self.folders, self.vhds, self.removed, self.silent = {}, {}, [], set()
        for agent in self.world.agents.values():
            agent.has_local_storage, agent.storage = True, self.serve
        self.world.make_all_reachable()
        self.world.begin()
        self.world.connect()
        self.ask(FormCluster("test", tuple("abc"), TIMING, personality=personality))

    def serve(self, agent, order):
        head = agent.known, agent.term, agent.incarnation
        if isinstance(order, messages.ListVolume) and agent.name not in self.silent:
            contents = (files.get(agent.name, ()) for files in (self.folders, self.vhds))
            for part in reports.listed(ContentsListed(order.disk, order.listing, *contents, ())):
                agent.send(reports.with_header(part, *head))
        elif isinstance(order, messages.RemoveFiles):
            self.removed.append((f"{order.disk}/{order.vm}", order.vm_epoch, order.keep))
            fields = order.disk, order.epoch, order.vm, order.vm_epoch
            agent.send(messages.FilesRemoved(*head, *fields))

    def ask(self, request):
        response = self.world.ask(request)
        assert isinstance(response, Accepted), response
        self.world.after(3)

    def refuse(self, request):
        response = self.world.ask(request)
        assert isinstance(response, Declined), response
        return response

    def says(self, kind, *more):
        agent = self.world["a"]
        agent.send(kind(agent.known, agent.term, agent.incarnation, "web", 1, 1, *more))
        self.world.after(3)

    def put(self, node, folder="VMs/web", epoch=1):
        self.folders = {node: [ListedFolder(folder, WEB.seed, epoch)]}
        self.vhds = {node: [ListedVhd(f"{folder}/disk1.vhd", MIB, (("web", epoch),))]}

    def restore(self):
        """Lead from the same store with restarted nodes, as after a restore."""
        self.world = another(self.world)
        for agent in self.world.agents.values():
            agent.restart()
        self.world.begin()
        self.world.connect()
        self.world.after(60)

    @property
    def web(self):
        return VmRow.read(self.world.row("vm/web"))

    def detached(self):
        return sorted(vhd["full_path"] for _, vhd in vhds_of(self.world.core.state, (), True))


@pytest.fixture
def cluster():
    cluster = Cluster()
    cluster.ask(CreateVm("web", WEB, None, True))
    cluster.put("a")
    return cluster


def migrate(to="b", storage=r"C:\Moved", options=()):
    return MigrateVm("web", to, "2008r2", Verify.OFF, options, storage=storage)


# ---- paths and pinning


@pytest.mark.parametrize("path", ["A:/vms/WEB/Disk1.vhd", r"\\a\C$\VMs\web\disk1.vhd"])
def test_other_spellings_of_a_path_name_the_same_disk(cluster, path):
    assert cluster.refuse(CreateVhd(path, MIB)).code == "file-exists"
    answer = cluster.refuse(DeleteVhd(path))
    assert answer.code == "vhd-attached"
    assert not answer.is_lab_limit


@pytest.mark.parametrize(
    ("path", "code"),
    [
        ("a:/../x.vhd", "bad-path"),
        ("a:/VMs/../../one/two/x.vhd", "bad-path"),
        ("a:/ClusterStorage/Volume1/x.vhd", "bad-path"),
        ("a:/VMs/web/saved/x.vhd", "bad-path"),
        ("a:", "bad-path"),
        (r"C:\VMs\x.vhd", "bad-path"),
        ("nobody:/x.vhd", "unknown-node"),
    ],
)
def test_path_outside_a_nodes_storage_is_refused(cluster, path, code):
    assert cluster.refuse(CreateVhd(path, MIB)).code == code


def test_vm_gets_no_role_and_no_plain_migration(cluster):
    assert (cluster.web.owner, cluster.web.clustered) == ("a", False)
    role, plain = map(cluster.refuse, (SetVmRole("web", True), migrate(storage="")))
    assert (role.code, plain.code) == ("local-storage", "not-highly-available")
    assert r"C:\VMs\web\disk1.vhd" in role.message
    assert "-IncludeStorage" in plain.message


def test_disk_of_another_node_is_not_attached(cluster):
    cluster.ask(StopVm("web"))
    cluster.ask(CreateVhd("b:/Data/x.vhd", MIB))
    for request in (
        AddVmDisk("web", path="b:/Data/x.vhd"),
        CreateVm("other", spec(), "a", False, attach=("b:/Data/x.vhd",)),
    ):
        assert cluster.refuse(request).code == "local-storage"


def test_highly_available_vm_gets_no_local_disk(cluster):
    cluster.ask(CreateVm("free", spec(), "a", False))
    assert cluster.refuse(AddVmDisk("free", MIB)).code == "local-storage"
    cluster.ask(SetVmRole("free", False))
    cluster.ask(AddVmDisk("free", MIB))
    assert cluster.world.vm("free")["path"] == r"C:\ProgramData\Microsoft\Windows\Hyper-V\free"


def test_vm_of_an_evicted_node_starts_nowhere_and_keeps_its_files(cluster):
    cluster.world.die("a")
    cluster.world.after(DETECTED_S)
    cluster.ask(EvictNode("a"))
    cluster.world.ask(StartVm("web"))
    cluster.world.after(DETECTED_S)
    assert not cluster.web.live
    assert (cluster.web.spec.home, cluster.removed) == ("a:/VMs", [])


def test_deletion_keeps_a_disk_that_another_location_has_in_the_folder(cluster):
    cluster.ask(StopVm("web"))
    cluster.ask(CreateVm("inner", replace(WEB, home="a:/VMs/web"), None, False))
    cluster.ask(DeleteVm("web"))
    assert cluster.removed == [("a:/VMs/web", 1, ("web/inner/disk1.vhd",))]


# ---- migration with storage


def test_migration_that_waits_for_its_own_copy_says_so(cluster):
    cluster.ask(migrate())

    attempt = attempt_data(cluster.world.core.state, {}, 1)

    assert attempt["reason"] == "Its files are being copied to b:/Moved."


def test_one_commit_switches_node_and_files_once_the_disks_are_mirrored(cluster):
    cluster.ask(migrate())
    orders = [type(message) for message in cluster.world["a"].received]
    assert orders.index(messages.VolumeLocation) < orders.index(messages.MoveStorage)
    assert (cluster.world.attempt(1)["state"], cluster.web.owner) == ("Queued", "a")
    cluster.says(messages.StorageMirrored)
    (reserve,) = (
        message for message in cluster.world["b"].received if isinstance(message, messages.Reserve)
    )
    assert reserve.spec.volumes == cluster.web.spec.volumes == ("b:/Moved",)
    assert (cluster.web.owner, cluster.web.move.outcome) == ("b", Outcome.COMPLETED)
    assert cluster.removed == [("a:/VMs/web", 1, ())]


FAILURES = {
    "copy fails": lambda c: c.says(messages.StorageMoveFailed, "it is full"),
    "attempt is cancelled": lambda c: c.ask(CancelAttempt(1)),
    "move is cancelled": lambda c: c.ask(CancelStorageMove("web")),
    "target restarts": lambda c: (c.world.die("b"), c.world["b"].restart()),
}


@pytest.mark.parametrize("is_mirrored", [False, True])
@pytest.mark.parametrize("failure", FAILURES)
def test_failure_ends_both_move_and_attempt_and_removes_the_copy(cluster, failure, is_mirrored):
    cluster.world["a"].requests_commit = False
    cluster.ask(migrate())
    cluster.says(messages.StorageProgress, 0, MIB, True)
    if is_mirrored:
        cluster.says(messages.StorageMirrored)
    FAILURES[failure](cluster)
    cluster.world.after(DETECTED_S)
    cluster.says(messages.StorageMoveEnded)
    if failure == "target restarts":
        cluster.world.make_all_reachable()
        cluster.world.connect("b")
        cluster.world.after(60)
    web, expected = cluster.web, "cancelled" if "cancelled" in failure else "failed"
    assert (web.owner, web.spec.volumes, web.live, web.attempt) == ("a", ("a:/VMs",), True, None)
    assert cluster.world.attempt(1)["outcome"] == web.move.outcome.value == expected
    assert web.move.is_closed
    assert cluster.removed == [("b:/Moved/web", 2, ())]


def test_commit_is_refused_once_the_mirror_has_failed(cluster):
    source = cluster.world["a"]
    source.requests_commit = False
    cluster.ask(migrate())
    cluster.says(messages.StorageMirrored)
    head = source.known, source.term, source.incarnation
    source.send(messages.StorageMoveFailed(*head, "web", 1, 1, "a write failed"))
    cluster.world.drain()
    source.send(messages.CommitRequest(*head, 1, "web", 1))
    cluster.world.drain()
    assert (cluster.web.owner, cluster.web.spec.home) == ("a", "a:/VMs")
    assert cluster.world.attempt(1)["outcome"] == "failed"


def test_mutant_that_commits_an_abandoned_copy_is_caught(cluster):
    with mutants.commit_with_an_abandoned_copy(), pytest.raises(AssertionError):
        test_commit_is_refused_once_the_mirror_has_failed(cluster)
    assert cluster.web.spec.home == "b:/Moved"


@pytest.mark.parametrize(
    ("request_", "code"),
    [
        (migrate(None), "bad-path"),
        (migrate("a"), "same-node"),
        (migrate("b", "c:/VMs"), "local-storage"),
        (migrate(options=(("encrypted", True),)), "bad-transfer-options"),
        (migrate(options=(("rate_bytes_per_s", 10**7),)), "bad-transfer-options"),
        (MoveVmStorage("web", "b:/VMs"), "local-storage"),
        (MoveVmStorage("web", r"C:\vms\web"), "same-volume"),
    ],
)
def test_invalid_destination_is_refused_before_anything_is_copied(cluster, request_, code):
    assert (cluster.refuse(request_).code, cluster.web.move) == (code, None)


def test_2008r2_has_no_migration_with_storage():
    cluster = Cluster(Personality.R2008)
    cluster.ask(CreateVm("web", WEB, None, True))
    assert cluster.refuse(migrate()).code == "personality"


# ---- reconciliation


def test_restore_follows_files_that_have_moved_to_another_node(cluster):
    cluster.ask(StopVm("web"))
    cluster.put("b", "Moved/Here/web", epoch=4)
    cluster.vhds["b"].append(ListedVhd("Moved/Here/Data/other.vhd", MIB))
    cluster.restore()
    web = cluster.web
    assert (web.owner, web.spec.volumes, web.epoch) == ("b", ("b:/Moved/Here",), 4)
    assert cluster.detached() == [r"C:\Moved\Here\Data\other.vhd"]


def test_checkpoint_disks_that_await_removal_are_not_listed(cluster):
    layer = ListedVhd(
        "VMs/web/checkpoints/1-1.avhd", MIB, kind=VhdKind.DIFFERENCING, parent="/VMs/web/disk1.vhd"
    )
    cluster.vhds["a"].append(layer)
    cluster.ask(StopVm("web"))
    cluster.world["a"].storage = lambda agent, order: None
    cluster.ask(DeleteVm("web"))
    cluster.world["a"].storage = cluster.serve
    cluster.restore()
    assert cluster.detached() == []
    assert cluster.removed == [("a:/VMs/web", 1, ())]


def put_layer(cluster, node, folder):
    path, parent = f"{folder}/checkpoints/1-1.avhd", f"/{folder}/disk1.vhd"
    cluster.vhds[node].append(ListedVhd(path, MIB, kind=VhdKind.DIFFERENCING, parent=parent))
    return f"{node}:/{path}"


def list_again(cluster):
    cluster.world.core.state.reconciled_volumes.clear()
    cluster.world.after(2 * WAIT_MAX_S)


def test_checkpoint_disks_at_the_target_of_an_open_move_are_not_listed(cluster):
    cluster.ask(migrate())
    cluster.put("b", "Moved/web")
    put_layer(cluster, "b", "Moved/web")
    cluster.vhds["b"].append(ListedVhd("x.vhd", MIB))

    list_again(cluster)

    assert cluster.web.move.is_open
    assert cluster.detached() == [r"C:\x.vhd"]


def test_checkpoint_disk_of_a_vm_that_the_database_lacks_cannot_be_deleted(cluster):
    cluster.put("b", "VMs/forgotten")
    layer = put_layer(cluster, "b", "VMs/forgotten")
    cluster.restore()

    refusal = cluster.refuse(DeleteVhd(layer))

    assert refusal.code == "disk-has-checkpoints"
    assert "b:/VMs/forgotten/forgotten.json" in refusal.message


def test_saved_memory_in_a_folder_without_configuration_is_not_listed(cluster):
    cluster.vhds["b"] = [ListedVhd("Moved/web/saved/memory.vhd", MIB), ListedVhd("x.vhd", MIB)]
    cluster.restore()
    assert cluster.detached() == [r"C:\x.vhd"]


def test_kept_disk_of_a_vm_that_is_called_saved_can_be_deleted(cluster):
    cluster.ask(CreateVm("saved", WEB, None, False))
    cluster.ask(DeleteVm("saved", keep_disks=True))
    cluster.ask(DeleteVhd("a:/VMs/saved/disk1.vhd"))
    assert cluster.detached() == []
    answer = cluster.refuse(DeleteVhd("a:/VMs/saved/other.vhd"))
    assert answer.code == "bad-path"
    assert answer.is_lab_limit


def test_parent_on_an_evicted_node_keeps_its_path(cluster):
    child = VmDisk("gone:/VMs", "base.vhd", MIB).child("gone:/VMs", "child.vhd")
    assert kind_data(cluster.world.core.state, child)["parent_full_path"] == r"C:\VMs\base.vhd"


def test_vm_whose_disk_is_gone_does_not_start_on_a_blank_one(cluster):
    cluster.folders = cluster.vhds = {}
    cluster.restore()
    assert cluster.web.spec.disks[0].file is DiskFile.MISSING
    assert cluster.world.running()["a"] == []


def test_vm_waits_for_its_own_nodes_listing_only(cluster):
    cluster.silent = {"a"}
    cluster.restore()
    assert cluster.world.running()["a"] == []
    cluster.silent = {"b"}
    cluster.world.after(6 * WAIT_MAX_S)
    assert cluster.world.running()["a"] == ["web"]


@pytest.mark.parametrize(
    ("epochs", "saved"),
    [({}, None), ({"a": 1}, SavedState(1, "a")), ({"a": 1, "c": 3}, SavedState(3, "c"))],
)
def test_saved_state_of_a_vm_without_files_is_reconciled(epochs, saved):
    cluster = Cluster()
    cluster.ask(CreateVm("web", spec(), "a", True))
    cluster.ask(SaveVm("web"))
    assert cluster.web.spec.saved == SavedState(1, "a")
    cluster.folders = {n: [ListedFolder("*/web", WEB.seed, e, True, e)] for n, e in epochs.items()}
    cluster.restore()
    assert (cluster.web.spec.saved, cluster.web.owner) == (saved, saved.node if saved else "a")
