"""The request body for a new VM, which experiment files share."""

from typing import Annotated, Any, Literal

from pydantic import BeforeValidator, Field, PlainValidator, WithJsonSchema

from coordinator.io.api.models import (
    KIND_DESCRIPTION,
    PATH_CHARS_MAX,
    Body,
    DiskSize,
    LongName,
    MemorySize,
    Name,
    NewKind,
    VhdPath,
    check_length,
)
from coordinator.io.api.setting_fields import request_field, with_settings
from coordinator.networks.io.adapter_schemas import AdapterBody
from coordinator.vms.io.drive_schemas import ISO_DESCRIPTION, IsoPath
from protocol.capabilities import parse_capabilities
from protocol.container_image import parse_command, parse_environment
from protocol.guest_ports import parse_ports
from protocol.names import Fill, Workload
from protocol.program_files import PERMISSION_BITS
from protocol.vm_settings.table import GENERATED_SETTINGS
from protocol.workload import parse_workload

DISKS_MAX = 16


def _parse_workload(value: object) -> Workload:
    if not isinstance(value, str):
        raise ValueError("not a string")
    if not value.startswith("trace:"):
        for part in value.split("+", maxsplit=2):
            check_length(part)
    return parse_workload(value)


WorkloadText = Annotated[
    Workload,
    PlainValidator(_parse_workload),
    WithJsonSchema({"type": "string", "examples": ["hotspot:rate=50MB/s,set=64MiB", "idle"]}),
]
BootText = Annotated[str, Field(max_length=PATH_CHARS_MAX)]
_TEXTS: dict[str, Any] = {"type": "array", "items": {"type": "string"}}
_TEXTS_BY_NAME: dict[str, Any] = {"type": "object", "additionalProperties": {"type": "string"}}
Capabilities = Annotated[
    tuple[str, ...],
    BeforeValidator(parse_capabilities),
    WithJsonSchema({"anyOf": [{"type": "string"}, _TEXTS]}),
]
CommandLine = Annotated[
    tuple[str, ...],
    BeforeValidator(parse_command),
    WithJsonSchema({"anyOf": [{"type": "string"}, _TEXTS]}),
]
Environment = Annotated[
    dict[str, str],
    BeforeValidator(parse_environment),
    WithJsonSchema({"anyOf": [_TEXTS_BY_NAME, _TEXTS]}),
]
Ports = Annotated[tuple[int, ...], BeforeValidator(parse_ports)]


class FileBody(Body):
    gzip: str = Field(description="the content, compressed with gzip and encoded in base64")
    executable: bool = Field(False, description="true or false")
    mode: int | None = Field(
        None,
        ge=0,
        le=PERMISSION_BITS,
        description="the permission bits as a number, such as 384 for 0600, in place of executable",
    )


@with_settings(GENERATED_SETTINGS, request_field)
class CreateBody(Body):
    name: LongName = Field(description="1 to 100 printable characters, such as sql01")
    memory: MemorySize = Field(
        description="a multiple of 4096 bytes, such as 1GiB, 512MiB or a number of bytes"
    )
    node: Name | None = Field(
        None, description="the name of a node that is Up (default: chosen automatically)"
    )
    workload: WorkloadText = Field(
        Workload("idle"),
        description="a workload's name and settings, such as hotspot:rate=50MB/s,set=64MiB or idle",
        json_schema_extra={"default": "idle"},
    )
    fill: Fill = Field(Fill.RANDOM, description="random, files, text or zero")
    start: bool = Field(True, description="true or false")
    volume: VhdPath | None = Field(
        None,
        description="the name of a shared volume for the VM's files, such as Volume1, or a folder "
        "of a node, such as hv1:/VMs (default: the volume with the most free space, if any)",
    )
    local: bool = Field(
        False, description="true or false; true keeps the VM on one node, without shared storage"
    )
    disk_resource: Name | None = Field(
        None,
        description="a disk in Available Storage for the VM's files, such as Cluster Disk 2; the "
        "disk moves with the VM",
    )
    disks: Annotated[list[DiskSize], Field(max_length=DISKS_MAX)] = Field(
        [], description="a list of virtual disk sizes, such as [1GiB]"
    )
    disk_kind: NewKind = Field("fixed", description=KIND_DESCRIPTION)
    parents: Annotated[list[VhdPath], Field(max_length=DISKS_MAX)] = Field(
        [],
        description="a list of virtual disks, such as [Volume1/base.vhd], of which it gets a new "
        "differencing disk each",
    )
    switch: Name | None = Field(
        None,
        description="the name of a virtual switch, such as external; the VM runs only on nodes "
        "that have it",
    )
    adapters: Annotated[list[AdapterBody], Field(max_length=64)] | None = Field(
        None, description="a list of network adapters, instead of switch (default: one)"
    )
    compatible: bool = Field(
        False,
        description="true or false; true limits the VM to the features common to a vendor's "
        "processors, so that it can migrate between generations",
    )
    seed: int | None = Field(None, ge=0, lt=2**63, description="0 to 2^63-1 (default: random)")
    ha: bool = Field(True, description="true or false; false creates the VM without a cluster role")
    attach: Annotated[list[VhdPath], Field(max_length=DISKS_MAX)] = Field(
        [], description="a list of detached virtual disks, such as [Volume1/data.vhd]"
    )
    iso: IsoPath | None = Field(None, description=ISO_DESCRIPTION)
    any_personality: bool = Field(
        False, description="true or false; true allows generation 2 before Windows Server 2012 R2"
    )
    guest: Literal["synthetic", "linux"] = Field(
        "synthetic", description="synthetic, which runs the workload, or linux"
    )
    kernel: BootText | None = Field(
        None,
        description="the absolute path of a Linux guest's kernel on every node (default: the "
        "built-in image's)",
    )
    initrd: BootText | None = Field(
        None,
        description="the absolute path of its initramfs on every node (default: the built-in "
        "image's, or none with another kernel)",
    )
    append: BootText | None = Field(
        None, description=f"more kernel arguments, at most {PATH_CHARS_MAX} characters"
    )
    disk_image: BootText | None = Field(
        None,
        description="the absolute path of a raw image or fixed VHD, which is copied to a Linux "
        "guest's first disk; without disks, it gets one of that size",
    )
    boot: Literal["kernel", "disk"] = Field(
        "kernel", description="kernel, or disk to start the boot loader on its first disk"
    )
    container_image: BootText | None = Field(
        None,
        description="the folder that hvlab image convert prints; a Linux guest runs that image",
    )
    env: Environment | None = Field(
        None, description="an object with text values, which are added to the image's environment"
    )
    command: CommandLine | None = Field(
        None, description="a list of arguments, in place of the image's command"
    )
    cap_add: Capabilities | None = Field(
        None, description="a list of further capabilities for the program, such as NET_ADMIN"
    )
    ports: Ports | None = Field(
        None, description="a list of a Linux guest's TCP ports (default: those of its image)"
    )
    files: dict[str, FileBody] | None = Field(
        None, description="an object with the files to put in, by their absolute paths in the image"
    )
