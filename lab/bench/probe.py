"""Observe a migration from outside: the agents' memory and CPU use, and the guest's heartbeats.

A thread reads /proc and shared memory, so the agents do no extra work.
"""

import contextlib
import os
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from agent.vm.io.control_block import ControlBlock, WorkerState
from lab.home import LabRecord
from lab.process.procfs import Process
from lab.recording.worker_probe import cpu_s
from protocol.io.clock import boottime

BUSY_EVERY_S, IDLE_EVERY_S = 0.001, 0.005
MEMORY_EVERY, MEMORY_LATER_EVERY = 5, 20
"""Heartbeat samples per memory sample, before and after the target's memory is populated.

A memory sample takes 0.5 ms of CPU, which can delay a paused guest.
"""

POPULATED_SHARE = 0.999


@dataclass(slots=True)
class Seen:
    """Samples of one agent.

    `over_bytes` is its peak memory excluding VM memory, with mapped files such as shared libraries.
    `anonymous_bytes` excludes those files.
    """

    node: str
    process: Process
    shared_from_bytes: int = 0
    over_bytes: int = 0
    anonymous_bytes: int = 0
    control: ControlBlock | None = None
    written: int = 0
    wrote_at: float = 0.0
    """The time of the guest's last observed write."""

    first_wrote_at: float | None = None


@dataclass
class Probe:
    """A context manager that samples the source and target of one migration."""

    lab: LabRecord
    memory_bytes: int
    source: str
    target: str
    busy: bool
    began_s: float = field(default_factory=boottime)
    populated_s: float | None = None
    """When the target's memory was populated, which ends target preparation (S3)."""

    used: list[tuple[float, float]] = field(default_factory=list)
    """Samples of (time, CPU seconds of both agents) since the target's memory was populated."""

    def __enter__(self) -> Self:
        self._seen = {name: Seen(name, self.lab.node(name).process) for name in self._nodes}
        for seen in self._seen.values():
            seen.shared_from_bytes = resident(seen.process).get("RssShmem", 0)
        self.used = [(self.began_s, self._cpu_s())]
        here = self._seen[self.source]
        here.control = control_of(here.process) if self.busy else None
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="probe", daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *exc: object) -> None:
        self._stop.set()
        self._thread.join()
        for seen in self._seen.values():
            if seen.control is not None:
                seen.control.close()

    def cpu_used_s(self, until_s: float) -> float:
        """Return both agents' CPU time from when the target's memory was populated to `until_s`."""
        return spent_s(self.used, until_s)

    @property
    def prepare_s(self) -> float:
        return 0.0 if self.populated_s is None else self.populated_s - self.began_s

    @property
    def gap_s(self) -> float | None:
        """The time from the guest's last observed write on the source to its first on the
        target.
        """
        here, there = self._seen[self.source], self._seen[self.target]
        if not self.busy or there.first_wrote_at is None or not here.wrote_at:
            return None
        return max(0.0, there.first_wrote_at - here.wrote_at)

    @property
    def over_bytes(self) -> Mapping[str, int]:
        here, there = self._seen[self.source], self._seen[self.target]
        return {
            "source": here.over_bytes,
            "target": there.over_bytes,
            "source, anonymous": here.anonymous_bytes,
            "target, anonymous": there.anonymous_bytes,
        }

    @property
    def _nodes(self) -> tuple[str, str]:
        return self.source, self.target

    def _cpu_s(self) -> float:
        return sum(cpu_s(seen.process) for seen in self._seen.values())

    def _watch(self) -> None:
        turn, every_s = 0, BUSY_EVERY_S if self.busy else IDLE_EVERY_S
        while not self._stop.is_set():
            memory_every = MEMORY_EVERY if self.populated_s is None else MEMORY_LATER_EVERY
            if not self.busy or turn % memory_every == 0:
                self._look_at_memory()
            if self.busy:
                self._look_at_guest(turn)
            turn += 1
            time.sleep(every_s)

    def _look_at_memory(self) -> None:
        for seen in self._seen.values():
            rss = resident(seen.process)
            if not rss:
                continue
            shared = max(0, rss["RssShmem"] - seen.shared_from_bytes)
            own = seen.node == self.target
            over = rss["RssAnon"] + rss["RssFile"] + (max(0, shared - self.memory_bytes) * own)
            seen.over_bytes = max(seen.over_bytes, over)
            seen.anonymous_bytes = max(seen.anonymous_bytes, rss["RssAnon"])
            if own and self.populated_s is None and shared >= self.memory_bytes * POPULATED_SHARE:
                self.populated_s = boottime()
                self.used.clear()
        self.used.append((boottime(), self._cpu_s()))

    def _look_at_guest(self, turn: int) -> None:
        here, there = self._seen[self.source], self._seen[self.target]
        if there.control is None and turn % MEMORY_EVERY == 0:
            there.control = control_of(there.process)
        for seen in (here, there):
            if seen.control is None or (written := seen.control.bytes_written) == seen.written:
                continue
            seen.written, seen.wrote_at = written, written_at(seen.control)
            seen.first_wrote_at = seen.first_wrote_at or seen.wrote_at


def spent_s(used: Sequence[tuple[float, float]], until_s: float) -> float:
    """Return the CPU time between the first sample and the last one not after `until_s`."""
    figures = [figure for at, figure in used if at <= until_s]
    return figures[-1] - figures[0] if figures else 0.0


def resident(process: Process) -> dict[str, int]:
    """Return the resident bytes of a process by kind; empty if it is gone."""
    with contextlib.suppress(OSError):
        text = Path(f"/proc/{process.pid}/status").read_text(encoding="ascii", errors="replace")
        rows = (line.split() for line in text.splitlines() if line.startswith("Rss"))
        return {row[0].rstrip(":"): int(row[1]) * 1024 for row in rows}
    return {}


def written_at(control: ControlBlock) -> float:
    """Return when the guest's latest step began, or when it stopped if it is not running.

    The time comes from the worker's clock, so sampling delay does not affect it.
    """
    stopped = control.reply.state is not WorkerState.RUNNING
    return (control.changed_ns if stopped else control.beat_ns) / 1e9


def control_of(process: Process) -> ControlBlock | None:
    """Open the control block of the agent's only VM. Return None if it has no worker yet."""
    with contextlib.suppress(OSError):
        for entry in Path(f"/proc/{process.pid}/fd").iterdir():
            with contextlib.suppress(OSError, ValueError):  # closed, or not yet sized
                if str(entry.readlink()).startswith("/memfd:control-"):
                    return ControlBlock(os.open(entry, os.O_RDWR | os.O_CLOEXEC))
    return None
