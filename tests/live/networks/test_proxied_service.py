"""A VM that serves clients on loopback, proxied by the lab's relay."""

import asyncio
import secrets
import sys
from pathlib import Path

import pytest

from agent.network.tcp_state import ECHO_PORT
from lab.commands.clients import run_clients
from lab.deploy.cluster import running_cluster
from lab.deploy.launch import Programs
from lab.deploy.supervisor import kill_node
from lab.net.clients.clients import close, open_tcp_clients, run_load
from lab.process.home import Home
from lab.topology.topology import parse_topology
from protocol.guest_ports import client_port
from tests.support.needs import POST_COPY_IF_POSSIBLE

pytestmark = pytest.mark.slow
STUMBLING = Programs(agent=(sys.executable, "-m", "tests.live.stumbling_agent"))
SWITCHED = """
name: {name}
timing: {{delay: 250ms, threshold: 5}}
networks:
  lan: {{subnet: 10.0.1.0/24, gateway: true, delay: 1ms}}
  migration: {{subnet: 10.0.2.0/24}}
nodes:
  node1: {{memory: 1GiB, switches: [external]}}
  node2: {{memory: 1GiB, switches: [external]}}
  node3: {{memory: 1GiB, switches: [external]}}
"""


async def test_clients_survive_migrations_and_aborts_and_are_reset_by_failover(
    home: Home, failure_logs: list[Path]
) -> None:
    """The first target lacks the connection-state page; `verify` finds it in blackout."""
    topology = parse_topology(SWITCHED.format(name=f"lab-{secrets.token_hex(4)}"))
    async with running_cluster(topology, home, STUMBLING) as cluster:
        failure_logs.append(cluster.lab.state_dir / "logs")
        wanted = {"memory": "16MiB", "node": "node1", "workload": "service", "switch": "external"}
        await cluster.api.post("/vms", {"name": "web", **wanted})
        await cluster.wait_online("web")
        asking = asyncio.create_task(run_clients(cluster.lab, cluster.lab.api, "web", 20, 8.0))
        outcomes = []
        full = {"verify": "full"}
        for node, how in (
            ("node2", full),
            ("node2", full),
            ("node3", {"policy": POST_COPY_IF_POSSIBLE}),
        ):
            await cluster.wait_online("web", (await cluster.vm("web"))["steps"] + 50)
            begun = await cluster.api.post("/vms/web/migrate", {"to": node, **how})
            outcomes.append((await cluster.wait_ended(begun["attempt"]))["outcome"])
        seen = await asking
        assert outcomes == ["failed", "completed", "completed"]
        assert seen["troubles"] == []
        assert seen["proxied"]
        assert seen["answers"] > 20

        clients = open_tcp_clients(seen["address"], 3, client_port(ECHO_PORT))
        assert run_load(clients, 0.1).answers >= 3  # whom nobody has heard may stay
        losing = asyncio.create_task(asyncio.to_thread(run_load, clients, 60.0))
        await kill_node(cluster.lab, "node3")
        assert [*(await losing).errors] == ["connection lost: Connection reset by peer"] * 3
        close(clients)
        assert (await run_clients(cluster.lab, cluster.lab.api, "web", 3, 0.2))["troubles"] == []
