"""Routes and handlers for the cluster, its properties, quorum, nodes and networks."""

from collections.abc import Mapping
from dataclasses import replace
from http import HTTPStatus

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.listing import list_nodes
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import from_status, requests, responses
from coordinator.io.api.schemas.lists import NodesQuery
from coordinator.io.api.schemas.responses import Cluster, ClusterNamed
from coordinator.membership.shutdown import RunState
from coordinator.requests import (
    ClearNode,
    EvictNode,
    ForceQuorum,
    FormCluster,
    JoinNode,
    LimitNode,
    PauseNode,
    RemoveCluster,
    Request,
    ResumeNode,
    SetMigrationNetworks,
    SetNetwork,
    SetProperties,
    SetQuorum,
    SetWeight,
    StartCluster,
    StartNode,
    StopCluster,
    StopNode,
)
from coordinator.status.snapshot import StatusSnapshot
from protocol.names import NetworkName, NodeName, Personality, Timing, Witness

OK, CREATED, ACCEPTED = HTTPStatus.OK, HTTPStatus.CREATED, HTTPStatus.ACCEPTED
NOT_FOUND, CONFLICT = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT


class ClusterHandlers:
    def __init__(self, core: CoreClient, timing: Timing) -> None:
        self._core = core
        self._timing = timing

    @property
    def snapshot(self) -> StatusSnapshot:
        return self._core.snapshot

    async def status(self, call: Call) -> Reply:
        return await self._status_reply(OK)

    async def _status_reply(self, status: int) -> Reply:
        pacer = self._core.pacer
        return Reply(status, await pacer.encode(from_status.status(await pacer.caught_up())))

    async def summary(self, call: Call) -> Reply:
        return Reply(OK, from_status.summary(await self._core.pacer.caught_up()))

    async def cluster(self, call: Call) -> Reply:
        found = from_status.cluster(self._core.snapshot)
        if found is None:
            return self._core.not_found("no-cluster", "There is no cluster yet: form one first.")
        return Reply(OK, found)

    async def form(self, call: Call) -> Reply:
        body: requests.FormBody = call.body
        delay_s = self._timing.delay_s if body.delay_s is None else body.delay_s
        threshold = self._timing.threshold if body.threshold is None else body.threshold
        request = FormCluster(
            body.name,
            _names(body.nodes),
            replace(self._timing, delay_s=delay_s, threshold=threshold),
            body.mode,
            _witness(body.witness),
            body.personality,
            body.force,
            body.address or "",
        )
        return await self._with_status(await self._core.ask(request, CREATED))

    async def remove(self, call: Call) -> Reply:
        return await self._core.ask(RemoveCluster(), OK)

    async def stop_cluster(self, call: Call) -> Reply:
        return await self._change_cluster(StopCluster())

    async def start_cluster(self, call: Call) -> Reply:
        return await self._change_cluster(StartCluster(call.body.ignore_persistent_state))

    async def _change_cluster(self, request: Request) -> Reply:
        reply = await self._core.ask(request, ACCEPTED)
        return Reply(ACCEPTED, from_status.cluster(self.snapshot)) if is_success(reply) else reply

    async def join(self, call: Call) -> Reply:
        request = JoinNode(NodeName(call.body.node), call.body.force)
        joined = await self._core.ask(request, CREATED)
        return await self._with_status(joined)

    async def _with_status(self, reply: Reply) -> Reply:
        return await self._status_reply(reply.status) if is_success(reply) else reply

    # ---- Properties

    async def properties(self, call: Call) -> Reply:
        later = self.snapshot.later_properties if call.query.all else ()
        return Reply(OK, (*self.snapshot.properties, *later))

    async def set_properties(self, call: Call) -> Reply:
        body: requests.PropertiesBody = call.body
        reply = await self._core.ask(SetProperties(tuple(body.root.items()), call.query.all), OK)
        return await self.properties(call) if is_success(reply) else reply

    # ---- Quorum

    async def quorum(self, call: Call) -> Reply:
        return Reply(OK, self._core.snapshot.quorum)

    async def set_quorum(self, call: Call) -> Reply:
        body: requests.QuorumBody = call.body
        return await self._change_quorum(SetQuorum(body.mode, _witness(body.witness)))

    async def force(self, call: Call) -> Reply:
        body: requests.ForceBody = call.body
        request = ForceQuorum(_names(body.nodes), body.oath, body.ignore_persistent_state)
        return await self._change_quorum(request)

    async def set_weight(self, call: Call) -> Reply:
        return await self._change_quorum(SetWeight(_node(call.path_params), call.body.weight))

    async def _change_quorum(self, request: Request) -> Reply:
        reply = await self._core.ask(request, OK)
        return Reply(OK, self._core.snapshot.quorum) if is_success(reply) else reply

    # ---- Nodes

    async def nodes(self, call: Call) -> Reply:
        return await list_nodes(self._core, call.query)

    async def node(self, call: Call) -> Reply:
        return self._node_reply(call.path_params["node"])

    def _node_reply(self, name: str) -> Reply:
        found = self._core.snapshot.node(name)
        if found is None:
            return self._core.unknown_node(name)
        return Reply(OK, found)

    async def set_rate_limit(self, call: Call) -> Reply:
        node = _node(call.path_params)
        reply = await self._core.ask(LimitNode(node, call.body.rate), OK)
        return self._node_reply(node) if is_success(reply) else reply

    async def pause(self, call: Call) -> Reply:
        body: requests.PauseBody = call.body
        target = None if body.to is None else NodeName(body.to)
        request = PauseNode(_node(call.path_params), body.drain, target, body.force)
        wait = body.drain and self.snapshot.quorum["personality"] == Personality.R2008.value
        return await self._change_node(call.path_params, request, wait=wait)

    async def resume(self, call: Call) -> Reply:
        request = ResumeNode(_node(call.path_params), call.body.failback)
        return await self._change_node(call.path_params, request)

    async def stop(self, call: Call) -> Reply:
        return await self._change_node(call.path_params, StopNode(_node(call.path_params)))

    async def start(self, call: Call) -> Reply:
        ignores_state, warnings = call.body.ignore_persistent_state, []
        if ignores_state and self.snapshot.overview["state"] == RunState.RUNNING.value:
            warnings.append("IgnorePersistentState has no effect: the cluster is already running.")
        request = StartNode(_node(call.path_params), ignores_state)
        reply = await self._change_node(call.path_params, request)
        if self.snapshot.overview["state"] != RunState.RUNNING.value:
            warnings.append("The cluster starts once the started nodes have a quorum: start more.")
        if warnings and is_success(reply):
            return Reply(reply.status, {**reply.data, "warnings": warnings})
        return reply

    async def clear(self, call: Call) -> Reply:
        return await self._core.ask(ClearNode(_node(call.path_params)), OK)

    async def _change_node(
        self, names: Mapping[str, str], request: Request, **more: object
    ) -> Reply:
        reply = await self._core.ask(request, ACCEPTED)
        return Reply(ACCEPTED, {"node": names["node"], **more}) if is_success(reply) else reply

    async def evict(self, call: Call) -> Reply:
        node = _node(call.path_params)
        reply = await self._core.ask(EvictNode(node), OK)
        return Reply(OK, {"node": node}) if is_success(reply) else reply

    # ---- Networks

    async def networks(self, call: Call) -> Reply:
        return Reply(OK, self._core.snapshot.networks)

    async def network(self, call: Call) -> Reply:
        return self._network_reply(call.path_params["network"])

    def _network_reply(self, name: str) -> Reply:
        found = from_status.find(self._core.snapshot.networks, "name", name)
        if found is None:
            return self._core.unknown_name("network", name, self._core.snapshot.networks)
        return Reply(OK, found)

    async def set_network(self, call: Call) -> Reply:
        body: requests.NetworkBody = call.body
        name = call.path_params["network"]
        request = SetNetwork(
            NetworkName(name), body.role, body.metric, body.auto_metric, body.migration_rate
        )
        reply = await self._core.ask(request, OK)
        return self._network_reply(name) if is_success(reply) else reply

    async def migration_networks(self, call: Call) -> Reply:
        return Reply(OK, self._core.snapshot.migration)

    async def set_migration_networks(self, call: Call) -> Reply:
        body: requests.MigrationNetworksBody = call.body
        order = tuple(NetworkName(name) for name in body.order)
        exclude = tuple(NetworkName(name) for name in body.exclude)
        reply = await self._core.ask(SetMigrationNetworks(order, exclude), OK)
        return Reply(OK, self._core.snapshot.migration) if is_success(reply) else reply


