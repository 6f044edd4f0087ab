"""Resolves the names in a request to their stored spelling, so that plans compare them exactly."""

from collections.abc import Callable, Iterable, Mapping

from coordinator.resources import core_groups
from coordinator.status.snapshot import Data, StatusSnapshot
from protocol.naming import resolve


def _column(rows: Iterable[Data], *keys: str) -> list[str]:
    return [row[key] for row in rows for key in keys if row[key]]


def _nodes(snapshot: StatusSnapshot) -> list[str]:
    connected = _column(snapshot.installations, "node")
    return _column((*snapshot.nodes, *snapshot.available), "name") + connected


KNOWN: Mapping[str, Callable[[StatusSnapshot], list[str]]] = {
    "vm": lambda snapshot: list(snapshot.vm_names),
    "group": lambda snapshot: [*snapshot.vm_names, *core_groups.NAMES],
    "node": _nodes,
    "network": lambda snapshot: _column(snapshot.networks, "name"),
    "disk": lambda snapshot: _column(snapshot.disks, "name", "id", "volume"),
    "volume": lambda snapshot: _column(snapshot.volumes, "name", "disk", "disk_id"),
}
"""The names that exist, by kind. A VM's group has its name."""


def stored_name(snapshot: StatusSnapshot, kind: str, name: str) -> str:
    """Return the stored spelling of `name`, or `name` itself if it is unknown or ambiguous."""
    return resolve(name, KNOWN[kind](snapshot))
