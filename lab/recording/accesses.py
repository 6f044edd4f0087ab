"""Recording of a guest's disk reads and writes, from the log in its shared-memory ring."""

import contextlib
import os
from collections.abc import Callable, Iterable
from pathlib import Path

from agent.guests.disk_queue import Deed
from agent.storage.vdisk.io.access_log import Access as Logged
from agent.storage.vdisk.io.ring import Ring
from lab.checker.record import Access, Line
from lab.recording.worker_probe import WorkerProbe

RING = "/memfd:ring-"


class Accesses:
    """Records the accesses of one worker.

    Call `sample` before the log wraps, and `end` when the worker or the recording ends. `wall_s` is
    as in `WorkerRecorder`.
    """

    def __init__(self, worker: WorkerProbe, write: Callable[[Line], None], wall_s: float) -> None:
        self._worker, self._write, self._wall_s = worker, write, wall_s
        self._ring = _ring_of(worker.process.pid)
        self._seen = 0

    def look(self, now_s: float) -> None:
        if self._ring is None or self._ring.log.count == self._seen:
            return
        missed, found = self._ring.log.since(self._seen)
        self._seen += missed + len(found)
        self._tell(found, now_s, missed)

    def end(self, now_s: float) -> None:
        """Record the remaining accesses, including those whose outcome is unknown, and close the
        ring.
        """
        if self._ring is not None:
            self.look(now_s)
            self._tell(self._ring.left(), now_s)
            self._ring.close()

    def _tell(self, found: Iterable[Logged], now_s: float, missed: int = 0) -> None:
        for one in found:
            access = Access(
                at=now_s + self._wall_s,
                vm=self._worker.vm,
                copy=self._worker.copy,
                block=one.block,
                does="reads" if one.deed is Deed.READ else "writes",
                value=f"{one.value:016x}",
                began_s=self._when_s(one.began_ns),
                ended_s=None if one.ended_ns is None else self._when_s(one.ended_ns),
                missed=missed,
            )
            self._write(access)
            missed = 0

    def _when_s(self, shown_ns: int) -> float:
        return self._worker.true_s(shown_ns / 1e9) + self._wall_s


def _ring_of(pid: int) -> Ring | None:
    """Open a worker's ring. Return None if its guest has no disk or the worker has exited."""
    with contextlib.suppress(OSError):
        for entry in Path(f"/proc/{pid}/fd").iterdir():
            if str(entry.readlink()).startswith(RING):
                return Ring(os.open(entry, os.O_RDWR | os.O_CLOEXEC))
    return None
