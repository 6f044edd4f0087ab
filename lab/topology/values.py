"""The scalar types of a topology: names, sizes, rates, durations and fractions."""

import re
from typing import Annotated

from pydantic import AfterValidator, BeforeValidator, PlainSerializer, WithJsonSchema

from lab.topology.constants import CLOCK_RATES
from lab.topology.marked_yaml import did_you_mean
from protocol import names
from protocol.naming import HOST_NAME_HINT, VM_NAME_HINT, is_host_name, is_vm_name
from protocol.processors import PROCESSORS
from protocol.units import (
    DURATION_SCHEMA_PATTERN,
    RATE_SCHEMA_PATTERN,
    SIZE_SCHEMA_PATTERN,
    exact_bit_rate,
    exact_seconds,
    parse_bytes,
    parse_rate,
    parse_seconds,
)

CLOCK_DRIFT = 0.01
"""The drift that leases allow for in a lab with such clocks."""

DELAY_S_MAX = 10.0
RATE_BYTES_PER_S_MAX = 10**12
SWITCH_CHARS_MAX = 64


def check_name(name: str) -> str:
    """Return `name` if it can be a host, interface or file name. Otherwise raise ValueError."""
    if not is_host_name(name):
        raise ValueError(f"invalid name {name!r}: {HOST_NAME_HINT}")
    return name


def _vm_name(name: str) -> str:
    if not is_vm_name(name):
        raise ValueError(f"invalid name {name!r}: {VM_NAME_HINT}")
    return name


def _size(value: object) -> int:
    if isinstance(value, bool) or not isinstance(value, int | str):
        raise ValueError(f"invalid size {value!r}: expected a value such as 1GiB or 512MiB")
    return parse_bytes(str(value), names.PAGE_BYTES)


def _memory(size_bytes: int) -> int:
    if size_bytes <= 0 or size_bytes % names.PAGE_BYTES:
        raise ValueError(
            f"invalid memory size of {size_bytes} bytes: expected a positive multiple of "
            f"{names.PAGE_BYTES}, such as 1GiB"
        )
    return size_bytes


def _disk_size(size_bytes: int) -> int:
    if size_bytes <= 0 or size_bytes % 512:
        raise ValueError(
            f"invalid disk size of {size_bytes} bytes: expected a positive multiple of 512, such "
            "as 256MiB"
        )
    return size_bytes


def _duration(value: object, examples: str) -> float:
    try:
        return parse_seconds(str(value))
    except ValueError:
        raise ValueError(
            f"invalid duration {value!r}: expected a value such as {examples}"
        ) from None


def _seconds(value: object) -> float:
    seconds = _duration(value, "1000ms or 1s")
    if not 0.02 <= seconds <= 60:
        raise ValueError(f"{value} is out of range: choose 20ms to 60s")
    return seconds


def parse_duration(value: object) -> float:
    return _duration(value, "500ms or 30s")


def parse_delay(value: object) -> float:
    delay_s = round(_duration(value, "2ms, 500us or 0.1s"), 9)
    if delay_s > DELAY_S_MAX:
        raise ValueError(f"{value} is out of range: choose 0ms to {DELAY_S_MAX:g}s")
    return delay_s


def parse_link_rate(value: object) -> int:
    if not isinstance(value, str):
        raise ValueError(
            f"invalid rate {value!r}: expected a value such as 1Gbit/s, 100Mbit/s or 118MB/s"
        )
    rate = parse_rate(value, of_link=True)
    if not 1 <= rate <= RATE_BYTES_PER_S_MAX:
        raise ValueError(
            f"{value} is out of range: choose 8bit/s to {RATE_BYTES_PER_S_MAX // 10**9}GB/s, or "
            "omit it"
        )
    return rate


def resolve_percentage(value: object, whole_bytes_per_s: int | None) -> object:
    """Convert a percentage such as `10%` of `whole_bytes_per_s` into rate text.

    Other values are returned unchanged. A percentage of no rate is None.
    """
    match = re.fullmatch(r"(\d{1,3}(?:\.\d{1,9})?) ?%", str(value))
    if match is None:
        return value
    return whole_bytes_per_s and exact_bit_rate(round(float(match[1]) / 100 * whole_bytes_per_s))


