"""The settings of a case that concern the cluster: its action, VMs, clients and properties."""

import contextlib
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from pydantic import TypeAdapter, ValidationError

from coordinator.io.api.models import DiskSize
from coordinator.properties import PROPERTIES
from coordinator.vms.io.creation_schemas import DISKS_MAX
from lab.bench.experiment import actions
from lab.bench.experiment.actions import Action, parse_action
from lab.faults.live import STORAGE
from lab.topology.values import parse_delay, parse_fraction, parse_link_rate
from protocol.checkpoints.tree import CHECKPOINTS_MAX
from protocol.units import exact_size, parse_seconds, parse_size
from protocol.vm_files import VHD_BYTES_MAX

VMS_MAX = 256
CLIENTS_MAX = 100
DURATION_S_MAX = 600
ALL_NETWORKS = "all"
WHOLE_DISK = -1

LINK_SETTING = re.compile(r"networks\.([^.]+)\.(rate|delay|loss)")
_UNITS_PER_SECOND = {"s": 1.0, "ms": 1000.0}
_LINK_PARSERS: dict[str, Callable[[str], float]] = {
    "rate": parse_link_rate,
    "delay": parse_delay,
    "loss": parse_fraction,
}


@dataclass(frozen=True, slots=True)
class ClusterSettings:
    """Each field has the name of its setting. Units are bytes and seconds."""

    action: Action = field(default_factory=Action)
    duration: float = 0.0
    vms: int = 1
    disk: int = 0
    disk_in_use: int = 0
    disks: int = 1
    disk_kind: str = "fixed"
    checkpoints: int = 0
    redirected: bool = False
    clients: int = 0
    properties: Mapping[str, int | str] = field(default_factory=dict)
    networks: Mapping[str, Mapping[str, float]] = field(default_factory=dict)

    @property
    def disk_sizes(self) -> list[int]:
        return [self.disk] * self.disks if self.disk else []

    @property
    def disk_used_bytes(self) -> int:
        """The data on each disk before its guest starts."""
        return self.disk if self.disk_in_use == WHOLE_DISK else self.disk_in_use

    @property
    def is_one_migration(self) -> bool:
        return self.action == Action() and self.vms == 1

    @property
    def volumes_needed(self) -> int:
        if self.action.operation == actions.STORAGE_MOVE:
            return 2
        uses_volume = self.action.operation in (actions.QUICK_MIGRATION, actions.VOLUME_MOVE)
        hits_storage = self.action.needs == STORAGE or self.action.target.startswith("owner:")
        return int(bool(self.disk or self.checkpoints or uses_volume or hits_storage))

    def link_of(self, network: str) -> dict[str, float]:
        """Return the rate, delay and loss that are set for a network."""
        return {**self.networks.get(ALL_NETWORKS, {}), **self.networks.get(network, {})}

    def stated(self) -> dict[str, Any]:
        """Return the action, and the settings that do not have their default."""
        usual = ClusterSettings()
        names = [name for name in PARSERS if getattr(self, name) != getattr(usual, name)]
        links = {
            f"networks.{network}.{key}": value
            for network, link in self.networks.items()
            for key, value in link.items()
        }
        changed = {name: getattr(self, name) for name in names}
        if self.disk_in_use:
            changed["disk_in_use"] = self.disk_used_bytes
        return {**changed, "action": str(self.action), **self.properties, **links}

    def with_setting(self, key: str, value: object) -> "ClusterSettings":
        """Return a copy with one more setting as a file has it. Raises ValueError."""
        # YAML reads `on` and `off` as flags.
        text = ("on" if value else "off") if isinstance(value, bool) else str(value).strip()
        if match := LINK_SETTING.fullmatch(key):
            network, name = match.groups()
            number = 0 if text in ("off", "0") else _LINK_PARSERS[name](text)
            link = {**self.networks.get(network, {}), name: number}
            return replace(self, networks={**self.networks, network: link})
        if key in PROPERTIES:
            typed = _parse_property(key, text)
            return replace(self, properties={**self.properties, key: typed})
        return replace(self, **{key: PARSERS[key](text)})


def is_cluster_setting(key: str) -> bool:
    return key in PARSERS or key in PROPERTIES or bool(LINK_SETTING.fullmatch(key))


def _parse_property(name: str, text: str) -> int | str:
    """Return a number in the property's unit, or else the text, which is checked later."""
    entry = PROPERTIES[name]
    if text.isdecimal() and not entry.is_text:
        return int(text)
    if entry.unit in _UNITS_PER_SECOND and text[-1:].isalpha():
        with contextlib.suppress(ValueError):
            number = round(parse_seconds(text) * _UNITS_PER_SECOND[entry.unit], 6)
            if number.is_integer():
                return int(number)
    return text


def _count(least: int, most: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not text.isdecimal() or not least <= int(text) <= most:
            raise ValueError(f"invalid number {text!r}: expected {least} to {most}")
        return int(text)

    return parse


def _parse_flag(text: str) -> bool:
    if text.lower() not in ("on", "true", "yes", "off", "false", "no"):
        raise ValueError(f"invalid flag {text!r}: expected true or false")
    return text.lower() in ("on", "true", "yes")


def _parse_duration(text: str) -> float:
    if not 0 < (seconds := parse_seconds(text)) <= DURATION_S_MAX:
        raise ValueError(f"{text} is out of range: choose more than 0s, up to {DURATION_S_MAX}s")
    return seconds


def _parse_disk(text: str) -> int:
    try:
        size = 0 if text in ("off", "0") else int(TypeAdapter(DiskSize).validate_python(text))
    except ValidationError as error:
        raise ValueError(error.errors()[0]["msg"].removeprefix("Value error, ")) from None
    if size > VHD_BYTES_MAX:
        raise ValueError(
            f"{text} is too large for a disk: choose up to {exact_size(VHD_BYTES_MAX)}"
        )
    return size


def _parse_disk_in_use(text: str) -> int:
    if text.lower() == "all":
        return WHOLE_DISK
    return 0 if text in ("off", "0") else parse_size(text)


def _parse_disk_kind(text: str) -> str:
    if text.lower() not in ("fixed", "dynamic"):
        raise ValueError(f"invalid kind {text!r}: expected fixed or dynamic")
    return text.lower()


PARSERS: dict[str, Callable[[str], Any]] = {
    "action": parse_action,
    "duration": _parse_duration,
    "vms": _count(1, VMS_MAX),
    "disk": _parse_disk,
    "disk_in_use": _parse_disk_in_use,
    "disks": _count(1, DISKS_MAX),
    "disk_kind": _parse_disk_kind,
    "checkpoints": _count(0, CHECKPOINTS_MAX),
    "redirected": _parse_flag,
    "clients": _count(0, CLIENTS_MAX),
}
