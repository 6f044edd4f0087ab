"""The settings of a case that describe its surroundings, and how a file spells them."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from lab.common.errors import LabError
from lab.topology.values import parse_delay, parse_fraction, parse_link_rate
from protocol.units import parse_size

LOAD_MAX = 16


class Unsupported(LabError):
    """The lab or the machine cannot provide what a case asks for. This is no failed run."""


@dataclass(frozen=True, slots=True)
class Conditions:
    """Each field has the name of its setting. Units are bytes and seconds."""

    memory_in_use: int = 0
    source_load: int | None = None
    target_load: int | None = None
    """Busy processes on the node's processor. With either load, even 0, each node has only one."""

    link_delay: float = 0.0
    link_loss: float = 0.0
    migration_network: str = ""
    competing_traffic: int = 0
    competing_network: str = ""

    @property
    def has_load(self) -> bool:
        return self.source_load is not None or self.target_load is not None

    def stated(self) -> dict[str, Any]:
        """Return the settings that do not have their default."""
        values = {name: getattr(self, name) for name in PARSERS}
        return {name: value for name, value in values.items() if value != getattr(USUAL, name)}


USUAL = Conditions()


def _parse_load(text: str) -> int:
    if not text.isdecimal() or int(text) > LOAD_MAX:
        raise ValueError(f"invalid load {text!r}: expected 0 to {LOAD_MAX} busy processes")
    return int(text)


def _parse_memory_in_use(text: str) -> int:
    if not (size := parse_size(text)):
        raise ValueError("a guest uses some memory: give a size such as 8MiB, or use fill: zero")
    return size


def _or_off(parse: Callable[[str], float]) -> Callable[[str], float]:
    """YAML reads `off` as False."""
    return lambda text: 0 if text in ("off", "0", "False") else parse(text)


PARSERS: dict[str, Callable[[str], Any]] = {
    "memory_in_use": _parse_memory_in_use,
    "source_load": _parse_load,
    "target_load": _parse_load,
    "link_delay": _or_off(parse_delay),
    "link_loss": _or_off(parse_fraction),
    "migration_network": str,
    "competing_traffic": _or_off(parse_link_rate),
    "competing_network": str,
}
