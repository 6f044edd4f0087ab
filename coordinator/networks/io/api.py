"""Routes and handlers for cluster networks."""

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.models import DryRunQuery, NewNameBody
from coordinator.io.api.route import OK, Call, Reply, route
from coordinator.networks.io.schemas import (
    MigrationNetworks,
    MigrationNetworksBody,
    Network,
    NetworkBody,
)
from coordinator.networks.network_plans import SetMigrationNetworks, SetNetwork
from coordinator.resources.names import RenameNetwork
from coordinator.status.io import from_status
from protocol.error_codes import ErrorCode
from protocol.names import NetworkName


class NetworkHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("GET", "/networks", list[Network])
    async def networks(self, call: Call) -> Reply:
        """List networks."""
        return Reply(OK, self._core.snapshot.networks)

    @route("GET", "/networks/{network}", Network)
    async def network(self, call: Call) -> Reply:
        """Get a network."""
        return self._network_reply(call.path_params["network"])

    def _network_reply(self, name: str) -> Reply:
        network = from_status.find(self._core.snapshot.networks, "name", name)
        if network is None:
            return self._core.unknown_name(
                ErrorCode.UNKNOWN_NETWORK, "network", name, self._core.snapshot.networks
            )
        return Reply(OK, network)

    @route("PATCH", "/networks/{network}", Network, body=NetworkBody)
    async def set_network(self, call: Call) -> Reply:
        """Change a network's role, metric or rate limit."""
        body: NetworkBody = call.body
        name = call.path_params["network"]
        request = SetNetwork(
            NetworkName(name), body.role, body.metric, body.auto_metric, body.migration_rate
        )
        reply = await self._core.ask(request, OK)
        return self._network_reply(name) if is_success(reply) else reply

    @route("POST", "/networks/{network}/rename", Network, body=NewNameBody)
    async def rename_network(self, call: Call) -> Reply:
        """Set a network's display name."""
        network = NetworkName(call.path_params["network"])
        reply = await self._core.ask(RenameNetwork(network, call.body.name), OK)
        return self._network_reply(network) if is_success(reply) else reply

    @route("GET", "/migration-networks", MigrationNetworks)
    async def migration_networks(self, call: Call) -> Reply:
        """Get the migration networks in order of preference."""
        return Reply(OK, self._core.snapshot.migration)

    @route(
        "PUT",
        "/migration-networks",
        MigrationNetworks,
        body=MigrationNetworksBody,
        query=DryRunQuery,
    )
    async def set_migration_networks(self, call: Call) -> Reply:
        """Set the order and exclusions of migration networks."""
        body: MigrationNetworksBody = call.body
        order = tuple(NetworkName(name) for name in body.order)
        exclude = tuple(NetworkName(name) for name in body.exclude)
        request = SetMigrationNetworks(order, exclude, body.fallback)
        if call.query.dry_run:
            return await self._core.dry_run(request)
        reply = await self._core.ask(request, OK)
        return Reply(OK, self._core.snapshot.migration) if is_success(reply) else reply
