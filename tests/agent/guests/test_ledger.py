import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.guests import DirtyFlags, Guest, InvalidRegisters, Pages, create_guest
from agent.guests.checksummed_blocks import ENTRY, parse_block
from agent.guests.disk_guest import PHASE, DiskCorrupt, Phase
from agent.guests.disk_queue import RequestRefused
from agent.guests.ledger_log import WINDOW
from protocol.names import PAGE_BYTES, Workload
from tests.agent.guests.disk_model import ModelDisk, settled
from tests.agent.guests.ledger_entries import read_entries

PAGES = 256
WORK = Workload("ledger", set_bytes=8 * PAGE_BYTES)
PLACES = 80
DISK_BYTES = PLACES * 512


def memory_of() -> Pages:
    return np.zeros((PAGES, 512), np.uint64)


def guest_in(memory: Pages, work: Workload = WORK, disk_bytes: int = DISK_BYTES) -> Guest:
    return create_guest(work, memory, None, disk_bytes)


def booted(disk: ModelDisk, work: Workload = WORK) -> tuple[Guest, Pages]:
    memory = memory_of()
    guest = guest_in(memory, work, len(disk.content))
    guest.boot(seed=9)
    settled(guest, disk, memory)
    return guest, memory


def on_disk(disk: ModelDisk, size: int = 512) -> dict[int, int]:
    """Return the checksum of each intact entry by sequence number."""
    blocks = np.frombuffer(bytes(disk.content), np.uint8)
    blocks = blocks[: len(blocks) // size * size].reshape(-1, size)
    parsed = [parse_block(block, ENTRY) for block in blocks]
    return {block.sequence: block.checksum for block in parsed if block is not None}


def test_entries_match_on_disk_and_in_memory_and_count_once_durable() -> None:
    disk = ModelDisk(DISK_BYTES)
    guest, memory = booted(disk)

    assert guest.step(5) == 5
    assert guest.steps == 0
    disk.serve(memory)
    guest.step(0)

    assert guest.steps == 5
    entries = read_entries(memory, WORK)
    assert [entry.sequence for entry in entries] == [1, 2, 3, 4, 5]
    assert {entry.sequence: entry.checksum for entry in entries} == on_disk(disk)


def test_outstanding_writes_are_limited_to_window() -> None:
    guest, _ = booted(ModelDisk(DISK_BYTES))

    assert guest.step(1000) == WINDOW
    assert guest.step(1000) == 0


def test_entries_are_acknowledged_in_order() -> None:
    disk = ModelDisk(DISK_BYTES, seed=3)
    guest, memory = booted(disk)
    guest.step(WINDOW)
    while (left := disk.serve(memory, at_most=1)) > 1:
        before = guest.steps
        guest.step(0)
        assert guest.steps >= before
        whole = set(on_disk(disk))
        assert set(range(1, guest.steps + 1)) <= whole
        assert left <= WINDOW
    guest.step(0)

    assert guest.steps == WINDOW


def test_entries_record_epoch_at_submission() -> None:
    disk = ModelDisk(DISK_BYTES)
    guest, memory = booted(disk)
    for epoch in (3, 4):
        guest.epoch = epoch
        guest.step(2)
        disk.serve(memory)
        guest.step(0)

    assert [entry.epoch for entry in read_entries(memory, WORK)] == [3, 3, 4, 4]


@given(
    cuts=st.lists(st.tuples(st.integers(0, 9), st.integers(0, 9), st.booleans()), max_size=60),
    seed=st.integers(0, 999),
)
@settings(max_examples=60, deadline=None)
def test_a_ledger_can_be_stopped_and_moved_after_any_step(
    cuts: list[tuple[int, int, bool]], seed: int
) -> None:
    """Including during recovery, and with requests that have not started yet."""
    disk = ModelDisk(DISK_BYTES, seed)
    _, old = booted(disk)
    for _ in range(30):
        guest_in(old).step(4)
        disk.serve(old)
    guest_in(old).step(0)
    held = guest_in(old).steps
    memory = memory_of()
    guest_in(memory).boot(seed=9)

    for budget, served, moves in cuts:
        if moves:
            memory = memory.copy()
        guest_in(memory).step(budget)
        disk.serve(memory, served)
        read_entries(memory, WORK)
    settled(guest_in(memory), disk, memory)

    guest_in(memory).step(0)
    assert guest_in(memory).steps >= held
    read_entries(memory, WORK)
    assert set(range(guest_in(memory).steps - 60, guest_in(memory).steps + 1)) <= set(on_disk(disk))


@given(
    boots=st.lists(
        st.lists(st.tuples(st.integers(0, 9), st.integers(0, 9)), max_size=40),
        min_size=1,
        max_size=6,
    ),
    entry=st.sampled_from([512, 1024, 1536]),
    seed=st.integers(0, 99_999),
)
@settings(max_examples=150, deadline=None)
def test_no_acknowledged_entry_is_lost_wherever_the_ledger_crashes(
    boots: list[list[tuple[int, int]]], entry: int, seed: int
) -> None:
    work = Workload("ledger", set_bytes=8 * PAGE_BYTES, block_bytes=entry)
    disk = ModelDisk(PLACES * entry, seed)
    acknowledged: dict[int, int] = {}
    for boot in boots:
        guest, memory = booted(disk, work)
        acked = max(acknowledged, default=0)
        assert guest.steps >= acked, "what was acknowledged is found again"
        disks = on_disk(disk, entry)
        for sequence in range(max(1, acked - PLACES + WINDOW + 1), acked + 1):
            assert disks[sequence] == acknowledged[sequence]
        for budget, served in boot:
            guest.step(budget)
            disk.serve(memory, served)
        guest.step(0)
        for block in read_entries(memory, work):
            assert acknowledged.setdefault(block.sequence, block.checksum) == block.checksum, (
                "no number twice"
            )
        disks = on_disk(disk, entry)
        acknowledged |= {
            number: disks[number] for number in range(1, guest.steps + 1) if number in disks
        }
        disk.crash(memory)


def test_ledger_wraps_around_when_disk_is_full() -> None:
    disk = ModelDisk(DISK_BYTES)
    guest, memory = booted(disk)
    for _ in range(3 * PLACES):
        guest.step(1)
        disk.serve(memory)
    guest.step(0)
    again, _ = booted(disk)

    assert guest.steps == again.steps == 3 * PLACES
    assert sorted(on_disk(disk)) == list(range(2 * PLACES + 1, 3 * PLACES + 1))


def test_recovery_fails_on_gap_in_acknowledged_entries() -> None:
    disk = ModelDisk(DISK_BYTES)
    guest, memory = booted(disk)
    for _ in range(40):
        guest.step(1)
        disk.serve(memory)
    disk.content[10 * 512 : 11 * 512] = bytes(512)

    with pytest.raises(DiskCorrupt, match="gap after entry 10"):
        booted(disk)


def test_recovery_ignores_entries_of_other_ledger() -> None:
    disk = ModelDisk(DISK_BYTES)
    guest, memory = booted(disk)
    guest.step(5)
    disk.serve(memory)
    other = memory_of()
    guest_in(other).boot(seed=10)
    settled(guest_in(other), disk, other)

    assert guest_in(other).steps == 0


def test_a_ledger_marks_every_page_that_it_or_its_device_changed() -> None:
    memory, disk = memory_of(), ModelDisk(DISK_BYTES)
    marks: DirtyFlags = np.zeros(PAGES, np.uint8)
    guest = create_guest(WORK, memory, marks, DISK_BYTES)
    guest.boot(seed=9)
    settled(guest, disk, memory)
    for _ in range(20):
        marks[:] = 0
        before = memory.copy()
        guest.step(3)
        changed = (memory != before).any(axis=1)
        assert not (changed & ~marks.astype(bool)).any()
        disk.serve(memory)


def test_invalid_registers_block_size_or_phase_are_rejected() -> None:
    memory = memory_of()
    with pytest.raises(InvalidRegisters, match="not contain the registers of a ledger guest"):
        guest_in(memory).step(1)
    guest_in(memory).boot(seed=1)
    with pytest.raises(InvalidRegisters, match="block size 512"):
        guest_in(memory, Workload("ledger", block_bytes=1024), 1 << 20).step(1)
    memory[0, PHASE] = Phase.REDOING
    with pytest.raises(InvalidRegisters, match="unsupported phase"):
        guest_in(memory).step(1)


def test_missing_or_too_small_disk_is_rejected() -> None:
    with pytest.raises(DiskCorrupt, match="the VM has none"):
        guest_in(memory_of(), WORK, 0)
    with pytest.raises(DiskCorrupt, match="at least 33280 bytes"):
        guest_in(memory_of(), WORK, 512)


def test_refused_disk_request_stops_guest() -> None:
    from agent.guests.disk_queue import DiskQueue

    disk = ModelDisk(DISK_BYTES)
    guest, memory = booted(disk)
    guest.step(1)
    queue = DiskQueue(memory)
    for request in list(queue.pending()):
        queue.finish(request.slot, refused=True)

    with pytest.raises(RequestRefused, match="operation 3 for 512 bytes at offset 0"):
        guest.step(1)


def test_torn_entry_in_memory_is_detected() -> None:
    disk = ModelDisk(DISK_BYTES)
    guest, memory = booted(disk)
    guest.step(6)
    disk.serve(memory)
    guest.step(0)
    own = 2 + 8 * 16
    memory[own, 70] ^= np.uint64(1)

    with pytest.raises(AssertionError, match="entry 2 is torn"):
        read_entries(memory, WORK)


def append(guest: Guest, disk: ModelDisk, memory: Pages, count: int) -> None:
    for _ in range(count):
        guest.step(1)
        disk.serve(memory)
    guest.step(0)


def grown(disk: ModelDisk, size_bytes: int) -> ModelDisk:
    larger = ModelDisk(size_bytes)
    larger.content[: len(disk.content)] = disk.content
    return larger


@pytest.mark.parametrize("places", [PLACES, 1100])
@pytest.mark.parametrize("laps", [0.5, 1, 1.05, 2, 2.5, 4])
@pytest.mark.parametrize("growth", [1.05, 2, 30])
def test_ledger_goes_on_after_its_disk_has_grown(places: int, laps: float, growth: float) -> None:
    disk = ModelDisk(places * 512)
    guest, memory = booted(disk)
    append(guest, disk, memory, int(laps * places))
    disk = grown(disk, int(growth * places) * 512)

    again, memory = booted(disk)
    assert again.steps == guest.steps
    append(again, disk, memory, PLACES)
    assert booted(disk)[0].steps == guest.steps + PLACES


def test_ledger_that_resumes_on_a_grown_disk_keeps_its_positions() -> None:
    disk = ModelDisk(DISK_BYTES)
    guest, memory = booted(disk)
    append(guest, disk, memory, 100)
    disk = grown(disk, 4 * DISK_BYTES)

    append(guest_in(memory, WORK, 4 * DISK_BYTES), disk, memory, 30)

    assert booted(disk)[0].steps == 130


def test_lost_entry_is_found_on_a_grown_disk() -> None:
    disk = ModelDisk(256 * 512)
    guest, memory = booted(disk)
    append(guest, disk, memory, 300)
    disk.content[170 * 512 : 171 * 512] = bytes(512)

    with pytest.raises(DiskCorrupt, match="no unbroken chain"):
        booted(grown(disk, 1024 * 512))
