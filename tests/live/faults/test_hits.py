"""A fault that lies in wait counts only once something has met it."""

import asyncio
from functools import partial

import pytest

from hvlab import Inconclusive, Lab
from lab.containers.detour import Detour
from lab.containers.interfaces import Interfaces
from lab.net.fabric.cuts import Cut
from lab.process.home import read_record
from lab.process.namespaces import run_in_namespace
from lab.topology.topology import load_topology
from tests.live.wires import needs_rights

TOPOLOGY = """\
name: lab
relay: true
timing: {delay: 500ms, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {node1: {}, node2: {}, node3: {}}
san: {networks: [lan], luns: [{name: data1, size: 32MiB}]}
"""
LINK_FAULTS = ("packet-loss", "delay", "limit-bandwidth", "drop-inbound")


@pytest.fixture(autouse=True)
def _home(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))


async def missed(lab):
    return [row["id"] for row in (await lab.run("fault", "list"))["missed"]]


async def has_hit(lab, fault, _state):
    return fault.id not in await missed(lab)


@pytest.mark.parametrize(
    "fabric", ["loopback", pytest.param("netns", marks=[needs_rights, pytest.mark.slow])]
)
async def test_link_fault_needs_a_packet_of_its_own_traffic(fabric):
    async with Lab(topology=TOPOLOGY, fabric=fabric) as lab:
        idle = []
        for name in LINK_FAULTS:
            idle.append((await lab.run("fault", "add", name, "node1", class_="migration"))["id"])
            async with await lab.fault(name, "node1", class_="heartbeat") as fault:
                await lab.expect(partial(has_hit, lab, fault))
        await lab.heal_all()

        assert await missed(lab) == idle


@needs_rights
@pytest.mark.slow
async def test_rules_of_a_container_count_their_packets(request):
    async with Lab(topology=TOPOLOGY, fabric="netns") as lab:
        record = read_record(lab.logs.parent)
        detour = Detour(record.state_dir / "unused")
        request.addfinalizer(detour.close)
        interfaces = Interfaces(load_topology(record.topology_path), "node1", detour)
        in_node = partial(asyncio.to_thread, run_in_namespace, record.node("node1").namespace)
        busy = Cut(host="node2", network="lan", direction="out", rate_bytes_per_s=10**6)
        idle = Cut(host="node2", network="lan", kind="migration")

        await in_node(partial(interfaces.configure, [busy, idle]))

        await lab.expect(lambda _: in_node(interfaces.matched_flows))
        assert await in_node(interfaces.matched_flows) == [busy.flows["out"]]


async def test_storage_faults_need_a_write_or_a_migration():
    async with Lab(topology=TOPOLOGY) as lab:
        await lab.create_vm("sql01", node="node1")
        async with await lab.fault("storage-fails", "node2"):
            assert (await lab.migrate("sql01", to="node2")).outcome != "completed"
        assert await missed(lab) == []

        unmet = await lab.arm("storage-fails", "node2")
        with pytest.raises(Inconclusive, match="no migration"):
            await unmet.heal()

        with pytest.raises(Inconclusive, match="slow-san --delay 1ms hit nothing"):
            async with Lab.connect(lab.api) as connected:
                await connected.fault("slow-san", delay="1ms")


async def test_busy_san_is_hit_by_its_delay():
    async with Lab(topology=TOPOLOGY.replace("32MiB", "32MiB, use: volume")) as lab:
        async with await lab.fault("slow-san", delay="1ms"):
            await lab.create_vm("sql01", disks=["1MiB"])

        assert await missed(lab) == []


async def test_full_disk_needs_a_failed_write_and_not_just_an_exit():
    async with Lab(nodes=3) as lab:
        met = await lab.fault("full-disk", "node1")
        unmet = await lab.fault("full-disk", "node3")

        async def has_crashed(_state):
            return ("kill", "node1") in [(fault.kind, fault.target) for fault in await lab.faults()]

        await lab.fault("kill", "node3")  # the others store a new view
        await lab.expect(has_crashed, within_s=90)

        await met.heal()
        with pytest.raises(Inconclusive, match="did not write"):
            await unmet.heal()
        remaining = (await lab.run("fault", "list"))["faults"]
        assert [row["target"] for row in remaining] == ["node3"]


async def test_witness_that_no_node_uses_is_not_hit():
    async with Lab(nodes=1) as lab:
        read_record(lab.logs.parent).witness_path("unused").mkdir(parents=True)

        added = await lab.run("fault", "witness-down")

        assert await missed(lab) == [added["id"]]
