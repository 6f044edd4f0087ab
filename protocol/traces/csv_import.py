"""Converts a table of timed writes, as other tools and spreadsheets save it, into a trace."""

import csv
import io
import itertools
import re
from array import array
from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal

import numpy as np

from protocol.names import PAGE_BYTES
from protocol.traces.in_use import InUse
from protocol.traces.trace import (
    DURATION_S_MAX,
    INTERVALS_MAX,
    MEMORY_BYTES_MAX,
    MICROSECONDS,
    RANGES_MAX,
    Numbers,
    Trace,
    merge_ranges,
)
from protocol.units import MIB, exact_size, parse_bytes

HEADER_LINES_MAX = 100
_SEPARATORS = ",;\t"
_UNITS_NS = {"ns": 1, "us": 10**3, "µs": 10**3, "ms": 10**6, "s": 10**9, "min": 60 * 10**9}
_TIME_COLUMNS = {f"time{unit}": ns for unit, ns in _UNITS_NS.items()} | {"time": 10**9}
_COLUMNS = {
    **dict.fromkeys(_TIME_COLUMNS, "time"),
    "page": "page",
    "address": "address",
    # These are optional, so to ignore a synonym would shorten writes, or take reads for writes.
    **dict.fromkeys(("pages", "count"), "pages"),
    **dict.fromkeys(("bytes", "size", "length", "sizebytes"), "bytes"),
    **dict.fromkeys(("access", "accesstype", "op", "operation", "type"), "access"),
    **dict.fromkeys(("rw", "write", "iswrite"), "access"),
}
_READS = ("r", "rd", "read", "load")
_WRITES = ("w", "wr", "write", "store", "rw")
_TIME = re.compile(r"\+?(?:[0-9]{1,20}\.?[0-9]{0,20}|\.[0-9]{1,20})(?:e[-+]?[0-9]{1,2})?")
_INTEGER = re.compile(r"\+?([0-9]{1,20})(?:[.,]0{1,2})?|(0x[0-9a-f]{1,16})")


@dataclass(frozen=True, slots=True)
class _Header:
    line: int
    separator: str
    cells: list[str]
    columns: dict[str, int]
    time_unit_ns: int


