"""Routes and handlers for the cluster, its properties and its nodes."""

from collections.abc import Mapping
from dataclasses import replace

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.models import AllQuery, DryRunQuery, StartBody
from coordinator.io.api.route import ACCEPTED, CONFLICT, CREATED, NOT_FOUND, OK, Call, Reply, route
from coordinator.membership.clearing import ClearNode
from coordinator.membership.evicting import EvictNode
from coordinator.membership.forming import FormCluster, JoinNode
from coordinator.membership.io.schemas import (
    Cleared,
    Cluster,
    ClusterNamed,
    FormBody,
    JoinBody,
    NodeNamed,
    PauseBody,
    PropertiesBody,
    Property,
    ResumeBody,
    VmsStopping,
)
from coordinator.membership.pauses import PauseNode, ResumeNode
from coordinator.membership.removing import RemoveCluster
from coordinator.membership.shutdown import RunState, StartCluster, StopCluster
from coordinator.membership.stopping import ShutDownNode, StartNode, StopNode
from coordinator.properties import SetProperties
from coordinator.quorum.io.witnesses import ask_with_witness
from coordinator.requests import Request
from coordinator.status.io import from_status
from coordinator.status.io.api import status_reply
from coordinator.status.io.list_schemas import NodesQuery
from coordinator.status.io.listing import list_nodes
from coordinator.status.io.schemas import Status
from coordinator.status.snapshot import StatusSnapshot
from coordinator.vms.node_shutdown import StopNodeVms
from protocol.api.nodes import Node
from protocol.names import NodeName, Timing
from protocol.windows.personalities import Feature, Personality


