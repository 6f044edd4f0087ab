"""Compare two topologies, and say what each change needs to take effect in an existing lab.

The comparison reads the models' dumps, so it also finds a key that `_KINDS` does not know.
"""

import enum
import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, TypeVar

from lab.topology.networks import Wire
from lab.topology.topology import Topology, topology_data
from protocol.vm_settings.host import HOST_SETTINGS

Settings = dict[str, Any]
"""A topology as plain data, without defaults. One that is partly applied need not be valid."""

Entry = TypeVar("Entry")


class Kind(enum.Enum):
    """What a change asks of a lab's programs."""

    CLUSTER = enum.auto()
    """Nothing: it concerns the cluster's content."""

    LINK = enum.auto()
    NODE = enum.auto()
    """A further agent."""

    START = enum.auto()
    """They read it when they start."""

    FIXED = enum.auto()
    """An existing lab cannot follow it, unless a command has made it in the cluster."""


_KINDS = {
    **dict.fromkeys(
        (
            "affinity_rules",
            "group_sets",
            "hosts",
            "isos.* added",
            "migration_networks",
            "networks.*.display_name",
            "nodes.*.switch_types",
            "nodes.*.uplinks.*.networks",
            "nodes.*.weight",
            *(f"nodes.*.{key}" for key in HOST_SETTINGS),
            "not_carried_over",
            "properties",
            "san.luns.*.folder",
            "san.luns.*.use",
            "timing",
            "vhds",
            "vms",
            "winrm",
        ),
        Kind.CLUSTER,
    ),
    **dict.fromkeys(
        (
            "networks.*.classes",
            *(f"networks.*.{key}" for key in Wire.model_fields),
            *(f"nodes.*.networks.*.{key}" for key in Wire.model_fields),
            "sites.*.wan",
        ),
        Kind.LINK,
    ),
    "nodes.* added": Kind.NODE,
    **dict.fromkeys(
        (
            "accelerator",
            "coordinator.networks",
            "networks.* added",
            *(f"networks.*.{key}" for key in ("duplex", "gateway", "metric", "mtu", "role")),
            "networks.*.subnet",
            "nodes reordered",
            *(f"nodes.*.{key}" for key in ("kept", "memory", "networks", "switches")),
            "policies",
            "relay",
            "san added",
            "san.bus",
            "san.chap",
            "san.luns.* added",
            "san.networks",
            "sites.* added",
            "userfaultfd",
        ),
        Kind.START,
    ),
}
"""The first matching pattern counts: see `Change.matches`. Any other change is FIXED."""

_PARTS = (
    "affinity_rules.*",
    "coordinators.*",
    "group_sets.*",
    "hosts.*",
    "isos.*",
    "networks.*",
    "nodes.*",
    "nodes.*.networks.*",
    "san",
    "san.luns.*",
    "sites.*",
    "vhds.*",
    "vms.*",
)
"""What is added or removed as a whole. Any other absent section has its defaults."""

_ORDERED = (("networks",), ("nodes",), ("coordinators",))
"""The sections whose order determines addresses."""

_SECRET_KEYS = {"secret", "env", "environment"}


@dataclass(frozen=True, slots=True)
class Change:
    """One difference. A value of None is absent or the default."""

    path: tuple[str, ...]
    before: Any
    now: Any
    verb: str = "changed"
    """Or added, removed or reordered."""

    def matches(self, pattern: str) -> bool:
        """`vms.*` matches all changes of VMs, and `vms.* added` only new VMs."""
        keys, _, verb = pattern.partition(" ")
        if verb:
            return verb == self.verb and _is_at(self.path, keys)
        return _is_at(self.path[: keys.count(".") + 1], keys)

    def look_up(self, table: Mapping[str, Entry]) -> Entry | None:
        """Return the entry of the first matching pattern."""
        return next((entry for pattern, entry in table.items() if self.matches(pattern)), None)

    @property
    def kind(self) -> Kind:
        if self.matches("nodes.* added") and "clock" in self.now:
            return Kind.FIXED  # the leases' allowance for drift is set when the cluster is formed
        return self.look_up(_KINDS) or Kind.FIXED

    def __str__(self) -> str:
        place = ".".join(self.path)
        if self.verb == "reordered":
            return f"{place} are in another order (was {', '.join(self.before)})"
        if self.verb != "changed" or _SECRET_KEYS.intersection(self.path):
            return f"{place} was {self.verb}"
        return f"{place} was {_show(self.before)} and is now {_show(self.now)}"


def settings_of(topology: Topology) -> Settings:
    """Return the topology in the form in which it is compared, with LUNs and NICs by name."""
    settings = topology_data(topology)
    if topology.accelerator == "tcg":  # the default
        del settings["accelerator"]
    for name, node in settings["nodes"].items():
        nics = node["networks"] if isinstance(node.get("networks"), dict) else {}
        node["networks"] = {net: nics.get(net, {}) for net in topology.networks_of(name)}
    if san := settings.get("san"):
        san["luns"] = {lun["name"]: lun for lun in san["luns"]}
    if isos := settings.get("isos"):
        settings["isos"] = {iso: {"nodes": nodes} for iso, nodes in isos.items()}
    return settings


def compare(before: Settings, now: Settings) -> list[Change]:
    """Return each setting that differs. Spelling and comments do not count."""
    return list(_compare((), before, now))


def _compare(path: tuple[str, ...], before: Any, now: Any) -> Iterator[Change]:
    if (before is None) != (now is None) and any(_is_at(path, part) for part in _PARTS):
        yield Change(path, before, now, "added" if before is None else "removed")
    elif isinstance(before, dict | None) and isinstance(now, dict | None):
        before = before or {}
        now = now or {}
        for key in before | now:
            yield from _compare((*path, key), before.get(key), now.get(key))
        kept = [key for key in before if key in now]
        if path in _ORDERED and list(now)[: len(kept)] != kept:
            yield Change(path, list(before), list(now), "reordered")
    elif before != now:
        yield Change(path, before, now)


def with_change(settings: Settings, change: Change) -> Settings:
    """Return a copy of `settings` that has the change."""
    if change.verb != "reordered":
        return _with_value(settings, change.path, change.now)
    (key,) = change.path
    ordered = {name: settings[key][name] for name in change.now if name in settings[key]}
    return settings | {key: ordered | settings[key]}


def _with_value(section: Settings, path: tuple[str, ...], value: Any) -> Settings:
    key = path[0]
    if len(path) > 1:
        return section | {key: _with_value(section.get(key, {}), path[1:], value)}
    if value is None:
        return {other: entry for other, entry in section.items() if other != key}
    return section | {key: value}


def _is_at(path: tuple[str, ...], pattern: str) -> bool:
    keys = pattern.split(".")
    if len(keys) != len(path):
        return False
    return all(wanted in ("*", key) for wanted, key in zip(keys, path, strict=True))


def _show(value: Any) -> str:
    if isinstance(value, str) and re.fullmatch(r"\d+\.\d{6}s", value):
        value = f"{float(value.removesuffix('s')) * 1000:g}ms"
    return "the default" if value is None else json.dumps(value)
