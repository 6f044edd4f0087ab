"""Saving, exporting and importing VMs over HTTP."""

from http import HTTPStatus
from typing import Annotated

from pydantic import Field

from coordinator.io.api.core_client import Asker, done
from coordinator.io.api.handlers.vms import wanted
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import from_status, responses
from coordinator.io.api.schemas.requests import PATH_CHARS_MAX, Body, CreateBody, Name
from coordinator.requests import (
    CancelTransfer,
    DiscardState,
    ExportVm,
    ImportVm,
    Request,
    SaveVm,
)
from protocol.names import Epoch, VmName

ACCEPTED = HTTPStatus.ACCEPTED

Folder = Annotated[str, Field(min_length=2, max_length=PATH_CHARS_MAX, pattern=r"^/[^\x00-\x1f]+$")]


class ExportBody(Body):
    folder: Folder = Field(
        description="the whole path of a folder on the node that has the VM, such as /srv/backup;"
        " the VM gets a new one in it"
    )


class ImportBody(CreateBody):
    folder: Folder = Field(
        description="the VM's own folder, as an export has made it, such as /srv/backup/sql01"
    )
    processor: Name | None = Field(
        None, description="a processor's name, such as Xeon 5500: what its saved guest was given"
    )
    saved: int | None = Field(
        None, ge=0, lt=2**63, description="the number in the folder's saved/state.json, if any"
    )


class TransferOperations:
    def __init__(self, asker: Asker) -> None:
        self._asker = asker

    async def save(self, call: Call) -> Reply:
        return await self._of_vm(call, SaveVm(_vm(call)), ACCEPTED)

    async def discard(self, call: Call) -> Reply:
        return await self._of_vm(call, DiscardState(_vm(call)), HTTPStatus.OK)

    async def _of_vm(self, call: Call, request: Request, status: int) -> Reply:
        reply = await self._asker.ask(request, status)
        found = from_status.one(self._asker.picture.vms, "name", call.names["vm"])
        return Reply(status, from_status.vm(found)) if done(reply) and found is not None else reply

    async def export(self, call: Call) -> Reply:
        return await self._asker.ask(ExportVm(_vm(call), call.body.folder), ACCEPTED)

    async def bring_in(self, call: Call) -> Reply:
        body: ImportBody = call.body
        saved = None if body.saved is None else Epoch(body.saved)
        request = ImportVm(wanted(body), body.folder, body.processor or "", saved)
        return await self._asker.ask(request, ACCEPTED)

    async def cancel(self, call: Call) -> Reply:
        return await self._asker.ask(CancelTransfer(_vm(call)), ACCEPTED)


def _vm(call: Call) -> VmName:
    return VmName(call.names["vm"])


def transfer_routes(do: TransferOperations) -> tuple[Route, ...]:
    refusals = (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT)
    return (
        Route(
            "POST",
            "/vms/{vm}/save",
            "saveVm",
            "Stop a VM with its memory in a file",
            responses.Vm,
            do.save,
            ACCEPTED,
            refusals=refusals,
        ),
        Route(
            "POST",
            "/vms/{vm}/discard-state",
            "discardState",
            "Give up what was saved of it",
            responses.Vm,
            do.discard,
            refusals=refusals,
        ),
        Route(
            "POST",
            "/vms/{vm}/export",
            "exportVm",
            "Copy a VM that is off into a folder",
            responses.TransferAsked,
            do.export,
            ACCEPTED,
            body=ExportBody,
            refusals=refusals,
        ),
        Route(
            "POST",
            "/imports",
            "importVm",
            "Make a VM of what an export has left in a folder",
            responses.TransferAsked,
            do.bring_in,
            ACCEPTED,
            body=ImportBody,
            refusals=refusals,
        ),
        Route(
            "POST",
            "/vms/{vm}/cancel-transfer",
            "cancelTransfer",
            "Cancel either of them",
            responses.TransferAsked,
            do.cancel,
            ACCEPTED,
            refusals=refusals,
        ),
    )
