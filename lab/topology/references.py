"""Gives each reference in a topology the spelling of the name that it refers to.

This runs on the plain YAML data, so it leaves whatever has the wrong type to the validation.
"""

import itertools
from typing import Any

from lab.topology.roles import OWNER_LISTS, ROLE_KEYS
from protocol.naming import NameIndex


def resolve_references(data: dict[str, Any]) -> None:
    """Respell the references to networks, sites, nodes, switches and LUNs in place."""
    networks, sites, nodes = (
        NameIndex(_mapping(data.get(key))) for key in ("networks", "sites", "nodes")
    )
    san, coordinators = _mapping(data.get("san")), _mapping(data.get("coordinators"))
    node_entries = _mapping(data.get("nodes")).values()
    switches = NameIndex()
    for node in map(_mapping, node_entries):
        _respell(node, "switches", switches)
        for key in ("switch_types", "uplinks"):
            _respell(node, key, NameIndex(map(str, _list(node.get("switches")))))
        for uplink in _mapping(node.get("uplinks")).values():
            _respell(_mapping(uplink), "networks", networks)
        for name in _list(node.get("switches")):
            if isinstance(name, str):
                switches.add(name)
    for host in map(
        _mapping, (*node_entries, *coordinators.values(), data.get("coordinator"), san)
    ):
        _respell(host, "networks", networks)
        _respell(host, "site", sites)
    for vm in map(_mapping, _mapping(data.get("vms")).values()):
        _respell(vm, "node", nodes)
        for role_key, owners in itertools.product(ROLE_KEYS, OWNER_LISTS):
            _respell(_mapping(vm.get(role_key)), owners, nodes)
        for part in (vm, *map(_mapping, _list(vm.get("adapters")))):
            _respell(part, "switch", switches)
    for iso in _mapping(data.get("isos")):
        _respell(data["isos"], iso, nodes)
    condition = _mapping(data.get("condition"))
    for key in ("down", "paused", "failed_links"):
        _respell(condition, key, nodes)
    for name in _mapping(condition.get("failed_links")):
        _respell(condition["failed_links"], name, networks)
    for key in ("order", "exclude"):
        _respell(_mapping(data.get("migration_networks")), key, networks)
    luns = [str(_mapping(lun).get("name")) for lun in _list(san.get("luns"))]
    _respell(_mapping(_mapping(data.get("quorum")).get("witness")), "disk", NameIndex(luns))


def _respell(part: dict[str, Any], key: str, known: NameIndex) -> None:
    """Respell `part[key]`, which is a name, a list of names or a mapping by name."""
    match part.get(key):
        case str(name):
            part[key] = known.resolve(name)
        case list(names):
            part[key] = [
                known.resolve(reference) if isinstance(reference, str) else reference
                for reference in names
            ]
        case dict(entries):
            respelled = {known.resolve(name): entry for name, entry in entries.items()}
            if len(respelled) == len(entries):  # else validation reports the extra spelling
                part[key] = respelled


def _mapping(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []
