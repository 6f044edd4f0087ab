"""A cluster is made of programs that nobody here has a record of: only their API is known."""

from pathlib import Path

import pytest

from cli.io.client import Client
from lab.cluster import ANY_PORT
from lab.containers.bootstrap import form_at
from lab.deploy.launch import Programs
from lab.deploy.supervisor import start_lab, stop_lab
from lab.home import Home
from lab.topology.topology import parse_topology

pytestmark = pytest.mark.live

LAB = """
name: unknown
timing: {delay: 250ms, threshold: 5}
networks: {lan: {subnet: 10.0.1.0/24}, storage: {subnet: 10.0.2.0/24}}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}}
coordinator: {networks: [lan]}
quorum: {witness: {disk: quorum1}}
san:
  networks: [storage]
  luns: [{name: data1, size: 256MiB, use: volume}, {name: quorum1, size: 16MiB}]
vms: {idler: {memory: 16MiB}}
"""


async def test_an_api_is_enough_to_form_a_cluster_with_its_disks_and_vms(tmp_path: Path) -> None:
    topology = parse_topology(LAB)
    record = await start_lab(topology, Home(tmp_path), ANY_PORT, Programs())
    try:
        notes: list[str] = []
        assert await form_at(record.api, topology, notes.append)

        api = Client(record.api)
        status = await api.get("/status")
        assert status["cluster"] == "unknown"
        assert [volume["name"] for volume in status["volumes"]] == ["Volume1"]
        assert [group["state"] for group in status["groups"] if group["name"] == "idler"] == [
            "Online"
        ]

        assert not await form_at(record.api, topology, notes.append), "it had formed before"
    finally:
        await stop_lab(record)
