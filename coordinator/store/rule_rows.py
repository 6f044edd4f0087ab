"""Rows of affinity rules, group sets and sites.

A rule does not list its groups. Each group lists the keys of its rules (`GroupRow.rules`), so a VM
takes its memberships along when it is renamed or deleted.
"""

import enum
from dataclasses import dataclass
from typing import Any, ClassVar

from coordinator.store.group_properties import NONE
from coordinator.store.serialization import Data
from protocol.error_codes import ErrorCode
from protocol.names import NodeName
from protocol.records import read_named, to_plain
from protocol.windows.personalities import Feature

PLACEMENT = "placement/"
SITES = f"{PLACEMENT}sites"


class RuleType(enum.Enum):
    SAME_FAULT_DOMAIN = "SameFaultDomain"
    SAME_NODE = "SameNode"
    DIFFERENT_FAULT_DOMAIN = "DifferentFaultDomain"
    DIFFERENT_NODE = "DifferentNode"

    @property
    def keeps_together(self) -> bool:
        return self in (RuleType.SAME_FAULT_DOMAIN, RuleType.SAME_NODE)

    @property
    def is_by_site(self) -> bool:
        return self in (RuleType.SAME_FAULT_DOMAIN, RuleType.DIFFERENT_FAULT_DOMAIN)


class StartupSetting(enum.Enum):
    """From when the delay of a set counts: when its groups start, or when they are online."""

    DELAY = "Delay"
    ONLINE = "Online"


class Waiting(enum.Enum):
    """What a VM waits for, as the flag in its group's StatusInformation."""

    MEMORY = "PhysicalResourcesLacking"
    AFFINITY = "OfflineAntiAffinityConflict"
    DEPENDENCIES = "WaitingForDependencies"
    TURN = "WaitingToStart"
    """The VM has a node, and waits for its victims to stop, or was started for another group."""


class Reservation(enum.Enum):
    """What pre-emption has done to a VM's claim on its owner's memory. A start resets it."""

    HELD = "held"
    RELEASED = "released"
    """No memory is set aside for the VM while the VM is not live."""

    PREEMPTED = "preempted"
    """As `RELEASED`, because the VM had to stop. A VM that is live is still stopping."""

    SPARED = "spared"
    """The VM was to be pre-empted, but its memory could not be saved."""


@dataclass(frozen=True, slots=True)
class Rule:
    label: ClassVar[str]
    feature: ClassVar[Feature]
    unknown_code: ClassVar[ErrorCode]

    name: str

    @classmethod
    def key_of(cls, name: str) -> str:
        return f"{PLACEMENT}{cls.label.replace(' ', '-')}/{name}"

    @property
    def key(self) -> str:
        return self.key_of(self.name)


@dataclass(frozen=True, slots=True)
class AffinityRule(Rule):
    label = "affinity rule"
    feature = Feature.AFFINITY_RULES
    unknown_code = ErrorCode.UNKNOWN_RULE

    type: RuleType = RuleType.SAME_NODE
    enabled: bool = True
    soft: bool = False
    """SoftAntiAffinity: the groups may share a node or site if there is no other place."""


@dataclass(frozen=True, slots=True)
class GroupSet(Rule):
    label = "group set"
    feature = Feature.GROUP_SETS
    unknown_code = ErrorCode.UNKNOWN_SET

    providers: tuple[str, ...] = ()
    """The sets that must be ready before this set's groups start."""

    startup_setting: StartupSetting = StartupSetting.DELAY
    startup_count: int = NONE
    startup_delay: int = 20
    """In seconds."""

    is_global: bool = False


class PlacementRules:
    """The cached rows under `PLACEMENT`. Rules and sets are held by their keys."""

    def __init__(self) -> None:
        self.affinity: dict[str, AffinityRule] = {}
        self.sets: dict[str, GroupSet] = {}
        self.sites: dict[NodeName, str] = {}

    def of_kind(self, kind: type[Rule]) -> dict[str, Any]:
        return self.affinity if kind is AffinityRule else self.sets

    def apply(self, key: str, value: Data | None) -> None:
        if key == SITES:
            self.sites = {} if value is None else dict(value["sites"])
            return
        kind = AffinityRule if key.startswith(AffinityRule.key_of("")) else GroupSet
        if value is None:
            self.of_kind(kind).pop(key, None)
        else:
            self.of_kind(kind)[key] = kind(**read_named(kind, value, mark=None))

    def rows(self) -> dict[str, dict[str, Any]]:
        rules = (*self.affinity.values(), *self.sets.values())
        sites = {SITES: {"sites": self.sites}} if self.sites else {}
        return {rule.key: to_plain(rule) for rule in rules} | sites
