"""Observe a migration from outside: the agents' memory and CPU use, and the guest's heartbeats.

A thread reads /proc and shared memory, so the agents do no extra work.
"""

import contextlib
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from agent.vm.io.control_block import ControlBlock, WorkerState
from lab.deploy.worker_probe import cpu_s, open_control_block
from lab.process.home import LabRecord
from lab.process.procfs import Process
from protocol.io.clock import boottime
from protocol.names import Step

BUSY_INTERVAL_S, IDLE_INTERVAL_S = 0.001, 0.005
MEMORY_EVERY, MEMORY_LATER_EVERY = 5, 20
"""Heartbeat samples per memory sample, before and after the target's memory is populated.

A memory sample takes 0.5 ms of CPU, which can delay a paused guest.
"""

POPULATED_SHARE = 0.999
RATE_PERIOD_MIN_S = 0.2


@dataclass(slots=True)
class AgentSamples:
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
    first_written: int = 0
    seen_at: float = 0.0
    """When the probe saw the guest's last write."""

    first_seen_at: float = 0.0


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
    """Samples of (time, CPU seconds of both agents)."""

    def __enter__(self) -> Self:
        self._samples = {
            name: AgentSamples(name, self.lab.node(name).process) for name in self._nodes
        }
        for samples in self._samples.values():
            samples.shared_from_bytes = resident(samples.process).get("RssShmem", 0)
        self.used = [(self.began_s, self._cpu_s())]
        source = self._samples[self.source]
        source.control = open_control_block(source.process) if self.busy else None
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="probe", daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *exc: object) -> None:
        self._stop.set()
        self._thread.join()
        for samples in self._samples.values():
            if samples.control is not None:
                samples.control.close()

    def cpu_used_s(self, from_s: float, until_s: float) -> float:
        """Return both agents' CPU time between two times, which count from the request."""
        later = [(at, used) for at, used in self.used if at >= self.began_s + from_s]
        return spent_s(later, self.began_s + until_s)

    def prepare_s(self, steps: Mapping[str, float]) -> float | None:
        """Return how long the target took to prepare, given the `steps` of the migration's record.

        A target allocates only the pages in use, so its memory may fill up late or never. It is
        ready by the start of the first round in any case.
        """
        first_round_s = steps.get(Step.FIRST_ROUND.value)
        filled_s = None if self.populated_s is None else self.populated_s - self.began_s
        return min((at for at in (first_round_s, filled_s) if at is not None), default=None)

    @property
    def gap_s(self) -> float | None:
        """The time from the guest's last observed write on the source to its first on the
        target.
        """
        source, target = self._samples[self.source], self._samples[self.target]
        if not self.busy or target.first_wrote_at is None or not source.wrote_at:
            return None
        return max(0.0, target.first_wrote_at - source.wrote_at)

    @property
    def observed_gap_s(self) -> float | None:
        """Like `gap_s`, but between the moments at which the probe saw those writes."""
        if self.gap_s is None:
            return None
        return self._samples[self.target].first_seen_at - self._samples[self.source].seen_at

    @property
    def guest_bytes_per_s(self) -> float | None:
        """How fast the guest wrote on the source, if it was seen for long enough."""
        source = self._samples[self.source]
        seconds = source.wrote_at - (source.first_wrote_at or 0.0)
        if seconds < RATE_PERIOD_MIN_S:
            return None
        return (source.written - source.first_written) / seconds

    @property
    def over_bytes(self) -> Mapping[str, int]:
        source, target = self._samples[self.source], self._samples[self.target]
        return {
            "source": source.over_bytes,
            "target": target.over_bytes,
            "source, anonymous": source.anonymous_bytes,
            "target, anonymous": target.anonymous_bytes,
        }

    @property
    def _nodes(self) -> tuple[str, str]:
        return self.source, self.target

    def _cpu_s(self) -> float:
        return sum(cpu_s(samples.process) for samples in self._samples.values())

    def _watch(self) -> None:
        iteration, every_s = 0, BUSY_INTERVAL_S if self.busy else IDLE_INTERVAL_S
        while not self._stop.is_set():
            memory_every = MEMORY_EVERY if self.populated_s is None else MEMORY_LATER_EVERY
            if not self.busy or iteration % memory_every == 0:
                self._sample_memory()
            if self.busy:
                self._sample_guest(iteration)
            iteration += 1
            time.sleep(every_s)

    def _sample_memory(self) -> None:
        for samples in self._samples.values():
            rss = resident(samples.process)
            if not rss:
                continue
            shared = max(0, rss["RssShmem"] - samples.shared_from_bytes)
            is_target = samples.node == self.target
            over = (
                rss["RssAnon"] + rss["RssFile"] + (max(0, shared - self.memory_bytes) * is_target)
            )
            samples.over_bytes = max(samples.over_bytes, over)
            samples.anonymous_bytes = max(samples.anonymous_bytes, rss["RssAnon"])
            if (
                is_target
                and self.populated_s is None
                and shared >= self.memory_bytes * POPULATED_SHARE
            ):
                self.populated_s = boottime()
        self.used.append((boottime(), self._cpu_s()))

    def _sample_guest(self, iteration: int) -> None:
        source, target = self._samples[self.source], self._samples[self.target]
        if target.control is None and iteration % MEMORY_EVERY == 0:
            target.control = open_control_block(target.process)
        for samples in (source, target):
            if (
                samples.control is None
                or (written := samples.control.bytes_written) == samples.written
            ):
                continue
            samples.written, samples.wrote_at = written, written_at(samples.control)
            samples.first_wrote_at = samples.first_wrote_at or samples.wrote_at
            samples.first_written = samples.first_written or written
            samples.seen_at = boottime()
            samples.first_seen_at = samples.first_seen_at or samples.seen_at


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
