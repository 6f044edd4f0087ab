"""Request and response models for virtual disks and storage moves."""

from pydantic import Field

from coordinator.io.api.models import (
    KIND_DESCRIPTION,
    Answered,
    Body,
    DiskSize,
    NewKind,
    Query,
    VhdPath,
)
from coordinator.vms.io.drive_schemas import HardDriveFields

PATH_DESCRIPTION = r"a path such as Volume1/data.vhd or C:\ClusterStorage\Volume1\data.vhd"
SIZE_DESCRIPTION = "a multiple of 512 bytes, such as 64MiB or a number of bytes"


class AddVmDiskBody(HardDriveFields):
    size: DiskSize | None = Field(None, description=SIZE_DESCRIPTION)
    kind: NewKind = Field("fixed", description=KIND_DESCRIPTION)
    volume: VhdPath | None = Field(
        None, description="a shared volume or a local folder for a new disk (default: the VM's)"
    )
    path: VhdPath | None = Field(None, description=PATH_DESCRIPTION)


class RemoveVmDiskQuery(Query):
    delete_file: bool = Field(False, description="true or false; true also deletes the disk's data")


class CreateVhdBody(Body):
    path: VhdPath = Field(description=PATH_DESCRIPTION)
    size: DiskSize | None = Field(None, description=SIZE_DESCRIPTION)
    kind: NewKind | None = Field(None, description=f"{KIND_DESCRIPTION} (default: fixed)")
    parent: VhdPath | None = Field(None, description="the parent, for a differencing disk")


class VhdQuery(Query):
    path: VhdPath = Field(description=PATH_DESCRIPTION)


class VhdNamed(Answered):
    path: str


class MoveStorageBody(Body):
    to: VhdPath = Field(
        description="another shared volume, such as Volume2, or a local folder, such as hv1:/VMs"
    )
    disk_paths: dict[str, VhdPath] = Field(
        {},
        description="for each disk that is not to keep its path, such as Volume1/web/os.vhd, its "
        "path below the destination",
    )


class StorageMoveAsked(Answered):
    vm: str
    move: int