def parse_fraction(value: object) -> float:
    match = re.fullmatch(r"(\d{1,3}(?:\.\d{1,12})?) ?(%?)", str(value))
    if match is not None:
        fraction = round(float(match[1]) / (100 if match[2] else 1), 12)
    elif isinstance(value, int | float) and not isinstance(value, bool):
        fraction = float(value)  # such as 1e-06, or a negative number
    else:
        raise ValueError(f"invalid fraction {value!r}: expected a value such as 1% or 0.01")
    if not 0 <= fraction < 1:
        raise ValueError(
            f"{value} is out of range: choose 0% to less than 100%, such as 1% or 0.01"
        )
    return fraction


def _clock(value: object) -> float:
    least, most = CLOCK_RATES
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    if not is_number or not least <= float(str(value)) <= most:
        raise ValueError(f"invalid clock rate {value!r}: expected {least} to {most}")
    return float(str(value))


def _switch(name: object) -> str:
    text = str(name)
    if not 1 <= len(text) <= SWITCH_CHARS_MAX or not text.isprintable() or text != text.strip():
        raise ValueError(
            f"invalid virtual switch name {name!r}: use 1 to {SWITCH_CHARS_MAX} printable "
            "characters, with no space at either end"
        )
    return text


def _processor(name: object) -> str:
    text = str(name)
    if text not in PROCESSORS:
        raise ValueError(f"unknown processor {name!r}: {did_you_mean(text, PROCESSORS)}")
    return text


_SIZE_SCHEMA = {
    "anyOf": [
        {"type": "string", "pattern": SIZE_SCHEMA_PATTERN},
        {"type": "integer", "minimum": 1},
    ],
    "examples": ["1GiB", "512MiB", 4294967296],
}
_TIME_SCHEMA = {"type": "string", "pattern": DURATION_SCHEMA_PATTERN, "examples": ["1000ms"]}
_DELAY_SCHEMA = {"type": "string", "pattern": DURATION_SCHEMA_PATTERN, "examples": ["2ms", "500us"]}
_RATE_SCHEMA = {
    "type": "string",
    "pattern": RATE_SCHEMA_PATTERN,
    "examples": ["1Gbit/s", "118MB/s"],
}
_PART_OF_RATE_SCHEMA = {
    "anyOf": [_RATE_SCHEMA, {"type": "string", "pattern": r"^[0-9.]+ ?%$"}],
    "examples": ["100Mbit/s", "10%"],
}
_SHARE_SCHEMA = {
    "anyOf": [
        {"type": "string", "pattern": r"^[0-9.]+ ?%$"},
        {"type": "number", "minimum": 0, "exclusiveMaximum": 1},
    ],
    "examples": ["1%", 0.01],
}
_PROCESSOR_SCHEMA = {"enum": list(PROCESSORS)}
_SWITCH_SCHEMA = {"type": "string", "minLength": 1, "maxLength": SWITCH_CHARS_MAX}

Name = Annotated[str, AfterValidator(check_name)]
VmName = Annotated[str, AfterValidator(_vm_name)]
Memory = Annotated[
    int, BeforeValidator(_size), AfterValidator(_memory), WithJsonSchema(_SIZE_SCHEMA)
]
DiskSize = Annotated[
    int, BeforeValidator(_size), AfterValidator(_disk_size), WithJsonSchema(_SIZE_SCHEMA)
]
Seconds = Annotated[float, BeforeValidator(_seconds), WithJsonSchema(_TIME_SCHEMA)]
Delay = Annotated[
    float,
    BeforeValidator(parse_delay),
    PlainSerializer(exact_seconds, when_used="json"),
    WithJsonSchema(_DELAY_SCHEMA),
]
Rate = Annotated[
    int,
    BeforeValidator(parse_link_rate),
    PlainSerializer(exact_bit_rate, when_used="json"),
    WithJsonSchema(_RATE_SCHEMA),
]
RateOrPercentage = Annotated[Rate, WithJsonSchema(_PART_OF_RATE_SCHEMA)]
"""A rate, or a percentage that the enclosing network converts into a rate."""

LossFraction = Annotated[float, BeforeValidator(parse_fraction), WithJsonSchema(_SHARE_SCHEMA)]
ClockRate = Annotated[
    float,
    BeforeValidator(_clock),
    WithJsonSchema({"type": "number", "minimum": CLOCK_RATES[0], "maximum": CLOCK_RATES[1]}),
]
SwitchName = Annotated[str, BeforeValidator(_switch), WithJsonSchema(_SWITCH_SCHEMA)]
ProcessorName = Annotated[str, BeforeValidator(_processor), WithJsonSchema(_PROCESSOR_SCHEMA)]
