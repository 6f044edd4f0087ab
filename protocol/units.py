"""Parse and format sizes, rates, durations and counts.

The `format_*` functions round, and are for text that people read: sizes in MiB, and rates in MB/s,
the unit in which limits are set. The `exact_*` functions produce text that parses back to the same
value.
"""

import re
from fractions import Fraction

MIB = 2**20
MB = 10**6

SIZE_PATTERN = r"(-?[0-9]{1,20}(?:\.[0-9]{1,9})?) ?([A-Za-z]*)"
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

RATE_UNITS = {
    "bit/s": 1 / 8,
    "kbit/s": 1e3 / 8,
    "Mbit/s": 1e6 / 8,
    "Gbit/s": 1e9 / 8,
    "B/s": 1,
    "kB/s": 1e3,
    "MB/s": 1e6,
    "GB/s": 1e9,
    "KiB/s": 2**10,
    "MiB/s": 2**20,
    "GiB/s": 2**30,
}
"""The units of a link's rate, in bytes per second."""

NO_VALUE = "-"


def parse_size(text: str) -> int:
    """Parse `1GiB`, `50MB` or `4096` into bytes. Raises ValueError with the expected form."""
    return _parse_bytes(
        text.strip(), f"invalid size {text!r}", "1GiB, 512MiB, 50MB or 4096 (bytes)"
    )


def parse_rate(text: str) -> int:
    """Parse `50MB/s`, or just `50MB`, into bytes per second. Raises ValueError."""
    size = text.strip().removesuffix("/s").strip()
    return _parse_bytes(size, f"invalid rate {text!r}", "50MB/s or 64MiB/s")


def _parse_bytes(text: str, invalid: str, examples: str) -> int:
    match = re.fullmatch(SIZE_PATTERN, text)
    if match is None or match[2] not in SIZE_UNITS:
        raise ValueError(f"{invalid}: expected a value such as {examples}")
    size = Fraction(match[1]) * SIZE_UNITS[match[2]]
    if match[1].startswith("-"):
        raise ValueError(f"{invalid}: must not be negative")
    if size.denominator != 1:
        raise ValueError(f"{invalid}: must be a whole number of bytes")
    if size > BYTES_MAX:
        raise ValueError(f"{invalid}: must be at most {BYTES_MAX} bytes")
    return int(size)


def parse_seconds(text: str) -> float:
    """Parse `20ms` or `1.5s` into seconds. Raises ValueError."""
    match = re.fullmatch(r"([0-9]{1,9}(?:\.[0-9]{1,9})?) ?(ms|s)", text.strip())
    if match is None:
        raise ValueError(f"invalid duration {text!r}: expected a value such as 20ms or 1.5s")
    return float(match[1]) * (0.001 if match[2] == "ms" else 1.0)


def exact_size(size_bytes: int) -> str:
    """Return the shortest text that `parse_size` reads back as `size_bytes`."""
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
