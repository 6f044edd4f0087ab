"""Routes and handlers for the cluster, its properties, quorum, nodes and networks."""

from collections.abc import Mapping
from dataclasses import replace
from http import HTTPStatus

from coordinator.io.api.core_client import Asker, done
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import from_status, requests, responses
from coordinator.io.api.schemas.responses import Cluster, ClusterNamed
from coordinator.requests import (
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
    StartNode,
    StopNode,
)
from coordinator.status.snapshot import Picture
from protocol.names import NetworkName, NodeName, Timing, Witness

OK, CREATED, ACCEPTED = HTTPStatus.OK, HTTPStatus.CREATED, HTTPStatus.ACCEPTED
ABSENT, REFUSED = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT


class ClusterOperations:
    def __init__(self, asker: Asker, timing: Timing) -> None:
        self._asker = asker
        self._timing = timing

    @property
    def picture(self) -> Picture:
        return self._asker.picture

    async def status(self, call: Call) -> Reply:
        return Reply(OK, from_status.status(self._asker.picture))

    async def cluster(self, call: Call) -> Reply:
        found = from_status.cluster(self._asker.picture)
        if found is None:
            return self._asker.missing("no-cluster", "There is no cluster yet: form one first.")
        return Reply(OK, found)

    async def form(self, call: Call) -> Reply:
        body: requests.FormBody = call.body
        delay_s = self._timing.delay_s if body.delay_s is None else body.delay_s
        threshold = self._timing.threshold if body.threshold is None else body.threshold
        wanted = FormCluster(
            body.name,
            _names(body.nodes),
            replace(self._timing, delay_s=delay_s, threshold=threshold),
            body.mode,
            _witness(body.witness),
            body.personality,
            body.force,
        )
        return await self._with_status(await self._asker.ask(wanted, CREATED))

    async def remove(self, call: Call) -> Reply:
        return await self._asker.ask(RemoveCluster(), OK)

    async def join(self, call: Call) -> Reply:
        wanted = JoinNode(NodeName(call.body.node), call.body.force)
        joined = await self._asker.ask(wanted, CREATED)
        return await self._with_status(joined)

    async def _with_status(self, reply: Reply) -> Reply:
        return (
            Reply(reply.status, from_status.status(self._asker.picture)) if done(reply) else reply
        )

    # ---- Properties

    async def properties(self, call: Call) -> Reply:
        return Reply(OK, self._asker.picture.properties)

    async def set_properties(self, call: Call) -> Reply:
        body: requests.PropertiesBody = call.body
        reply = await self._asker.ask(SetProperties(tuple(body.root.items())), OK)
        return Reply(OK, self._asker.picture.properties) if done(reply) else reply

    # ---- Quorum

    async def quorum(self, call: Call) -> Reply:
        return Reply(OK, self._asker.picture.quorum)

    async def set_quorum(self, call: Call) -> Reply:
        body: requests.QuorumBody = call.body
        return await self._voted(SetQuorum(body.mode, _witness(body.witness)))

    async def force(self, call: Call) -> Reply:
        body: requests.ForceBody = call.body
        return await self._voted(ForceQuorum(_names(body.nodes), body.oath))

    async def weigh(self, call: Call) -> Reply:
        return await self._voted(SetWeight(_node(call.names), call.body.weight))

    async def _voted(self, request: Request) -> Reply:
        reply = await self._asker.ask(request, OK)
        return Reply(OK, self._asker.picture.quorum) if done(reply) else reply

    # ---- Nodes

    async def nodes(self, call: Call) -> Reply:
        return Reply(OK, self._asker.picture.nodes)

    async def node(self, call: Call) -> Reply:
        return self._one_node(call.names["node"])

    def _one_node(self, name: str) -> Reply:
        found = from_status.one(self._asker.picture.nodes, "name", name)
        if found is None:
            return self._asker.unknown("node", name, self._asker.picture.nodes)
        return Reply(OK, found)

    async def limit(self, call: Call) -> Reply:
        node = _node(call.names)
        reply = await self._asker.ask(LimitNode(node, call.body.rate), OK)
        return self._one_node(node) if done(reply) else reply

    async def pause(self, call: Call) -> Reply:
        return await self._of_node(call.names, PauseNode(_node(call.names), call.body.drain))

    async def resume(self, call: Call) -> Reply:
        return await self._of_node(call.names, ResumeNode(_node(call.names)))

    async def stop(self, call: Call) -> Reply:
        return await self._of_node(call.names, StopNode(_node(call.names)))

    async def start(self, call: Call) -> Reply:
        return await self._of_node(call.names, StartNode(_node(call.names)))

    async def _of_node(self, names: Mapping[str, str], request: Request) -> Reply:
        reply = await self._asker.ask(request, ACCEPTED)
        return Reply(ACCEPTED, {"node": names["node"]}) if done(reply) else reply

    async def evict(self, call: Call) -> Reply:
        node = _node(call.names)
        reply = await self._asker.ask(EvictNode(node), OK)
        return Reply(OK, {"node": node}) if done(reply) else reply

    # ---- Networks

    async def networks(self, call: Call) -> Reply:
        return Reply(OK, self._asker.picture.networks)

    async def network(self, call: Call) -> Reply:
        return self._one_network(call.names["network"])

    def _one_network(self, name: str) -> Reply:
        found = from_status.one(self._asker.picture.networks, "name", name)
        if found is None:
            return self._asker.unknown("network", name, self._asker.picture.networks)
        return Reply(OK, found)

    async def set_network(self, call: Call) -> Reply:
        body: requests.NetworkBody = call.body
        name = call.names["network"]
        wanted = SetNetwork(
            NetworkName(name), body.role, body.metric, body.auto_metric, body.migration_rate
        )
        reply = await self._asker.ask(wanted, OK)
        return self._one_network(name) if done(reply) else reply

    async def migration_networks(self, call: Call) -> Reply:
        return Reply(OK, self._asker.picture.migration)

    async def set_migration_networks(self, call: Call) -> Reply:
        body: requests.MigrationNetworksBody = call.body
        order = tuple(NetworkName(name) for name in body.order)
        exclude = tuple(NetworkName(name) for name in body.exclude)
        reply = await self._asker.ask(SetMigrationNetworks(order, exclude), OK)
        return Reply(OK, self._asker.picture.migration) if done(reply) else reply


