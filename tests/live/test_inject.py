"""Faults by name on a real lab: each proves that it struck, and nothing of it is left."""

import random
from pathlib import Path

import pytest

from lab.cluster import Cluster, running, topology_of
from lab.errors import LabError
from lab.faults.interface import struck
from lab.faults.live import made
from lab.faults.roles import victims
from lab.home import Home

STRIKES = ("fast-clock", "restless-clock", "starve", "sleep", "deaf-readers")
"""None of them lasts as long as a lease, or hurts whoever has one."""


async def test_faults_by_name_strike_heal_and_remove_nobody(
    tmp_path: Path, story: list[Path]
) -> None:
    home = Home(tmp_path / "home")
    story.append(home.folder("test") / "logs")
    async with running(topology_of(2, clock="1.0", threshold=8), home) as cluster:
        await cluster.create("sql01", "16MiB", "node2", "wave:rate=1MB/s")
        with pytest.raises(LabError, match="no migration is under way"):
            await victim(cluster, "source")
        owner = await victim(cluster, "owner")
        for name in STRIKES:
            async with struck(made(cluster.lab, name, owner)) as fault:
                assert await fault.verify()

        await cluster.online("sql01", (await cluster.vm("sql01"))["steps"])
        assert owner == "node2"
        assert (await cluster.vm("sql01"))["node"] == "node2"
        assert [event["id"] for event in await cluster.events() if event["id"] == 1135] == []


async def victim(cluster: Cluster, role: str) -> str:
    (found,) = await victims(cluster.lab, role, cluster.api, random.Random(1))
    return found
