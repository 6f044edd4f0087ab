"""The stored form of a `VmSpec`.

Its released form spreads each disk over three lists, so it is not derived like that of a row. A new
field needs no code here: declare it with `metadata=SETTING` or `STATE` (`protocol/records.py`).
"""

from collections.abc import Callable, Mapping
from dataclasses import astuple, replace
from typing import Annotated, Any

from protocol.names import (
    DiskFile,
    Fill,
    LinuxGuest,
    SavedState,
    VmDisk,
    VmSpec,
    Workload,
    WorkloadPart,
)
from protocol.processors import Processor
from protocol.records import Form, form_of, named_data, read_named, to_plain
from protocol.workload import trace_fields

Data = Mapping[str, Any]

_PROCESSOR = form_of(Processor | None)
_GUEST = form_of(LinuxGuest)


def spec_data(spec: VmSpec) -> dict[str, Any]:
    files = [disk.file.value for disk in spec.disks]
    of_disks = [named_data(disk) for disk in spec.disks]
    others = [list(astuple(part)) for part in spec.workload.others]
    return {
        "memory_bytes": spec.memory_bytes,
        "fill": spec.fill.value,
        "seed": spec.seed,
        "workload": {
            "name": spec.workload.name,
            "rate_bytes_per_s": spec.workload.rate_bytes_per_s,
            "set_bytes": spec.workload.set_bytes,
            "block_bytes": spec.workload.block_bytes,
            **trace_fields(spec.workload),
        },
        "disks": [disk.entry for disk in spec.disks],
        "home": spec.home,
        "switch": spec.switch,
        "address": spec.address,
        "compatible": spec.compatible,
        "processor": _PROCESSOR.write(spec.processor),
        "saved": spec.saved and [spec.saved.epoch, spec.saved.node],
        **({"folder": spec.folder} if spec.folder else {}),
        **({"guest": _GUEST.write(spec.guest)} if spec.guest else {}),
        **({"import_id": spec.import_id} if spec.import_id else {}),
        **({} if files == _usual_files(spec.disks, spec.processor) else {"files": files}),
        **({"other_workloads": others} if others else {}),
        **named_data(spec),
        **({"disk_fields": of_disks} if any(of_disks) else {}),
    }


def _usual_files(disks: tuple[VmDisk, ...], processor: object) -> list[str]:
    """Return the states of the disks' files if the row has none: a start creates the first ones."""
    is_started = processor is not None
    return [
        (DiskFile.CREATED if is_started and not d.serial else DiskFile.NEW).value for d in disks
    ]


def read_spec(data: Data) -> VmSpec:
    others = tuple(WorkloadPart(*part) for part in data.get("other_workloads", ()))
    workload = Workload(**data["workload"], others=others)
    disks = tuple(VmDisk(*entry) for entry in data.get("disks", ()))
    files = data.get("files") or _usual_files(disks, data.get("processor"))
    of_disks = data.get("disk_fields") or [{}] * len(disks)
    disks = tuple(
        replace(disk, file=DiskFile(file), **read_named(VmDisk, named))
        for disk, file, named in zip(disks, files, of_disks, strict=True)
    )
    return VmSpec(
        memory_bytes=data["memory_bytes"],
        workload=workload,
        fill=Fill(data["fill"]),
        seed=data["seed"],
        disks=disks,
        home=data.get("home", ""),
        switch=str(data.get("switch", "")),
        address=str(data.get("address", "")),
        compatible=data.get("compatible", False),
        processor=_PROCESSOR.read(data.get("processor")),
        saved=SavedState(*data["saved"]) if data.get("saved") else None,
        folder=data.get("folder", ""),
        guest=LinuxGuest(**data["guest"]) if "guest" in data else None,
        import_id=data.get("import_id", 0),
        **read_named(VmSpec, data),
    )


StoredSpec = Annotated[VmSpec, Form(spec_data, read_spec)]


def has_fields_stored_once(spec: VmSpec) -> bool:
    """A VM's checkpoints store these only where they differ from the VM's."""
    return bool(spec.workload.others or spec.ports or spec.program)


def without_fields_of(spec: VmSpec, data: Any) -> tuple[Any, Data]:
    """Return the plain data of a VM's checkpoints without those fields.

    The second value has those that differ from `spec`, by their place in the data.
    """
    shared = _program_fields(spec)
    differences: dict[str, dict[str, Any]] = {}

    def strip(place: str, held: dict[str, Any]) -> None:
        held["workload"].pop("others", None)
        held.pop("ports", None)
        held.pop("image_defaults", None)
        held.setdefault("program_files", [])
        for key, value in shared.items():
            if (own := held.pop(key, value)) != value:
                differences.setdefault(place, {})[key] = own

    return _with_changed_specs(data, strip), differences


def with_fields_of(spec: VmSpec, data: Any, differences: Data) -> Any:
    """Reverse `without_fields_of`."""
    shared = _program_fields(spec)

    def complete(place: str, held: dict[str, Any]) -> None:
        held["workload"]["others"] = to_plain(spec.workload.others)
        held["ports"] = to_plain(spec.ports)
        held |= shared | differences.get(place, {})

    return _with_changed_specs(data, complete)


def _program_fields(spec: VmSpec) -> dict[str, Any]:
    return {"program": to_plain(spec.program), "program_files": to_plain(spec.program_files)}


def _with_changed_specs(
    data: Any, change: Callable[[str, dict[str, Any]], None], place: str = ""
) -> Any:
    if isinstance(data, list | tuple):
        return [_with_changed_specs(item, change, f"{place}/{at}") for at, item in enumerate(data)]
    if not isinstance(data, dict):
        return data
    copy = {key: _with_changed_specs(item, change, f"{place}/{key}") for key, item in data.items()}
    if "workload" in copy:
        change(place, copy)
    return copy
