"""The benchmark of the largest cluster, at a tiny size."""

import json

from tests.rigs.bench.cluster.largest import measure_largest
from tests.rigs.bench.cluster.scale import Size


async def test_every_row_is_measured(tmp_path):
    size = Size(real=4, synthetic=0, vms=16, networks=2, seconds=1.0, slices=1)

    result = await measure_largest(size, tmp_path, print)

    assert (result.false_downs, result.leadership_losses) == (0, 0)
    assert result.soak.memory_bytes > 0
    assert result.soak.failed_migrations == 0
    for failover in (*result.failovers, *result.small_failovers):
        assert failover.vms == 4
        assert 0 < failover.down_s <= failover.online_s
    assert json.loads(json.dumps(result.as_data()))["held"]["stable"]
    assert "4 nodes and 16 VMs" in result.table_rows()[0][0]
