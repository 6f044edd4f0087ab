"""The wait before a VM may reuse a volume does not depend on the hosts' wall clocks agreeing."""

from coordinator.storage.vm.move_cleanup import REUSE_GRACE_S
from coordinator.store.interface import Put, Txn
from coordinator.store.move_rows import OrphanedFilesRow, orphaned_files_key
from protocol.names import Epoch
from tests.coordinator.driver import another
from tests.coordinator.storage.clusters import SQL, shared


def test_a_new_leader_whose_clock_is_ahead_waits_for_the_whole_grace_period():
    world, san, disk = shared()
    key = orphaned_files_key(disk, SQL)
    row = OrphanedFilesRow(disk, SQL, Epoch(1), gone_at=world.now - 3600)
    world.store.apply(Txn(world.core.term, puts=(Put(key, row.data()),)))
    second = another(world)
    for agent in second.agents.values():
        agent.storage = san
    second.begin()
    second.connect(*second.agents)

    second.after(REUSE_GRACE_S - 1)
    assert second.store.get(key).value is not None
    second.after(REUSE_GRACE_S)
    assert second.store.get(key).value is None
