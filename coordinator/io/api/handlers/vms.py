"""Routes and handlers for VMs and their storage moves."""

import secrets
from dataclasses import replace
from http import HTTPStatus

from coordinator.io.api.core_client import Asker, done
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
ABSENT, REFUSED = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT


class VmOperations:
    def __init__(self, asker: Asker) -> None:
        self._asker = asker

    async def vms(self, call: Call) -> Reply:
        return Reply(HTTPStatus.OK, [from_status.vm(vm) for vm in self._asker.picture.vms])

    async def vm(self, call: Call) -> Reply:
        return self._vm(call.names["vm"], HTTPStatus.OK)

    def _vm(self, name: str, status: int) -> Reply:
        found = from_status.one(self._asker.picture.vms, "name", name)
        if found is None:
            return self._asker.unknown("VM", name, self._asker.picture.vms)
        return Reply(status, from_status.vm(found))

    async def create(self, call: Call) -> Reply:
        body: requests.CreateBody = call.body
        created = await self._asker.ask(wanted(body), HTTPStatus.CREATED)
        return self._with_vm(created, body.name)

    async def set_vm(self, call: Call) -> Reply:
        body: requests.VmSettingsBody = call.body
        vm = VmName(call.names["vm"])
        return self._with_vm(
            await self._asker.ask(SetCompatible(vm, body.compatible), HTTPStatus.OK), vm
        )

    async def start(self, call: Call) -> Reply:
        vm = VmName(call.names["vm"])
        return self._with_vm(await self._asker.ask(StartVm(vm), HTTPStatus.ACCEPTED), vm)

    async def stop(self, call: Call) -> Reply:
        vm = VmName(call.names["vm"])
        return self._with_vm(await self._asker.ask(StopVm(vm), HTTPStatus.ACCEPTED), vm)

    def _with_vm(self, reply: Reply, vm: str) -> Reply:
        return self._vm(vm, reply.status) if done(reply) else reply

    async def delete(self, call: Call) -> Reply:
        return await self._asker.ask(DeleteVm(VmName(call.names["vm"])), HTTPStatus.OK)

    # ---- Storage moves

    async def move_storage(self, call: Call) -> Reply:
        vm = VmName(call.names["vm"])
        body: requests.MoveStorageBody = call.body
        return await self._asker.ask(MoveVmStorage(vm, body.to), HTTPStatus.ACCEPTED)

    async def cancel_storage_move(self, call: Call) -> Reply:
        vm = VmName(call.names["vm"])
        return await self._asker.ask(CancelStorageMove(vm), HTTPStatus.ACCEPTED)


def wanted(body: CreateBody) -> CreateVm:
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
    return CreateVm(vm, _on_volume(body, spec), node, body.start, body.local, disk)


def _on_volume(body: CreateBody, spec: VmSpec) -> VmSpec:
    """Place the VM's configuration and disk files on the requested volume.

    Without a volume in the request, the core chooses one.
    """
    volume = NO_VOLUME if body.volume is None else VolumeName(body.volume)
    disks = tuple(
        VmDisk(volume, f"{body.name}/disk{number}.vhd", size)
        for number, size in enumerate(body.disks, start=1)
    )
    return replace(spec, disks=disks, home=volume)


def vm_routes(do: VmOperations) -> tuple[Route, ...]:
    return (*_of_vms(do), *_of_files(do))


def _of_vms(do: VmOperations) -> tuple[Route, ...]:
    return (
        Route("GET", "/vms", "vms", "List VMs", list[responses.Vm], do.vms),
        Route(
            "POST",
            "/vms",
            "createVm",
            "Create a VM and, by default, start it",
            responses.Vm,
            do.create,
            CREATED,
            body=requests.CreateBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "GET",
            "/vms/{vm}",
            "vm",
            "Get a VM",
            responses.Vm,
            do.vm,
            refusals=(ABSENT,),
        ),
        Route(
            "PATCH",
            "/vms/{vm}",
            "setVm",
            "Change the settings of a stopped VM",
            responses.Vm,
            do.set_vm,
            body=requests.VmSettingsBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "DELETE",
            "/vms/{vm}",
            "deleteVm",
            "Delete a stopped VM",
            responses.VmNamed,
            do.delete,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/vms/{vm}/start",
            "startVm",
            "Start a VM; returns before it is running",
            responses.Vm,
            do.start,
            ACCEPTED,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/vms/{vm}/stop",
            "stopVm",
            "Stop a VM; returns before it has stopped",
            responses.Vm,
            do.stop,
            ACCEPTED,
            refusals=(ABSENT, REFUSED),
        ),
    )


def _of_files(do: VmOperations) -> tuple[Route, ...]:
    return (
        Route(
            "POST",
            "/vms/{vm}/move-storage",
            "moveStorage",
            "Move a VM's files to another volume",
            responses.StorageMoveAsked,
            do.move_storage,
            ACCEPTED,
            body=requests.MoveStorageBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/vms/{vm}/cancel-storage-move",
            "cancelStorageMove",
            "Cancel a storage move",
            responses.StorageMoveAsked,
            do.cancel_storage_move,
            ACCEPTED,
            refusals=(ABSENT, REFUSED),
        ),
    )