def _node(names: Mapping[str, str]) -> NodeName:
    return NodeName(names["node"])


def _names(nodes: list[str]) -> tuple[NodeName, ...]:
    return tuple(NodeName(node) for node in nodes)


def _witness(body: requests.WitnessBody | None) -> Witness | None:
    return None if body is None else Witness(body.name, body.kind, body.path)


def cluster_routes(handlers: ClusterHandlers) -> tuple[Route, ...]:
    return (
        *_lifecycle_routes(handlers),
        *_quorum_routes(handlers),
        *_node_routes(handlers),
        *_network_routes(handlers),
    )


def _lifecycle_routes(handlers: ClusterHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "GET", "/status", "status", "Get the cluster status", responses.Status, handlers.status
        ),
        Route(
            "GET",
            "/status/summary",
            "statusSummary",
            "Get the cluster status with counts of VMs, and the VMs that need attention",
            responses.StatusSummary,
            handlers.summary,
        ),
        Route(
            "GET",
            "/cluster",
            "cluster",
            "Get the cluster and its nodes' validation results",
            Cluster,
            handlers.cluster,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "POST",
            "/cluster",
            "formCluster",
            "Form a cluster; returns when its first view is committed",
            responses.Status,
            handlers.form,
            CREATED,
            body=requests.FormBody,
            error_statuses=(CONFLICT,),
        ),
        Route(
            "DELETE",
            "/cluster",
            "removeCluster",
            "Remove the cluster and release its nodes",
            ClusterNamed,
            handlers.remove,
            error_statuses=(CONFLICT,),
        ),
        Route(
            "GET",
            "/cluster/properties",
            "properties",
            "List cluster properties with ranges and defaults",
            list[responses.Property],
            handlers.properties,
            query=requests.AllQuery,
        ),
        Route(
            "POST",
            "/cluster/stop",
            "stopCluster",
            "Take all groups offline and stop the cluster service on all nodes",
            Cluster,
            handlers.stop_cluster,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/cluster/start",
            "startCluster",
            "Start the cluster service on all nodes",
            Cluster,
            handlers.start_cluster,
            ACCEPTED,
            body=requests.StartBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "PATCH",
            "/cluster/properties",
            "setProperties",
            "Set cluster properties atomically",
            list[responses.Property],
            handlers.set_properties,
            body=requests.PropertiesBody,
            query=requests.AllQuery,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )


def _quorum_routes(handlers: ClusterHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/quorum",
            "quorum",
            "Get the voters, vote counts and failure tolerance",
            responses.QuorumInFull,
            handlers.quorum,
        ),
        Route(
            "PUT",
            "/quorum",
            "setQuorum",
            "Change the quorum mode and witness online",
            responses.QuorumInFull,
            handlers.set_quorum,
            body=requests.QuorumBody,
            error_statuses=(CONFLICT,),
        ),
        Route(
            "POST",
            "/quorum/force",
            "forceQuorum",
            "Force the cluster to run on the given nodes without quorum",
            responses.QuorumInFull,
            handlers.force,
            body=requests.ForceBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )


def _node_routes(handlers: ClusterHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/nodes",
            "nodes",
            "List nodes",
            list[responses.Node],
            handlers.nodes,
            query=NodesQuery,
        ),
        Route(
            "POST",
            "/nodes",
            "joinNode",
            "Add a node; returns when the new view is committed",
            responses.Status,
            handlers.join,
            CREATED,
            body=requests.JoinBody,
            error_statuses=(CONFLICT,),
        ),
        Route(
            "GET",
            "/nodes/{node}",
            "node",
            "Get a node",
            responses.Node,
            handlers.node,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "PATCH",
            "/nodes/{node}",
            "weighNode",
            "Remove or restore a node's vote",
            responses.QuorumInFull,
            handlers.set_weight,
            body=requests.WeightBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "PUT",
            "/nodes/{node}/migration-rate",
            "limitNode",
            "Set a node's migration rate limit",
            responses.Node,
            handlers.set_rate_limit,
            body=requests.LimitBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "DELETE",
            "/nodes/{node}",
            "evictNode",
            "Evict a node and remove its vote",
            responses.NodeNamed,
            handlers.evict,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/nodes/{node}/pause",
            "pauseNode",
            "Pause a node; `drain` also migrates its VMs away",
            responses.NodeNamed,
            handlers.pause,
            ACCEPTED,
            body=requests.PauseBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/nodes/{node}/resume",
            "resumeNode",
            "Resume a paused node",
            responses.NodeNamed,
            handlers.resume,
            ACCEPTED,
            body=requests.ResumeBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/nodes/{node}/stop",
            "stopNode",
            "Stop a node's cluster service and move its groups",
            responses.NodeNamed,
            handlers.stop,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/nodes/{node}/start",
            "startNode",
            "Start a node's cluster service so that it can rejoin",
            responses.NodeNamed,
            handlers.start,
            ACCEPTED,
            body=requests.StartBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/nodes/{node}/clear",
            "clearNode",
            "Make a node forget a cluster that it is no longer in",
            responses.Cleared,
            handlers.clear,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )


def _network_routes(handlers: ClusterHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/networks",
            "networks",
            "List networks",
            list[responses.Network],
            handlers.networks,
        ),
        Route(
            "GET",
            "/networks/{network}",
            "network",
            "Get a network",
            responses.Network,
            handlers.network,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "PATCH",
            "/networks/{network}",
            "setNetwork",
            "Change a network's role, metric or rate limit",
            responses.Network,
            handlers.set_network,
            body=requests.NetworkBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "GET",
            "/migration-networks",
            "migrationNetworks",
            "Get the migration networks in order of preference",
            responses.MigrationNetworks,
            handlers.migration_networks,
        ),
        Route(
            "PUT",
            "/migration-networks",
            "setMigrationNetworks",
            "Set the order and exclusions of migration networks",
            responses.MigrationNetworks,
            handlers.set_migration_networks,
            body=requests.MigrationNetworksBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )
