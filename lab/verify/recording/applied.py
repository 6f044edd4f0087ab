"""What the workers and the files show of the fields that the checker's model compares."""

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from lab.process.home import LabRecord
from lab.verify.checker.model.fields import ADAPTER_SETTINGS
from lab.verify.checker.model.state import Key, key_of, path_key
from lab.verify.checker.record import Shown
from lab.verify.recording.disk_files import DAMAGE
from lab.verify.recording.images import ImageFile, files_in, files_on
from lab.verify.recording.requests import as_values
from lab.verify.recording.shown import Rows
from protocol.names import VmSpec
from protocol.vm_settings.adapter_list import adapters_of, has_frames, macs_of

Applied = dict[Key, dict[str, Any]]
FindSpec = Callable[[str, str, int], VmSpec | None]
"""Returns the specification of a VM's worker on a node and at an epoch."""

VHD_KINDS = {2: "fixed", 3: "dynamic", 4: "differencing"}

IN_WORKER: Mapping[str, Callable[[VmSpec], Any]] = {
    "memory_bytes": lambda spec: spec.memory_bytes,
    "processor_count": lambda spec: spec.booted_processors if spec.guest else None,
    "processor_limit": lambda spec: spec.processor_limit,
    "address": lambda spec: spec.address,
    "disks": lambda spec: [path_key(f"{disk.volume}/{disk.path}") for disk in spec.disks],
    "dvds": lambda spec: [drive.iso for drive in spec.dvds],
    "adapter.numbers": lambda spec: [adapter.number for adapter in adapters_of(spec)],
}
"""By field. None means that such a guest has no use for the value."""


def in_workers(rows: Rows, find_spec: FindSpec) -> Applied:
    applied: Applied = {}
    for vm in rows.vms:
        spec = find_spec(vm["name"], vm["node"], vm["epoch"]) if vm["state"] == "Online" else None
        if spec is None:
            continue
        values = {name: read(spec) for name, read in IN_WORKER.items()} | dict(_adapters(spec))
        if vm["storage_move"] is not None:  # the agent switches the files, and not the worker
            del values["disks"]
        if not vm["processor_limit"]:  # an earlier release stored 0 for no limit
            del values["processor_limit"]
        applied[key_of("vm", vm["name"])] = _from("worker", values)
        for shown, opened in zip(vm["disks"], spec.disks, strict=False):
            key = key_of("vhd", f"{shown['volume']}/{shown['path']}")
            applied[key] = _from("worker", {"size_bytes": opened.size_bytes})
    return applied


def _adapters(spec: VmSpec) -> Iterator[tuple[str, Any]]:
    for adapter, mac in zip(adapters_of(spec), macs_of(spec), strict=True):
        prefix = f"adapter.{adapter.number}."
        yield from ((prefix + name, getattr(adapter, name)) for name in ADAPTER_SETTINGS)
        yield f"{prefix}mac", mac if has_frames(spec) else None


def _from(source: str, values: Mapping[str, Any]) -> dict[str, Any]:
    return {f"{source} {name}": value for name, value in values.items() if value is not None}


def in_files(lab: LabRecord, rows: Rows) -> Applied:
    """Read each volume and drive that is in service and holds still. Does blocking I/O."""
    applied: Applied = {}
    for place, list_files in _places(lab, rows):
        with contextlib.suppress(OSError, *DAMAGE):
            files = _describe(list_files())
            if files != _describe(list_files()):
                continue
            for vhd in rows.lists["/vhds"]:
                if vhd["volume"].partition("/")[0] == place:
                    key = key_of("vhd", f"{vhd['volume']}/{vhd['path']}")
                    applied[key] = _from("file", {"exists": False})
            for path, values in files.items():
                applied[key_of("vhd", f"{place}/{path}")] = _from("file", values)
    return applied


def _places(lab: LabRecord, rows: Rows) -> Iterator[tuple[str, Callable[[], dict[str, ImageFile]]]]:
    luns = {disk: name for name, disk in lab.san.ready["luns"].items()} if lab.sans else {}
    for volume in rows.lists["/volumes"]:
        if volume["state"] in ("direct", "redirected") and volume["disk_id"] in luns:
            image = lab.san_dir / "luns" / f"{luns[volume['disk_id']]}.img"
            yield volume["name"], partial(files_in, image)
    for node in rows.lists["/nodes"]:
        drive = lab.state_dir / "nodes" / node["name"] / "C"
        if node["state"] in ("Up", "Paused") and drive.is_dir():
            yield f"{node['name']}:", partial(files_on, drive)


def _describe(files: Mapping[str, ImageFile]) -> dict[str, dict[str, Any]]:
    described = {}
    for path, file in files.items():
        if ".vhd" in path.lower():
            kind, _, size_bytes, _ = file.footer() or (0, 0, None, b"")
            values = {"exists": True, "size_bytes": size_bytes, "kind": VHD_KINDS.get(kind)}
            described[path] = values
    return described


def with_applied(objects: Sequence[Shown], *sources: Applied) -> list[Shown]:
    """A file that the API does not list becomes an object without fields."""
    lines = {key_of(line.kind, line.name) for line in objects}
    unlisted = {key for source in sources for key in source if key not in lines}
    merged = []
    for line in (*objects, *(Shown(at=0.0, kind=kind, name=name) for kind, name in unlisted)):
        key = key_of(line.kind, line.name)
        values = {name: value for source in sources for name, value in source.get(key, {}).items()}
        merged.append(replace(line, applied=as_values(values)) if values else line)
    return merged
