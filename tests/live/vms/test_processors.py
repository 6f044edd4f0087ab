"""Guests on nodes with different processors, on real processes."""

import asyncio
import json
import secrets
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest

from agent.network.tcp_state import HTTP_PORT
from cli.errors import RequestRefused
from lab.deploy.cluster import running_cluster
from lab.net.clients.clients import connect
from lab.process.home import Home
from lab.topology.topology import parse_topology
from protocol.guest_ports import client_port
from protocol.processors import DEFAULT_PROCESSOR

MIXED = """
name: {name}
timing: {{delay: 250ms, threshold: 5}}
networks:
  lan: {{subnet: 10.0.1.0/24, gateway: true}}
nodes:
  node1: {{memory: 64MiB, switches: [external]}}
  node2: {{memory: 64MiB, switches: [external], processor: Xeon 5400}}
  node3: {{memory: 64MiB, switches: [external], processor: Xeon E5-2600}}
"""


def reported_processor(address: str) -> dict[str, Any]:
    """Return the processor that the guest reports."""
    connect(address, client_port(HTTP_PORT)).close()  # waits for the port
    with urlopen(f"http://{address}:{client_port(HTTP_PORT)}/processor", timeout=10) as answer:
        processor: dict[str, Any] = json.load(answer)
    return processor


async def test_guest_keeps_its_cpu_features_and_migrates_only_to_compatible_nodes(
    home: Home, failure_logs: list[Path]
) -> None:
    topology = parse_topology(MIXED.format(name=f"lab-{secrets.token_hex(4)}"))
    async with running_cluster(topology, home) as cluster:
        failure_logs.append(cluster.lab.state_dir / "logs")
        wanted = {"memory": "16MiB", "node": "node1", "workload": "service", "switch": "external"}
        await cluster.api.post("/vms", {"name": "web", **wanted})
        address = (await cluster.wait_online("web"))["address"]

        with pytest.raises(RequestRefused, match="sse4_2, which the processor of node node2 lacks"):
            await cluster.migrate("web", "node2")
        record = await cluster.wait_ended(await cluster.migrate("web", "node3"))

        assert record["outcome"] == "completed"
        assert await asyncio.to_thread(reported_processor, address) == {
            "name": DEFAULT_PROCESSOR.name,
            "features": list(DEFAULT_PROCESSOR.features),
        }
