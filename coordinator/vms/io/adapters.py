"""Routes and handlers for a VM's network adapters."""

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.route import CREATED, OK, Call, Reply, error, route
from coordinator.networks.io.adapter_schemas import NO_CHANGE, AdapterBody
from coordinator.vms.adapters import AddAdapter, RemoveAdapter, SetAdapter
from protocol.api.vms import Vm
from protocol.error_codes import ErrorCode
from protocol.names import VmName


class AdapterHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("POST", "/vms/{vm}/adapters", Vm, CREATED, body=AdapterBody)
    async def add_adapter(self, call: Call) -> Reply:
        """Add a network adapter to a VM."""
        request = AddAdapter(VmName(call.path_params["vm"]), call.body.changes())
        return await self._change_vm(request, CREATED)

    @route("PATCH", "/vms/{vm}/adapters/{adapter}", Vm, body=AdapterBody)
    async def set_adapter(self, call: Call) -> Reply:
        """Change, connect or disconnect a network adapter, given by its number or name."""
        vm, adapter = VmName(call.path_params["vm"]), call.path_params["adapter"]
        if not (changes := call.body.changes()):
            return error(ErrorCode.BAD_REQUEST, NO_CHANGE)
        return await self._change_vm(SetAdapter(vm, adapter, changes), OK)

    @route("DELETE", "/vms/{vm}/adapters/{adapter}", Vm)
    async def remove_adapter(self, call: Call) -> Reply:
        """Remove a network adapter from a VM."""
        vm, adapter = VmName(call.path_params["vm"]), call.path_params["adapter"]
        return await self._change_vm(RemoveAdapter(vm, adapter), OK)

    async def _change_vm(
        self, request: AddAdapter | SetAdapter | RemoveAdapter, status: int
    ) -> Reply:
        reply = await self._core.ask(request, status)
        vm = self._core.snapshot.vm(request.vm) if is_success(reply) else None
        return reply if vm is None else Reply(status, vm)
