"""A stopped lab from which each case starts, and what a copy must do to be as that lab was.

It is kept and resumed like any lab, but its VMs boot. Besides, a copy gets back which nodes are on,
and where the groups are.
"""

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Self

from cli.errors import RequestRefused
from cli.paths import path
from lab.common.errors import LabError
from lab.common.polling import Poll, until
from lab.deploy.cluster import Cluster
from lab.deploy.form_disks import is_usable, with_retry
from lab.deploy.form_vms import ONLINE_TIMEOUT_S
from lab.deploy.kept_vms import resume_vms, stop_vms
from lab.deploy.supervisor import kill_node, stop_lab
from lab.faults import witness_folders
from lab.topology.topology import Timing, Topology
from windows.rehearsal.observer import POLL_INTERVAL_S, ClusterObserver
from windows.rehearsal.run import Run
from windows.rehearsal.snapshot import Snapshot

LIVE = ("Running", "Paused")
DELAY, THRESHOLD = "SameSubnetDelay", "SameSubnetThreshold"


@dataclass(frozen=True, slots=True, kw_only=True)
class Template:
    folder: Path
    topology: Topology
    """The lab's VMs as they were created, and its present timing."""

    has_own_timing: bool
    """Whether the set-up file has chosen the timing. No case then changes it."""

    state: Snapshot
    usable_disks: frozenset[str]
    """The disks of the volumes that all nodes could use."""

    @classmethod
    async def keep(cls, cluster: Cluster, topology: Topology, set_up: Run) -> Self:
        """Stop a lab that is at rest after `set_up`, and keep it with the timing of `topology`.

        Its VMs and its cluster are stopped first. A copy would otherwise begin with a failure of
        all nodes, which a script could read in the event log.
        """
        volumes = await ClusterObserver(cluster, lease_s=0.0).get("/volumes")
        timing = _timing_of(set_up.after)
        has_own_timing = timing != _timing_of(set_up.before)
        if timing is not None and has_own_timing:
            topology = topology.model_copy(update={"timing": timing})
        template = cls(
            folder=cluster.lab.state_dir,
            topology=topology,
            has_own_timing=has_own_timing,
            state=set_up.after,
            usable_disks=frozenset(
                row["disk_id"] for row in volumes if is_usable(row["disk_id"], row)
            ),
        )
        await stop_vms(cluster.api, template.folder)
        if timing is not None and timing != topology.timing:
            await _set_timing(cluster, topology.timing)
        if template._has_cluster:
            await cluster.api.post("/cluster/stop")
            await _until("the cluster did not stop", partial(_is_stopped, cluster))
        await stop_lab(cluster.lab, keep=True)
        witness_folders.bring_online(template.folder)  # each copy gets the topology's faults anew
        return template

    def fit(self, topology: Topology) -> Topology:
        """Return a case's topology as a copy has it."""
        if self.has_own_timing:
            return topology.model_copy(update={"timing": self.topology.timing})
        return topology

    @property
    def _has_cluster(self) -> bool:
        """Whether a cluster was running."""
        return any(node.is_up for node in self.state.nodes.values())

    @property
    def _live_vms(self) -> Mapping[str, str]:
        return {name: vm.power for name, vm in self.state.vms.items() if vm.power in LIVE}

    async def restore(self, cluster: Cluster, topology: Topology) -> None:
        """Bring a copy that has just started to the template's state, or raise LabError."""
        for name, node in self.state.nodes.items():
            if not node.boot:
                await kill_node(cluster.lab, name)
        if self._has_cluster:
            await self._start_cluster(cluster)
        await self._apply_differences(cluster, topology)
        await self._start_vms(cluster)
        observer = ClusterObserver(cluster, lease_s=topology.clocks.grant_s)
        differences: list[str] = []
        async for _ in Poll(ONLINE_TIMEOUT_S, POLL_INTERVAL_S):
            if not await observer.look():
                continue
            now = await observer.snapshot()
            if not (differences := self._differences(now)):
                return
            await self._move_back(cluster, now)
        problem = "; ".join(differences) or "it does not come to rest"
        raise LabError(f"a copy of the lab differs from what the set-up file has left: {problem}")

    async def _start_cluster(self, cluster: Cluster) -> None:
        """Return once every node can take its own VMs."""
        nodes = self.state.nodes
        up = {name for name, node in nodes.items() if node.is_up}

        async def have_joined() -> bool:
            rows = await cluster.api.nodes()
            return up <= {row["name"] for row in rows if row["joined"]}

        async def is_ready() -> bool:
            rows = await cluster.api.nodes()
            if up != {row["name"] for row in rows if row["state"] in ("Up", "Paused")}:
                return False
            volumes = await cluster.api.get("/volumes") if self.usable_disks else []
            return all(any(is_usable(disk, row) for row in volumes) for disk in self.usable_disks)

        await _until("the nodes of the lab's copy did not join", have_joined)
        await with_retry(partial(cluster.api.post, "/cluster/start", {}))
        for name, node in nodes.items():
            if node.boot and not node.is_up:
                await with_retry(partial(cluster.api.post, path("nodes", name, "stop")))
        await _until("the cluster of the lab's copy did not start", is_ready)

    async def _apply_differences(self, cluster: Cluster, topology: Topology) -> None:
        """Give the copy what its case needs: longer leases, or a VM with more pages to migrate."""
        if topology.timing != self.topology.timing and self._has_cluster:
            await _set_timing(cluster, topology.timing)
        for name, vm in topology.vms.items():
            if name in self._live_vms and vm != self.topology.vms[name]:
                body = {"memory_in_use": dict(vm)["memory_in_use"]}
                await with_retry(partial(cluster.api.patch, path("vms", name), body))

    async def _start_vms(self, cluster: Cluster) -> None:
        """Raise LabError if the cluster refuses one."""
        refusals: list[str] = []
        async with contextlib.AsyncExitStack() as stack:
            for node in sorted({self.state.vms[name].node for name in self._live_vms}):
                if node in self.state.nodes and self.state.nodes[node].is_paused:
                    await stack.enter_async_context(_resumed(cluster, node))
            await resume_vms(cluster.api, cluster.lab.state_dir, refusals.append)
        if refusals:
            raise LabError(f"a copy of the lab cannot start its VMs: {' '.join(refusals)}")

    def _differences(self, now: Snapshot) -> list[str]:
        differences = [
            f"{name} is {'up' if node.is_up else 'down'}"
            for name, node in now.nodes.items()
            if node.is_up != self.state.nodes[name].is_up
        ]
        for name, wanted in self.state.vms.items():
            vm = now.vms[name]
            if (vm.node, vm.power) != (wanted.node, wanted.power):
                differences.append(f"{name} is {vm.power} on {vm.node}")
        for key, owner in self.state.owners.items():
            if now.owners.get(key) != owner:
                differences.append(f"{key[1]} is not on {owner}")
        return differences

    async def _move_back(self, cluster: Cluster, now: Snapshot) -> None:
        """Ask for what is missing. A request that is refused is repeated at the next look."""
        moves = {
            key: node for key, node in self.state.owners.items() if now.owners.get(key) != node
        }
        for name, wanted in self.state.vms.items():
            vm = now.vms[name]
            if vm.node != wanted.node:
                moves["/groups", name] = wanted.node
            elif (vm.power, wanted.power) == ("Running", "Paused"):
                await cluster.api.post(path("vms", name, "pause"))
            elif vm.power == "Running" and wanted.power not in LIVE:  # started for a dependent
                action = "save" if wanted.power == "Saved" else "stop"
                await cluster.api.post(path("vms", name, action))
        for (collection, name), node in moves.items():
            is_paused = now.nodes[node].is_paused
            async with _resumed(cluster, node) if is_paused else contextlib.nullcontext():
                with contextlib.suppress(RequestRefused):
                    where = path(collection.removeprefix("/"), name, "move")
                    await cluster.api.post(where, {"to": node})


