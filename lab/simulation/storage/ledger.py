"""A small model of the ledger workload, which keeps its entry count in memory and on disk in
lockstep.

An entry takes two sequential writes: the entry itself, then the header with the new count. Both are
on stable storage before the guest counts the entry. The guest periodically reads the header back,
and after a cold boot takes its count from the disk.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING

from agent import actions, events
from lab.simulation.guest import SimWorker
from lab.simulation.storage.disk_history import Asked
from lab.simulation.storage.san import BLOCK_BYTES, ZEROS
from lab.simulation.storage.volume_clients import Io, SimClient
from protocol.names import Epoch, Hold, VmSpec

if TYPE_CHECKING:
    from lab.simulation.agent import SimAgent

CHUNK_BLOCKS = 32
HEAD_BLOCK, FIRST_BLOCK = 0, 1
LOOKS_EVERY = 5
"""The header is read back after this many entries."""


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
        self.every_s = 0.2 + 0.1 * (spec.seed % 7)
        self.entries = self._looked = 0
        self.epoch = Epoch(0)
        self.is_ready = self.is_over = False
        self._handle = 0
        self._io: Io | None = None
        self._client: SimClient | None = None

    # ---- open, boot and handover

    def open(self, epoch: Epoch) -> str:
        """Start opening the disk file at `epoch`. Return an error message, or ""."""
        disks = self.agent.disks
        client = None if disks is None else disks.client_of(self.disk.volume)
        if client is None:
            return f"Volume {self.disk.volume} is not available on this node."
        if self._client is not None:
            self._client.close(self._handle)
        self._client, self.epoch = client, epoch
        self._handle = client.open(self.disk.path, self.vm, epoch)
        return ""

    def boot(self, epoch: Epoch, done: Callable[[str], None]) -> None:
        """Recover the entry count from the disk. `done` gets an error message, or ""."""
        if why := self.open(epoch):
            return done(why)
        found: list[bytes] = []

        def read(data: bytes | None) -> None:
            if data is None:
                return done("Its disk cannot be read at this epoch.")
            if self._client is None:
                return done("It was stopped while reading its disk.")
            blocks = [data[at : at + BLOCK_BYTES] for at in range(0, len(data), BLOCK_BYTES)]
            found.extend(blocks)
            if ZEROS in blocks:
                self._booted(found)
                return done("")
            self._read(FIRST_BLOCK + len(found), CHUNK_BLOCKS, read)

        self._read(FIRST_BLOCK, CHUNK_BLOCKS, read)

    def _booted(self, found: list[bytes]) -> None:
        self.entries = found.index(ZEROS)
        self.checks.booted(str(self.vm), found[: self.entries], self.epoch)
        # A crash between the two writes of an entry leaves the header out of date.
        self._ask(HEAD_BLOCK, head_block(self.entries), self._begin)

    def take_over(self, source: "Ledger", epoch: Epoch, done: Callable[[str], None]) -> None:
        """Take over the disk from `source` in a storage handover (S10)."""
        came = source.entries

        def still() -> str:
            gone = "The attempt was aborted while this node was paused, and the source has resumed."
            return "" if source.entries == came else gone

        self.go_on(came, epoch, done, still)

    def go_on(
        self,
        came: int,
        epoch: Epoch,
        done: Callable[[str], None],
        why_not: Callable[[], str] = lambda: "",
    ) -> None:
        """Open the disk and continue from the entry count that arrived with the memory.

        `check` runs once the disk is open, and returns an error message to fail with, or "".
        """
        if why := self.open(epoch):
            return done(why)

        def read(data: bytes | None) -> None:
            if data is None:
                return done("Its disk cannot be opened at this epoch.")
            if why := why_not():
                return done(why)
            self.entries = came
            self.checks.handed_over(str(self.vm), self.entries, head_entries(data))
            self._begin()
            done("")

        self._read(HEAD_BLOCK, 1, read)

    def _begin(self) -> None:
        self.is_ready = True
        self.agent.cluster.world.after(self.every_s, self._tick)

    def obey(self, epoch: Epoch) -> None:
        """Reopen the file if the VM continues on this node at a new epoch."""
        if self.is_ready and epoch != self.epoch and self._io is None:
            self.open(epoch)

    # ---- workload

    @property
    def unanswered(self) -> int:
        return int(self._io is not None)

    def _tick(self) -> None:
        if self.is_over or not self.worker.alive or not self.agent.alive:
            return
        self.world.after(self.every_s, self._tick)
        if self.worker.is_running() and self._io is None:
            self.agent.soon(self._work)

    def _work(self) -> None:
        if self.is_over or self._io is not None or not self.worker.is_running():
            return
        if self.worker.epoch != self.epoch:
            self.obey(self.worker.epoch)
        elif self.entries >= self._looked + LOOKS_EVERY:
            self._looked = self.entries
            self._ask(HEAD_BLOCK, None, lambda: None)
        else:
            self._append(self.entries)

    def _append(self, number: int) -> None:
        entry = entry_block(str(self.vm), number)
        self._ask(FIRST_BLOCK + number, entry, lambda: self._write_head(number + 1))

    def _write_head(self, entries: int) -> None:
        self._ask(HEAD_BLOCK, head_block(entries), lambda: self._count(entries))

    def _count(self, entries: int) -> None:
        """Count an acknowledged entry, unless the worker has died."""
        if not self.worker.alive:
            return
        self.entries = entries
        self.checks.acknowledged(str(self.vm), entries, self.epoch)

    def _ask(self, block: int, data: bytes | None, then: Callable[[], None]) -> None:
        """Write a block, or read it if `data` is None, and call `then` on success."""
        stamp = ("file", self.vm, self.epoch, self.agent.incarnation)
        asked = self.history.asks(self.vm, self.copy, block, data)
        io = Io(self._handle, block * BLOCK_BYTES, BLOCK_BYTES, data, stamp, lambda _: None)

        def done(answer: bytes | None) -> None:
            self._io = None
            if answer is not None:
                self._hear(asked, answer)
                then()
            elif not self.is_over and self.worker.alive:
                reason = f"The disk of {self.vm} no longer accepts I/O from this node."
                if self.worker.epoch == self.epoch:
                    self.agent.feed(events.DiskGone(self.vm, reason))
                else:
                    self.obey(self.worker.epoch)  # reopen; the entry is written again
            if self._io is None:
                self._settled()

        io.done = done
        self._io = io
        assert self._client is not None
        self._client.do(io)

    def _settled(self) -> None:
        asked = self.worker.holds & (Hold.ATTEMPT | Hold.OPERATOR)
        if self.worker.alive and asked and not self.is_over:
            self.agent.feed(events.GuestSettled(self.vm))

    def _read(self, block: int, blocks: int, done: Callable[[bytes | None], None]) -> None:
        asked = self.history.asks(self.vm, self.copy, block, None)

        def heard(data: bytes | None) -> None:
            if data is not None:
                self._hear(asked, data)
            done(data)

        io = Io(self._handle, block * BLOCK_BYTES, blocks * BLOCK_BYTES, None, None, heard)
        assert self._client is not None
        self._client.do(io)

    def _hear(self, asked: Asked, answer: bytes) -> None:
        """Record the response in the history, unless the worker has died."""
        if self.worker.alive:
            self.history.hears(asked, answer)

    # ---- shutdown

    def stop(self) -> bool:
        """Stop issuing I/O. Return True once none is in flight and the file is closed."""
        if not self.is_over:
            self.is_over = True
            if self._io is not None and self._client is not None:
                self._client.forget(self._io)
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
    source = cluster.checker.source_of(attempt)

    def done(why: str) -> None:
        if attempt in agent.streams:
            failed = events.StorageFailed(attempt, why)
            agent.feed(failed if why else events.StorageDone(attempt))

    if source is None or (before := cluster.ledger_of(source)) is None:
        done("The source is gone.")
    else:
        ledger.take_over(before, action.epoch, done)
