"""Requests for a VM's drives."""

from typing import Annotated, Literal

from pydantic import Field

from coordinator.io.api.models import PATH_CHARS_MAX, Body
from protocol.vm_settings.drives import Bus, SlotChoice
from protocol.vm_settings.setting import Value

Number = Annotated[int, Field(ge=0, le=999)]
Iops = Annotated[int, Field(ge=0, le=10**9)]
Guid = Annotated[str, Field(pattern=r"^([0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12})?$")]
UNVERIFIED = "true or false; true accepts an ISO that the node of a VM that is off cannot open"


class SlotFields(Body):
    controller_type: Literal["IDE", "SCSI"] | None = Field(None, description="IDE or SCSI")
    controller_number: Number | None = Field(None, description="0 to 1 on IDE, 0 to 3 on SCSI")
    controller_location: Number | None = Field(None, description="0 to 1 on IDE, 0 to 63 on SCSI")

    @property
    def choice(self) -> SlotChoice:
        bus = None if self.controller_type is None else Bus(self.controller_type)
        return SlotChoice(bus, self.controller_number, self.controller_location)


class HardDriveFields(SlotFields):
    minimum_iops: Iops | None = Field(None, description="0 to 1000000000; not emulated")
    maximum_iops: Iops | None = Field(None, description="0 (no limit) to 1000000000; not emulated")
    qos_policy_id: Guid | None = Field(None, description="a GUID, or empty for none; not emulated")
    persistent_reservations: bool | None = Field(None, description="true or false; not emulated")

    @property
    def settings(self) -> tuple[tuple[str, Value], ...]:
        names = (
            name for name in HardDriveFields.model_fields if name not in SlotFields.model_fields
        )
        return tuple((name, value) for name in names if (value := getattr(self, name)) is not None)


ISO_DESCRIPTION = (
    r"an ISO file, such as C:\ClusterStorage\Volume1\a.iso or /srv/a.iso, or an empty string for "
    "an empty DVD drive"
)
IsoPath = Annotated[str, Field(max_length=PATH_CHARS_MAX)]


class AddDvdDriveBody(SlotFields):
    path: IsoPath = Field("", description=ISO_DESCRIPTION)
    unverified: bool = Field(False, description=UNVERIFIED)


class SetDriveBody(HardDriveFields):
    path: str | None = Field(
        None,
        max_length=PATH_CHARS_MAX,
        description="the path of an ISO or a detached disk, or an empty string to eject",
    )
    unverified: bool = Field(False, description=UNVERIFIED)
