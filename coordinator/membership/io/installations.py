"""Routes and handlers for the installations of nodes, also outside a cluster, and upgrades."""

from typing import Annotated

from pydantic import Field

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.derived_models import DERIVED
from coordinator.io.api.models import Answered, Body, DryRunQuery
from coordinator.io.api.route import CONFLICT, MISDIRECTED, OK, Call, Reply, route
from coordinator.membership.installations import SetInstallation
from coordinator.membership.io.schemas import Cluster
from coordinator.membership.upgrades import UpdateFunctionalLevel, UpdateVmVersion
from coordinator.status.io import from_status
from protocol.api.nodes import WindowsRelease
from protocol.api.vms import Vm
from protocol.error_codes import ErrorCode
from protocol.installation import Edition, Management
from protocol.names import NodeName, VmName
from protocol.windows.personalities import Personality

MANAGEMENT_METHODS = ", ".join(way.value for way in Management)


class InstallationBody(Body):
    failover_clustering: bool | None = Field(
        None, description="true to install the Failover Clustering feature, or false to remove it"
    )
    remote_management: dict[Management, bool] = Field(
        {},
        description=f"a map from management methods ({MANAGEMENT_METHODS}) to true (on) or false "
        "(off)",
    )
    personality: Personality | None = Field(
        None,
        description=f"{', '.join(personality.value for personality in Personality)}; "
        "the release to install, which on a member is the next one, and needs it drained",
    )


class UpgradeBody(Body):
    dry_run: bool = Field(False, description="true or false; true only checks that it is possible")


class Installation(Answered):
    node: str
    member: bool = Field(description="the node belongs to the cluster")
    personality: Personality
    strict: bool = Field(description="it follows Windows also where hvlab is otherwise lenient")
    features: list[str] = Field(description="what its personality has and 2008r2 lacks")
    release: Annotated[WindowsRelease, DERIVED]
    edition: str = Field(description=", ".join(edition.value for edition in Edition))
    failover_clustering: bool = Field(description="the Failover Clustering feature is installed")
    remote_management: dict[str, bool] = Field(
        description=f"whether each method is enabled: {MANAGEMENT_METHODS}"
    )
    memory_bytes: int = Field(description="the node's memory for VMs")
    logical_processors: int = Field(description="the most that a VM may have; 0 if not known")
    cluster_service_stopped: bool = Field(description="it is a member, but its service is stopped")
    addresses: dict[str, str] = Field(description="adapter addresses by network")
    services: dict[str, str] = Field(
        description="the services that the node listens for, with their ports"
    )


class InstallationHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("GET", "/installations", list[Installation], errors=(MISDIRECTED,))
    async def installations(self, call: Call) -> Reply:
        """List the installation settings of connected nodes."""
        return self._core.reported(self._core.snapshot.installations)

    @route("GET", "/nodes/{node}/installation", Installation, errors=(MISDIRECTED,))
    async def installation(self, call: Call) -> Reply:
        """Get a node's installation settings."""
        return self._installation_reply(call.path_params["node"])

    def _installation_reply(self, name: str) -> Reply:
        installation = from_status.find(self._core.snapshot.installations, "node", name)
        if installation is None:
            message = f"Node {name!r} is not connected: start its agent, or check the name."
            return self._core.not_found(ErrorCode.UNKNOWN_NODE, message, unknown_name=name)
        return self._core.reported(installation)

    @route(
        "PATCH",
        "/nodes/{node}/installation",
        Installation,
        body=InstallationBody,
        query=DryRunQuery,
        errors=(CONFLICT,),
    )
    async def set_installation(self, call: Call) -> Reply:
        """Change a node's installation settings."""
        body: InstallationBody = call.body
        node = NodeName(call.path_params["node"])
        request = SetInstallation(
            node, body.failover_clustering, tuple(body.remote_management.items()), body.personality
        )
        if call.query.dry_run:
            return await self._core.dry_run(request)
        reply = await self._core.ask(request, OK)
        return self._installation_reply(node) if is_success(reply) else reply

    @route("POST", "/cluster/upgrade", Cluster, body=UpgradeBody, errors=(CONFLICT,))
    async def update_functional_level(self, call: Call) -> Reply:
        """Raise the cluster's functional level to its nodes' release. This cannot be undone."""
        reply = await self._core.ask(UpdateFunctionalLevel(call.body.dry_run), OK)
        return Reply(OK, from_status.cluster(self._core.snapshot)) if is_success(reply) else reply

    @route("POST", "/vms/{vm}/upgrade", Vm)
    async def update_vm_version(self, call: Call) -> Reply:
        """Give a VM that is off the functional level's newest version. This cannot be undone."""
        vm = VmName(call.path_params["vm"])
        reply = await self._core.ask(UpdateVmVersion(vm), OK)
        vm_data = self._core.snapshot.vm(vm) if is_success(reply) else None
        return reply if vm_data is None else Reply(OK, vm_data)
