"""The base class of guests with a disk: registers in page 0, a request queue and recovery
phases.
"""

import abc
import enum
from typing import ClassVar

import numpy as np

from agent.guests.disk_queue import FIRST_PRIVATE_PAGE, Bytes, DiskQueue
from agent.guests.pages import MAGIC, MASK, PAGE_WORDS, DirtyFlags, Pages
from agent.guests.workloads import InvalidRegisters, validate_workload
from protocol.errors import ClusterError
from protocol.names import PAGE_BYTES, Workload
from protocol.workload import block_bytes, check_workload_disks

# Word offsets in page 0.
MAGIC_WORD, KIND, STEPS, PHASE, OWNER, BLOCK, ASKED, TAKEN, NEXT, ACKED, LINK, FIRST = range(12)
CAPACITY = 12
"""The number of positions in a ledger's log. It is 0 in a saved state of 0.9.0 or earlier."""

SCAN = 16
"""Offset of the state of the scan for the end of the log."""


class DiskCorrupt(ClusterError):
    """Acknowledged data is missing or corrupt, or the guest's disk or memory is unsuitable."""

    definite = True


class DataLost(DiskCorrupt):
    """The guest has found that data which it had written is lost or torn."""


class Phase(enum.IntEnum):
    """READING scans the disk, REDOING replays the log, SETTLING flushes, RUNNING does the work."""

    READING = 0
    REDOING = 1
    SETTLING = 2
    RUNNING = 3


class DiskGuest(abc.ABC):
    """A guest that keeps no state between steps outside its memory and disk.

    Each step advances the current phase and returns the units of work done.
    """

    kind: ClassVar[int]
    name: ClassVar[str]
    working_set_is_memory: ClassVar[bool]
    """Whether the workload's working set limits its use of memory (True) or of disk (False)."""

    def __init__(
        self, workload: Workload, memory: Pages, disk_bytes: int, marks: DirtyFlags | None = None
    ) -> None:
        if problem := check_workload_disks(workload, (disk_bytes,) if disk_bytes else ()):
            raise DiskCorrupt(problem)
        if problem := validate_workload(workload, len(memory) * PAGE_BYTES):
            raise DiskCorrupt(problem)
        self.epoch = 0
        self._block_bytes = block_bytes(workload)
        self._disk_bytes = disk_bytes
        self._set_bytes = workload.set_bytes
        self._queue = DiskQueue(memory, marks)
        self._registers = memory[0]
        self._marks = marks
        private = memory[FIRST_PRIVATE_PAGE:]
        if workload.set_bytes and self.working_set_is_memory:
            private = private[: max(1, workload.set_bytes // PAGE_BYTES)]
        self._private_words: Pages = private.reshape(-1)

    @property
    def steps(self) -> int:
        return int(self._registers[STEPS])

    def boot(self, seed: int) -> None:
        self._registers[:] = 0
        self._queue.clear()
        self._registers[KIND] = self.kind
        self._registers[OWNER] = seed & MASK
        self._registers[BLOCK] = self._block_bytes
        self._registers[MAGIC_WORD] = MAGIC

    def step(self, budget: int) -> int:
        self._check_registers()
        match Phase(int(self._registers[PHASE])):
            case Phase.READING:
                done = self._scan()
            case Phase.REDOING:
                done = self._redo()
            case Phase.SETTLING:
                done = self._flush_recovered()
            case Phase.RUNNING:
                done = self._run(budget)
        if self._marks is not None:
            self._marks[0] = 1
        return done

    @abc.abstractmethod
    def _scan(self) -> int: ...

    def _redo(self) -> int:
        """Replay the log. Overridden by guests that have this phase."""
        raise InvalidRegisters(f"The registers of the {self.name} guest name an unsupported phase.")

    @abc.abstractmethod
    def _flush_recovered(self) -> int: ...

    @abc.abstractmethod
    def _run(self, budget: int) -> int: ...

    def _set_phase(self, phase: Phase) -> None:
        self._registers[PHASE] = int(phase)

    def _data(self, slot: int) -> Bytes:
        return self._queue.buffer(slot)[: self._block_bytes]

    def _mark_private(self, word: int, words: int) -> None:
        if self._marks is not None:
            first = FIRST_PRIVATE_PAGE + word // PAGE_WORDS
            last = FIRST_PRIVATE_PAGE + (word + words - 1) // PAGE_WORDS
            self._marks[first : last + 1] = 1

    def _check_registers(self) -> None:
        """Validate the registers, which may have arrived over the network."""
        magic, kind, _, phase, _, block = self._registers[:6].tolist()
        if magic != MAGIC or kind != self.kind:
            raise InvalidRegisters(f"Page 0 does not contain the registers of a {self.name} guest.")
        if phase > Phase.RUNNING or block != self._block_bytes:
            raise InvalidRegisters(
                f"Invalid registers of the {self.name} guest: phase {phase}, block size {block}."
            )

    def _get_register(self, word: int) -> int:
        return int(self._registers[word])

    def _set_register(self, word: int, value: int) -> None:
        self._registers[word] = np.uint64(value)
