"""A small model of the ledger workload, which keeps its entry count in memory and on disk in
lockstep.

An entry takes two sequential writes: the entry itself, then the header with the new count. Both are
on stable storage before the guest counts the entry. The guest periodically reads the header back,
and after a cold boot takes its count from the disk.
"""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from agent import actions, events
from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.storage.disk_history import DiskOperation
from lab.verify.simulation.storage.san import BLOCK_BYTES, ZEROS
from lab.verify.simulation.storage.volume_clients import GuestIo, SimVolumeClient
from protocol.names import Epoch, Hold, VmSpec

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent

CHUNK_BLOCKS = 32
HEAD_BLOCK, FIRST_BLOCK = 0, 1
READ_BACK_EVERY = 5
"""The header is read back after this many entries."""

ALLOCATION_BLOCKS = 3
"""The file grows by this much. The writes in between reach the disk without asking its owner."""


def entry_block(vm: str, number: int) -> bytes:
    return f"{vm}/{number}".encode().ljust(BLOCK_BYTES, b"\0")


def head_block(entries: int) -> bytes:
    return str(entries).encode().ljust(BLOCK_BYTES, b"\0")


def head_entries(block: bytes) -> int:
    return int(block.rstrip(b"\0") or b"0")


class Ledger:
    """The disk workload of one copy of a VM."""

    def __init__(self, agent: "SimAgent", worker: SimWorker, spec: VmSpec) -> None:
        self.agent, self.worker = agent, worker
        self.world = agent.cluster.world
        self.checks = agent.cluster.storage_checks
        self.history = agent.cluster.disk_history
        self.copy = self.history.new_copy()
        self.vm = worker.vm
        self.disk = spec.disks[0]
        self.interval_s = 0.2 + 0.1 * (spec.seed % 7)
        self.entries = self._last_read_back = 0
        self.epoch = Epoch(0)
        self.is_ready = self.is_stopped = False
        self._resubmit: Callable[[], None] | None = None
        """Repeats the request that failed. It may have reached the disk, so it stays pending."""

        self._handle = 0
        self._io: GuestIo | None = None
        self._client: SimVolumeClient | None = None

    # ---- open, boot and handover

    def open(self, epoch: Epoch) -> str:
        """Start opening the disk file at `epoch`. Return an error message, or ""."""
        disks = self.agent.disks
        client = None if disks is None else disks.find_client(self.disk.volume)
        if client is None:
            return f"Volume {self.disk.volume} is not available on this node."
        if self._client is not None:
            self._client.close(self._handle)
        self._client, self.epoch = client, epoch
        self._handle = client.open(self.disk.path, self.vm, epoch)
        return ""

    def boot(self, epoch: Epoch, done: Callable[[str], None]) -> None:
        """Recover the entry count from the disk. `done` gets an error message, or ""."""
        if error := self.open(epoch):
            return done(error)
        entries: list[bytes] = []

        def read(data: bytes | None) -> None:
            if data is None:
                return done("Its disk cannot be read at this epoch.")
            if self._client is None:
                return done("It was stopped while reading its disk.")
            blocks = [data[at : at + BLOCK_BYTES] for at in range(0, len(data), BLOCK_BYTES)]
            entries.extend(blocks)
            if ZEROS in blocks:
                self._on_booted(entries)
                return done("")
            self._read(FIRST_BLOCK + len(entries), CHUNK_BLOCKS, read)

        self._read(FIRST_BLOCK, CHUNK_BLOCKS, read)

    def _on_booted(self, entries: list[bytes]) -> None:
        self.entries = entries.index(ZEROS)
        self.checks.on_booted(str(self.vm), entries[: self.entries], self.epoch)
        # A crash between the two writes of an entry leaves the header out of date.
        self._submit(HEAD_BLOCK, head_block(self.entries), self._start)

    def take_over(self, source: "Ledger", epoch: Epoch, done: Callable[[str], None]) -> None:
        """Take over the disk from `source` in a storage handover (S10)."""
        entries = source.entries

        def check_source() -> str:
            aborted = (
                "The attempt was aborted while this node was paused, and the source has resumed."
            )
            return "" if source.entries == entries else aborted

        self.resume(entries, epoch, done, check_source)

    def resume(
        self,
        entries: int,
        epoch: Epoch,
        done: Callable[[str], None],
        check: Callable[[], str] = lambda: "",
    ) -> None:
        """Open the disk and continue from the entry count that arrived with the memory.

        `check` runs once the disk is open, and returns an error message to fail with, or "".
        """
        if error := self.open(epoch):
            return done(error)

        def read(data: bytes | None) -> None:
            if data is None:
                return done("Its disk cannot be opened at this epoch.")
            if error := check():
                return done(error)
            self.entries = entries
            self.checks.on_handover(str(self.vm), self.entries, head_entries(data))
            self._start()
            done("")

        self._read(HEAD_BLOCK, 1, read)

    def carried_to(self, agent: "SimAgent") -> "Ledger":
        """Return the same guest's ledger under the next incarnation, with its disk closed."""
        carried = Ledger(agent, self.worker, self.worker.spec)
        carried.copy, carried.entries = self.copy, self.entries
        return carried

    def reopen(self, epoch: Epoch, done: Callable[[str], None]) -> None:
        """Open the disk of a kept guest, and undo the header of an entry that was in flight."""
        if error := self.open(epoch):
            return done(error)

        def read(data: bytes | None) -> None:
            if data is None or self._client is None:
                return done("Its disk cannot be opened at this epoch.")
            done("")
            self._submit(HEAD_BLOCK, head_block(self.entries), lambda: None)
            self._start()

        self._read(HEAD_BLOCK, 1, read)

    def _start(self) -> None:
        self.is_ready = True
        self.agent.cluster.world.after(self.interval_s, self._tick)

    def set_epoch(self, epoch: Epoch) -> None:
        """Reopen the file if the VM continues on this node at a new epoch."""
        if self.is_ready and epoch != self.epoch and self._io is None:
            self.open(epoch)

    # ---- workload

    @property
    def pending_ios(self) -> int:
        return int(self._io is not None or self._resubmit is not None)

    def _tick(self) -> None:
        if self.is_stopped or not self.worker.alive or not self.agent.alive:
            return
        self.world.after(self.interval_s, self._tick)
        if self._resubmit is not None:
            self.agent.call_soon(self._retry_lost_disk)
        elif self.worker.is_running() and self._io is None:
            self.agent.call_soon(self._issue_next)

    def _retry_lost_disk(self) -> None:
        """Retry for a guest that a migration kept alive, as the real disk server does.

        At a new epoch the file is reopened. If the disk is still lost, the request fails again.
        """
        resubmit = self._resubmit
        if self.is_stopped or not self.worker.alive or resubmit is None:
            return
        if self.worker.epoch == self.epoch:
            self._report_lost()
        else:
            self._resubmit = None
            self.set_epoch(self.worker.epoch)
            self.agent.feed(events.VmDiskRecovered(self.vm))
            resubmit()

    def _report_lost(self) -> None:
        reason = f"The disk of {self.vm} no longer accepts I/O from this node."
        if self._client is not None and self._client.has_lost_key(self._handle):
            self.agent.cluster.checker.aborts.excuse(self.worker)
        self.agent.feed(events.VmDiskLost(self.vm, reason))

    def _issue_next(self) -> None:
        if self.is_stopped or self.pending_ios or not self.worker.is_running():
            return
        if self.worker.epoch != self.epoch:
            self.set_epoch(self.worker.epoch)
        elif self.entries >= self._last_read_back + READ_BACK_EVERY:
            self._last_read_back = self.entries
            self._submit(HEAD_BLOCK, None, lambda: None)
        else:
            self._append(self.entries)

    def _append(self, number: int) -> None:
        entry = entry_block(str(self.vm), number)
        self._submit(FIRST_BLOCK + number, entry, lambda: self._write_head(number + 1))

    def _write_head(self, entries: int) -> None:
        self._submit(HEAD_BLOCK, head_block(entries), lambda: self._count(entries))

    def _count(self, entries: int) -> None:
        """Count an acknowledged entry, unless the worker has died."""
        if not self.worker.alive:
            return
        self.entries = entries
        self.checks.on_acknowledged(str(self.vm), entries, self.epoch)

    def _submit(self, block: int, data: bytes | None, then: Callable[[], None]) -> None:
        """Write a block, or read it if `data` is None, and call `then` on success."""
        stamp = ("file", self.vm, self.epoch, self.agent.incarnation)
        operation = self.history.begin(self.vm, self.copy, block, data)
        io = GuestIo(self._handle, block * BLOCK_BYTES, BLOCK_BYTES, data, stamp, lambda _: None)
        io.allocates = data is not None and block % ALLOCATION_BLOCKS == FIRST_BLOCK

        def done(answer: bytes | None) -> None:
            self._io = None
            if answer is not None:
                self._record_response(operation, answer)
                then()
            elif not self.is_stopped and self.worker.alive:
                self._resubmit = partial(self._submit, block, data, then)
                if self.worker.epoch == self.epoch:
                    self._report_lost()
            if not self.pending_ios:
                self._report_drained()

        io.done = done
        self._io = io
        assert self._client is not None
        self._client.submit(io)

    def _report_drained(self) -> None:
        operation = self.worker.holds & (Hold.ATTEMPT | Hold.OPERATOR)
        if self.worker.alive and operation and not self.is_stopped:
            self.agent.feed(events.GuestIoDrained(self.vm))

    def _read(self, block: int, blocks: int, done: Callable[[bytes | None], None]) -> None:
        operation = self.history.begin(self.vm, self.copy, block, None)

        def on_message(data: bytes | None) -> None:
            if data is not None:
                self._record_response(operation, data)
            done(data)

        io = GuestIo(
            self._handle, block * BLOCK_BYTES, blocks * BLOCK_BYTES, None, None, on_message
        )
        assert self._client is not None
        self._client.submit(io)

    def _record_response(self, operation: DiskOperation, answer: bytes) -> None:
        """Record the response in the history, unless the worker has died."""
        if self.worker.alive:
            self.history.complete(operation, answer)

    # ---- shutdown

    def stop(self) -> bool:
        """Stop issuing I/O. Return True once none is in flight and the file is closed."""
        if not self.is_stopped:
            self.is_stopped = True
            if self._io is not None and self._client is not None:
                self._client.cancel(self._io)
        if self._io is not None:
            return False
        if self._client is not None:
            self._client.close(self._handle)
            self._client = None
        return True


def take_over(agent: "SimAgent", ledger: Ledger, action: actions.OpenStorage) -> None:
    """Hand over the storage (S10) of a VM with a disk.

    Results in StorageDone or StorageFailed unless the attempt is closed first.
    """
    attempt, cluster = action.attempt, agent.cluster
    source = cluster.checker.source_worker(attempt)

    def done(error: str) -> None:
        if attempt in agent.streams:
            failed = events.StorageFailed(attempt, error)
            agent.feed(failed if error else events.StorageReady(attempt))

    if source is None or (before := cluster.find_ledger(source)) is None:
        done("The source is gone.")
    else:
        ledger.take_over(before, action.epoch, done)
