"""Turns a VM's container image, files and ports into parts of its specification."""

import contextlib
import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from coordinator.vms.io.creation_schemas import CreateBody, FileBody
from coordinator.vms.io.schemas import VmSettingsBody
from coordinator.vms.program_changes import ProgramChange
from protocol.container_image import DESCRIPTION_FILE, DISK_FILE, ContainerImage
from protocol.errors import Refused
from protocol.guest_ports import Forward, assign_forwards, parse_ports
from protocol.io.disk_image import inspect_image
from protocol.io.port_holders import is_held_by_host
from protocol.names import VmSpec
from protocol.program_files import ProgramFile
from protocol.records import from_plain
from protocol.schema import STRING_CHARS_MAX
from protocol.units import MIB, exact_size

_DEFAULT_GROWTH_BYTES = 1792 * MIB
"""With the 256 MiB that a converted image has free, the default disk has room for 2 GiB."""


def apply_container_image(body: CreateBody, folder: str) -> tuple[CreateBody, ContainerImage]:
    """Return the body with the image's disk and ports, and its defaults. Raises `Refused`."""
    image = _read_description(folder)
    name = image.program.image
    disk = f"{folder}/{DISK_FILE}"
    size_bytes = inspect_image(disk).size_bytes
    if body.disks and body.disks[0] < size_bytes:
        raise Refused(
            f"The image {name} needs a disk of {exact_size(size_bytes)}, not "
            f"{exact_size(body.disks[0])}: give a larger size, or none."
        )
    try:
        ports = parse_ports(image.ports) if body.ports is None else body.ports
    except ValueError as error:
        raise Refused(f"The exposed ports of {name} cannot be used: {error}.") from None
    update: dict[str, object] = {"disk_image": disk, "ports": ports}
    is_fixed = body.disk_kind == "fixed" and "disk_kind" in body.model_fields_set
    if not body.disks and not is_fixed:
        update |= {"disks": [size_bytes + _DEFAULT_GROWTH_BYTES], "disk_kind": "dynamic"}
    return body.model_copy(update=update), image


def with_program(spec: VmSpec, body: CreateBody, image: ContainerImage) -> VmSpec:
    """Raises `Refused`."""
    program = image.program_with(body.env or {}, body.command or ())
    program = replace(program, cap_add=body.cap_add or ())
    # Defaults that the VM replaces may be too long for a message.
    texts = (*image.command, *image.program.environment)
    fits = all(len(text) <= STRING_CHARS_MAX for text in texts)
    defaults = replace(image, ports=()) if fits else None
    return replace(spec, program=program, program_files=_files(body.files), image_defaults=defaults)


def read_program_change(body: VmSettingsBody) -> ProgramChange | None:
    change = ProgramChange(
        environment=tuple((body.env or {}).items()),
        removed_variables=tuple(body.remove_env or ()),
        command=body.command,
        files=_files(body.files),
        removed_files=tuple(body.remove_files or ()),
        capabilities=body.cap_add or (),
        removed_capabilities=body.remove_cap_add or (),
    )
    return change if change.describe() else None


def find_defaults(disk_image: str) -> ContainerImage | None:
    """Return the defaults of the converted image that has this disk, if it still exists."""
    with contextlib.suppress(Refused):
        return _read_description(str(Path(disk_image).parent))
    return None


def _files(given: Mapping[str, FileBody] | None) -> tuple[ProgramFile, ...]:
    return tuple(
        ProgramFile.from_gzip(path, file.gzip, is_executable=file.executable, mode=file.mode)
        for path, file in (given or {}).items()
    )


def _read_description(folder: str) -> ContainerImage:
    try:
        path = Path(folder, DESCRIPTION_FILE)
        if path.is_file():
            image: ContainerImage = from_plain(ContainerImage, json.loads(path.read_bytes()))
            return image
    except (OSError, ValueError):
        pass
    raise Refused(
        f"The coordinator finds no converted container image in {folder!r}: name the folder that "
        "hvlab image convert prints, which the coordinator and the nodes must all have."
    )


def forwards_of(body: CreateBody) -> tuple[Forward, ...]:
    return assign_forwards(
        body.ports or (),
        lambda port: not is_held_by_host(port),
        has_program=bool(body.container_image),
    )
