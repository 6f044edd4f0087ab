"""What an experiment can do to its VMs, and how a file spells it."""

import inspect
from collections.abc import Mapping
from dataclasses import dataclass, field

from lab.faults.catalog import CATALOG
from lab.faults.live import LINUX_VM, LIVE_FAULTS, TargetKind
from lab.faults.options import FIELDS, parse_trigger
from lab.topology.marked_yaml import did_you_mean
from lab.verify.scenarios.live_commands import parse_fault

LIVE_MIGRATION = "live-migration"
QUICK_MIGRATION = "quick-migration"
DRAIN = "drain"
STORAGE_MOVE = "storage-move"
VOLUME_MOVE = "volume-move"
NONE = "none"
OPERATIONS = (LIVE_MIGRATION, QUICK_MIGRATION, DRAIN, STORAGE_MOVE, VOLUME_MOVE, NONE)

SOURCE = "source"
TARGET = "target"


@dataclass(frozen=True, slots=True)
class Action:
    """An operation, a fault, or a fault with the operation that it hits."""

    operation: str = LIVE_MIGRATION
    fault: str = ""
    target: str = ""
    options: Mapping[str, str | int] = field(default_factory=dict)

    def __str__(self) -> str:
        options = (f"{key}={value}" for key, value in self.options.items())
        return " ".join(filter(None, (self.fault or self.operation, self.target, *options)))

    @property
    def migrates_live(self) -> bool:
        return self.operation in (LIVE_MIGRATION, DRAIN)

    @property
    def fails_source(self) -> bool:
        """Whether the VMs' node falls silent, so that they fail over."""
        return bool(self.stops_guests) and self.target == SOURCE and not self.options

    @property
    def stops_guests(self) -> str:
        return LIVE_FAULTS[self.fault].stops_guests if self.fault else ""

    @property
    def is_confined(self) -> bool:
        """Whether it is a fault of the source or of the experiment's own VMs alone."""
        is_on_source = self.target in ("", SOURCE)
        return bool(self.fault) and LIVE_FAULTS[self.fault].is_confined and is_on_source

    @property
    def needs(self) -> str:
        """What the lab must have for the fault, in the words of `LIVE_FAULTS`."""
        return LIVE_FAULTS[self.fault].needs if self.fault else ""


def parse_action(text: str) -> Action:
    """Parse an operation, or a fault as in a scenario's command `fault`. Raises ValueError."""
    first, *arguments = text.split() or [""]
    name = first.lower()
    if name in OPERATIONS:
        if arguments:
            raise ValueError(f"{name} takes no arguments: remove {' '.join(arguments)!r}")
        return Action(name)
    if (known := CATALOG.get(name)) is None:
        raise ValueError(
            f"unknown action {text!r}: {did_you_mean(name, OPERATIONS)} (hvlab fault --list has "
            "the faults, such as kill)"
        )
    if known.name not in LIVE_FAULTS:
        raise ValueError(f"{name} is not a live fault: choose one from hvlab fault --list")
    if any(word.startswith("-") for word in arguments):
        raise ValueError("write a fault's options like network=csv, and its time as duration")
    fault = parse_fault(name, arguments)
    return _fault_action(known.name, fault.target, dict(fault.options))


def _fault_action(name: str, target: str, options: dict[str, str | int]) -> Action:
    row = LIVE_FAULTS[name]
    trigger = parse_trigger(options)
    if row.hits == "script" or (trigger and not trigger.is_step):
        raise ValueError(
            "this fault needs a script, and an experiment has none: use hvlab rehearse"
        )
    if row.needs == LINUX_VM:
        raise ValueError(f"the cluster does not notice {name}: inject it in a test of your program")
    fields = inspect.signature(row.make).parameters
    if unused := [key for key in options if key in FIELDS and FIELDS[key][0] not in fields]:
        raise ValueError(f"{name} does not take {', '.join(unused)}: remove it")
    if row.target_kind in (TargetKind.ALL, TargetKind.VM):
        if target:
            raise ValueError(f"{name} takes no target in an experiment: remove {target!r}")
    elif not target:
        if row.target_kind is TargetKind.NETWORK:
            raise ValueError(f"{name} needs a network, as in '{name} csv'")
        target = TARGET if name == "storage-fails" else SOURCE
    if name in ("cancel", "cancel-twice"):
        options.setdefault("at", "copy")
    operation = LIVE_MIGRATION if "at" in options else row.hits or NONE
    return Action(operation, fault=name, target=target, options=options)
