"""The console's faults in a real lab: each takes effect, is listed, and is healed."""

import pytest

from console.live.faults import FaultError, Observed, Target, TargetKind
from lab.console_host.lab_faults import NO_RELAY, LabFaults
from lab.deploy.cluster import make_topology, running_cluster
from lab.net.netns import records
from lab.process.home import Home
from tests.live.cluster import live_cluster

NODE2 = Target(TargetKind.NODE, "node2")
STORAGE = "san: {networks: [csv], luns: [{name: data1, size: 64MiB}]}\n"
WITNESS = "quorum: {witness: {share: quorum1}}\n"


def offer(backend, target, name):
    return next(fault for fault in backend.offered(target, Observed()) if fault.name == name)


async def listed(backend):
    return {fault.description: fault for fault in await backend.active(Observed())}


async def test_each_fault_is_listed_until_it_is_healed(tmp_path):
    topology = make_topology(2, more=STORAGE + WITNESS)
    link, san = Target(TargetKind.INTERFACE, "node2", "migration"), Target(TargetKind.SAN)
    async with running_cluster(topology.with_relay(), Home(tmp_path)) as cluster:
        backend = LabFaults(cluster.lab)
        for target, name, description in (
            (NODE2, "pause", "node2 is frozen"),
            (NODE2, "drop-inbound", "node2: cut, inbound"),
            (Target(TargetKind.NETWORK, network="migration"), "cut", "network migration: cut"),
            (NODE2, "partition", "partition node2"),
            (link, "packet-loss", "node2 on migration: loses 20 % of packets"),
            (
                Target(TargetKind.DISK_PATH, "node2"),
                "cut-san",
                "node2 is cut off from the SAN on csv",
            ),
            (san, "slow-san", "the SAN delays every command by 200 ms"),
            (Target(TargetKind.WITNESS), "witness-down", "the witness is offline"),
            (NODE2, "kill", "node2 is not running"),
        ):
            await backend.inject(offer(backend, target, name))
            active = await listed(LabFaults(cluster.lab))  # as a restarted console would
            assert {text: fault.target for text, fault in active.items()} == {description: target}
            await backend.heal(active[description])
            await backend.heal(active[description])  # a second click does nothing
            assert await listed(backend) == {}

        other = LabFaults(cluster.lab)  # it has injected nothing itself
        await listed(other)
        injected, healed = other.history[-2:]
        assert injected.node == "node2"
        assert healed.text == "Healed: kill node2."

        await backend.inject(offer(backend, link, "cut"))
        await backend.inject(offer(backend, link, "delay"))
        await backend.heal((await listed(backend))["node2 on migration: cut"])
        assert [cut.slowdown for cut in records.cuts(cluster.lab.state_dir)] == ["delay"]


async def test_a_lab_without_a_relay_says_why_it_has_no_network_faults(tmp_path, failure_logs):
    async with live_cluster(1, tmp_path, failure_logs) as cluster:
        backend = LabFaults(cluster.lab)
        isolate = offer(backend, Target(TargetKind.NODE, "node1"), "isolate")

        assert isolate.unavailable == NO_RELAY
        with pytest.raises(FaultError, match="--relay"):
            await backend.inject(isolate)
    with pytest.raises(FaultError, match="not running"):
        await backend.active(Observed())
