"""Request and response models for VMs."""

from typing import Annotated, Literal

from pydantic import Field

from coordinator.io.api.models import (
    PATH_CHARS_MAX,
    Answered,
    Body,
    LongName,
    Name,
    Query,
    optional_field,
)
from coordinator.io.api.setting_fields import with_settings
from coordinator.storage.vm.memory import SHUTDOWN_TIMEOUT_S
from coordinator.vms.io.creation_schemas import Capabilities, CommandLine, Environment, FileBody
from protocol.vm_settings.table import SETTINGS


class RenameVmBody(Body):
    name: LongName = Field(description="1 to 100 printable characters, such as sql01")


class VmStartBody(Body):
    paused: bool = Field(
        False, description="true or false; whether a saved VM loads its memory and stays paused"
    )


class ShutDownBody(Body):
    timeout_s: float = Field(
        SHUTDOWN_TIMEOUT_S,
        ge=1,
        le=3600,
        description="1 to 3600; seconds after which a guest that still runs is turned off",
    )


class MoveVmBody(Body):
    to: Name = Field(description="the name of another node that is Up")


DefaultPath = Annotated[str, Field(max_length=PATH_CHARS_MAX, pattern=r"^[^\x00-\x1f]*$")]
FOLDER_DESCRIPTION = (
    r"a folder such as C:\ClusterStorage\Volume1, or an empty string for the default"
)


class DefaultPathsBody(Body):
    vm_path: DefaultPath | None = Field(None, description=FOLDER_DESCRIPTION)
    vhd_path: DefaultPath | None = Field(None, description=FOLDER_DESCRIPTION)


class DefaultPaths(Answered):
    node: str
    vm_path: str
    vhd_path: str


class DeleteVmQuery(Query):
    keep_disks: bool = Field(False, description="true or false; true detaches its disks first")


class HighAvailabilityCheck(Answered):
    name: str
    result: Literal["Success", "Warning"]
    message: str


class HighAvailabilityReport(Answered):
    vm: str
    result: Literal["Success", "Warning"]
    checks: list[HighAvailabilityCheck]


@with_settings(SETTINGS.values(), optional_field)
class VmSettingsBody(Body):
    """The settings to change. One that is missing or null keeps its value."""

    env: Environment | None = Field(
        None, description="an object with text values, which are set in the program's environment"
    )
    remove_env: list[str] | None = Field(
        None, description="a list of variables, which get the image's value or none"
    )
    command: CommandLine | None = Field(
        None, description="a list of arguments; an empty one restores the image's command"
    )
    files: dict[str, FileBody] | None = Field(
        None, description="an object with the files to add or replace, by their paths in the image"
    )
    remove_files: list[str] | None = Field(None, description="a list of such paths")
    cap_add: Capabilities | None = Field(
        None, description="a list of further capabilities for the program, such as NET_ADMIN"
    )
    remove_cap_add: Capabilities | None = Field(
        None, description="a list of capabilities that were added"
    )


class TransferAsked(Answered):
    vm: str
    transfer: int


class VmNamed(Answered):
    vm: str
