"""Group and resource settings under their Windows names: defaults, ranges and validation."""

import enum
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from coordinator.requests import Declined
from protocol.error_codes import ErrorCode
from protocol.naming import resolve
from protocol.suggestions import unknown_name_message

NONE = 0xFFFFFFFF
"""The Windows value for "not set": the type's default, no window, or never."""

MEDIUM_PRIORITY = 2000


class OfflineAction(enum.IntEnum):
    """What happens to a VM when its group goes offline."""

    TURN_OFF = 0
    SAVE = 1
    SHUT_DOWN = 2
    FORCE_SHUT_DOWN = 3


Value = int | str | tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Number:
    """An integer setting. `extra_value` is one extra value that is allowed outside the range."""

    default: int
    minimum: int
    maximum: int
    unit: str = ""
    extra_value: int | None = None
    step: int = 1


@dataclass(frozen=True, slots=True)
class Text:
    default: str = ""


@dataclass(frozen=True, slots=True)
class Names:
    """A list of names. With `of_nodes`, each must be a node of the cluster."""

    of_nodes: bool
    default: tuple[str, ...] = ()


Kind = Number | Text | Names

GROUP: Mapping[str, Kind] = {
    "AntiAffinityClassNames": Names(of_nodes=False),
    "AutoFailbackType": Number(0, 0, 1),
    "Description": Text(),
    "FailbackWindowEnd": Number(NONE, 0, 23, "h", extra_value=NONE),
    "FailbackWindowStart": Number(NONE, 0, 23, "h", extra_value=NONE),
    "FailoverPeriod": Number(6, 0, 1193, "h"),
    "FailoverThreshold": Number(NONE, 0, NONE),
    "PersistentState": Number(1, 0, 1),
    "PreferredOwners": Names(of_nodes=True),
    "Priority": Number(MEDIUM_PRIORITY, 0, 3000, step=1000),
    "ResiliencyPeriod": Number(NONE, 0, NONE, "s"),
}
"""An unset FailoverThreshold means the node count minus one. Priority 0 means no auto start."""

RESOURCE: Mapping[str, Kind] = {
    "CheckHeartbeat": Number(1, 0, 1),
    "DeadlockTimeout": Number(300_000, 10, NONE, "ms"),
    "DefaultMoveType": Number(NONE, 0, 4, extra_value=NONE),
    "Description": Text(),
    "IsAlivePollInterval": Number(NONE, 10, NONE, "ms"),
    "LooksAlivePollInterval": Number(NONE, 10, NONE, "ms"),
    "OfflineAction": Number(OfflineAction.SAVE, OfflineAction.TURN_OFF, max(OfflineAction)),
    "PendingTimeout": Number(180_000, 10, NONE, "ms"),
    "PossibleOwners": Names(of_nodes=True),
    "RestartAction": Number(2, 0, 2),
    "RestartPeriod": Number(900_000, 0, NONE, "ms"),
    "RestartThreshold": Number(1, 0, NONE),
    "RetryPeriodOnFailure": Number(3_600_000, 0, NONE, "ms"),
}
"""An empty PossibleOwners allows every node."""

POLICY = (
    *("DeadlockTimeout", "IsAlivePollInterval", "LooksAlivePollInterval", "PendingTimeout"),
    *("RestartAction", "RestartPeriod", "RestartThreshold", "RetryPeriodOnFailure"),
)
"""The numbers that every resource has on Windows, and not only a VM's."""

LOOKS_ALIVE_MS, IS_ALIVE_MS = 5_000, 60_000
"""Default poll intervals, for resources that do not set their own."""


def validate_settings(
    kinds: Mapping[str, Kind],
    settings: Iterable[tuple[str, Any]],
    nodes: Iterable[str],
    subject: str,
) -> dict[str, Value] | Declined:
    """Validate `settings` and return them with canonical names and types, or a refusal."""
    canonical = {name.lower(): name for name in kinds}
    known = tuple(nodes)
    validated: dict[str, Value] = {}
    for given_name, value in settings:
        name = canonical.get(given_name.lower())
        if name is None:
            message = unknown_name_message(
                "setting", given_name, kinds, f"{subject} has {', '.join(kinds)}"
            )
            return Declined(ErrorCode.UNKNOWN_PROPERTY, message)
        parsed: Value | Declined
        match kinds[name]:
            case Number() as number:
                parsed = _validate_number(name, number, value)
            case Text():
                parsed = (
                    value if isinstance(value, str) else _invalid_value(name, value, "a string")
                )
            case Names(of_nodes):
                parsed = _validate_names(name, value, known if of_nodes else None)
        if isinstance(parsed, Declined):
            return parsed
        validated[name] = parsed
    return validated


def unused_by_configuration(settings: Mapping[str, object]) -> Iterator[str]:
    """Yield a refusal for each value that would have no effect on a configuration resource."""
    for name in ("CheckHeartbeat", "DefaultMoveType", "OfflineAction"):
        if settings.get(name) not in (None, RESOURCE[name].default):
            yield (
                f"hvlab cannot apply {name} to a configuration resource, because that has no "
                "guest: set it on the Virtual Machine resource."
            )


def _invalid_value(name: str, value: object, expected: str) -> Declined:
    return Declined(ErrorCode.OUT_OF_RANGE, f"{name} cannot be {value!r}: expected {expected}.")


def _validate_number(name: str, kind: Number, value: object) -> int | Declined:
    unit = f" {kind.unit}" if kind.unit else ""
    expected = f"an integer from {kind.minimum} to {kind.maximum}{unit}"
    if kind.step > 1:
        expected += f" in steps of {kind.step}"
    if kind.extra_value is not None:
        expected += f", or {kind.extra_value} for none"
    if isinstance(value, bool) or not isinstance(value, int):
        return _invalid_value(name, value, expected)
    is_in_range = kind.minimum <= value <= kind.maximum and value % kind.step == 0
    if is_in_range or value == kind.extra_value:
        return value
    return _invalid_value(name, value, expected)


def _validate_names(
    name: str, value: object, nodes: tuple[str, ...] | None
) -> tuple[str, ...] | Declined:
    if not isinstance(value, list | tuple) or not all(isinstance(v, str) and v for v in value):
        return _invalid_value(name, value, "a list of names")
    if nodes is None:
        if not all(element.isprintable() for element in value):
            return _invalid_value(name, value, "names without control characters")
        return tuple(dict.fromkeys(value))
    for node in value:
        if resolve(node, nodes) not in nodes:
            message = unknown_name_message(
                "node", node, nodes, f"{name} must list nodes of this cluster"
            )
            return Declined(ErrorCode.UNKNOWN_NODE, message, unknown_name=node)
    return tuple(dict.fromkeys(resolve(node, nodes) for node in value))
