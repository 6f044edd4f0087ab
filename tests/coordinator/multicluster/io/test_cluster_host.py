"""Several clusters under one coordinator, on real sockets: node ownership and routing."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import Any

import aiohttp

from coordinator.config import CoordinatorConfig, Network
from coordinator.core import CoordinatorCore
from coordinator.io.api.server import application
from coordinator.io.program import serve_http
from coordinator.multicluster.io.cluster_host import ClusterHost
from coordinator.multicluster.io.slot import StandaloneDriver
from lab.common import polling
from lab.verify.simulation.store import MemoryStore
from protocol.io.clock import boottime
from protocol.io.link import serve_links
from protocol.messages import Evicted, FromAgent
from protocol.names import Term, Timing, ViewNumber
from tests.coordinator.io.scripted import MANAGEMENT, Operator, ScriptedAgent
from tests.coordinator.store.instant_store import InstantStore

SOON = {"delay_s": 0.05, "threshold": 20}
Stores = dict[int, MemoryStore]


class Returning(ScriptedAgent):
    """An agent that always reconnects, and forgets its cluster when it is evicted."""

    away = False

    async def live(self, host: str, port: int) -> None:
        while True:
            if not self.away:
                await super().live(host, port)
            await asyncio.sleep(0)

    def _answers(self, message: Any) -> list[FromAgent]:
        if isinstance(message, Evicted):
            self.cluster, self.term, self.view = None, Term(0), ViewNumber(0)
        return super()._answers(message)


@dataclass
class ClustersOperator(Operator):
    """Somebody at the API of all clusters, and the nodes of all of them."""

    nodes: dict[str, Returning] = field(default_factory=dict)
    lives: list[asyncio.Task[None]] = field(default_factory=list)

    async def start(self, *names: str, cluster: Any = None) -> None:
        for name in names:
            self.nodes[name] = Returning(name, cluster=cluster)
            self.lives.append(self.group.create_task(self.nodes[name].live(*self.control)))
        if cluster is None:
            await self.free(*names)

    async def free(self, *names: str) -> None:
        """Wait until these nodes, and no others, belong to no cluster."""

        async def look() -> bool | None:
            status = await self.get("/status")
            return (bool(status["leader"]) and status["available"] == sorted(names)) or None

        await polling.until(f"{names} were not free", look)

    async def form(self, name: str, *nodes: str) -> tuple[int, Any]:
        return await self.post("/clusters", name=name, nodes=nodes, **SOON)

    async def done(self, method: str, path: str) -> None:
        """Ask until it is not refused: for a moment after one change of votes there is no other."""

        async def look() -> bool | None:
            return (await self.call(method, path))[0] == 200 or None

        await polling.until(f"{method} {path} was not done", look)

    async def members(self) -> dict[str, list[str]]:
        rows = await self.get("/clusters")
        return {row["name"]: [node["name"] for node in row["nodes"]] for row in rows}


@contextlib.asynccontextmanager
async def cluster_host(stores: Stores) -> AsyncIterator[ClustersOperator]:
    """A coordinator on these stores, by the numbers of their rooms. It may add more."""

    async def furnish(number: int) -> tuple[InstantStore, StandaloneDriver]:
        store = InstantStore(stores.setdefault(number, MemoryStore()))
        config = CoordinatorConfig(
            lab="lab",
            leader=f"here/{number}",
            networks=(Network(MANAGEMENT, "127.0.0.0/8", 3, 1000),),
            secret=b"%d" % number,
        )
        return store, StandaloneDriver(CoordinatorCore(config, boottime()), store, config.leader)

    rooms = ClusterHost(furnish, Timing())
    for number in sorted(stores) or [1]:
        await rooms.open(number)
    app = application(rooms.first.routes.values(), rooms.first.feed, (), rooms.of)
    close, api = await serve_http(app, "127.0.0.1", 0)
    try:
        async with (
            await serve_links("127.0.0.1", 0, rooms.serve) as server,
            aiohttp.ClientSession() as http,
            asyncio.TaskGroup() as group,
        ):
            leading = group.create_task(rooms.run(api))
            operator = ClustersOperator(f"{api}/api/v1", (server.host, server.port), http, group)
            yield operator
            for life in operator.lives:
                life.cancel()
            rooms.stop()
            await leading
            await server.close()
    finally:
        await close()
        await rooms.close()


async def test_a_second_cluster_is_formed_and_has_an_api_of_its_own() -> None:
    async with cluster_host({}) as lab:
        await lab.start("node1", "node2", "node3")
        assert (await lab.form("C1", "node1"))[0] == 201
        await lab.free("node2", "node3")

        status, body = await lab.form("C2", "node2")

        assert (status, body["cluster"], body["leader"]) == (201, "C2", "here/2")
        assert await lab.members() == {"C1": ["node1"], "C2": ["node2"]}
        assert (await lab.get("/status"))["cluster"] == "C1", "the first is as it was"
        assert (await lab.get("/clusters/c2/status"))["available"] == ["node3"]
        assert (await lab.post("/clusters/C2/vms", name="sql01", memory="1MiB"))[0] == 201
        assert await lab.get("/vms") == []
        assert (await lab.call("GET", "/clusters/C3/vms"))[1]["error"]["code"] == "unknown-cluster"


async def test_node_can_join_another_cluster_only_after_eviction() -> None:
    async with cluster_host({}) as lab:
        await lab.start("node1", "node2", "node3", "node4")
        await lab.form("C1", "node1")
        await lab.form("C2", "node2", "node3", "node4")

        status, body = await lab.post("/nodes", node="node4")
        assert (status, body["error"]["code"]) == (409, "node-taken")
        assert "cluster C2" in body["error"]["message"]
        again = await lab.form("c1", "node4")
        assert (again[0], again[1]["error"]["code"]) == (409, "cluster-exists")

        await lab.done("DELETE", "/clusters/C2/nodes/node4")
        await lab.free("node4")
        assert (await lab.post("/nodes", node="node4"))[0] == 201
        assert await lab.members() == {"C1": ["node1", "node4"], "C2": ["node2", "node3"]}


async def test_after_restart_nodes_rejoin_own_clusters_or_learn_of_removal() -> None:
    stores: Stores = {}
    async with cluster_host(stores) as lab:
        await lab.start("node1", "node2", "node3")
        await lab.form("C1", "node1")
        await lab.form("C2", "node2")
        await lab.form("C3", "node3")
        ids = {name: node.cluster for name, node in lab.nodes.items()}
        assert len(set(ids.values())) == 3
        assert (await lab.call("DELETE", "/clusters/C2/cluster"))[1] == {"cluster": "C2"}

    async with cluster_host(stores) as lab:
        for name, known in ids.items():
            await lab.start(name, cluster=known)

        await lab.free("node2")
        await lab.until("/nodes/node1", state="Up")
        await lab.until("/clusters/C3/nodes/node3", state="Up")
        assert await lab.members() == {"C1": ["node1"], "C3": ["node3"]}
        assert (await lab.form("C4", "node2"))[1]["leader"] == "here/2", "its room was vacant"


async def test_concurrent_claims_on_one_node_have_one_winner() -> None:
    async with cluster_host({}) as lab:
        await lab.start("node1", "node2", "node3")
        await lab.form("C1", "node1")
        await lab.form("C2", "node2")

        answers = await asyncio.gather(
            lab.post("/nodes", node="node3"),
            lab.post("/clusters/C2/nodes", node="node3"),
            lab.form("C3", "node3"),
        )

        codes = [said["error"]["code"] for status, said in answers if status != 201]
        assert codes == ["node-taken"] * 2, answers
        assert sum("node3" in nodes for nodes in (await lab.members()).values()) == 1


async def test_client_disconnect_during_forming_leaves_node_in_one_cluster() -> None:
    async with cluster_host({}) as lab:
        await lab.start("node1", "node2")
        await lab.form("C1", "node1")
        for wait_s in (0.0, 0.005, 0.05):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(wait_s):
                    await lab.form("C2", "node2")

        status, body = await lab.post("/nodes", node="node2")

        members = await lab.members()
        assert sum("node2" in nodes for nodes in members.values()) == 1, members
        assert status == 201 or body["error"]["code"] == "node-taken"


async def test_nodes_unaware_of_their_cluster_are_routed_to_it_after_restart() -> None:
    stores: Stores = {}
    async with cluster_host(stores) as lab:
        await lab.start("node1", "node2")
        await lab.form("C1", "node1")
        await lab.form("C2", "node2")

    async with cluster_host(stores) as lab:
        for name in ("node1", "node2"):
            lab.nodes[name] = Returning(name)
            lab.lives.append(lab.group.create_task(lab.nodes[name].live(*lab.control)))

        await lab.until("/nodes/node1", state="Up")
        node = await lab.until("/clusters/C2/nodes/node2", state="Up")
        assert node["incarnation"] == lab.nodes["node2"].incarnation


async def test_installation_api_covers_nodes_of_all_clusters() -> None:
    async with cluster_host({}) as lab:
        await lab.start("node1", "node2", "node3")
        await lab.form("C1", "node1")
        await lab.form("C2", "node2")

        rows = await lab.get("/installations")

        assert [(row["node"], row["member"]) for row in rows] == [
            *(("node1", True), ("node2", True), ("node3", False)),
        ]
        where = "/nodes/node2/installation"
        status, body = await lab.call("PATCH", where, json={"failover_clustering": False})
        assert (status, body["error"]["code"]) == (409, "node-in-cluster")
