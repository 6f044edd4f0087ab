"""Parse and format sizes, rates, durations and counts.

The `format_*` functions round, and are for text that people read: sizes in MiB, or in KiB if they
are tiny, and rates in MB/s, the unit in which limits are set. The `exact_*` functions produce text
that parses back to the same value.
"""

import math
import re
from collections.abc import Mapping
from fractions import Fraction
from typing import Any

MIB = 2**20
MB = 10**6
SECTOR_BYTES = 512
"""Virtual disk sizes are multiples of this."""

_QUANTITY = re.compile(r"(-?[0-9]{1,20}(?:\.[0-9]{1,9})?)\s*([A-Za-zµμ/]*)")
BYTES_MAX = 2**63 - 1

SIZE_UNITS = {
    "": 1,
    "B": 1,
    "kB": 10**3,
    "KB": 10**3,
    "MB": 10**6,
    "GB": 10**9,
    "TB": 10**12,
    "KiB": 2**10,
    "MiB": 2**20,
    "GiB": 2**30,
    "TiB": 2**40,
}

_SIZE_UNITS_TYPED = {
    **{unit.lower(): size for unit, size in SIZE_UNITS.items()},
    **{prefix.lower(): SIZE_UNITS[f"{prefix}iB"] for prefix in "KMGT"},
    **{f"{prefix.lower()}i": SIZE_UNITS[f"{prefix}iB"] for prefix in "KMGT"},
}
"""Size units in lower case. A bare prefix is binary, as in QEMU and Docker."""

_BIT_PREFIXES = {"": 1, "k": 10**3, "m": 10**6, "g": 10**9}
_TIME_UNITS = {"us": 1e-6, "µs": 1e-6, "μs": 1e-6, "ms": 1e-3, "s": 1.0, "sec": 1.0, "min": 60.0}
_TIME_UNITS |= {"h": 3600.0, "d": 86400.0}
_SECONDS_MAX = 10**9

SIZE_SCHEMA_PATTERN = r"^[0-9]+(\.[0-9]+)?\s*([kKmMgGtT][iI]?)?[bB]?$"
RATE_SCHEMA_PATTERN = r"^[0-9.]+\s*[A-Za-z]+(/s|/sec|ps|[bB]its?)$"
DURATION_SCHEMA_PATTERN = r"^[0-9.]+\s*([uµμmM]?[sS]|sec|min)$"
"""Patterns for JSON schemas, which editors use for hints. The parsers decide what is valid."""

NO_VALUE = "-"

_SMALL_NUMBER = re.compile(r"0*[1-9][0-9]{0,5}(\.[0-9]+)?")
"""As bytes, this is less than a megabyte. Programs that count in bytes pass larger numbers."""

_BYTE_FIELDS = (
    *("memory", "memory_in_use", "memory_minimum", "memory_maximum", "memory_demand"),
    *(
        "memory_per_numa_node",
        "low_mmio_space",
        "high_mmio_space",
        "disks",
        "size",
        "delta",
        "rate",
    ),
)


def check_size_unit(value: object) -> None:
    """Raise ValueError for a number without a unit that is implausible as bytes."""
    if _SMALL_NUMBER.fullmatch(text := str(value).strip()):
        raise ValueError(
            f"the size {text} has no unit: write {text}MiB or {text}GiB, or {text}B for bytes"
        )


