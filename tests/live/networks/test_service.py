"""A VM that serves clients in a lab with network namespaces."""

import asyncio
import contextlib
import os
import re
import secrets
import shutil
import sys
import threading
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from lab.commands.clients import run_clients
from lab.common.polling import until
from lab.deploy.cluster import Cluster, running_cluster
from lab.deploy.launch import Programs
from lab.deploy.supervisor import kill_node
from lab.net.clients.clients import Client, close, open_tcp_clients, run_load
from lab.net.netns.fabric import NetnsFabric
from lab.process.home import Home
from lab.process.namespaces import run_in_namespace
from lab.topology.topology import Topology, parse_topology
from tests.live.wires import needs_rights
from tests.support.needs import POST_COPY_IF_POSSIBLE

pytestmark = [needs_rights, pytest.mark.slow]
DROPPING = Programs(agent=(sys.executable, "-m", "tests.live.dropping_agent"))
ADDRESS = "10.0.1.254"
SWITCHED = """
name: {name}
timing: {{delay: 250ms, threshold: 5}}
networks:
  lan: {{subnet: 10.0.1.0/24, gateway: true}}
  migration: {{subnet: 10.0.2.0/24}}
nodes:
  node1: {{memory: 1GiB, switches: [external]}}
  node2: {{memory: 1GiB, switches: [external]}}
  node3: {{memory: 1GiB, switches: [external]}}
"""


def switched() -> Topology:
    return parse_topology(SWITCHED.format(name=f"lab-{secrets.token_hex(4)}"))


async def service(cluster: Cluster, name: str = "web") -> None:
    wanted = {"memory": "16MiB", "node": "node1", "workload": "service", "switch": "external"}
    await cluster.api.post("/vms", {"name": name, **wanted})
    row = await cluster.wait_online(name)
    assert row["address"] == ADDRESS


async def clients_of(cluster: Cluster, count: int) -> Sequence[Client]:
    host = cluster.lab.coordinators[0].namespace
    return await asyncio.to_thread(run_in_namespace, host, lambda: open_tcp_clients(ADDRESS, count))


async def test_connections_survive_migrations_with_exactly_once_delivery(
    home: Home, failure_logs: list[Path]
) -> None:
    topology = switched()
    async with running_cluster(topology, home, fabric=NetnsFabric()) as cluster:
        failure_logs.append(cluster.lab.state_dir / "logs")
        await service(cluster)
        work = run_clients(cluster.lab, cluster.lab.api, "web", 20, 6.0)
        asking = asyncio.create_task(work)
        for node, more in (
            ("node2", {"verify": "full"}),
            ("node3", {"policy": POST_COPY_IF_POSSIBLE}),
        ):
            await cluster.wait_online("web", (await cluster.vm("web"))["steps"] + 50)
            begun = await cluster.api.post("/vms/web/migrate", {"to": node, **more})
            record = await cluster.wait_ended(begun["attempt"])
            assert record["outcome"] == "completed", record["reason"]
        seen: dict[str, Any] = await asking
        assert seen["troubles"] == []
        assert len(seen["migrations"]) == 2
        assert seen["answers"] > 20


@dataclass
class Program:
    """A third-party client process, and the numbers that it has printed so far."""

    pid: int
    numbers: list[int] = field(default_factory=list)

    def sockets(self) -> set[str]:
        """Return the kernel's ids of its TCP sockets, which change on a reconnect."""
        links = set[str]()
        for path in Path(f"/proc/{self.pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):  # it was closed a moment ago
                links.add(str(path.readlink()))
        rows = Path(f"/proc/{self.pid}/net/tcp").read_text().splitlines()[1:]
        return links & {f"socket:[{row.split()[9]}]" for row in rows}

    async def goes_on(self) -> None:
        before = len(self.numbers)

        async def look() -> bool | None:
            return len(self.numbers) > before + 3 or None

        await until("a client had no more answers", look)


@contextlib.asynccontextmanager
async def asked_by(home: Home, number: str, *argv: str) -> AsyncIterator[Program]:
    """`hvlab client` with that program; `number` finds the count in each line that it prints."""
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "lab",
        "client",
        "web",
        "--",
        *argv,
        env={**os.environ, "HVLAB_HOME": str(home.root)},
        stdout=asyncio.subprocess.PIPE,
    )
    program = Program(process.pid)

    async def listen() -> None:
        assert process.stdout is not None
        async for line in process.stdout:
            program.numbers += map(int, re.findall(number, line.decode()))

    listening = asyncio.create_task(listen())
    try:
        await program.goes_on()
        yield program
    finally:
        process.terminate()
        await process.wait()
        await listening


@pytest.mark.skipif(
    not (shutil.which("curl") and shutil.which("redis-cli")), reason="curl or redis-cli is missing"
)
async def test_curl_and_redis_cli_keep_their_connections_through_migrations(
    home: Home, failure_logs: list[Path]
) -> None:
    """Each answer to curl tells how many requests came over this connection."""
    get = ("curl", "--silent", "--no-buffer", "--rate", "50/s", "http://{}/?[1-100000]")
    count = ("redis-cli", "-h", "{}", "-r", "-1", "-i", "0.02", "incr", "asked")
    async with running_cluster(switched(), home, fabric=NetnsFabric()) as cluster:
        failure_logs.append(cluster.lab.state_dir / "logs")
        await service(cluster)
        async with (
            asked_by(home, r'"requests": (\d+)', *get) as curl,
            asked_by(home, r"^(\d+)$", *count) as redis,
        ):
            before = curl.sockets(), redis.sockets()
            for node in ("node2", "node3"):
                record = await cluster.wait_ended(await cluster.migrate("web", node))
                assert record["outcome"] == "completed", record["reason"]
                await asyncio.gather(curl.goes_on(), redis.goes_on())
            assert all(before)
            assert (curl.sockets(), redis.sockets()) == before
    for client in (curl, redis):
        assert client.numbers == list(range(1, len(client.numbers) + 1))


async def test_abort_after_the_pause_keeps_connections_on_the_source(
    home: Home, failure_logs: list[Path]
) -> None:
    """The target lacks the connection-state page, which is detected in the blackout."""
    topology = switched()
    async with running_cluster(topology, home, DROPPING, NetnsFabric()) as cluster:
        failure_logs.append(cluster.lab.state_dir / "logs")
        await service(cluster)
        clients = await clients_of(cluster, 5)
        enough = threading.Event()
        asking = asyncio.create_task(asyncio.to_thread(run_load, clients, 30.0, enough))
        record = await cluster.wait_ended(await cluster.migrate("web", "node2", "full"))
        enough.set()
        seen = await asking
        close(clients)
        assert record["outcome"] == "failed"
        assert seen.errors == ()
        assert (await cluster.vm("web"))["node"] == "node1"


async def test_failover_moves_the_address_and_resets_existing_connections(
    home: Home, failure_logs: list[Path]
) -> None:
    topology = switched()
    async with running_cluster(topology, home, fabric=NetnsFabric()) as cluster:
        failure_logs.append(cluster.lab.state_dir / "logs")
        await service(cluster)
        clients = await clients_of(cluster, 3)
        asking = asyncio.create_task(asyncio.to_thread(run_load, clients, 8.0))
        await cluster.wait_online("web", 20)
        await kill_node(cluster.lab, "node1")
        await cluster.wait_online("web", not_on="node1")
        seen = await asking
        close(clients)
        assert len(seen.errors) == 3
        newcomers = await clients_of(cluster, 3)
        again = await asyncio.to_thread(run_load, newcomers, 0.5)
        close(newcomers)
        assert again.errors == ()