def _timing_of(state: Snapshot) -> Timing | None:
    """Return None if there is no cluster."""
    delay_ms, threshold = (state.settings.get(("the cluster", key)) for key in (DELAY, THRESHOLD))
    if delay_ms is None:
        return None
    return Timing.model_validate({"delay": f"{delay_ms}ms", "threshold": threshold})


async def _set_timing(cluster: Cluster, timing: Timing) -> None:
    body = {DELAY: round(timing.delay * 1000), THRESHOLD: timing.threshold}
    await with_retry(partial(cluster.api.patch, "/cluster/properties", body))


@contextlib.asynccontextmanager
async def _resumed(cluster: Cluster, node: str) -> AsyncIterator[None]:
    """Let a paused node take groups, until they have arrived."""
    await cluster.api.post(path("nodes", node, "resume"), {})
    yield
    await _until(f"no group arrived on {node}", ClusterObserver(cluster, lease_s=0.0).look)
    await cluster.api.post(path("nodes", node, "pause"), {"drain": False})


async def _is_stopped(cluster: Cluster) -> bool:
    return bool((await cluster.api.get("/status"))["state"] == "Stopped")


async def _until(failure: str, holds: Callable[[], Awaitable[bool]]) -> None:
    async def probe() -> bool | None:
        with contextlib.suppress(RequestRefused):  # as by a coordinator that does not lead yet
            return await holds() or None
        return None

    await until(failure, probe, ONLINE_TIMEOUT_S, POLL_INTERVAL_S)
