"""The clock of an agent and its workers: CLOCK_BOOTTIME, optionally with simulated drift.

Leases are designed to tolerate clocks that run slightly fast or slow. All nodes on one machine
share a clock, so a lab can give each node a shared page that describes its drift:

```text
byte  0   number of entries; the last one applies (the lab appends while the agent runs)
      8   since   CLOCK_BOOTTIME at which the entry took effect, ns
     16   shown   the node's clock at that moment, ns
     24   rate    the clock's rate from then on, as a double
     32   the next entry
```

An entry is immutable once it is counted, so readers never see a partial one, and past readings can
always be converted. The clock never jumps. Processes forked after `use_clock_page` use the same
page.
"""

import mmap
import struct
from pathlib import Path

from protocol.io import clock as machine_clock

_ENTRY = struct.Struct("qqd")
_PAGE_BYTES = 4096
_FIRST_ENTRY_OFFSET = 8
ENTRIES_MAX = (_PAGE_BYTES - _FIRST_ENTRY_OFFSET) // _ENTRY.size


class ClockPage:
    """The shared page that describes one node's clock.

    The lab writes it; the node only reads it.
    """

    def __init__(self, path: Path, *, is_turned: bool = False) -> None:
        access = mmap.ACCESS_WRITE if is_turned else mmap.ACCESS_READ
        with path.open("r+b" if is_turned else "rb") as file:
            self._page = mmap.mmap(file.fileno(), _PAGE_BYTES, access=access)

    @classmethod
    def create(cls, path: Path, rate: float) -> "ClockPage":
        """Create the page for a node that has not started yet, with its clock set to the
        machine's.
        """
        path.write_bytes(bytes(_PAGE_BYTES))
        page, now_ns = cls(path, is_turned=True), machine_clock.boottime_ns()
        page._append(now_ns, now_ns, rate)
        return page

    @property
    def rate(self) -> float:
        return self._entry(self.entry_count - 1)[2]

    @property
    def entry_count(self) -> int:
        return self._page[0]

    def node_time_ns(self, now_ns: int) -> int:
        """Return the node's clock reading when CLOCK_BOOTTIME is `now_ns`."""
        since_ns, clock_ns, rate = self._entry(self._page[0] - 1)
        return clock_ns + round((now_ns - since_ns) * rate)

    def machine_time_s(self, clock_s: float) -> float:
        """Convert a past or future reading of the node's clock to CLOCK_BOOTTIME, in seconds."""
        for number in reversed(range(self.entry_count)):
            since_ns, began_ns, rate = self._entry(number)
            if clock_s >= began_ns / 1e9:
                return since_ns / 1e9 + (clock_s - began_ns / 1e9) / rate
        return clock_s

    def set_rate(self, rate: float) -> None:
        """Change the clock's rate from now on. Raises `ValueError` if the page is full."""
        if self.entry_count == ENTRIES_MAX:
            raise ValueError(f"a clock's rate can be changed at most {ENTRIES_MAX - 1} times")
        now_ns = machine_clock.boottime_ns()
        self._append(now_ns, self.node_time_ns(now_ns), rate)

    def close(self) -> None:
        self._page.close()

    def _append(self, since_ns: int, clock_ns: int, rate: float) -> None:
        at = _FIRST_ENTRY_OFFSET + self.entry_count * _ENTRY.size
        _ENTRY.pack_into(self._page, at, since_ns, clock_ns, rate)
        self._page[0] += 1

    def _entry(self, number: int) -> tuple[int, int, float]:
        since_ns, clock_ns, rate = _ENTRY.unpack_from(
            self._page, _FIRST_ENTRY_OFFSET + number * _ENTRY.size
        )
        return since_ns, clock_ns, rate


_followed: ClockPage | None = None


def use_clock_page(path: Path) -> None:
    """Make this process, and those it forks later, use the clock page at `path`."""
    global _followed
    _followed = ClockPage(path)


def boottime_ns() -> int:
    """Return nanoseconds since boot, including time in suspend. Leases use this clock."""
    now_ns = machine_clock.boottime_ns()
    return now_ns if _followed is None else _followed.node_time_ns(now_ns)


def boottime() -> float:
    """Return `boottime_ns()` in seconds."""
    return boottime_ns() / 1e9
