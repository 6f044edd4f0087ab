from pathlib import Path

import pytest

from lab.deploy.reaper import Reaper
from lab.net.loopback.fabric import Loopback
from lab.process.home import Home
from lab.topology.topology import parse_topology

TOPOLOGY = parse_topology("name: lab\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {node1: {}}\n")


@pytest.mark.live
async def test_reaper_cleans_up_a_lab_killed_after_address_allocation(
    tmp_path: Path,
) -> None:
    home = Home(tmp_path / "home")
    home.make_private_dir(home.folder("lab"))
    Loopback().allocate(TOPOLOGY, home)
    keeper = Reaper(home, tmp_path / "kept")
    keeper.register("lab")

    await keeper.stop_all()

    assert not home.folder("lab").exists()
    assert not any((home.root / "octets").iterdir())
