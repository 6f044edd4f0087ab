"""Recording of a guest's disk reads and writes, from the log in its shared-memory ring."""

from collections.abc import Callable, Iterable

from agent.guests.disk_queue import DiskOp
from agent.storage.vdisk.io.access_log import Access as Logged
from agent.storage.vdisk.io.ring import Ring
from lab.checker.record import Access, Line
from lab.deploy.worker_probe import WorkerProbe, open_shared


class WrittenBlocks:
    """The blocks that guests have written, by VM and disk."""

    def __init__(self) -> None:
        self.numbers: dict[tuple[str, int], set[int]] = {}
        self.block_bytes: dict[tuple[str, int], int] = {}

    def add(self, write: Access, block_bytes: int) -> None:
        disk = (write.vm, write.disk)
        if self.block_bytes.get(disk) != block_bytes:  # another workload has other block numbers
            self.block_bytes[disk] = block_bytes
            self.numbers[disk] = set()
        self.numbers[disk].add(write.block)


class AccessRecorder:
    """Records the accesses of one worker.

    Call `sample` before the log wraps, and `end` when the worker or the recording ends. `offset_s`
    is as in `WorkerRecorder`.
    """

    def __init__(
        self,
        worker: WorkerProbe,
        write: Callable[[Line], None],
        offset_s: float,
        written: WrittenBlocks,
    ) -> None:
        self._written = written
        self._worker, self._write, self._offset_s = worker, write, offset_s
        self._ring = open_shared(worker.process, "ring-", Ring)  # None without a disk
        self._read_count = 0

    def sample(self, now_s: float) -> list[Logged]:
        """Record and return the accesses that have completed since the last sample."""
        if self._ring is None or self._ring.log.count == self._read_count:
            return []
        missed, accesses = self._ring.log.read_since(self._read_count)
        self._read_count += missed + len(accesses)
        self._write_accesses(accesses, now_s, missed)
        return accesses

    def waiting_since_s(self) -> float | None:
        """Return the steady time of the oldest unanswered request, on any of the disks."""
        began_ns = None if self._ring is None else self._ring.oldest_request_ns()
        return None if began_ns is None else self._to_steady_s(began_ns)

    def end(self, now_s: float) -> None:
        """Record the remaining accesses, including those whose outcome is unknown, and close the
        ring.
        """
        if self._ring is not None:
            # In this order, a write that a running guest completes meanwhile is not missed.
            in_flight = self._ring.unfinished_writes()
            completed = {access.began_ns for access in self.sample(now_s)}
            unfinished = [write for write in in_flight if write.began_ns not in completed]
            self._write_accesses(unfinished, now_s)
            self._ring.close()

    def _write_accesses(self, accesses: Iterable[Logged], now_s: float, missed: int = 0) -> None:
        assert self._ring is not None
        log = self._ring.log
        for logged in accesses:
            access = Access(
                at=now_s + self._offset_s,
                vm=self._worker.vm,
                copy=self._worker.copy,
                block=logged.block,
                does="reads" if logged.operation is DiskOp.READ else "writes",
                value=f"{logged.value:016x}",
                began_s=self._to_steady_s(logged.began_ns),
                ended_s=None if logged.ended_ns is None else self._to_steady_s(logged.ended_ns),
                missed=missed,
                repeats=log.values_repeat,
                disk=logged.disk + 1,
            )
            if access.does == "writes":
                self._written.add(access, log.block_bytes)
            self._write(access)
            missed = 0

    def _to_steady_s(self, node_ns: int) -> float:
        return self._worker.to_boottime_s(node_ns / 1e9) + self._offset_s