class ClusterHandlers:
    def __init__(self, core: CoreClient, timing: Timing) -> None:
        self._core = core
        self._timing = timing

    @property
    def snapshot(self) -> StatusSnapshot:
        return self._core.snapshot

    @route("GET", "/cluster", Cluster, errors=(NOT_FOUND,))
    async def cluster(self, call: Call) -> Reply:
        """Get the cluster and its nodes' validation results."""
        cluster = from_status.cluster(self._core.snapshot)
        if cluster is None:
            return self._core.no_cluster()
        return Reply(OK, cluster)

    @route("POST", "/cluster", Status, CREATED, body=FormBody, errors=(CONFLICT,))
    async def form_cluster(self, call: Call) -> Reply:
        """Form a cluster; returns when its first view is committed and its members have leases."""
        body: FormBody = call.body
        delay_s = self._timing.delay_s if body.delay_s is None else body.delay_s
        threshold = self._timing.threshold if body.threshold is None else body.threshold
        request = FormCluster(
            body.name,
            tuple(map(NodeName, body.nodes)),
            replace(self._timing, delay_s=delay_s, threshold=threshold),
            body.mode,
            None,
            body.personality,
            body.force,
            body.address or "",
            body.witness_number,
            waits_for_leases=True,
        )
        reply = await ask_with_witness(
            self._core, body.witness, lambda witness: replace(request, witness=witness), CREATED
        )
        return await self._with_status(reply)

    @route("DELETE", "/cluster", ClusterNamed, errors=(CONFLICT,))
    async def remove_cluster(self, call: Call) -> Reply:
        """Remove the cluster and release its nodes."""
        return await self._core.ask(RemoveCluster(), OK)

    @route("POST", "/cluster/stop", Cluster, ACCEPTED)
    async def stop_cluster(self, call: Call) -> Reply:
        """Take all groups offline and stop the cluster service on all nodes."""
        return await self._change_cluster(StopCluster())

    @route("POST", "/cluster/start", Cluster, ACCEPTED, body=StartBody)
    async def start_cluster(self, call: Call) -> Reply:
        """Start the cluster service on all nodes."""
        return await self._change_cluster(StartCluster(call.body.ignore_persistent_state))

    async def _change_cluster(self, request: Request) -> Reply:
        reply = await self._core.ask(request, ACCEPTED)
        return Reply(ACCEPTED, from_status.cluster(self.snapshot)) if is_success(reply) else reply

    @route("POST", "/nodes", Status, CREATED, body=JoinBody, query=DryRunQuery, errors=(CONFLICT,))
    async def join_node(self, call: Call) -> Reply:
        """Add a node; returns when the new view is committed."""
        request = JoinNode(NodeName(call.body.node), call.body.force)
        if call.query.dry_run:
            return await self._core.dry_run(request)
        joined = await self._core.ask(request, CREATED)
        return await self._with_status(joined)

    async def _with_status(self, reply: Reply) -> Reply:
        return await status_reply(self._core, reply.status) if is_success(reply) else reply

    # ---- Properties

    @route("GET", "/cluster/properties", list[Property], query=AllQuery)
    async def properties(self, call: Call) -> Reply:
        """List cluster properties with ranges and defaults."""
        later = self.snapshot.later_properties if call.query.all else ()
        return Reply(OK, (*self.snapshot.properties, *later))

    @route(
        "PATCH",
        "/cluster/properties",
        list[Property],
        body=PropertiesBody,
        query=AllQuery,
    )
    async def set_properties(self, call: Call) -> Reply:
        """Set cluster properties atomically."""
        body: PropertiesBody = call.body
        reply = await self._core.ask(SetProperties(tuple(body.root.items()), call.query.all), OK)
        return await self.properties(call) if is_success(reply) else reply

    # ---- Nodes

    @route("GET", "/nodes", list[Node], query=NodesQuery)
    async def nodes(self, call: Call) -> Reply:
        """List nodes."""
        return await list_nodes(self._core, call.query)

    @route("GET", "/nodes/{node}", Node)
    async def node(self, call: Call) -> Reply:
        """Get a node."""
        return node_reply(self._core, call.path_params["node"])

    @route("POST", "/nodes/{node}/pause", NodeNamed, ACCEPTED, body=PauseBody)
    async def pause_node(self, call: Call) -> Reply:
        """Pause a node; `drain` also migrates its VMs away."""
        body: PauseBody = call.body
        target = None if body.to is None else NodeName(body.to)
        request = PauseNode(_node(call.path_params), body.drain, target, body.force)
        personality = Personality(self.snapshot.quorum["personality"] or Personality.R2008)
        wait = body.drain and not personality.supports(Feature.BACKGROUND_DRAIN)
        return await self._change_node(call.path_params, request, wait=wait)

    @route("POST", "/nodes/{node}/resume", NodeNamed, ACCEPTED, body=ResumeBody)
    async def resume_node(self, call: Call) -> Reply:
        """Resume a paused node."""
        request = ResumeNode(_node(call.path_params), call.body.failback)
        return await self._change_node(call.path_params, request)

    @route("POST", "/nodes/{node}/stop", NodeNamed, ACCEPTED)
    async def stop_node(self, call: Call) -> Reply:
        """Stop a node's cluster service and move its groups."""
        return await self._change_node(call.path_params, StopNode(_node(call.path_params)))

    @route("POST", "/nodes/{node}/shut-down", NodeNamed, ACCEPTED)
    async def shut_down_node(self, call: Call) -> Reply:
        """Stop a node's cluster service as a shutdown does: with DrainOnShutdown, after a drain."""
        return await self._change_node(call.path_params, ShutDownNode(_node(call.path_params)))

    @route("POST", "/nodes/{node}/stop-vms", VmsStopping, ACCEPTED)
    async def stop_node_vms(self, call: Call) -> Reply:
        """Stop the VMs of a node that shuts down, but that the quorum needs to the end."""
        return await self._core.ask(StopNodeVms(_node(call.path_params)), ACCEPTED)

    @route("POST", "/nodes/{node}/start", NodeNamed, ACCEPTED, body=StartBody)
    async def start_node(self, call: Call) -> Reply:
        """Start a node's cluster service so that it can rejoin."""
        return await self._start_node(call, clears_quarantine=False)

    @route(
        "POST",
        "/nodes/{node}/clear-quarantine",
        NodeNamed,
        ACCEPTED,
        body=StartBody,
    )
    async def clear_quarantine(self, call: Call) -> Reply:
        """End a node's quarantine, and start its cluster service."""
        return await self._start_node(call, clears_quarantine=True)

    async def _start_node(self, call: Call, *, clears_quarantine: bool) -> Reply:
        ignores_state, warnings = call.body.ignore_persistent_state, []
        if ignores_state and self.snapshot.overview["state"] == RunState.RUNNING.value:
            warnings.append("IgnorePersistentState has no effect: the cluster is already running.")
        request = StartNode(_node(call.path_params), ignores_state, clears_quarantine)
        reply = await self._change_node(call.path_params, request)
        if self.snapshot.overview["state"] != RunState.RUNNING.value:
            warnings.append("The cluster starts once the started nodes have a quorum: start more.")
        if warnings and is_success(reply):
            return Reply(reply.status, {**reply.data, "warnings": warnings})
        return reply

    @route("POST", "/nodes/{node}/clear", Cleared)
    async def clear_node(self, call: Call) -> Reply:
        """Make a node forget a cluster that it is no longer in."""
        return await self._core.ask(ClearNode(_node(call.path_params)), OK)

    async def _change_node(
        self, names: Mapping[str, str], request: Request, **more: object
    ) -> Reply:
        reply = await self._core.ask(request, ACCEPTED)
        return Reply(ACCEPTED, {"node": names["node"], **more}) if is_success(reply) else reply

    @route("DELETE", "/nodes/{node}", NodeNamed)
    async def evict_node(self, call: Call) -> Reply:
        """Evict a node and remove its vote."""
        node = _node(call.path_params)
        reply = await self._core.ask(EvictNode(node), OK)
        return Reply(OK, {"node": node}) if is_success(reply) else reply


def _node(names: Mapping[str, str]) -> NodeName:
    return NodeName(names["node"])


def node_reply(core: CoreClient, name: str) -> Reply:
    node = core.snapshot.node(name)
    if node is None:
        return core.unknown_node(name)
    return Reply(OK, node)