def import_csv(text: str, interval_us: int, in_use: InUse, memory_bytes: int = 0) -> Trace:
    """Group the writes into intervals, from the earliest on. Raises ValueError.

    Without `memory_bytes`, the memory ends at the first whole MiB after the highest page.
    """
    times_ns, bounds = [], array("q")
    for time_ns, first, end in _read_rows(text, memory_bytes or MEMORY_BYTES_MAX):
        times_ns.append(time_ns)
        bounds.extend((first, end))
        if len(times_ns) > RANGES_MAX:
            raise ValueError(f"more than {RANGES_MAX:,} rows: import a part of the file")
    if not times_ns:
        raise ValueError("there are no rows with writes below the header")
    start_ns, interval_ns = min(times_ns), interval_us * 1000
    count = (max(times_ns) - start_ns) // interval_ns + 1
    if count > INTERVALS_MAX or count * interval_us > DURATION_S_MAX * MICROSECONDS:
        raise ValueError(
            f"the rows span {count * interval_us / MICROSECONDS:,.0f} s, but a trace has at most "
            f"{INTERVALS_MAX:,} intervals and {DURATION_S_MAX:,} s: choose a longer --interval, or "
            "name the unit in the header, such as time_us"
        )
    slots = np.fromiter(((at - start_ns) // interval_ns for at in times_ns), np.int64)
    ranges: Numbers = np.frombuffer(bounds, np.int64).reshape(-1, 2)[np.argsort(slots)]
    writes = [merge_ranges(part) for part in np.split(ranges, np.bincount(slots).cumsum()[:-1])]
    memory_bytes = memory_bytes or -(-int(ranges.max()) * PAGE_BYTES // MIB) * MIB
    everything = np.array([[0, memory_bytes // PAGE_BYTES]])
    used = {InUse.ALL: everything, InUse.WRITTEN: ranges, InUse.NONE: ranges[:0]}[in_use]
    ends_us = range(interval_us, (count + 1) * interval_us, interval_us)
    return Trace(memory_bytes, merge_ranges(used), ends_us, writes)


def _find_header(text: str) -> _Header:
    """Return the first line that names the columns. Titles and comments may precede it."""
    for number, line in enumerate(itertools.islice(io.StringIO(text), HEADER_LINES_MAX), 1):
        for separator in _SEPARATORS:
            cells = next(csv.reader([line[:4096]], delimiter=separator, skipinitialspace=True), [])
            names = [re.sub(r"[\W_]", "", cell.lower()) for cell in cells]
            known = [index for index, name in enumerate(names) if name in _COLUMNS]
            columns = {_COLUMNS[names[index]]: index for index in known}
            if "time" not in columns or not columns.keys() & {"page", "address"}:
                continue
            if len(columns) < len(known) or columns.keys() >= {"pages", "bytes"}:
                listed = ", ".join(cells[index].strip() for index in known)
                raise ValueError(f"line {number}: two of {listed} mean the same: rename one")
            return _Header(number, separator, cells, columns, _TIME_COLUMNS[names[columns["time"]]])
    raise ValueError(
        f"no header in the first {HEADER_LINES_MAX} lines: expected the columns time (or time_ms) "
        "and page or address, separated by commas, semicolons or tabs"
    )


def _read_rows(text: str, memory_bytes: int) -> Iterator[tuple[int, int, int]]:
    """Yield the time in ns, the first page and the end page of each write."""
    header = _find_header(text)
    lines = itertools.islice(io.StringIO(text), header.line, None)
    rows = csv.reader(lines, delimiter=header.separator, skipinitialspace=True, strict=True)
    try:
        for row in rows:
            if row == header.cells or not "".join(row).strip():
                continue
            if row[0].startswith(("#", "```")):
                raise ValueError(f"{row[0][:40]!r} is no value: correct the row, or remove it")
            if "".join(row[len(header.cells) :]).strip():
                raise ValueError(
                    f"{len(row)} values for {len(header.cells)} columns: quote values with "
                    f"{header.separator!r}"
                )
            cells = {role: "".join(row[at : at + 1]).strip() for role, at in header.columns.items()}
            if _is_write(row, cells.get("access")):
                yield _parse_time_ns(cells["time"], header), *_parse_pages(cells, memory_bytes)
    except (ValueError, csv.Error) as invalid:
        raise ValueError(f"line {header.line + rows.line_num}: {invalid}") from None


def _is_write(row: list[str], access: str | None) -> bool:
    if access is None:
        if mark := next((cell for cell in row if cell.strip().lower() in _READS), None):
            raise ValueError(f"{mark!r} may mark a read: name its column access, or remove it")
        return True
    if access.lower() not in (*_READS, *_WRITES):
        raise ValueError(
            f"invalid access {access[:40]!r}: expected read or write, or rename the column"
        )
    return access.lower() in _WRITES


def _parse_time_ns(text: str, header: _Header) -> int:
    if header.separator != ";" and re.fullmatch(r"[1-9][0-9]{0,2},[0-9]{3}", text):
        raise ValueError(f"the comma in the time {text!r} is ambiguous: use a point, or remove it")
    number = text.lower().replace(",", ".")
    if not _TIME.fullmatch(number):
        raise ValueError(
            f"invalid time {text[:40]!r}: expected a number such as 1250.5, without a unit or "
            "thousands separators"
        )
    return round(Decimal(number) * header.time_unit_ns)


def _parse_pages(cells: dict[str, str], memory_bytes: int) -> tuple[int, int]:
    if "page" in cells:
        start = _parse_integer(cells["page"], "page") * PAGE_BYTES
    else:
        start = _parse_integer(cells["address"], "address")
    size = 1
    if count := cells.get("pages"):
        size = _parse_integer(count, "page count") * PAGE_BYTES - start % PAGE_BYTES
    elif length := cells.get("bytes"):
        has_unit = length[-1].isalpha() and not length.lower().startswith("0x")
        size = parse_bytes(length[:40]) if has_unit else _parse_integer(length, "size")
    if size <= 0:
        raise ValueError("a write of length 0: remove the row")
    end = -(-(start + size) // PAGE_BYTES)
    if end * PAGE_BYTES > memory_bytes:
        raise ValueError(
            f"page {end - 1} is beyond a memory of {exact_size(memory_bytes)}: check --memory, and "
            "use physical addresses"
        )
    return start // PAGE_BYTES, end


def _parse_integer(text: str, what: str) -> int:
    if match := _INTEGER.fullmatch(text.lower()):
        return int(match[1]) if match[1] else int(match[2], 16)
    raise ValueError(
        f"invalid {what} {text[:40]!r}: expected an integer such as 4096 or 0x1000, without "
        "thousands separators"
    )
