"""Which refusals about a disk name work that ends by itself."""

import pytest

from coordinator.storage.disks.plans import disk_busy
from coordinator.store.disk_rows import DiskRole, DiskRow


@pytest.mark.parametrize(
    ("fields", "does_wait"),
    [({}, True), ({"offline": True}, False), ({"reason": "no node reaches it"}, False)],
    ids=["just added", "taken offline", "failed"],
)
def test_request_for_an_offline_disk_waits_only_while_an_owner_is_due(fields, does_wait):
    row = DiskRow("6001", 1, 1 << 30, DiskRole.AVAILABLE, **fields)

    assert bool(disk_busy(row).waits_for) is does_wait
