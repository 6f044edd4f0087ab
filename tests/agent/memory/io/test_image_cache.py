"""Migrating a VM back to a node that has cached its memory image."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from agent.actions import SendLastPages, SendRound
from agent.events import Connected, LastPagesSent, ReserveDone, RoundArrived, RoundSent, VmDestroyed
from agent.memory.image_cache import ImageCacheChanged, hash_pages
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.image_cache import ImageCache, hash_image
from protocol.messages import CachedImage, RoundRecord
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES, AttemptId, Verify, VmName, Workload
from tests.agent.io.machine import (
    VM,
    A,
    Machine,
    connect_order,
    connected,
    encrypted,
    reserve_order,
    spec_of,
    with_guest,
)
from tests.agent.migration.stream.contents import random_pages
from tests.support.needs import needs_program

BACK = AttemptId(8)
PAGES = 2048
SPEC = spec_of(PAGES * PAGE_BYTES, Workload("idle"))
CHANGED = np.array([3, 700, 701, 702, 2047])


@asynccontextmanager
async def left_behind(
    tmp_path: Path, kept_bytes: int, node_bytes: int = 4 << 30
) -> AsyncIterator[tuple[Machine, Machine]]:
    """A VM has moved from the first machine to the second, and a few pages were written there."""
    async with AsyncExitStack() as opened:
        here = Machine("127.88.2.1", tmp_path / "a", kept_bytes=kept_bytes, node_bytes=node_bytes)
        opened.push_async_callback(here.close)
        there = Machine("127.88.2.2", tmp_path / "b")
        opened.push_async_callback(there.close)
        await with_guest(here, SPEC)
        await connected(here, there, SPEC)
        here.source.send_last_pages(SendLastPages(A, 0, Verify.OFF))
        await here.wait_for(LastPagesSent)
        await there.wait_for(RoundArrived)
        for closing in (here.source.close(A), there.target.close(A)):
            assert closing is not None
            await closing
        await here.vms.destroy(VM, moved=True)
        await here.wait_for(VmDestroyed)
        memory_of(there).array[CHANGED] += np.uint64(5)
        yield here, there


def memory_of(machine: Machine) -> VmMemory:
    memory = machine.vms[VM].memory
    assert memory is not None
    return memory


async def comes_back(
    source: Machine, target: Machine, transfer_options: MigrationOptions
) -> RoundRecord:
    """Run round 0 of the return migration."""
    reserve = reserve_order(SPEC, BACK)
    connect = replace(connect_order(target, BACK), options=transfer_options)
    if transfer_options.encrypted:
        reserve, connect = encrypted(reserve, connect, source, target)
    target.target.reserve(reserve)
    await target.wait_for(ReserveDone)
    source.source.connect(connect)
    await source.wait_for(Connected)
    source.source.send_round(SendRound(BACK, 0))
    record = (await source.wait_for(RoundSent)).record
    await target.wait_for(RoundArrived)
    assert np.array_equal(memory_of(source).array, memory_of(target).array)
    return record


@pytest.mark.parametrize("compress", [Compress.OFF, Compress.ZSTD])
@pytest.mark.parametrize("streams", [1, 3])
@pytest.mark.parametrize("checked", [True, False])
async def test_return_migration_sends_only_changed_pages(
    tmp_path: Path, compress: Compress, streams: int, checked: bool
) -> None:
    transfer_options = MigrationOptions(streams, compress, reuse=True, checked=checked)
    async with left_behind(tmp_path, 1 << 30) as (here, there):
        record = await comes_back(there, here, transfer_options)
        assert record.cached_pages == PAGES - len(CHANGED)
        assert record.pages == PAGES
        assert record.wire_bytes < 0.05 * PAGES * PAGE_BYTES
        assert here.kept.kept_bytes == 0


@needs_program("openssl", "openssl")
async def test_image_cache_works_with_encrypted_migration(tmp_path: Path) -> None:
    async with left_behind(tmp_path, 1 << 30) as (here, there):
        record = await comes_back(there, here, MigrationOptions(2, reuse=True, encrypted=True))
        assert record.cached_pages == PAGES - len(CHANGED)


async def test_zeroed_pages_overwrite_cached_image(tmp_path: Path) -> None:
    async with left_behind(tmp_path, 1 << 30) as (here, there):
        memory_of(there).array[CHANGED] = 0
        record = await comes_back(there, here, MigrationOptions(reuse=True))
        assert record.zero_pages == len(CHANGED)


async def test_all_pages_are_sent_when_cache_option_is_off(tmp_path: Path) -> None:
    async with left_behind(tmp_path, 1 << 30) as (here, there):
        record = await comes_back(there, here, MigrationOptions())
        assert record.cached_pages == 0


async def test_all_pages_are_sent_when_cache_budget_is_zero(tmp_path: Path) -> None:
    async with left_behind(tmp_path, 0) as (here, there):
        assert here.kept.kept_bytes == 0
        record = await comes_back(there, here, MigrationOptions(reuse=True))
        assert record.cached_pages == 0


async def test_vm_destroyed_without_migrating_leaves_no_cached_image(tmp_path: Path) -> None:
    async with left_behind(tmp_path, 1 << 30) as (here, _):
        assert here.kept.kept_bytes == SPEC.memory_bytes
        await with_guest(here, SPEC)
        assert here.kept.kept_bytes == 0
        await here.vms.destroy(VM)
        assert here.kept.kept_bytes == 0


async def test_cache_stays_within_budget_and_frees_evicted_images() -> None:
    images, size = ImageCache(3 * 64 * PAGE_BYTES, 1 << 40), 64 * PAGE_BYTES
    memories = [VmMemory.create(f"vm{number}", size) for number in range(10)]
    for number, memory in enumerate(memories):
        memory.populate()
        await images.put(VmName(f"vm{number}"), memory, 0)
    assert images.kept_bytes == 3 * size
    assert [len(memory.array) for memory in memories] == [0] * 7 + [64] * 3
    assert images.take(VmName("vm0"), size) is None
    assert images.take(VmName("vm9"), size + PAGE_BYTES) is None
    assert images.take(VmName("vm9"), size) is memories[9]
    await images.make_room(1 << 62, 0)
    assert images.kept_bytes == 0
    assert [len(memory.array) for memory in memories[7:]] == [0, 0, 64]
    memories[9].close()


async def test_image_is_evicted_when_vms_need_node_memory(tmp_path: Path) -> None:
    """The host has enough memory; the node's configured size is the limit."""
    size = SPEC.memory_bytes
    async with left_behind(tmp_path, 1 << 30, node_bytes=2 * size) as (here, _):
        assert kept_now(here) == [CachedImage(VM, size)]
        await with_guest(here, SPEC, VmName("other"))
        assert kept_now(here) == [CachedImage(VM, size)]
        await with_guest(here, SPEC, VmName("third"))
        assert kept_now(here) == []
        assert here.kept.kept_bytes == 0


def kept_now(machine: Machine) -> list[CachedImage]:
    """Return the cached images last reported to the core."""
    changes = [event for event in machine.events if isinstance(event, ImageCacheChanged)]
    return list(changes[-1].images)


def test_an_image_is_hashed_page_by_page() -> None:
    memory = VmMemory.create("image", 5000 * PAGE_BYTES)
    memory.array[:] = random_pages(5000)
    assert np.array_equal(hash_image(memory), hash_pages(random_pages(5000)))
    memory.close()
