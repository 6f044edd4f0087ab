"""Make a topology's cluster from programs that run: one ordered list of idempotent steps.

A first start, a resume, Compose, `hvlab topology form` and the simulation all run `Provisioner`.
Each step does only what is missing, so a run that was interrupted anywhere can be repeated.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from types import MappingProxyType
from typing import Any

from cli.errors import NoLinuxImage, RequestRefused
from cli.io.client import Client
from cli.paths import path
from lab.common.errors import LabError, NotEmulated
from lab.common.polling import Poll, until
from lab.deploy.form_disks import add_disks, with_retry
from lab.deploy.form_vms import ONLINE_TIMEOUT_S, Journal, create_vhds, create_vms
from lab.process.home import witness_path
from lab.topology.effects import quorum_mode
from lab.topology.rules import rule_requests, sites_of
from lab.topology.san import witness_lun
from lab.topology.topology import Topology
from linux_image.io.cache import require_image
from linux_image.recipe import ImageError
from protocol.disks import DiskId
from protocol.disks import witness_path as disk_path
from protocol.naming import NameIndex
from protocol.vm_settings.host import HOST_SETTINGS

Note = Callable[[str], None]
Steps = Mapping[str, Callable[["Provisioner"], Awaitable[None]]]
"""Steps in running order. Compose stores the keys in its journal: never change one."""

CONNECT_TIMEOUT_S = 20.0
POLL_INTERVAL_S = 0.02
NO_LUNS: Mapping[str, str] = MappingProxyType({})


@dataclass(frozen=True, slots=True)
class Provisioner:
    """Provisions one topology through the API of its coordinator."""

    api: Client
    topology: Topology
    note: Note
    state_dir: Path
    luns: Mapping[str, str]
    """The disk id of each LUN, by its name."""

    spares: Collection[str] = ()
    """Nodes that stay out of the cluster."""

    is_remote: bool = False
    """Whether the nodes run in containers or on other hosts, where something else started them."""

    journal: Journal = field(default_factory=set[str])
    """The finished steps and created VMs. What it has is not repeated, even if it was undone."""

    async def provision(self) -> None:
        """Form the cluster, and add all else that the topology has."""
        await self._run({**CLUSTER_STEPS, **CONTENT_STEPS})

    async def form(self) -> None:
        """Form and configure the cluster, without disks, VMs and rules."""
        await self._run(CLUSTER_STEPS)

    async def _run(self, steps: Steps) -> None:
        if not await has_cluster(self.api):
            await self.create_cluster()
        await self.run_steps(steps)

    async def run_steps(self, steps: Steps) -> None:
        """Run the steps that are not in the journal, on an existing cluster."""
        for key, step in steps.items() if self._nodes else ():
            if key not in self.journal:
                await step(self)
                self.journal.add(key)

    @property
    def _nodes(self) -> list[str]:
        return [node for node in self.topology.members if node not in self.spares]

    def _tell(self, message: str) -> None:
        self.note(f"{self.topology.name}: {message}")

    async def create_cluster(self) -> None:
        """Create the cluster, once all nodes are connected. That is refused if there is one.

        No cluster is formed if no node has the Failover Clustering feature.
        """
        await _until_connected(self.api, tuple(self.topology.nodes))
        if not self._nodes:
            self._tell("no cluster formed: its nodes must be set up first")
            return
        await self.check_strict()
        self._tell(f"forming the cluster of {', '.join(self._nodes)}")
        request = cluster_request(self.topology, self.state_dir, self.luns)
        await self.api.post("/cluster", {**request, "nodes": self._nodes})

    async def check_strict(self) -> None:
        """Refuse a strict topology unless the cluster is strict, or a new one would be."""
        if not self.topology.strict:
            return
        if await has_cluster(self.api):
            is_strict = (await self.api.get("/cluster"))["strict"]
        else:
            is_strict = all(row["strict"] for row in await self.api.get("/installations"))
        if not is_strict:
            raise NotEmulated(
                "strict: the coordinator was started without --strict: start it from this "
                "topology, or remove the key"
            )

    async def set_properties(self) -> None:
        if self.topology.properties:
            await self.api.patch("/cluster/properties", dict(self.topology.properties))

    async def configure_nodes(self) -> None:
        stopped = await self._stopped_nodes()  # by a later step, so they are configured
        for name in self._nodes:
            if name in stopped:
                continue
            node = self.topology.nodes[name]
            for switch, kind in node.switch_types.items():
                await self.api.patch(path("nodes", name, "switches", switch), {"type": kind})
            for switch, uplink in node.uplinks.items():
                if uplink.networks:
                    body = {"net_adapter": uplink.networks[0]}
                    await self.api.patch(path("nodes", name, "switches", switch), body)
            if settings := node.model_dump(include=set(HOST_SETTINGS), exclude_defaults=True):
                await self.api.patch(path("nodes", name, "settings"), settings)
            if node.weight == 0:
                await with_retry(partial(self.api.patch, path("nodes", name), {"weight": 0}))

    async def configure_networks(self) -> None:
        for name, network in self.topology.networks.items():
            if network.display_name is not None:
                body = {"name": network.display_name}
                await self.api.post(path("networks", name, "rename"), body)
        if lists := self.topology.migration_networks.model_dump(exclude_defaults=True):
            await self.api.put("/migration-networks", {**lists, "fallback": True})

    async def stop_nodes(self) -> None:
        """Stop the nodes that are down in the topology: in turn, so that the votes can follow."""

        async def is_down(node: str) -> bool | None:
            return await node_state(self.api, node) == "Down" or None

        for node in dict.fromkeys(self.topology.condition.down):
            if node not in await self._stopped_nodes():
                await with_retry(partial(self.api.post, path("nodes", node, "stop")))
            await until(f"{node} did not stop", partial(is_down, node), ONLINE_TIMEOUT_S)

    async def _stopped_nodes(self) -> set[str]:
        if not self.topology.condition.down:
            return set()
        return {row["name"] for row in await self.api.nodes() if row["stopped"]}

    async def add_disks(self) -> None:
        await add_disks(self.api, self.topology, self.luns, self.note)

    async def build_linux_image(self) -> None:
        """Build it here, because a node may have no route to Debian's packages."""
        if self.is_remote or not any(vm.needs_linux_image for vm in self.topology.vms.values()):
            return
        try:
            await asyncio.to_thread(require_image, note=self.note)
        except ImageError as error:
            raise NoLinuxImage(error.message) from None

    async def create_vhds(self) -> None:
        await create_vhds(self.api, self.topology)

    async def create_vms(self) -> None:
        await create_vms(self.api, self.topology, self.note, self.journal)

    async def set_sites(self) -> None:
        if sites := sites_of(self.topology):
            await self.api.put("/sites", {"sites": sites})

    async def create_rules(self) -> None:
        """Create the affinity rules and group sets, without VMs that have since been deleted."""
        requests = list(rule_requests(self.topology))
        if not requests:
            return
        vms = NameIndex(row["name"] for row in await self.api.vms())
        existing = {
            route: NameIndex(row["name"] for row in await self.api.get(route))
            for route in dict(requests)
        }
        for route, body in requests:
            if body["name"] not in existing[route]:
                groups = [name for name in body["groups"] if name in vms]
                await self.api.post(route, {**body, "groups": groups})

    async def pause_nodes(self) -> None:
        for node in self.topology.condition.paused:
            if await node_state(self.api, node) != "Paused":
                await self.api.post(path("nodes", node, "pause"), {"drain": False})


