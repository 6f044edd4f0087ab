"""Converts the options of a fault, as a user types them, to the fields of its class."""

from collections.abc import Callable, Mapping
from typing import Any

from cli.errors import UsageError
from lab.faults.listing import Options
from lab.faults.triggers import Trigger
from lab.topology.values import parse_delay, parse_duration, parse_fraction, parse_link_rate


def with_unit(time: str) -> str:
    """A time without a unit is in seconds."""
    return f"{time}s" if time.replace(".", "", 1).isdigit() else time


def parse_fault_delay(text: str) -> float:
    """Without a unit, 5 would be seconds where milliseconds are usual."""
    if with_unit(text) != text and float(text) >= 1:
        raise ValueError(f"the delay {text} has no unit: write {text}ms, or {text}s")
    return parse_delay(with_unit(text))


def parse_time(text: str) -> float:
    return parse_duration(with_unit(text))


def parse_offset(text: str) -> float:
    text = text.strip().replace("\N{MINUS SIGN}", "-")
    sign = -1 if text.startswith("-") else 1
    return sign * parse_time(text[1:].strip() if text.startswith(("-", "+")) else text)


FIELDS: Mapping[str, tuple[str, Callable[[Any], object]]] = {
    "network": ("network", str),
    "node": ("node", str),
    "peer": ("peer", str),
    "direction": ("direction", str),
    "class": ("traffic_class", str),
    "port": ("port", int),
    "fraction": ("fraction", parse_fraction),
    "rate": ("rate_bytes_per_s", parse_link_rate),
    "delay": ("delay_s", parse_fault_delay),
    "period": ("period_s", parse_time),
    "offset": ("offset_s", parse_offset),
    "error": ("error", str),
    "agent-only": ("agent_only", bool),
}
"""The field and the parser of each option."""

OPTION_NAMES = {field: f"--{option}" for option, (field, _) in FIELDS.items()}


def parse_options(options: Options) -> dict[str, object]:
    """Return the fields for those options that describe the fault, and not its timing."""
    parameters = {}
    for option in options.keys() & FIELDS.keys():
        field, parse = FIELDS[option]
        try:
            parameters[field] = parse(options[option])
        except ValueError as error:
            raise UsageError(f"invalid --{option}: {error}") from error
        if not parameters[field]:
            raise UsageError(f"--{option} is 0 or empty, and has no effect: choose another value")
    return parameters


def parse_trigger(options: Mapping[str, Any]) -> Trigger | None:
    counting = {name: options[name] for name in options.keys() & {"nth", "line", "after", "times"}}
    if "at" in options:
        return Trigger(options["at"], **counting)
    if counting:
        raise UsageError("--nth, --line, --after and --times need --at")
    return None


def parse_lifetime(options: Options) -> float | None:
    """Return the seconds of `--for`, or None if the fault lasts until it is healed."""
    try:
        return parse_time(str(options["for"])) if "for" in options else None
    except ValueError as error:
        raise UsageError(f"invalid --for: {error}") from error
