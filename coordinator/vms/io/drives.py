"""Routes and handlers for a VM's drives and controllers."""

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.route import CREATED, OK, Call, Reply, error, route
from coordinator.vms.drives import (
    AddDvdDrive,
    DriveRequest,
    RemoveDrive,
    RemoveScsiController,
    SetDrive,
)
from coordinator.vms.io.drive_schemas import AddDvdDriveBody, SetDriveBody
from protocol.api.vms import Vm
from protocol.error_codes import ErrorCode
from protocol.names import VmName
from protocol.vm_settings.drives import Slot, iso_path_problem, parse_slot

FIRST_DVD = "dvd"


class DriveHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("POST", "/vms/{vm}/dvd-drives", Vm, CREATED, body=AddDvdDriveBody)
    async def add_dvd_drive(self, call: Call) -> Reply:
        """Add a DVD drive to a VM."""
        body: AddDvdDriveBody = call.body
        request = AddDvdDrive(_vm(call), body.choice, body.path, body.unverified)
        return await self._ask(request, CREATED, body.path)

    @route("PATCH", "/vms/{vm}/drives/{slot}", Vm, body=SetDriveBody)
    async def set_drive(self, call: Call) -> Reply:
        """Insert or eject an ISO, or move or change a drive; `dvd` names the first DVD drive."""
        body: SetDriveBody = call.body
        slot = None if call.path_params["slot"] == FIRST_DVD else _slot(call)
        if isinstance(slot, Reply):
            return slot
        if not body.model_dump(exclude_none=True, exclude={"unverified"}):
            message = "There is nothing to change: give a path, a slot or a setting."
            return error(ErrorCode.BAD_REQUEST, message)
        request = SetDrive(_vm(call), slot, body.choice, body.path, body.settings, body.unverified)
        return await self._ask(request, OK, body.path or "")

    @route("DELETE", "/vms/{vm}/drives/{slot}", Vm)
    async def remove_drive(self, call: Call) -> Reply:
        """Remove a drive. A disk's file is kept."""
        slot = _slot(call)
        return slot if isinstance(slot, Reply) else await self._ask(RemoveDrive(_vm(call), slot))

    @route("DELETE", "/vms/{vm}/scsi-controllers/{number}", Vm)
    async def remove_scsi_controller(self, call: Call) -> Reply:
        """Remove an empty SCSI controller from a stopped VM."""
        number = call.path_params["number"]
        if not (number.isascii() and number.isdigit() and len(number) < 10):
            message = f"There is no SCSI controller {number[:80]!r}: name it by its number, from 0."
            return error(ErrorCode.UNKNOWN_CONTROLLER, message)
        return await self._ask(RemoveScsiController(_vm(call), int(number)))

    async def _ask(self, request: DriveRequest, status: int = OK, path: str = "") -> Reply:
        await self._core.refresh_isos(() if iso_path_problem(path) else (path,))
        reply = await self._core.ask(request, status)
        if not is_success(reply):
            return reply
        row = self._core.snapshot.vm(request.vm)
        return Reply(status, row) if row else self._core.unknown_vm(request.vm)


def _vm(call: Call) -> VmName:
    return VmName(call.path_params["vm"])


def _slot(call: Call) -> Slot | Reply:
    text = call.path_params["slot"]
    try:
        choice = parse_slot(text)
    except ValueError:
        pass
    else:
        if choice.bus and choice.controller is not None and choice.location is not None:
            return Slot(choice.bus, choice.controller, choice.location)
    message = f"There is no drive {text[:80]!r}: name it by its slot, such as IDE:1:0."
    return error(ErrorCode.UNKNOWN_DRIVE, message)
