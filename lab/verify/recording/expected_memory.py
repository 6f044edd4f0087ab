"""Compares the memory of a running guest with what its workload must have written since its boot.

The memory is read with `pread`, which neither allocates a hole nor disturbs a post-copy.
"""

import mmap
import os
from collections.abc import Iterator
from dataclasses import dataclass, field

import numpy as np

from agent.guests import disk_guest
from agent.guests.checksummed_blocks import ENTRY, parse_block
from agent.guests.disk_queue import FIRST_PRIVATE_PAGE
from agent.guests.pages import MAGIC, PAGE_WORDS, Pages
from agent.guests.registers import STEPS, PageNumbers
from agent.guests.workloads import divide_memory
from agent.guests.writers import MAX_STEP_PAGES, Writer
from agent.vm.io.fill import fill_pages
from protocol.io.machine_memory import machine_memory
from protocol.names import PAGE_BYTES, VmSpec, Workload
from protocol.workload import MEMORY_WORKLOADS, block_bytes

CHUNK_PAGES = 256
MEMORY_BYTES_MAX = 2**30
STEPS_MAX = 20_000_000
"""A replay takes as much memory as its guest, and seconds for so many steps."""

WORDS_PER_PAGE_MAX = 16
"""Of the words in which a page differs, so many are examined further."""


class NotPredictable(Exception):
    """What the memory should hold cannot be computed. The message says why."""


@dataclass(slots=True)
class Comparison:
    examined: int = 0
    wrong: set[int] = field(default_factory=set)
    """The numbers of the pages that differ."""


def compare_memory(fd: int, spec: VmSpec) -> Comparison:
    """Compare the parts whose contents follow from their step count. Raises NotPredictable."""
    workload = spec.workload
    names = {part.name for part in workload.parts}
    if spec.guest is not None or workload.trace or names.isdisjoint(("ledger", *MEMORY_WORKLOADS)):
        raise NotPredictable("what its guest writes cannot be predicted")
    result = Comparison()
    for part, pages in zip(workload.parts, divide_memory(workload, spec.usable_pages), strict=True):
        if part.name == "ledger":
            _compare_ledger(fd, part, pages, result)
        elif part.name in MEMORY_WORKLOADS:
            _compare_writer(fd, spec, part, pages, result)
    return result


def read_pages(fd: int, first: int, count: int = 1) -> Pages:
    content = np.zeros((count, PAGE_WORDS), np.uint64)
    os.preadv(fd, [content.data.cast("B")], first * PAGE_BYTES)
    return content


def _compare_writer(
    fd: int, spec: VmSpec, part: Workload, pages: slice, result: Comparison
) -> None:
    """Replay the guest up to where it was before the read, and then to where it was after it."""

    def current_steps() -> int:
        steps = int(read_pages(fd, pages.start)[0, STEPS])
        if steps > STEPS_MAX:
            raise NotPredictable("its guest has written too much to replay")
        return steps

    expected = _filled_memory(spec)[pages]
    result.examined += len(expected)
    if read_pages(fd, pages.start)[0, 0] != MAGIC:
        result.wrong.add(pages.start)
        return
    replay = Writer(part, expected)
    replay.boot(spec.seed)
    for _ in range(2):  # the guest goes on during the first, long replay
        _advance(replay, current_steps())
    differences = zip(*_differing_words(fd, pages.start, expected), strict=True)
    numbers, words, actual = (np.concatenate(column) for column in differences)
    before = expected[numbers, words]
    _advance(replay, current_steps() + MAX_STEP_PAGES)  # a step is counted after its writes
    after = expected[numbers, words]
    if part.name == "wave":  # it adds to what is there, so a later write repairs nothing
        is_wrong = (actual < before) | (actual > after)
    else:
        is_wrong = before == after
    result.wrong.update((numbers[is_wrong] + pages.start).tolist())


def _filled_memory(spec: VmSpec) -> Pages:
    size_bytes = spec.usable_pages * PAGE_BYTES
    if size_bytes > min(MEMORY_BYTES_MAX, machine_memory().free_bytes // 4):
        raise NotPredictable("its guest uses too much memory to replay")
    private = mmap.mmap(-1, size_bytes, flags=mmap.MAP_PRIVATE)
    memory = np.frombuffer(private, np.uint64).reshape(-1, PAGE_WORDS)
    for _ in fill_pages(memory[: spec.filled_pages], spec.fill, spec.seed):
        pass
    return memory


def _advance(replay: Writer, steps: int) -> None:
    while replay.steps < steps:
        replay.step(steps - replay.steps)


def _differing_words(
    fd: int, first: int, expected: Pages
) -> Iterator[tuple[PageNumbers, PageNumbers, Pages]]:
    """Yield pages, offsets and actual values, for each chunk after the page of the registers."""
    for start in range(1, len(expected), CHUNK_PAGES):
        chunk = expected[start : start + CHUNK_PAGES]
        actual = read_pages(fd, first + start, len(chunk))
        numbers, words = np.divmod(np.flatnonzero(actual != chunk), PAGE_WORDS)
        rank_in_page = np.arange(len(numbers)) - np.searchsorted(numbers, numbers)
        is_kept = rank_in_page < WORDS_PER_PAGE_MAX
        yield numbers[is_kept] + start, words[is_kept], actual[numbers, words][is_kept]


def _compare_ledger(fd: int, part: Workload, pages: slice, result: Comparison) -> None:
    """A ledger keeps the latest entries of this boot in a ring, each with its checksum."""
    first_page = pages.start + FIRST_PRIVATE_PAGE
    ring_pages = min(pages.stop - first_page, part.set_bytes // PAGE_BYTES or pages.stop)
    size = block_bytes(part)
    slots = ring_pages * PAGE_BYTES // size
    has_begun = read_pages(fd, pages.start)[0, disk_guest.PHASE] == disk_guest.Phase.RUNNING
    registers = read_pages(fd, pages.start)[0]
    if registers[disk_guest.MAGIC_WORD] != MAGIC:
        result.wrong.add(pages.start)
    newest = int(registers[disk_guest.ACKED]) if has_begun else 0
    examined = {pages.start}
    for sequence in range(max(1, int(registers[disk_guest.FIRST]), newest - slots + 1), newest + 1):
        offset = first_page * PAGE_BYTES + (sequence - 1) % slots * size
        entry = parse_block(np.frombuffer(os.pread(fd, size, offset), np.uint8), ENTRY)
        numbers = range(offset // PAGE_BYTES, (offset + size - 1) // PAGE_BYTES + 1)
        examined.update(numbers)
        if entry is None or entry.sequence != sequence:
            being_written = int(read_pages(fd, pages.start)[0, disk_guest.ACKED]) + 1
            if being_written < sequence + slots:
                result.wrong.update(numbers)
    result.examined += len(examined)
