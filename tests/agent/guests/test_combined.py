"""Workloads that are joined by `+`, and options that have no effect."""

import itertools

import numpy as np
import pytest

from agent.guests import PAGE_WORDS, create_guest, working_set_pages
from agent.guests.pacing import PacedGuest
from agent.guests.workloads import divide_memory, validate_workload
from coordinator.groups.health import makes_steps
from coordinator.store.rows import VmRow
from coordinator.store.serialization import read_spec, spec_data
from protocol.names import PAGE_BYTES, Fill, VmSpec
from protocol.workload import (
    MEMORY_WORKLOADS,
    check_combined_memory,
    check_workload_disks,
    find_unused_option,
    format_workload,
    parse_workload,
    part_names,
)
from tests.support.protocol.samples import samples

MIB = 1 << 20
PARTS = ("service", "hotspot:rate=8MiB/s,set=2MiB", "ledger:rate=50/s,entry=4KiB")
SERVER = parse_workload("+".join(PARTS))


@pytest.mark.parametrize("parts", list(itertools.permutations(PARTS)))
def test_order_and_spaces_do_not_matter(parts):
    assert format_workload(parse_workload(" + ".join(parts))) == "+".join(PARTS)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("uniform+wave", "one memory workload"),
        ("ledger+database", "one disk workload"),
        ("service+service", "combine the service"),
        ("service+idle", "run alone"),
        ("service+trace:web", "run alone"),
        ("service+", "unknown workload ''"),
        ("service:rate=1MB/s+ledger", "no write rate"),
    ],
)
def test_invalid_combination_names_its_cause(text, cause):
    with pytest.raises(ValueError, match=cause):
        parse_workload(text)


def test_name_of_a_trace_may_contain_the_sign():
    assert parse_workload("trace:/a+ledger").trace == "/a+ledger"
    assert part_names("trace:/a+ledger") == ["trace"]


def test_stored_form_keeps_all_parts():
    spec = VmSpec(16 * MIB, SERVER, Fill.ZERO, 1)
    assert read_spec(spec_data(spec)).workload == SERVER


def test_needs_of_every_part_are_checked():
    assert "needs 8MiB" in check_combined_memory(SERVER, 7 * MIB)
    assert check_combined_memory(SERVER, 8 * MIB) is None
    assert "ledger needs a virtual disk" in check_workload_disks(SERVER, ())
    assert makes_steps(SERVER)


def test_layout_of_saved_states_is_fixed():
    assert divide_memory(SERVER, 4096) == [slice(3072, 4096), slice(256, 3072), slice(0, 256)]
    assert divide_memory(parse_workload("service"), 4096) == [slice(0, 4096)]


@pytest.mark.parametrize(
    "text", ["service+ledger:set=3MiB", "service+wave:set=9MiB", "gc+database:set=1GiB"]
)
def test_smallest_memory_in_use_suffices_for_each_part(text):
    spec = VmSpec(64 * MIB, parse_workload(text), Fill.ZERO, 1, memory_in_use=PAGE_BYTES)
    regions = divide_memory(spec.workload, spec.usable_pages)

    for part, pages in zip(spec.workload.parts, regions, strict=True):
        assert validate_workload(part, (pages.stop - pages.start) * PAGE_BYTES) is None


@pytest.mark.parametrize("name", MEMORY_WORKLOADS)
@pytest.mark.parametrize(("rate", "pages"), [("4MiB/s", 1024), ("0MB/s", 0)])
def test_guest_writes_at_its_rate(name, rate, pages):
    workload = parse_workload(f"{name}:rate={rate}")
    paced = PacedGuest(workload, create_guest(workload, np.zeros((64, PAGE_WORDS), np.uint64)))
    paced.guest.boot(1)
    for _ in range(500):
        paced.accrue(0.002)
        paced.step(epoch=1)

    assert paced.guest.steps == pytest.approx(pages, abs=3)


def test_set_below_a_page_is_not_the_default():
    assert working_set_pages(parse_workload("uniform:set=1KiB"), 100) == 1


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("service:rate=1MiB/s", "use service+uniform:rate=1MiB/s"),
        ("idle:set=1MiB", "use uniform:set=1MiB"),
        ("service+database:set=8MiB", "a larger disk"),
    ],
)
def test_option_without_effect_is_named(text, remedy):
    assert remedy in find_unused_option(parse_workload(text), [4 * MIB])
    assert find_unused_option(SERVER, [4 * MIB]) is None


def test_checkpoints_get_their_parts_back_from_the_vm():
    row = next(row for row in samples(VmRow) if row.checkpoints.tree.checkpoints)
    assert row.spec.workload.others

    assert VmRow.read(row.data()).checkpoints == row.checkpoints
