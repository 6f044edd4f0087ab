"""Routes and handlers for VMs and their storage moves."""

import secrets
from dataclasses import replace
from http import HTTPStatus

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import from_status, requests, responses
from coordinator.io.api.schemas.requests import CreateBody
from coordinator.requests import (
    CancelStorageMove,
    CreateVm,
    DeleteVm,
    MoveVmStorage,
    SetCompatible,
    StartVm,
    StopVm,
)
from protocol.names import (
    NO_VOLUME,
    NodeName,
    VmDisk,
    VmName,
    VmSpec,
    VolumeName,
)

CREATED, ACCEPTED = HTTPStatus.CREATED, HTTPStatus.ACCEPTED
NOT_FOUND, CONFLICT = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT


class VmHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    async def vms(self, call: Call) -> Reply:
        return Reply(HTTPStatus.OK, [from_status.vm(vm) for vm in self._core.snapshot.vms])

    async def vm(self, call: Call) -> Reply:
        return self._vm_reply(call.path_params["vm"], HTTPStatus.OK)

    def _vm_reply(self, name: str, status: int) -> Reply:
        found = from_status.find(self._core.snapshot.vms, "name", name)
        if found is None:
            return self._core.unknown_name("VM", name, self._core.snapshot.vms)
        return Reply(status, from_status.vm(found))

    async def create(self, call: Call) -> Reply:
        body: requests.CreateBody = call.body
        created = await self._core.ask(create_vm_request(body), HTTPStatus.CREATED)
        return self._with_vm(created, body.name)

    async def set_vm(self, call: Call) -> Reply:
        body: requests.VmSettingsBody = call.body
        vm = VmName(call.path_params["vm"])
        return self._with_vm(
            await self._core.ask(SetCompatible(vm, body.compatible), HTTPStatus.OK), vm
        )

    async def start(self, call: Call) -> Reply:
        vm = VmName(call.path_params["vm"])
        return self._with_vm(await self._core.ask(StartVm(vm), HTTPStatus.ACCEPTED), vm)

    async def stop(self, call: Call) -> Reply:
        vm = VmName(call.path_params["vm"])
        return self._with_vm(await self._core.ask(StopVm(vm), HTTPStatus.ACCEPTED), vm)

    def _with_vm(self, reply: Reply, vm: str) -> Reply:
        return self._vm_reply(vm, reply.status) if is_success(reply) else reply

    async def delete(self, call: Call) -> Reply:
        return await self._core.ask(DeleteVm(VmName(call.path_params["vm"])), HTTPStatus.OK)

    # ---- Storage moves

    async def move_storage(self, call: Call) -> Reply:
        vm = VmName(call.path_params["vm"])
        body: requests.MoveStorageBody = call.body
        return await self._core.ask(MoveVmStorage(vm, body.to), HTTPStatus.ACCEPTED)

    async def cancel_storage_move(self, call: Call) -> Reply:
        vm = VmName(call.path_params["vm"])
        return await self._core.ask(CancelStorageMove(vm), HTTPStatus.ACCEPTED)


def create_vm_request(body: CreateBody) -> CreateVm:
    """Build the core request for a new VM, with a random seed if the body has none."""
    spec = VmSpec(
        body.memory,
        body.workload,
        body.fill,
        secrets.randbits(32) if body.seed is None else body.seed,
        switch=body.switch or "",
        compatible=body.compatible,
    )
    node = None if body.node is None else NodeName(body.node)
    vm, disk = VmName(body.name), body.disk_resource or ""
    return CreateVm(vm, _with_storage(body, spec), node, body.start, body.local, disk)


def _with_storage(body: CreateBody, spec: VmSpec) -> VmSpec:
    """Place the VM's configuration and disk files on the requested volume.

    Without a volume in the request, the core chooses one.
    """
    volume = NO_VOLUME if body.volume is None else VolumeName(body.volume)
    disks = tuple(
        VmDisk(volume, f"{body.name}/disk{number}.vhd", size)
        for number, size in enumerate(body.disks, start=1)
    )
    return replace(spec, disks=disks, home=volume)


def vm_routes(handlers: VmHandlers) -> tuple[Route, ...]:
    return (*_lifecycle_routes(handlers), *_storage_move_routes(handlers))


def _lifecycle_routes(handlers: VmHandlers) -> tuple[Route, ...]:
    return (
        Route("GET", "/vms", "vms", "List VMs", list[responses.Vm], handlers.vms),
        Route(
            "POST",
            "/vms",
            "createVm",
            "Create a VM and, by default, start it",
            responses.Vm,
            handlers.create,
            CREATED,
            body=requests.CreateBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "GET",
            "/vms/{vm}",
            "vm",
            "Get a VM",
            responses.Vm,
            handlers.vm,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "PATCH",
            "/vms/{vm}",
            "setVm",
            "Change the settings of a stopped VM",
            responses.Vm,
            handlers.set_vm,
            body=requests.VmSettingsBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "DELETE",
            "/vms/{vm}",
            "deleteVm",
            "Delete a stopped VM",
            responses.VmNamed,
            handlers.delete,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/vms/{vm}/start",
            "startVm",
            "Start a VM; returns before it is running",
            responses.Vm,
            handlers.start,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/vms/{vm}/stop",
            "stopVm",
            "Stop a VM; returns before it has stopped",
            responses.Vm,
            handlers.stop,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )


def _storage_move_routes(handlers: VmHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "POST",
            "/vms/{vm}/move-storage",
            "moveStorage",
            "Move a VM's files to another volume",
            responses.StorageMoveAsked,
            handlers.move_storage,
            ACCEPTED,
            body=requests.MoveStorageBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/vms/{vm}/cancel-storage-move",
            "cancelStorageMove",
            "Cancel a storage move",
            responses.StorageMoveAsked,
            handlers.cancel_storage_move,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )
