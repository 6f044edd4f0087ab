"""The comparison of idle agents with a bare heartbeat loop."""

from tests.rigs.bench.cluster.idle_agents import measure_idle_agents
from tests.rigs.bench.cluster.scale import Size


async def test_both_sides_are_measured_in_every_round(tmp_path):
    size = Size(real=2, synthetic=0, vms=2, networks=2, seconds=2.4, slices=2)

    result = await measure_idle_agents(size, tmp_path, print)

    assert len(result.agents) == len(result.bare) == 2
    assert min(*result.agents, *result.bare) > 0
    assert "2 agents with 2 VMs" in result.table_row()[0]
