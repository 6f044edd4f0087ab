"""Reads the images and files that a topology names, and finds those that its VMs lack.

Their content can change while the topology stays the same, so the VMs themselves are compared.
"""

import asyncio
import contextlib
import os
import stat
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from cli.io.client import Client
from lab.common.errors import TopologyError
from lab.topology.changes import Change
from lab.topology.topology import Topology
from protocol.errors import Refused
from protocol.program_files import ProgramFile, check_files

REBUILT = "rebuilt"
EDITED = "edited"
"""The verbs of a `Change` of an image's and of a file's content."""


def read_files(vm: str, files: Mapping[str, str]) -> dict[str, Any]:
    """Return the field `files` of the API. Raises TopologyError."""
    from protocol.client import errors  # deferred: few labs need them
    from protocol.client.io.program_files import pack_files

    try:
        packed = pack_files(files)
        check_files(_unpacked(packed))
    except (errors.Refused, Refused) as error:
        raise TopologyError(f"vms.{vm}.files: {error}") from None
    return packed


def _unpacked(packed: Mapping[str, Any]) -> list[ProgramFile]:
    return [
        ProgramFile.from_gzip(path, file["gzip"], is_executable=False, mode=file["mode"])
        for path, file in packed.items()
    ]


def has_programs(topology: Topology) -> bool:
    return any(vm.container_image for vm in topology.vms.values())


async def find_changed_sources(api: Client, topology: Topology) -> list[Change]:
    """A source that has been deleted is no change, because the VM has its own copy."""
    if not has_programs(topology):
        return []
    from lab.oci.convert import is_source_of  # deferred: few labs need it

    changes = []
    for row in await api.vms():
        name = row["name"]
        vm = topology.vms.get(name)
        if vm is None or not vm.container_image or not row.get("container_image"):
            continue
        image = vm.container_image
        disk = row["disk_image"]
        with contextlib.suppress(Refused):
            if disk and not await asyncio.to_thread(is_source_of, image, disk):
                changes.append(Change(("vms", name, "container_image"), image, image, REBUILT))
        digests = row.get("files", {})
        for path, source in (vm.files or {}).items():
            if path in digests and _differs(name, path, source, digests[path]):
                changes.append(Change(("vms", name, "files", path), source, source, EDITED))
    return changes


def _differs(vm: str, path: str, source: str, digest: str) -> bool:
    try:
        (file,) = _unpacked(read_files(vm, {path: source}))
    except TopologyError:
        return os.path.lexists(source)  # applying it then says what is wrong
    # Or the program of a VM of 0.9.0 would lose its writes, although the file is the same.
    without_mode = replace(file, mode=None, is_executable=bool(file.guest_mode & stat.S_IXUSR))
    return digest not in (file.digest(), without_mode.digest())
