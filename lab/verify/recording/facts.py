"""What the API shows of an object beside its settings: its state, and what placement depends on."""

import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from lab.deploy.launch import ROLE_NUMBERS
from lab.verify.checker.model.state import name_key
from lab.verify.checker.record import Value

Data = Mapping[str, Any]

EQUIPMENT = ("processor", "personality", "linux_guests", "tracker", "logical_processors")
"""A VM that can run on one node can run on another that has the same of these."""


def facts_of(kind: str, row: Data) -> dict[str, Value]:
    if kind == "vm":
        return _vm_facts(row)
    if kind == "node":
        equipment = json.dumps([row.get(name) for name in EQUIPMENT], sort_keys=True)
        digest = hashlib.sha256(equipment.encode()).hexdigest()[:8]
        return {
            "memory_bytes": row.get("memory_bytes"),
            "equipment": digest if row.get("processor") else None,
        }
    if kind == "volume":
        reached = (each for each in row.get("nodes", ()) if each.get("state_info") != "Unavailable")
        return {
            "state": row.get("resource_state"),
            "reached_by": tuple(each["node"] for each in reached),
        }
    return {}


def lost_links(
    vm: Data, networks: Sequence[Data], switches: Mapping[str, Sequence[Data]]
) -> Iterator[str]:
    """Yield `NODE SWITCH` for each switch of a protected adapter whose network has failed there."""
    protected = {
        name_key(adapter["switch"])
        for adapter in vm["adapters"]
        if adapter["protected_network"] and vm["clustered"]
    }
    client_role = ROLE_NUMBERS["ClusterAndClient"]
    for_clients = [network["name"] for network in networks if network["role"] == client_role]
    failed = {network["name"]: network["failed_interfaces"] for network in networks}
    for node, rows in sorted(switches.items()):
        for switch in rows:
            if switch["type"] != "External" or name_key(switch["name"]) not in protected:
                continue
            # The cluster chooses among several networks for clients.
            uplinks = [switch["net_adapter"]] if switch["net_adapter"] else for_clients
            if uplinks and all(failed.get(name, {}).get(node) == "Failed" for name in uplinks):
                yield f"{node} {switch['name']}"


def _vm_facts(vm: Data) -> dict[str, Value]:
    is_local = not vm.get("highly_available") or (vm.get("saved") and not vm.get("home"))
    has_iso = any(
        drive.get("kind") == "dvd" and drive.get("path") for drive in vm.get("drives", ())
    )
    switches = {adapter.get("switch") for adapter in vm.get("adapters", ())} - {"", None}
    return {
        "node": vm.get("node"),
        "is_at_rest": vm.get("wish") == "off" and vm.get("state") == "Offline",
        "is_bound": bool(is_local),
        "has_iso": has_iso,
        "switches": tuple(sorted(switches)),
    }
