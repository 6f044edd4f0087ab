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
_SEPARATORS = ",;\t| "
_NAMES = {
    "time": ("time", "t", "timestamp", "seconds"),
    "page": ("page", "pfn", "gfn", "pagenumber"),
    "address": ("address", "addr", "gpa", "offset"),
    "pages": ("pages", "count"),
    "bytes": ("bytes", "size", "length", "sizebytes"),
    "access": ("access", "accesstype", "op", "operation", "type", "rw", "write", "iswrite"),
}
_READS = ("r", "rd", "read", "load")
_WRITES = ("w", "wr", "write", "store", "rw")
_IS_WRITE = {"1": True, "true": True, "0": False, "false": False}
_UNITS_NS = {"ns": 1, "us": 10**3, "µs": 10**3, "μs": 10**3, "ms": 10**6, "min": 60 * 10**9}
_UNITS_NS |= dict.fromkeys(("", "s", "sec", "seconds"), 10**9)
_COLUMNS = {name: (role, "") for role, names in _NAMES.items() for name in names} | {
    name + unit: ("time", unit) for name in _NAMES["time"][:3] for unit in _UNITS_NS
}
_TIME = re.compile(r"\+?((?:[0-9]{1,20}\.?[0-9]{0,20}|\.[0-9]{1,20})(?:e[-+]?[0-9]{1,2})?)\s*(\w*)")
_INTEGER = re.compile(r"\+?([0-9]{1,20})(?:[.,]0{1,2})?|(0x[0-9a-f]{1,16})")
_GROUPED = re.compile(r"[1-9][0-9]{0,2}(?:[,.'’\s][0-9]{3})+")
_GROUPED_TIME = re.compile(r"([1-9][0-9]{0,2}([,.'’\s])[0-9]{3}(?:\2[0-9]{3})*)(?!\2)([.,][0-9].*)")
_COMMENT = re.compile(r"\s*(?:```|#(?![^\sa-z]+[!?]|N/?[AVD]\b|#+[,;\t|]))")
"""The start of a comment. Excludes a spreadsheet's error values, such as #DIV/0!, #N/A or ####."""


@dataclass(frozen=True, slots=True)
class _Header:
    line: int
    separator: str
    cells: list[str]
    columns: dict[str, int]
    time_unit: str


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
            recognized = [
                (at, *_COLUMNS[name]) for at, name in enumerate(names) if name in _COLUMNS
            ]
            columns = {role: at for at, role, _ in recognized}
            is_prose = separator == " " and len(recognized) < len(list(filter(None, names)))
            if is_prose or "time" not in columns or not columns.keys() & {"page", "address"}:
                continue
            if len(columns) < len(recognized) or columns.keys() >= {"pages", "bytes"}:
                listed = ", ".join(cells[at].strip() for at, _, _ in recognized)
                raise ValueError(f"line {number}: two of {listed} mean the same: rename one")
            unit = next(unit for _, role, unit in recognized if role == "time")
            return _Header(number, separator, cells, columns, unit)
    raise ValueError(
        f"no header in the first {HEADER_LINES_MAX} lines: expected columns such as time_s,page or "
        "time_ms,address"
    )


def _read_rows(text: str, memory_bytes: int) -> Iterator[tuple[int, int, int]]:
    """Yield the time in ns, the first page and the end page of each write."""
    header = _find_header(text)
    lines = itertools.islice(io.StringIO(text), header.line, None)
    lines_read = ("" if _COMMENT.match(line) else line for line in lines)
    rows = csv.reader(lines_read, delimiter=header.separator, skipinitialspace=True, strict=True)
    try:
        for row in rows:
            if row == header.cells or not "".join(row).strip():
                continue
            if "".join(row[len(header.cells) :]).strip():
                raise ValueError(
                    f"{len(row)} values for {len(header.cells)} columns: quote values with "
                    f"{header.separator!r}"
                )
            cells = {role: "".join(row[at : at + 1]).strip() for role, at in header.columns.items()}
            if _is_write(row, cells.get("access"), header):
                yield _parse_time_ns(cells["time"], header), *_parse_pages(cells, memory_bytes)
    except (ValueError, csv.Error) as invalid:
        raise ValueError(f"line {header.line + rows.line_num}: {invalid}") from None


def _is_write(row: list[str], access: str | None, header: _Header) -> bool:
    if access is None:
        if mark := next((cell for cell in row if cell.strip().lower() in _READS), None):
            raise ValueError(f"{mark!r} may mark a read: name its column access, or remove it")
        return True
    column = header.cells[header.columns["access"]].strip()
    if "write" in column.lower() and access.lower() in _IS_WRITE:
        return _IS_WRITE[access.lower()]
    if access.lower() not in (*_READS, *_WRITES):
        raise ValueError(
            f"invalid {column} {access[:40]!r}: expected read or write, or another column name"
        )
    return access.lower() in _WRITES


def _parse_time_ns(text: str, header: _Header) -> int:
    if header.separator != ";" and re.fullmatch(r"[1-9][0-9]{0,2},[0-9]{3}\s*[^\W\d]*", text):
        raise ValueError(f"the comma in the time {text!r} is ambiguous: use a point, or remove it")
    if grouped := _GROUPED_TIME.fullmatch(text):
        text = grouped[1].replace(grouped[2], "") + grouped[3]
    match = _TIME.fullmatch(text.lower().replace(",", "."))
    if match is None or match[2] not in _UNITS_NS:
        raise ValueError(f"invalid time {text[:40]!r}: expected a value such as 1.5 or 20ms")
    return round(Decimal(match[1]) * _UNITS_NS[match[2] or header.time_unit])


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
    if _GROUPED.fullmatch(text) and not re.fullmatch(r"[0-9]+\.[0-9]+", text):
        return int(re.sub("[^0-9]", "", text))
    raise ValueError(f"invalid {what} {text[:40]!r}: expected an integer such as 4096 or 0x1000")
