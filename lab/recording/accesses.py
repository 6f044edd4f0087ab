"""Recording of a guest's disk reads and writes, from the log in its shared-memory ring."""

from collections.abc import Callable, Iterable

from agent.guests.disk_queue import DiskOp
from agent.storage.vdisk.io.access_log import Access as Logged
from agent.storage.vdisk.io.ring import Ring
from lab.checker.record import Access, Line
from lab.deploy.worker_probe import WorkerProbe, open_shared


class AccessRecorder:
    """Records the accesses of one worker.

    Call `sample` before the log wraps, and `end` when the worker or the recording ends. `wall_s` is
    as in `WorkerRecorder`.
    """

    def __init__(self, worker: WorkerProbe, write: Callable[[Line], None], wall_s: float) -> None:
        self._worker, self._write, self._wall_s = worker, write, wall_s
        self._ring = open_shared(worker.process, "ring-", Ring)  # None without a disk
        self._read_count = 0

    def sample(self, now_s: float) -> None:
        if self._ring is None or self._ring.log.count == self._read_count:
            return
        missed, accesses = self._ring.log.read_since(self._read_count)
        self._read_count += missed + len(accesses)
        self._write_accesses(accesses, now_s, missed)

    def waiting_since_s(self) -> float | None:
        """Return the wall-clock time of the oldest unanswered request, on any of the disks."""
        began_ns = None if self._ring is None else self._ring.oldest_request_ns()
        return None if began_ns is None else self._to_wall_s(began_ns)

    def end(self, now_s: float) -> None:
        """Record the remaining accesses, including those whose outcome is unknown, and close the
        ring.
        """
        if self._ring is not None:
            self.sample(now_s)
            self._write_accesses(self._ring.unfinished_writes(), now_s)
            self._ring.close()

    def _write_accesses(self, accesses: Iterable[Logged], now_s: float, missed: int = 0) -> None:
        for logged in accesses:
            access = Access(
                at=now_s + self._wall_s,
                vm=self._worker.vm,
                copy=self._worker.copy,
                block=logged.block,
                does="reads" if logged.operation is DiskOp.READ else "writes",
                value=f"{logged.value:016x}",
                began_s=self._to_wall_s(logged.began_ns),
                ended_s=None if logged.ended_ns is None else self._to_wall_s(logged.ended_ns),
                missed=missed,
                repeats=self._ring is not None and self._ring.log.values_repeat,
            )
            self._write(access)
            missed = 0

    def _to_wall_s(self, node_ns: int) -> float:
        return self._worker.to_boottime_s(node_ns / 1e9) + self._wall_s