def require_units(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return a request's fields with each implausible number as text, which the API refuses.

    It takes a JSON number as bytes or seconds, whereas a user may have forgotten the unit.
    """

    def as_typed(key: str, value: Any) -> Any:
        if isinstance(value, list):
            return [as_typed(key, entry) for entry in value]
        if type(value) not in (int, float):
            return value
        if key == "downtime":
            return str(value) if value >= 1 else value
        return str(value) if key in _BYTE_FIELDS and _SMALL_NUMBER.fullmatch(str(value)) else value

    return {key: as_typed(key, value) for key, value in fields.items()}


def parse_size(text: str, block_bytes: int = 1) -> int:
    """Parse a size that a user has typed: like `parse_bytes`, but a small one needs a unit."""
    check_size_unit(text)
    return parse_bytes(text, block_bytes)


def parse_bytes(text: str, block_bytes: int = 1) -> int:
    """Parse `1GiB`, `1G`, `50MB` or `4096` into bytes. Raises ValueError with the expected form.

    A size in decimal units or with a fraction, such as `1GB` or `1.3G`, is rounded up to a multiple
    of `block_bytes`. Any other size is exact, and the caller checks its alignment.
    """
    invalid = f"invalid size {text!r}"
    number, unit = _split(text)
    unit_bytes = _size_unit(unit)
    if number is None or unit_bytes is None:
        raise ValueError(f"{invalid}: expected a value such as 1GiB, 512MiB, 50MB or 4096B")
    size = number * unit_bytes
    is_approximate = unit_bytes % 1000 == 0 or (unit_bytes > 1 and number.denominator != 1)
    if block_bytes > 1 and is_approximate and size > 0:
        size = Fraction(math.ceil(size / block_bytes) * block_bytes)
    _check_range(size, invalid)
    if size.denominator != 1:
        raise ValueError(f"{invalid}: must be a whole number of bytes")
    return int(size)


def parse_rate(text: str, *, of_link: bool = False) -> int:
    """Parse `50MB/s`, `1Gbit/s`, `1Gbps` or just `50MB` into bytes per second. Raises ValueError.

    The rate of a link needs a full unit, because `1G` could mean bits or bytes there.
    """
    invalid = f"invalid rate {text!r}"
    if not of_link and _SMALL_NUMBER.fullmatch(bare := text.strip()):
        raise ValueError(f"the rate {bare} has no unit: write {bare}MB/s, or {bare}B/s for bytes")
    number, unit = _split(text)
    amount = re.sub(r"(/s|/sec|(?<=[bB])ps)$", "", unit)
    bits = re.fullmatch(r"([kmg]?)bits?", unit.lower().partition("/")[0]) or re.fullmatch(
        r"([kKmMgG]?)bps|([KMG])b(?:/s|/sec)?", unit
    )
    unit_bytes: Fraction | int | None
    if bits and "/" not in amount:
        unit_bytes = Fraction(_BIT_PREFIXES[(bits[bits.lastindex or 1]).lower()], 8)
    elif number is not None and re.fullmatch("[kmg]?b", amount):
        raise ValueError(f"{invalid}: could be bits or bytes: use a unit such as Mbit/s or MB/s")
    elif of_link and (amount == unit or not amount.endswith("B")):
        unit_bytes = None
    else:
        unit_bytes = _size_unit(amount)
    if number is None or unit_bytes is None:
        examples = "1Gbit/s, 100Mbit/s or 118MB/s" if of_link else "50MB/s, 64MiB/s or 1Gbit/s"
        raise ValueError(f"{invalid}: expected a value such as {examples}")
    rate = number * unit_bytes
    _check_range(rate, invalid)
    if rate and not round(rate):  # 0 would mean no limit
        raise ValueError(f"{invalid}: must be at least 1 byte per second")
    return round(rate)


def parse_seconds(text: str) -> float:
    """Parse `500us`, `20ms`, `1.5s`, `2min`, `3h` or `7d` into seconds. Raises ValueError."""
    number, unit = _split(text)
    if number is None or not 0 <= number < _SECONDS_MAX or unit.lower() not in _TIME_UNITS:
        raise ValueError(f"invalid duration {text!r}: expected a value such as 20ms or 1.5s")
    return float(number) * _TIME_UNITS[unit.lower()]


def _split(text: str) -> tuple[Fraction | None, str]:
    """Return the number and the unit. The number is None if the text has another form."""
    match = _QUANTITY.fullmatch(text.strip())
    return (None, "") if match is None else (Fraction(match[1]), match[2])


def _size_unit(unit: str) -> int | None:
    """Return the unit's size in bytes. Case is ignored, except that `Gb` and `Gib` are bits."""
    if unit.endswith("b") and not unit.islower():
        return None
    return _SIZE_UNITS_TYPED.get(unit.lower())


def _check_range(size_bytes: Fraction, invalid: str) -> None:
    if size_bytes < 0:
        raise ValueError(f"{invalid}: must not be negative")
    if size_bytes > BYTES_MAX:
        raise ValueError(f"{invalid}: must be at most {BYTES_MAX} bytes")


def exact_size(size_bytes: int) -> str:
    """Return the shortest text that `parse_bytes` reads back as `size_bytes`."""
    for unit in ("TiB", "GiB", "TB", "MiB", "GB", "MB", "KiB", "kB"):
        if size_bytes and size_bytes % SIZE_UNITS[unit] == 0:
            return f"{size_bytes // SIZE_UNITS[unit]}{unit}"
    return str(size_bytes)


def exact_seconds(seconds: float) -> str:
    """Return a duration to the nanosecond, such as `0.002s`."""
    return f"{seconds:.9f}".rstrip("0").rstrip(".") + "s"


def exact_bit_rate(bytes_per_s: int) -> str:
    """Return a link's rate in bits, such as `1Gbit/s`."""
    bits = bytes_per_s * 8
    for unit, size in (("Gbit/s", 10**9), ("Mbit/s", 10**6), ("kbit/s", 10**3)):
        if bits % size == 0:
            return f"{bits // size}{unit}"
    return f"{bits}bit/s"


def format_size(size_bytes: float | None) -> str:
    if size_bytes and size_bytes < MIB / 10:
        return _with_unit(size_bytes, 2**10, "KiB")
    return _with_unit(size_bytes, MIB, "MiB")


def format_rate(bytes_per_s: float | None) -> str:
    return _with_unit(bytes_per_s, MB, "MB/s")


def _with_unit(value: float | None, unit_size: int, unit: str) -> str:
    """Round to three significant digits, but never round off digits before the point."""
    if value is None:
        return NO_VALUE
    number = value / unit_size
    if number >= 100:
        return f"{number:,.0f} {unit}"
    digits = f"{float(f'{number:.3g}'):.9f}".rstrip("0").rstrip(".")
    return f"{digits} {unit}"


def format_ms(seconds: float | None) -> str:
    if seconds is None:
        return NO_VALUE
    millis = seconds * 1000
    return f"{millis:,.0f} ms" if millis >= 100 else f"{millis:.1f} ms"


def format_duration(seconds: float) -> str:
    """Format in seconds, or in milliseconds below one second."""
    return f"{seconds:,.1f} s" if seconds >= 1 else format_ms(seconds)


def format_count(number: float | None) -> str:
    return NO_VALUE if number is None else f"{number:,.0f}"


def plural(count: int, noun: str, nouns: str = "") -> str:
    """Return `1 VM` or `2 VMs`. Pass `nouns` if the plural is not formed with an s."""
    return f"1 {noun}" if count == 1 else f"{count:,} {nouns or noun + 's'}"
