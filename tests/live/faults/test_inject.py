"""Named faults on a real lab: each confirms its effect and is healed completely."""

import random
from pathlib import Path

import pytest

from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.deploy.cluster import Cluster, make_topology, running_cluster
from lab.faults.active import ActiveFaults
from lab.faults.armed import armed
from lab.faults.roles import resolve_targets
from lab.faults.wires import faults as network_faults
from lab.net.netns import records
from lab.process.home import Home

STRIKES = ("fast-clock", "oscillating-clock", "starve-cpu", "pause-agent", "stalled-readers")
"""None of them lasts as long as a lease, or hurts whoever has one."""


async def test_named_faults_take_effect_and_heal_without_node_removal(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    home = Home(tmp_path / "home")
    failure_logs.append(home.folder("test") / "logs")
    async with running_cluster(make_topology(2, clock="1.0", threshold=8), home) as cluster:
        await cluster.create("sql01", "16MiB", "node2", "wave:rate=1MB/s")
        with pytest.raises(LabError, match="no migration is in progress"):
            await victim(cluster, "source")
        owner = await victim(cluster, "owner")
        for name in STRIKES:
            async with armed(cluster.lab, name, owner) as fault:
                assert await fault.verify()

        await cluster.wait_online("sql01", (await cluster.vm("sql01"))["steps"])
        assert owner == "node2"
        assert (await cluster.vm("sql01"))["node"] == "node2"
        assert [event["id"] for event in await cluster.events() if event["id"] == 1135] == []


async def test_drop_faults_cut_one_direction_and_restore_earlier_faults(tmp_path: Path) -> None:
    topology = make_topology(2, threshold=8, more="relay: true\n")
    async with running_cluster(topology, Home(tmp_path / "home")) as cluster:
        lab = cluster.lab
        lossy = network_faults.build_cuts(lab, "node2", direction="out", share=0.01)
        network_faults.cut(lab, lossy)
        for name, way in (("drop-outbound", "out"), ("drop-inbound", "in"), ("isolate", "both")):
            async with armed(lab, name, "node2") as fault:
                async for _ in Poll(60):  # until the next heartbeat
                    if await ActiveFaults(lab).has_hit(fault.id):
                        break
                assert await fault.verify()
                assert {cut.direction for cut in records.cuts(lab.state_dir) if cut.share == 1} == {
                    way
                }

            assert records.cuts(lab.state_dir) == lossy


async def victim(cluster: Cluster, role: str) -> str:
    (target,) = await resolve_targets(cluster.lab, role, cluster.api, random.Random(1))
    return target