CLUSTER_STEPS: Steps = {
    "report_unused_keys": Provisioner.check_strict,
    "set_properties": Provisioner.set_properties,
    "configure_nodes": Provisioner.configure_nodes,
    "configure_networks": Provisioner.configure_networks,
    "stop_nodes": Provisioner.stop_nodes,  # before there are disks, from which they would be fenced
}
CONTENT_STEPS: Steps = {
    "add_disks": Provisioner.add_disks,
    "build_linux_image": Provisioner.build_linux_image,
    "create_vhds": Provisioner.create_vhds,
    "create_vms": Provisioner.create_vms,
    "set_sites": Provisioner.set_sites,
    "create_rules": Provisioner.create_rules,
    "pause_nodes": Provisioner.pause_nodes,  # last, because a paused node takes no VM
}


async def has_cluster(api: Client) -> bool:
    return (await api.get("/status"))["cluster"] is not None


def cluster_request(
    topology: Topology, state_dir: Path, luns: Mapping[str, str] = NO_LUNS
) -> dict[str, Any]:
    """Return the body of the API request that creates the cluster."""
    timing, quorum = topology.clocks, topology.quorum
    body: dict[str, Any] = {
        "name": topology.name,
        "nodes": list(topology.members),
        "delay_s": timing.delay_s,
        "threshold": timing.threshold,
    }
    if (mode := quorum_mode(topology)) is not None:
        body["mode"] = mode
    if (witness := quorum.witness) is not None:
        lun = witness_lun(topology)
        path = (
            str(witness_path(state_dir, witness.name))
            if lun is None
            else disk_path(DiskId(luns[lun.name]))
        )
        account = {"account": witness.cloud, "endpoint": witness.endpoint}
        named = account if witness.cloud else {"name": witness.name}
        body["witness"] = {**named, "kind": witness.kind.value, "path": path}
        uses = {other.use for other in topology.san.luns} if topology.san else set()
        if lun is not None and uses - {"available"}:
            body["witness_number"] = 2  # or it would race with the first disk that is added
    if topology.personality != "2008r2":
        body["personality"] = topology.personality
    return body


async def _until_connected(api: Client, nodes: Sequence[str]) -> None:
    """Wait until a coordinator leads and all `nodes` are connected to it.

    An agent reports ready before it has found the coordinator, which may not have a term yet.
    """
    missing: list[str] = []
    async for _ in Poll(CONNECT_TIMEOUT_S, POLL_INTERVAL_S):
        status = await api.get("/status")
        missing = [node for node in nodes if node not in (status.get("available") or ())]
        if not missing and status["leader"] is not None:
            return
    problem = f"has no connection from {', '.join(missing)}" if missing else "is not the leader"
    raise LabError(f"the coordinator {problem} after {CONNECT_TIMEOUT_S:g} s: see the logs")


async def node_state(api: Client, node: str) -> str:
    """Return the node's state. Raise Declined if the cluster has no such node."""
    for row in await api.nodes():
        if row["name"] == node:
            return str(row["state"])
    raise RequestRefused(404, "unknown-node", f"The cluster has no node {node!r}.", {})
