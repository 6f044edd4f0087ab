import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.guests import (
    MAX_STEP_PAGES,
    WORKLOADS,
    DirtyFlags,
    InvalidRegisters,
    Pages,
    check_wave,
    create_guest,
    splitmix64,
    validate_workload,
)
from protocol.names import PAGE_BYTES, Workload
from protocol.workload import DISK_WORKLOADS, rate_bytes_per_s

PAGES = 64
BUSY = [name for name in WORKLOADS if name not in ("idle", "service", "trace", *DISK_WORKLOADS)]


def memory_of(pages: int = PAGES) -> Pages:
    return splitmix64(7, pages * 512).reshape(pages, 512)


def run(workload: Workload, memory: Pages, pages: int, cuts: list[int]) -> None:
    """Write `pages` pages in steps sized by `cuts`, with a new guest object for each."""
    done = 0
    while done < pages:
        cut = cuts.pop(0) if cuts else pages
        done += create_guest(workload, memory).step(min(cut, pages - done))


@pytest.mark.parametrize("name", BUSY)
@given(cuts=st.lists(st.integers(1, 70), max_size=40), set_pages=st.integers(0, PAGES - 1))
@settings(max_examples=25, deadline=None)
def test_written_memory_is_independent_of_step_sizes(
    name: str, cuts: list[int], set_pages: int
) -> None:
    workload = Workload(name, set_bytes=set_pages * PAGE_BYTES)
    cut, whole = memory_of(), memory_of()
    for memory in (cut, whole):
        create_guest(workload, memory).boot(seed=3)

    run(workload, cut, 500, cuts)
    run(workload, whole, 500, [])

    assert np.array_equal(cut, whole)
    assert create_guest(workload, cut).steps == 500


@pytest.mark.parametrize("name", BUSY)
def test_guest_continues_identically_in_copied_memory(name: str) -> None:
    here = memory_of()
    guest = create_guest(Workload(name), here)
    guest.boot(seed=5)
    for _ in range(9):
        guest.step(13)

    there = here.copy()
    moved = create_guest(Workload(name), there)
    for _ in range(9):
        assert guest.step(11) == moved.step(11)

    assert np.array_equal(here, there)


@pytest.mark.parametrize("name", BUSY)
def test_a_guest_marks_exactly_the_pages_that_it_changed(name: str) -> None:
    memory = memory_of()
    marks: DirtyFlags = np.zeros(PAGES, np.uint8)
    guest = create_guest(Workload(name, set_bytes=20 * PAGE_BYTES), memory, marks)
    guest.boot(seed=1)
    before = memory.copy()

    guest.step(12)

    changed = (memory != before).any(axis=1)
    assert np.array_equal(marks.astype(bool), changed)


@pytest.mark.parametrize("name", BUSY)
def test_step_is_limited_by_budget_and_max_step_pages(name: str) -> None:
    memory = memory_of(2048)
    guest = create_guest(Workload(name), memory)
    guest.boot(seed=1)

    assert guest.step(0) == 0
    assert guest.step(5) == 5
    assert guest.step(10**9) == MAX_STEP_PAGES


def test_an_idle_guest_changes_nothing() -> None:
    memory = memory_of()
    guest = create_guest(Workload("idle"), memory)
    guest.boot(seed=1)

    assert guest.step(100) == 0
    assert np.array_equal(memory, memory_of())


@pytest.mark.parametrize("name", BUSY)
def test_a_guest_refuses_to_go_on_without_its_registers(name: str) -> None:
    memory = memory_of()
    with pytest.raises(InvalidRegisters, match=f"not contain the registers of a {name} guest"):
        create_guest(Workload(name), memory).step(1)


def test_out_of_range_registers_are_rejected() -> None:
    memory = memory_of()
    guest = create_guest(Workload("wave"), memory)
    guest.boot(seed=1)
    memory[0, 6] = PAGES

    with pytest.raises(InvalidRegisters, match="out of range"):
        guest.step(1)
    assert "out of range" in (check_wave(memory) or "")


def test_nine_of_ten_writes_of_a_hotspot_go_to_its_hot_set() -> None:
    memory: Pages = np.zeros((20_000, 512), np.uint64)
    marks: DirtyFlags = np.zeros(20_000, np.uint8)
    guest = create_guest(Workload("hotspot", set_bytes=100 * PAGE_BYTES), memory, marks)
    guest.boot(seed=1)
    for _ in range(40):
        guest.step(100)

    outside = int(marks[101:].sum())
    assert marks[1:101].all()
    assert 300 < outside < 500


def test_wave_is_consistent_after_every_step() -> None:
    memory = memory_of()
    guest = create_guest(Workload("wave"), memory)
    guest.boot(seed=1)
    for _ in range(200):
        assert check_wave(memory) is None
        guest.step(5)


@pytest.mark.parametrize("page", [1, 17, 40, PAGES - 1])
def test_wave_check_detects_stale_or_torn_page(page: int) -> None:
    memory = memory_of()
    guest = create_guest(Workload("wave"), memory)
    guest.boot(seed=1)
    run(Workload("wave"), memory, 100, [])
    old = memory[page].copy()
    run(Workload("wave"), memory, 100, [])
    whole = memory.copy()

    memory[page] = old
    assert f"Page {page} starts" in (check_wave(memory) or "")
    memory[:] = whole
    memory[page, 256:] = old[256:]
    assert f"Page {page} ends" in (check_wave(memory) or "")
    memory[0, 0] = 0
    assert "not contain the registers of a wave guest" in (check_wave(memory) or "")


@pytest.mark.parametrize(
    ("workload", "wrong"),
    [
        (Workload("ledger2"), "workload 'ledger2'; choose one of idle, uniform"),
        (Workload("sweep", rate_bytes_per_s=-1), "must be 0 .its default. or more"),
        (Workload("sweep", set_bytes=-4096), "must be 0 .its default. or a multiple of 4096"),
        (Workload("sweep", set_bytes=100), "must be 0 .its default. or a multiple of 4096"),
        (Workload("wave", set_bytes=1 << 30), "but the VM has only 1MiB"),
    ],
)
def test_invalid_workload_is_rejected_with_reason(workload: Workload, wrong: str) -> None:
    with pytest.raises(AssertionError, match=wrong):
        raise AssertionError(validate_workload(workload, 1 << 20))


def test_every_workload_is_valid_with_defaults() -> None:
    for name in WORKLOADS:
        assert validate_workload(Workload(name), 4 << 20) is None
        assert (rate_bytes_per_s(Workload(name)) > 0) == (name not in ("idle", "trace"))
    assert "at least 8KiB" in (validate_workload(Workload("wave"), 4096) or "")
