"""Routes and handlers that pause, resume and shut down a guest."""

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.route import ACCEPTED, Call, Reply, route
from coordinator.vms.io.schemas import ShutDownBody
from coordinator.vms.power import PauseVm, ResumeVm, ShutDownVm
from protocol.api.vms import Vm
from protocol.names import VmName


class PowerHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("POST", "/vms/{vm}/pause", Vm, ACCEPTED)
    async def pause_vm(self, call: Call) -> Reply:
        """Pause a running VM; returns before it is paused."""
        return await self._ask(PauseVm(VmName(call.path_params["vm"])))

    @route("POST", "/vms/{vm}/resume", Vm, ACCEPTED)
    async def resume_vm(self, call: Call) -> Reply:
        """Resume a paused VM; returns before it runs."""
        return await self._ask(ResumeVm(VmName(call.path_params["vm"])))

    @route("POST", "/vms/{vm}/shut-down", Vm, ACCEPTED, body=ShutDownBody)
    async def shut_down_vm(self, call: Call) -> Reply:
        """Have a VM's guest shut down; returns before it is off."""
        body: ShutDownBody = call.body
        return await self._ask(ShutDownVm(VmName(call.path_params["vm"]), body.timeout_s))

    async def _ask(self, request: PauseVm | ResumeVm | ShutDownVm) -> Reply:
        reply = await self._core.ask(request, ACCEPTED)
        vm = self._core.snapshot.vm(request.vm) if is_success(reply) else None
        return reply if vm is None else Reply(reply.status, vm)
