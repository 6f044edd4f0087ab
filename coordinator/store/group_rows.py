"""Group rows: the settings and failure counters of a VM's group."""

import functools
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any

from coordinator.store.group_properties import GROUP, RESOURCE, Kind, Value
from coordinator.store.serialization import Data
from protocol.names import Incarnation, NodeName, VmName
from protocol.records import (
    Always,
    Form,
    Mandatory,
    Record,
)
from protocol.windows.personalities import Personality

MACHINE, CONFIGURATION = "machine", "configuration"
"""Field names of a group's two resources."""

KINDS = {
    MACHINE: "Virtual Machine",
    CONFIGURATION: "Virtual Machine Configuration",
}

Settings = tuple[tuple[str, Value], ...]


def group_key(group: VmName) -> str:
    return f"group/{group}"


def default_name(vm: VmName, part: str) -> str:
    """Return the name of a VM's resource that was not renamed."""
    return f"{KINDS[part]} {vm}"


def _value(kinds: Mapping[str, Kind], settings: Settings, name: str) -> Value:
    for known, value in settings:
        if known == name:
            return value
    return kinds[name].default


@functools.lru_cache(maxsize=512)
def _with_defaults(is_group: bool, settings: Settings) -> Mapping[str, Any]:
    """Return all settings, including defaults. Cached, as most groups use only the defaults."""
    kinds = GROUP if is_group else RESOURCE
    return _settings_data(tuple((name, _value(kinds, settings, name)) for name in kinds))


def _settings_data(settings: Settings) -> dict[str, Any]:
    return {name: list(v) if isinstance(v, tuple) else v for name, v in settings}


def _read_settings(data: Data) -> Settings:
    pairs = ((name, tuple(v) if isinstance(v, list | tuple) else v) for name, v in data.items())
    return tuple(sorted(pairs))


_SettingsMap = Annotated[Settings, Form(_settings_data, _read_settings)]


@dataclass(frozen=True, slots=True)
class ResourceRow(Record):
    """A resource's explicit settings, and its restart count in the current period."""

    settings: Mandatory[_SettingsMap] = ()
    restarts: Mandatory[int] = 0
    restarts_since: Mandatory[float] = 0.0
    label: str = ""
    """The name that an operator gave it."""

    def number(self, name: str) -> int:
        value = _value(RESOURCE, self.settings, name)
        assert isinstance(value, int), name
        return value

    def names(self, name: str) -> tuple[str, ...]:
        value = _value(RESOURCE, self.settings, name)
        assert isinstance(value, tuple), name
        return value

    def effective_settings(self) -> dict[str, Any]:
        """Return all settings, including defaults."""
        return dict(_with_defaults(False, self.settings))


@functools.cache
def new_resource(personality: Personality, is_strict: bool) -> ResourceRow:
    """Return a resource that was never changed. Once it is, its row keeps these defaults."""
    return ResourceRow(tuple(sorted(personality.resource_defaults(strict=is_strict).items())))


@dataclass(frozen=True, slots=True)
class GroupRow(Record):
    """A group's settings and failover state. A group without a row has the defaults.

    `move_to` is the node on which to start it once it has stopped. `retry_at` is when a failed
    group is retried. `waits_until` ends its wait for a preferred owner after a cold start. `passed`
    lists the incarnations of preferred owners that were members when the group was last placed;
    only a later incarnation triggers failback. All times are steady times.
    """

    name: VmName
    settings: Mandatory[_SettingsMap] = ()
    configuration: Mandatory[ResourceRow] = field(default_factory=ResourceRow)
    machine: Mandatory[ResourceRow] = field(default_factory=ResourceRow)
    failovers: Always[int] = 0
    failovers_since: Always[float] = 0.0
    move_to: Always[NodeName | None] = None
    retry_at: Always[float | None] = None
    waits_until: Always[float] = 0.0
    passed: Mandatory[tuple[Incarnation, ...]] = ()
    rules: tuple[str, ...] = ()
    """The keys of the group's affinity rules and of its group set."""

    def number(self, name: str) -> int:
        value = _value(GROUP, self.settings, name)
        assert isinstance(value, int), name
        return value

    def names(self, name: str) -> tuple[str, ...]:
        value = _value(GROUP, self.settings, name)
        assert isinstance(value, tuple), name
        return value

    def effective_settings(self) -> dict[str, Any]:
        return dict(_with_defaults(True, self.settings))

    def resource_name(self, part: str) -> str:
        resource: ResourceRow = getattr(self, part)
        return resource.label or default_name(self.name, part)

    @property
    def preferred(self) -> tuple[NodeName, ...]:
        return tuple(map(NodeName, self.names("PreferredOwners")))

    def is_possible_owner(self, node: NodeName) -> bool:
        """Return whether `node` is a possible owner of every resource. An empty list allows all."""
        for resource in (self.configuration, self.machine):
            possible = resource.names("PossibleOwners")
            if possible and node not in possible:
                return False
        return True