def _node(names: Mapping[str, str]) -> NodeName:
    return NodeName(names["node"])


def _names(nodes: list[str]) -> tuple[NodeName, ...]:
    return tuple(NodeName(node) for node in nodes)


def _witness(body: requests.WitnessBody | None) -> Witness | None:
    return None if body is None else Witness(body.name, body.kind, body.path)


def cluster_routes(do: ClusterOperations) -> tuple[Route, ...]:
    return (*_of_the_cluster(do), *_of_quorum(do), *_of_nodes(do), *_of_networks(do))


def _of_the_cluster(do: ClusterOperations) -> tuple[Route, ...]:
    return (
        Route("GET", "/status", "status", "Get the cluster status", responses.Status, do.status),
        Route(
            "GET",
            "/cluster",
            "cluster",
            "Get the cluster and its nodes' validation results",
            Cluster,
            do.cluster,
            refusals=(ABSENT,),
        ),
        Route(
            "POST",
            "/cluster",
            "formCluster",
            "Form a cluster; returns when its first view is committed",
            responses.Status,
            do.form,
            CREATED,
            body=requests.FormBody,
            refusals=(REFUSED,),
        ),
        Route(
            "DELETE",
            "/cluster",
            "removeCluster",
            "Remove the cluster and release its nodes",
            ClusterNamed,
            do.remove,
            refusals=(REFUSED,),
        ),
        Route(
            "GET",
            "/cluster/properties",
            "properties",
            "List cluster properties with ranges and defaults",
            list[responses.Property],
            do.properties,
        ),
        Route(
            "PATCH",
            "/cluster/properties",
            "setProperties",
            "Set cluster properties atomically",
            list[responses.Property],
            do.set_properties,
            body=requests.PropertiesBody,
            refusals=(ABSENT, REFUSED),
        ),
    )


