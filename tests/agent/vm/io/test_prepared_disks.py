"""A migration's target reads the tree of checkpoints before the pause, and forgets it after."""

from agent.actions import OpenStorage
from agent.events import StorageReady
from protocol.checkpoints.files import tree_path
from protocol.names import AttemptId
from tests.agent.io.machine import VM, E, connected
from tests.agent.storage.vdisk.io.volume_model import ModelVolume
from tests.agent.vm.io.disk_machines import LEDGER, NEXT, nodes, pause_guest, with_guest

ATTEMPT = AttemptId(1)


class CountingVolume(ModelVolume):
    tree_reads = 0

    async def read_text(self, volume, path):
        self.tree_reads += path == tree_path(VM)
        return await super().read_text(volume, path)


async def test_only_the_handover_uses_the_tree_of_the_reservation(tmp_path):
    async with nodes(tmp_path, volume=CountingVolume()) as (here, there, volume):
        await with_guest(here, LEDGER)
        await connected(here, there, LEDGER, ATTEMPT, E)
        await pause_guest(here, E)
        volume.tree_reads = 0

        there.target.open_storage(OpenStorage(ATTEMPT, VM, NEXT))
        await there.wait_for(StorageReady)
        assert volume.tree_reads == 0

        await there.storage.close(await there.storage.open(VM, NEXT, LEDGER, boot=False))
        assert volume.tree_reads == 1
