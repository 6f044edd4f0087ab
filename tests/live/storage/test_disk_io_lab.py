"""A guest's disk requests reach a test's state and the event log, on real processes."""

import pytest

from hvlab import Lab
from protocol.event_ids import EventId

pytestmark = pytest.mark.live

TOPOLOGY = """\
name: disk-io
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  csv: {subnet: 10.0.2.0/24, metric: 900}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {}, node2: {}}
san: {luns: [{name: data1, size: 32MiB, use: volume}]}
"""


async def test_redirected_and_stalled_io_show():
    async with Lab(topology=TOPOLOGY) as lab:
        owner = (await lab.state()).volumes["Volume1"].owner
        (client,) = set(lab.nodes) - {owner}
        workload = "ledger:rate=30/s,entry=4096"
        await lab.create_vm("db", "1MiB", node=client, disks=["1MiB"], workload=workload)
        await lab.expect(lambda now: now.vms["db"].disk_io)

        await lab.fault("cut-san", client)
        await lab.expect(lambda now: now.vms["db"].disk_io.redirected_bytes)
        state = await lab.state()

        guest_io = state.vms["db"].disk_io
        assert guest_io.written_bytes == 4096 * guest_io.writes > 0
        assert guest_io.redirected_bytes.keys() == {"csv"}
        assert state.volumes["Volume1"].access == {owner: "direct", client: "redirected"}
        assert state.volumes["Volume1"].networks == {client: "csv"}
        assert state.volumes["Volume1"].disk_io.writes >= guest_io.writes
        assert state.nodes[client].disk_io.redirected_bytes.keys() == {"csv"}

        await lab.fault("pause-san")
        await lab.expect(lambda now: now.vms["db"].disk_io.stall_s >= 2)
        await lab.expect(lambda _: lab.events(id=EventId.DISK_STALLED.value))
