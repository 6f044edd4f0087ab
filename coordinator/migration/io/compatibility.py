"""Routes and handlers that say what would refuse a move or an import."""

from typing import Annotated

from pydantic import Field

from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.derived_models import DERIVED
from coordinator.io.api.models import Answered, Name, Query, VhdPath
from coordinator.io.api.route import NOT_FOUND, OK, Call, Reply, error, route
from coordinator.migration import compatibility
from coordinator.networks import switches
from coordinator.requests import Declined
from coordinator.store.rows import VmRow
from coordinator.vms.io.transfers import ImportBody, import_request
from protocol.api.vms import Vm
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmName
from protocol.naming import resolve, spellings
from protocol.vm_settings.adapter_list import adapters_of


class CompareMoveQuery(Query):
    to: Name = Field(description="the name of the target node")
    storage: VhdPath | None = Field(None, description="a volume or a folder for the VM's files")


class Incompatibility(Answered):
    code: str = Field(description="the error code with which the request would be refused")
    message: str
    adapter: int | None = Field(description="for no-switch, the number of the network adapter")
    lab_limit: bool = Field(description="whether only hvlab has this limit")


class CompatibilityReport(Answered):
    vm: Annotated[Vm, DERIVED]
    incompatibilities: list[Incompatibility]


class CompatibilityHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("GET", "/vms/{vm}/compatibility", CompatibilityReport, query=CompareMoveQuery)
    async def compare_move(self, call: Call) -> Reply:
        """List what would keep a VM from moving to a node."""
        query: CompareMoveQuery = call.query
        name = VmName(call.path_params["vm"])
        if (vm := self._core.snapshot.state.cache.vms.get(name)) is not None:
            await self._core.refresh_isos(vm.spec.isos)
        state, node = self._core.snapshot.state, self._node(query.to)
        if (vm := state.cache.vms.get(name)) is None:
            return self._core.unknown_vm(name)
        if isinstance(node, Reply):
            return node
        return self._report(vm, node, compatibility.of_move(state, vm, node, query.storage or ""))

    @route(
        "POST", "/imports/compatibility", CompatibilityReport, body=ImportBody, errors=(NOT_FOUND,)
    )
    async def compare_import(self, call: Call) -> Reply:
        """List what would keep an export from being imported on a node. No file is read."""
        request = import_request(call.body)
        if isinstance(request, Reply):
            return request
        if request.create.node is None:
            return error(ErrorCode.BAD_REQUEST, "Name the node to compare the export with.")
        if isinstance(node := self._node(request.create.node), Reply):
            return node
        vm, refusals = compatibility.of_import(self._core.snapshot.state, request, node)
        return self._report(vm, node, refusals)

    def _node(self, name: str) -> NodeName | Reply:
        nodes = self._core.snapshot.state.cache.nodes
        node = NodeName(resolve(name, nodes))
        return self._core.check_running() or (
            node if node in nodes else self._core.unknown_node(name)
        )

    def _report(self, vm: VmRow, node: NodeName, refusals: list[Declined]) -> Reply:
        """A missing switch is listed once for each adapter that needs it."""
        snapshot = self._core.snapshot
        missing = switches.missing(snapshot.state, node, vm.spec)
        cut_off: list[int | None] = [
            adapter.number for adapter in adapters_of(vm.spec) if spellings(adapter.switch, missing)
        ]
        rows = [
            {
                "code": refusal.code.value,
                "message": refusal.message,
                "adapter": number,
                "lab_limit": refusal.is_lab_limit,
            }
            for refusal in refusals
            for number in (cut_off if refusal.code == ErrorCode.NO_SWITCH and cut_off else [None])
        ]
        return Reply(OK, {"vm": snapshot.vm_of(vm), "incompatibilities": rows})
