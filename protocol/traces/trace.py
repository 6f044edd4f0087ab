"""A trace, and its JSON form. See docs/reference/traces.md."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
import numpy.typing as npt

from protocol.errors import Refused
from protocol.formats import TRACE_FORMAT, check_format
from protocol.names import PAGE_BYTES
from protocol.units import exact_size, parse_seconds, parse_size

Numbers = npt.NDArray[np.int64]
Ranges = npt.NDArray[np.int64]
"""A set of pages as rows of (first, end): ascending, disjoint, and without the page `end`."""

KIND = "hvlab-trace"
MICROSECONDS = 10**6
MEMORY_BYTES_MAX = 1 << 40
DURATION_S_MAX = 86_400
INTERVALS_MAX = 100_000
RANGES_MAX = 4_000_000

_SHARES = ("compressed_share", "written_compressed_share")
_REQUIRED = ("kind", "format", "memory_bytes", "intervals")
_KEYS = (*_REQUIRED, "about", "in_use", *_SHARES)
_PAGE_SET = re.compile(r"(?:[0-9]{1,12}+(?:-[0-9]{1,12}+)?+(?: ++|$))*+")


@dataclass(frozen=True, slots=True, eq=False)
class Trace:
    """Interval `i` ends at `ends_us[i]`, and in it the guest wrote the pages `writes[i]`.

    `in_use` has the pages that are not zero at the start. The shares are compressed sizes as a
    fraction: of the pages that the trace never writes, and of those that it does.
    """

    memory_bytes: int
    in_use: Ranges
    ends_us: Sequence[int]
    writes: Sequence[Ranges]
    compressed_share: float = 1.0
    written_compressed_share: float = 1.0
    about: str = ""

    @property
    def written(self) -> Ranges:
        """The pages that any interval writes."""
        return merge_ranges(np.concatenate(self.writes))

    @property
    def needed_bytes(self) -> int:
        """The smallest memory that holds all its pages."""
        ends = [int(ranges[-1, 1]) for ranges in (self.in_use, *self.writes) if len(ranges)]
        return max(ends, default=1) * PAGE_BYTES


def count_pages(ranges: Ranges) -> int:
    return int(np.diff(ranges).sum())


def merge_ranges(ranges: Numbers) -> Ranges:
    """Return the union of (first, end) rows, which may overlap and be in any order."""
    if not len(ranges):
        return ranges
    ranges = ranges[np.argsort(ranges[:, 0])]
    firsts, ends = ranges[:, 0], np.maximum.accumulate(ranges[:, 1])
    is_gap = firsts[1:] > ends[:-1]
    return np.column_stack((firsts[np.append(True, is_gap)], ends[np.append(is_gap, True)]))


def summarize(trace: Trace) -> dict[str, Any]:
    duration_s = trace.ends_us[-1] / MICROSECONDS
    return {
        "about": trace.about,
        "memory_bytes": trace.memory_bytes,
        "duration_s": duration_s,
        "intervals": len(trace.writes),
        "in_use_bytes": count_pages(trace.in_use) * PAGE_BYTES,
        "written_bytes": count_pages(trace.written) * PAGE_BYTES,
        "write_bytes_per_s": sum(map(count_pages, trace.writes)) * PAGE_BYTES / duration_s,
        **{key: getattr(trace, key) for key in _SHARES},
    }


def trace_data(trace: Trace) -> dict[str, Any]:
    """Return the JSON document that `read_trace` reads back."""
    return {
        "kind": KIND,
        "format": TRACE_FORMAT,
        "about": trace.about,
        "memory_bytes": trace.memory_bytes,
        **{key: round(getattr(trace, key), 4) for key in _SHARES},
        "in_use": format_pages(trace.in_use),
        "intervals": [
            [end_us / MICROSECONDS, format_pages(ranges)]
            for end_us, ranges in zip(trace.ends_us, trace.writes, strict=True)
        ],
    }


def format_pages(ranges: Ranges) -> str:
    return " ".join(f"{a}-{end - 1}" if end > a + 1 else str(a) for a, end in ranges.tolist())


def read_trace(data: Any) -> Trace:
    """Validate a JSON document. Raises ValueError, which names the key."""
    if not isinstance(data, dict) or data.get("kind") != KIND:
        raise ValueError(f'expected a JSON object with "kind": "{KIND}"')
    try:
        check_format(data, "it", TRACE_FORMAT)
    except Refused as refused:
        raise ValueError(refused.message.rstrip(".")) from None
    data = {key: value for key, value in data.items() if value is not None}
    for key in (*data, *_REQUIRED):
        if key not in _KEYS:
            raise ValueError(f"unknown key {key[:40]!r}: expected one of {', '.join(_KEYS)}")
        if key not in data:
            raise ValueError(f"the key {key!r} is missing")
    if not isinstance(about := data.get("about", ""), str):
        raise ValueError("about: expected text")
    memory_bytes = parse_memory(str(data["memory_bytes"])[:40])
    pages = memory_bytes // PAGE_BYTES
    in_use = _read_pages(data.get("in_use", ""), pages, "in_use")
    others, written = (_read_share(data.get(key, 1), key) for key in _SHARES)
    ends_us, writes = _read_intervals(data["intervals"], pages)
    return Trace(memory_bytes, in_use, ends_us, writes, others, written, about)


def parse_memory(text: str) -> int:
    size = parse_size(text, PAGE_BYTES)
    if size % PAGE_BYTES or not 0 < size <= MEMORY_BYTES_MAX:
        raise ValueError(
            f"invalid memory size {text!r}: expected a multiple of {PAGE_BYTES} bytes, at most "
            f"{exact_size(MEMORY_BYTES_MAX)}"
        )
    return size


def _read_share(value: Any, key: str) -> float:
    if type(value) not in (int, float) or not 0 <= value <= 1:
        raise ValueError(f"{key}: expected a number from 0 to 1")
    return float(value)


def _read_intervals(rows: Any, pages: int) -> tuple[list[int], list[Ranges]]:
    if not isinstance(rows, list) or not 0 < len(rows) <= INTERVALS_MAX:
        raise ValueError(f"intervals: expected a list of 1 to {INTERVALS_MAX:,} intervals")
    ends_us, writes, ranges = [0], [], 0
    for number, row in enumerate(rows, 1):
        place = f"interval {number}"
        if not isinstance(row, list) or len(row) != 2:
            raise ValueError(f'{place}: expected its end and its pages, such as [0.05, "7 10-19"]')
        ends_us.append(_read_end_us(row[0], ends_us[-1], place))
        writes.append(_read_pages(row[1], pages, place))
        if (ranges := ranges + len(writes[-1])) > RANGES_MAX:
            raise ValueError(f"more than {RANGES_MAX:,} page ranges: shorten the trace")
    return ends_us[1:], writes


def _read_end_us(value: Any, previous_us: int, place: str) -> int:
    try:
        end_s = value if type(value) in (int, float) else parse_seconds(str(value)[:40])
    except ValueError as invalid:
        raise ValueError(f"{place}: {invalid}") from None
    if not 0 < end_s <= DURATION_S_MAX or round(end_s * MICROSECONDS) <= previous_us:
        raise ValueError(
            f"{place}: it must end after {previous_us / MICROSECONDS:g} s, and by "
            f"{DURATION_S_MAX:,} s"
        )
    return round(end_s * MICROSECONDS)


def _read_pages(value: Any, pages: int, place: str) -> Ranges:
    text = re.sub(r"[,;\s]", " ", value).strip() if isinstance(value, str) else None
    if text is None or not _PAGE_SET.fullmatch(text):
        raise ValueError(f'{place}: expected page numbers and ranges as text, such as "7 10-19"')
    if len(text) > RANGES_MAX and text.count(" ") > RANGES_MAX:
        raise ValueError(f"{place}: more than {RANGES_MAX:,} page ranges")
    # A dash becomes -1, so that one call parses all numbers.
    numbers = np.fromstring(text.replace("-", " -1 "), np.int64, sep=" ")
    is_dash = numbers < 0
    firsts = numbers[~is_dash & ~np.roll(is_dash, 1)]
    lasts = numbers[~is_dash & ~np.roll(is_dash, -1)]
    if len(wrong := np.flatnonzero(lasts < firsts)):
        raise ValueError(f"{place}: the range {firsts[wrong[0]]}-{lasts[wrong[0]]} is reversed")
    if len(lasts) and lasts.max() >= pages:
        raise ValueError(f"{place}: page {lasts.max()} is beyond memory_bytes, which has {pages}")
    return merge_ranges(np.column_stack((firsts, lasts + 1)))
