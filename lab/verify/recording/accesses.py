"""Recording of a guest's disk reads and writes, from the log in its shared-memory ring."""

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from agent.guests.disk_queue import DiskOp
from agent.storage.vdisk.io.access_log import Access as Logged
from agent.storage.vdisk.io.ring import Ring
from lab.deploy.worker_probe import WorkerProbe, open_shared
from lab.verify.checker.identity import Vm, Vms
from lab.verify.checker.record import Access, Event, Line

Disk = tuple[str, int]
"""A VM's name, and the position of one of its disks."""


@dataclass(slots=True)
class Blocks:
    block_bytes: int
    numbers: set[int] = field(default_factory=set)


class WrittenBlocks:
    """The blocks that guests have written."""

    def __init__(self) -> None:
        self._by_copy: dict[tuple[str, int], tuple[Access, Blocks]] = {}
        """For each copy and position: the first write, and the blocks of all."""

    def add(self, write: Access, block_bytes: int) -> None:
        if (write.copy, write.disk) not in self._by_copy:
            self._by_copy[write.copy, write.disk] = write, Blocks(block_bytes)
        self._by_copy[write.copy, write.disk][1].numbers.add(write.block)

    def by_disk(self, events: Sequence[Event]) -> dict[Disk, Blocks]:
        """Return the blocks to read back of each disk, by the name that its VM has now."""
        vms = Vms(events)
        heirs: defaultdict[Vm, list[Vm]] = defaultdict(list)
        exporters: dict[str, Vm] = {}
        with_detached_disks = set[Vm]()
        last_attached: defaultdict[Vm, int] = defaultdict(int)
        for event in events:
            vm = vms.named(event.vm or "", event.at)
            if event.exported_to:
                exporters[event.export_id or event.exported_to] = vm
            elif exporter := exporters.get(event.export_id or event.imported_from or ""):
                for source in [exporter, *(each for each in heirs if exporter in heirs[each])]:
                    heirs[source].append(vm)
            elif event.detached_disk:
                with_detached_disks.add(vm)
            elif event.attached_disk:
                last_attached[vm] = max(last_attached[vm], event.attached_disk)
        disks: dict[Disk, Blocks] = {}
        for write, blocks in self._by_copy.values():
            writer = vms.named(write.vm, write.at)
            for vm in (writer, *heirs[writer]):
                if vm.succeeded_s < math.inf:
                    continue
                first = 1 if {vm, writer} & with_detached_disks else write.disk  # disks move up
                last = max(write.disk, last_attached[vm])  # a disk may be attached again
                for disk in ((vm.name, position) for position in range(first, last + 1)):
                    # Another workload has other block numbers.
                    if disk not in disks or disks[disk].block_bytes != blocks.block_bytes:
                        disks[disk] = Blocks(blocks.block_bytes)
                    disks[disk].numbers |= blocks.numbers
        return disks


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