def _of_quorum(do: ClusterOperations) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/quorum",
            "quorum",
            "Get the voters, vote counts and failure tolerance",
            responses.QuorumInFull,
            do.quorum,
        ),
        Route(
            "PUT",
            "/quorum",
            "setQuorum",
            "Change the quorum mode and witness online",
            responses.QuorumInFull,
            do.set_quorum,
            body=requests.QuorumBody,
            refusals=(REFUSED,),
        ),
        Route(
            "POST",
            "/quorum/force",
            "forceQuorum",
            "Force the cluster to run on the given nodes without quorum",
            responses.QuorumInFull,
            do.force,
            body=requests.ForceBody,
            refusals=(ABSENT, REFUSED),
        ),
    )


def _of_nodes(do: ClusterOperations) -> tuple[Route, ...]:
    return (
        Route("GET", "/nodes", "nodes", "List nodes", list[responses.Node], do.nodes),
        Route(
            "POST",
            "/nodes",
            "joinNode",
            "Add a node; returns when the new view is committed",
            responses.Status,
            do.join,
            CREATED,
            body=requests.JoinBody,
            refusals=(REFUSED,),
        ),
        Route(
            "GET",
            "/nodes/{node}",
            "node",
            "Get a node",
            responses.Node,
            do.node,
            refusals=(ABSENT,),
        ),
        Route(
            "PATCH",
            "/nodes/{node}",
            "weighNode",
            "Remove or restore a node's vote",
            responses.QuorumInFull,
            do.weigh,
            body=requests.WeightBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "PUT",
            "/nodes/{node}/migration-rate",
            "limitNode",
            "Set a node's migration rate limit",
            responses.Node,
            do.limit,
            body=requests.LimitBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "DELETE",
            "/nodes/{node}",
            "evictNode",
            "Evict a node and remove its vote",
            responses.NodeNamed,
            do.evict,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/nodes/{node}/pause",
            "pauseNode",
            "Pause a node; `drain` also migrates its VMs away",
            responses.NodeNamed,
            do.pause,
            ACCEPTED,
            body=requests.PauseBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/nodes/{node}/resume",
            "resumeNode",
            "Resume a paused node",
            responses.NodeNamed,
            do.resume,
            ACCEPTED,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/nodes/{node}/stop",
            "stopNode",
            "Stop a node's cluster service and move its groups",
            responses.NodeNamed,
            do.stop,
            ACCEPTED,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/nodes/{node}/start",
            "startNode",
            "Start a node's cluster service so that it can rejoin",
            responses.NodeNamed,
            do.start,
            ACCEPTED,
            refusals=(ABSENT, REFUSED),
        ),
    )


def _of_networks(do: ClusterOperations) -> tuple[Route, ...]:
    return (
        Route(
            "GET", "/networks", "networks", "List networks", list[responses.Network], do.networks
        ),
        Route(
            "GET",
            "/networks/{network}",
            "network",
            "Get a network",
            responses.Network,
            do.network,
            refusals=(ABSENT,),
        ),
        Route(
            "PATCH",
            "/networks/{network}",
            "setNetwork",
            "Change a network's role, metric or rate limit",
            responses.Network,
            do.set_network,
            body=requests.NetworkBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "GET",
            "/migration-networks",
            "migrationNetworks",
            "Get the migration networks in order of preference",
            responses.MigrationNetworks,
            do.migration_networks,
        ),
        Route(
            "PUT",
            "/migration-networks",
            "setMigrationNetworks",
            "Set the order and exclusions of migration networks",
            responses.MigrationNetworks,
            do.set_migration_networks,
            body=requests.MigrationNetworksBody,
            refusals=(ABSENT, REFUSED),
        ),
    )
