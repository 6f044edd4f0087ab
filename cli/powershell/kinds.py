"""What the API lists, as the objects that the cmdlets of the field give."""

import uuid
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from cli.paths import path
from cli.powershell.operators import number
from cli.powershell.values import Failure, Names, Record, is_true, items, plain, text
from cli.session import Api, Data
from protocol.naming import resolve

Fields = dict[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class Kind:
    """`where` the API lists them and `fields` of a row; `change` is what a PATCH says so that a
    property has a value, None if it never changes. `within` has the field of a row that names the
    node or the group that it belongs to.
    """

    name: str
    noun: str
    where: str
    columns: tuple[str, ...]
    fields: Callable[[Data], Fields]
    change: Callable[[str, Any], Data | None] = lambda name, value: None
    within: Mapping[str, str] = field(default_factory=dict)

    def record(self, api: Api, row: Data) -> Record:
        """The object of a row; what is assigned to its properties is asked of the cluster."""
        made = Record(self.name, Names(self.fields(row)), self.columns)

        async def write(name: str, value: Any) -> None:
            body = self.change(made.fields.spelled(name), alike(made.fields.get(name), value))
            if body is None:
                raise Failure(f"{name} of a {self.noun} cannot be set")
            await api.patch(path(self.where, row["name"]), body)

        made.write = write
        return made


def alike(before: Any, value: Any) -> Any:
    """A value in the type that a property has, as it goes to the API."""
    if isinstance(before, list):
        return [text(one) for one in items(value)]
    if isinstance(before, bool):
        return is_true(value)
    found = number(value) if isinstance(before, int) else None
    return plain(value) if found is None else found


def node(row: Data) -> Fields:
    return {
        **{"Name": row["name"], "State": row["state"], "Id": str(row["id"])},
        "NodeWeight": row["weight"],
    }


def group(row: Data) -> Fields:
    return {
        **{"Name": row["name"], "OwnerNode": row["owner"], "State": row["state"]},
        **{"StatusInformation": row["reason"], "IsCoreGroup": False, **row["settings"]},
    }


def resource(row: Data) -> Fields:
    return {
        **{"Name": row["name"], "State": row["state"], "Group": row["group"]},
        **{"ResourceType": row["type"], "OwnerNode": row["owner"], **row["settings"]},
        "Id": resource_id(row["name"]),
    }


def resource_id(name: str) -> str:
    """For scripts that go by ids: made of the name, so it is always the same."""
    return str(uuid.uuid5(uuid.NAMESPACE_OID, name))


def network(row: Data) -> Fields:
    return {
        **{"Name": row["name"], "State": row["state"], "Role": row["role"]},
        **{"Metric": row["metric"], "AutoMetric": row["auto_metric"], "Address": row["subnet"]},
    }


def network_change(name: str, value: Any) -> Data | None:
    words = {"Role": "role", "Metric": "metric", "AutoMetric": "auto_metric"}
    return {words[name]: value} if name in words else None


def volume(row: Data) -> Fields:
    """A shared volume is called by its disk, as in the field, and its folder is inside."""
    state = "Offline" if row["state"] == "offline" else "Online"
    inside = {
        **{"FriendlyVolumeName": row["path"], "VolumeName": row["name"]},
        **{"RedirectedAccess": row["redirected"], "MaintenanceMode": row["maintenance"]},
        **{"Size": row["size_bytes"], "FreeSpace": row["free_bytes"]},
    }
    return {
        "Name": row["disk"],
        "State": "Online(Maintenance)" if row["maintenance"] else state,
        **{"Node": row["owner"], "OwnerNode": row["owner"]},
        "SharedVolumeInfo": Record("ClusterSharedVolumeInfo", Names(inside)),
    }


def disk(row: Data) -> Fields:
    return {
        **{"Name": row["name"] or row["id"], "Id": row["id"], "State": row["state"]},
        **{"Size": row["size_bytes"], "OwnerNode": row["owner"]},
    }


NODE = Kind(
    name="ClusterNode",
    noun="node",
    where="nodes",
    columns=("Name", "State"),
    fields=node,
    change=lambda name, value: {"weight": value} if name == "NodeWeight" else None,
)
GROUP = Kind(
    name="ClusterGroup",
    noun="group",
    where="groups",
    columns=("Name", "OwnerNode", "State"),
    fields=group,
    change=lambda name, value: {"settings": {name: value}},
    within={"ClusterNode": "owner"},
)
RESOURCE = Kind(
    name="ClusterResource",
    noun="resource",
    where="resources",
    columns=("Name", "State", "Group", "ResourceType"),
    fields=resource,
    change=lambda name, value: {"settings": {name: value}},
    within={"ClusterNode": "owner", "ClusterGroup": "group"},
)
NETWORK = Kind(
    name="ClusterNetwork",
    noun="network",
    where="networks",
    columns=("Name", "State"),
    fields=network,
    change=network_change,
)
VOLUME = Kind(
    name="ClusterSharedVolume",
    noun="volume",
    where="volumes",
    columns=("Name", "State", "Node"),
    fields=volume,
    within={"ClusterNode": "owner"},
)
DISK = Kind(
    name="ClusterDiskInfo",
    noun="disk",
    where="disks",
    columns=("Name", "Id", "State", "Size"),
    fields=disk,
)
TYPE = "ClusterResourceType"
MACHINE = "Virtual Machine"
TYPES = ("Physical Disk", MACHINE, "Virtual Machine Configuration")
"""Those that resources here have."""

KINDS = (NODE, GROUP, RESOURCE, NETWORK, VOLUME, DISK)


async def row_of(api: Api, kind: Kind, name: str) -> Data:
    """The row of that name, whatever its capitals; if there is none the API says so."""
    rows: list[Data] = await api.get(path(kind.where))
    named = [(row, (row["name"], text(kind.fields(row)["Name"]))) for row in rows]
    wanted = resolve(name, (one for _, names in named for one in names))
    for row, names in named:
        if wanted in names:
            return row
    found: Data = await api.get(path(kind.where, name))
    return found


def type_named(name: str) -> str:
    """As it is spelled; Failure for one that resources here do not have."""
    for known in TYPES:
        if known.casefold() == name.casefold():
            return known
    raise Failure(f"there is no type {name!r} of resources, but {', '.join(TYPES)}")
