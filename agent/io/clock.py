"""The clock that an agent and its workers live by: this machine's CLOCK_BOOTTIME, or one of a lab.

Crystals differ, so leases are made for clocks that run a little fast or slow. On one machine all
run alike; a lab therefore may give a node a page that says how its clock runs:

```text
byte  0   how many lines there are: the last one holds   lab, while the agent runs
      8   since     CLOCK_BOOTTIME from which on it was so, ns
     16   shown     what the node's clock showed then, ns
     24   rate      how fast it ran from then on, as a double
     32   the next line
```

A line never changes once it counts, so nobody reads half of one, and what the clock has shown can
be told for ever. It never jumps. Whoever is forked after `follow` goes by the same page.
"""

import mmap
import struct
from pathlib import Path

from protocol.io import clock as machine_clock

_LINE = struct.Struct("qqd")
_PAGE_BYTES = 4096
_FIRST_LINE = 8
LINES_MAX = (_PAGE_BYTES - _FIRST_LINE) // _LINE.size


class ClockPage:
    """How one node's clock runs; the lab may turn it, the node only reads."""

    def __init__(self, path: Path, *, is_turned: bool = False) -> None:
        access = mmap.ACCESS_WRITE if is_turned else mmap.ACCESS_READ
        with path.open("r+b" if is_turned else "rb") as file:
            self._page = mmap.mmap(file.fileno(), _PAGE_BYTES, access=access)

    @classmethod
    def create(cls, path: Path, rate: float) -> "ClockPage":
        """For a node that has not begun: it shows what this machine's does, and runs at `rate`."""
        path.write_bytes(bytes(_PAGE_BYTES))
        made, now_ns = cls(path, is_turned=True), machine_clock.boottime_ns()
        made._add(now_ns, now_ns, rate)
        return made

    @property
    def rate(self) -> float:
        return self._line(self.lines - 1)[2]

    @property
    def lines(self) -> int:
        return self._page[0]

    def shown_ns(self, now_ns: int) -> int:
        """What it shows when CLOCK_BOOTTIME is `now_ns`."""
        since_ns, shown_ns, rate = self._line(self._page[0] - 1)
        return shown_ns + round((now_ns - since_ns) * rate)

    def true_s(self, shown_s: float) -> float:
        """What CLOCK_BOOTTIME was, or will be, when it shows that; both in seconds."""
        for number in reversed(range(self.lines)):
            since_ns, began_ns, rate = self._line(number)
            if shown_s >= began_ns / 1e9:
                return since_ns / 1e9 + (shown_s - began_ns / 1e9) / rate
        return shown_s

    def turn(self, rate: float) -> None:
        """From now on it runs at another rate. ValueError if it was turned too often."""
        if self.lines == LINES_MAX:
            raise ValueError(f"a clock can be turned {LINES_MAX - 1} times, and this one was")
        now_ns = machine_clock.boottime_ns()
        self._add(now_ns, self.shown_ns(now_ns), rate)

    def close(self) -> None:
        self._page.close()

    def _add(self, since_ns: int, shown_ns: int, rate: float) -> None:
        at = _FIRST_LINE + self.lines * _LINE.size
        _LINE.pack_into(self._page, at, since_ns, shown_ns, rate)
        self._page[0] += 1

    def _line(self, number: int) -> tuple[int, int, float]:
        since_ns, shown_ns, rate = _LINE.unpack_from(self._page, _FIRST_LINE + number * _LINE.size)
        return since_ns, shown_ns, rate


_followed: ClockPage | None = None


def follow(path: Path) -> None:
    """This process, and all that it forks, live by the clock of that page."""
    global _followed
    _followed = ClockPage(path)


def boottime_ns() -> int:
    """Nanoseconds since boot, suspended ones included: the clock of leases."""
    now_ns = machine_clock.boottime_ns()
    return now_ns if _followed is None else _followed.shown_ns(now_ns)


def boottime() -> float:
    """The same in seconds."""
    return boottime_ns() / 1e9
