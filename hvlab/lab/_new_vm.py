"""Translates the names that topologies and `hvlab vm create` use into those of the API."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

RESOURCE_PREFIXES = {
    "resource": "Virtual Machine",
    "configuration": "Virtual Machine Configuration",
}
FLAGS: dict[str, tuple[str, object]] = {
    "dynamic_disks": ("disk_kind", "dynamic"),
    "no_ha": ("ha", False),
    "off": ("start", False),
}
"""The command's flags, with the field and the value that each stands for."""


@dataclass(frozen=True, slots=True)
class NewVm:
    """The fields of `POST /vms`, and what takes further requests."""

    fields: dict[str, Any]
    later_disks: Sequence[Mapping[str, Any]]
    role: Mapping[str, Mapping[str, Any]]
    """The properties of `group`, `resource` and `configuration`, if it has any."""

    checkpoints: Sequence[str]
    starts: bool
    waits: bool

    @property
    def is_completed_later(self) -> bool:
        return bool(self.later_disks or self.role)


def translate(options: Mapping[str, Any]) -> NewVm:
    """Raise ValueError for options that contradict each other. The API judges all others."""
    fields = {key: value for key, value in options.items() if value is not None}
    for flag, (key, value) in FLAGS.items():
        if fields.pop(flag, False) and fields.setdefault(key, value) != value:
            raise ValueError(f"{flag}=True contradicts {key}={fields[key]!r}: pass only one")
    for key in ("kernel", "initrd", "disk_image", "container_image"):
        if fields.get(key):
            fields[key] = os.path.abspath(fields[key])  # noqa: PTH100 - keeps symbolic links
    if "port" in fields:
        fields["ports"] = _pop_lists(fields, "port", "ports")
    if parents := _pop_lists(fields, "parent", "parents"):
        fields["parents"] = parents

    # The request takes only sizes. From the first disk with more keys on, they are added in order.
    later_disks: list[Mapping[str, Any]] = []
    for disk in _pop_lists(fields, "disk", "disks"):
        if isinstance(disk, Mapping):
            later_disks.append(disk)
        elif later_disks:
            later_disks.append({"size": disk, "kind": fields.get("disk_kind", "fixed")})
        else:
            fields.setdefault("disks", []).append(disk)

    role = {key: given for key in ("group", *RESOURCE_PREFIXES) if (given := fields.pop(key, None))}
    if role and not fields.get("ha", True):
        raise ValueError(f"a VM without a clustered role has no {' or '.join(role)}")
    checkpoints = _pop_lists(fields, "checkpoints")
    waits = not fields.pop("no_wait", False)
    if checkpoints and not waits:
        raise ValueError("checkpoints are taken once the VM runs: remove them, or no_wait")
    starts = bool(fields.get("start", True))
    return NewVm(fields, later_disks, role, checkpoints, starts=starts, waits=waits)


def _pop_lists(fields: dict[str, Any], *keys: str) -> list[Any]:
    """Remove these fields, each one value or a list, and return all of their values."""
    values: list[Any] = []
    for key in keys:
        given = fields.pop(key, ())
        values += given if isinstance(given, list | tuple) else [given]
    return values
