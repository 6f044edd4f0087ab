"""Resolves the names in a request to their stored spelling, so that plans compare them exactly."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Mapping, Sequence

from coordinator.resources import core_groups
from coordinator.status import vm_table
from coordinator.status.groups import vm_spellings
from coordinator.status.snapshot import Data, StatusSnapshot
from coordinator.storage.disks import queries
from protocol.naming import node_name, resolve

NEIGHBOURS = 25
"""How many names on either side of an unknown one are compared with it for a suggestion."""


def _column(rows: Iterable[Data], *keys: str) -> list[str]:
    return [row[key] for row in rows for key in keys if row[key]]


def _nodes(snapshot: StatusSnapshot, name: str) -> list[str]:
    if name in snapshot.state.cache.nodes:
        return [name]
    connected = _column(snapshot.installations, "node") + _column(snapshot.available, "name")
    return [*snapshot.node_names, *connected]


def _node_addresses(snapshot: StatusSnapshot) -> dict[str, Iterable[str]]:
    members = {row["name"]: row["addresses"].values() for row in snapshot.nodes}
    return members | {row["node"]: row["addresses"].values() for row in snapshot.installations}


def _volumes(snapshot: StatusSnapshot, _: str) -> list[str]:
    rows = filter(queries.is_csv, snapshot.state.cache.disks.values())
    return [name for row in rows for name in (row.volume, row.name, row.id) if name]


CANDIDATES: Mapping[str, Callable[[StatusSnapshot, str], Sequence[str]]] = {
    "vm": lambda snapshot, name: vm_spellings(snapshot.state, name),
    "group": lambda snapshot, name: [*vm_spellings(snapshot.state, name), *core_groups.NAMES],
    "node": _nodes,
    "network": lambda snapshot, _: _column(snapshot.networks, "name", "display_name"),
    "disk": lambda snapshot, _: _column(snapshot.disks, "name", "id", "volume"),
    "volume": _volumes,
}
"""The existing names that a given one may stand for, by kind. A VM's group has its name."""


def stored_name(snapshot: StatusSnapshot, kind: str, name: str) -> str:
    """Return the stored spelling of `name`, or `name` itself if it is unknown or ambiguous.

    A network's display name gives the topology's name, and a node's full name or address its name.
    """
    if kind == "node" and "." in name and name not in snapshot.state.cache.nodes:
        name = node_name(name, _node_addresses(snapshot))
    resolved = resolve(name, CANDIDATES[kind](snapshot, name))
    networks = snapshot.networks if kind == "network" else ()
    return next((row["name"] for row in networks if row["display_name"] == resolved), resolved)


def vms_near(snapshot: StatusSnapshot, name: str, index: str = vm_table.ALL) -> Sequence[str]:
    """Return a bounded number of VM names that sort near `name`: in a small cluster, all.

    It does not wait for the VM table to catch up, so it may miss VMs that are new.
    """
    names = snapshot.known_names(index)
    start = min(bisect_left(names, name) - NEIGHBOURS, len(names) - 2 * NEIGHBOURS)
    near = names[max(0, start) : max(0, start) + 2 * NEIGHBOURS]
    return [candidate for candidate in near if candidate in snapshot.state.cache.vms]
