"""A power loss at every write, which keeps any part of what was not flushed."""

import asyncio
import contextlib
import random

import pytest

from agent.storage.csv.io.listing import list_volume
from agent.storage.errors import Damaged, PathLost, VolumeFull
from agent.storage.local.io.drive import Drive
from agent.storage.local.io.mount import LocalMount
from agent.storage.vhd.io.chain import Chain, open_chain
from agent.storage.vhd.io.files import read_bytes
from agent.storage.vhd.io.layer import SparseLayer
from agent.storage.vhd.io.operations import (
    check_vhd,
    copy_file,
    inspect_vhd,
    merge_vhd,
    resize_vhd,
    set_parent,
)
from protocol.names import VhdKind
from protocol.vm_files import VhdPath
from tests.agent.storage.vhd.io.disks import (
    BASE,
    BLOCK,
    MIDDLE,
    SIZE,
    TOP,
    content_of,
    make,
    make_chain,
    random_write,
    scribble,
)
from tests.agent.storage.vhd.io.memory_store import SECTOR, MemoryStore
from tests.mutants import instead

BASES = [VhdKind.FIXED, VhdKind.DYNAMIC]


def sectors(data):
    return [bytes(data[at : at + SECTOR]) for at in range(0, len(data), SECTOR)]


class Guest:
    """Writes at random, and knows which versions of each sector a crash may leave."""

    def __init__(self, store, dice, content):
        self.dice = dice
        self.content = content
        self.allowed = [(sector,) for sector in sectors(content)]
        self.crashes = []
        store.on_change = lambda: self.crashes.append((store.after_crash(dice), self.allowed[:]))

    async def write(self, disk, offset, data, fua):
        numbers = range(offset // SECTOR, (offset + len(data)) // SECTOR)
        for number, sector in zip(numbers, sectors(data), strict=True):
            self.allowed[number] += (sector,)
        await disk.write(offset, [memoryview(data)], fua)
        self.content[offset : offset + len(data)] = data
        for number in numbers if fua else ():
            self.allowed[number] = self.allowed[number][-1:]

    async def run(self, disk, steps):
        for _ in range(steps):
            offset, data = random_write(self.dice)
            cut = self.dice.randrange(len(data) // SECTOR) * SECTOR
            parts = [(offset, data[:cut]), (offset + cut, data[cut:])]
            await asyncio.gather(
                *(self.write(disk, *part, self.dice.random() < 0.4) for part in parts if part[1])
            )
            if self.dice.random() < 0.2:
                await disk.flush()
                self.allowed = [versions[-1:] for versions in self.allowed]
            # Not compared in the assertion: in CI, pytest takes minutes to show the difference.
            is_intact = await read_bytes(disk, 0, SIZE) == self.content
            assert is_intact

    async def check_crashes(self, where):
        assert self.crashes
        for store, allowed in self.crashes:
            actual = sectors(await content_of(store, where))
            assert [n for n, sector in enumerate(actual) if sector not in allowed[n]] == []


def record_crashes(store, dice):
    crashes = []
    store.on_change = lambda: crashes.extend(store.after_crash(dice) for _ in range(2))
    return crashes


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("depth", [0, 1, 2])
async def test_acknowledged_writes_survive_a_crash_at_any_point(seed, depth):
    store, dice = MemoryStore(), random.Random(seed)
    parents = (BASE, MIDDLE)[:depth]
    content = await make_chain(store, dice, parents, BASES[seed % 2])
    await make(store, TOP, parent=parents[-1] if parents else None)
    guest = Guest(store, dice, content)

    for _ in range(4):  # as after a migration, which flushes nothing
        async with await open_chain(store, TOP) as disk:
            await guest.run(disk, 4)

    await guest.check_crashes(TOP)
    for crashed, _ in guest.crashes[::7]:
        expected = bytearray(await content_of(crashed, TOP))
        await scribble(crashed, TOP, dice, expected)
        assert await content_of(crashed, TOP) == expected, "leaked space shows no old data"


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("merged", [TOP, MIDDLE])
async def test_merge_under_a_writing_guest_survives_a_crash_at_any_point(seed, merged):
    store, dice = MemoryStore(), random.Random(seed)
    guest = Guest(store, dice, await make_chain(store, dice, kind=BASES[seed % 2]))

    async with await open_chain(store, TOP) as disk:
        await asyncio.gather(guest.run(disk, 12), disk.merge_layer(merged))
        await guest.run(disk, 2)
        assert len(disk.layers) == 2

    await guest.check_crashes(TOP)
    survivor = MIDDLE if merged == TOP else TOP
    for crashed, _ in guest.crashes[::3]:
        before = await content_of(crashed, TOP)
        await merge_vhd(crashed, merged, [TOP] if merged == MIDDLE else [])
        await crashed.remove_file(merged.volume, merged.path)
        assert await content_of(crashed, survivor) == before
    assert store.open_count == 0


@pytest.mark.parametrize("merged", [TOP, MIDDLE])
async def test_guest_loses_nothing_after_any_step_of_a_merge_fails(merged):
    for failing in range(1, 1000):
        store, dice = MemoryStore(), random.Random(1)
        content = await make_chain(store, dice)
        last = store.changes + failing

        def fail(store=store, last=last):
            if store.changes == last:
                raise PathLost("no answer")

        store.on_change = fail
        async with await open_chain(store, TOP) as disk:
            with contextlib.suppress(PathLost):
                await disk.merge_layer(merged)
                break
            await Guest(store, dice, content).run(disk, 2)
            store.on_change = lambda: None
            assert await content_of(store, TOP) == content
            await disk.merge_layer(merged)
        await store.remove_file(merged.volume, merged.path)
        assert await content_of(store, MIDDLE if merged == TOP else TOP) == content
    assert failing > 20


async def test_added_layer_takes_the_writes_and_freezes_its_parent():
    store, dice = MemoryStore(), random.Random(1)
    guest = Guest(store, dice, await make_chain(store, dice, [BASE]))
    async with await open_chain(store, BASE) as disk:
        await guest.run(disk, 3)
        frozen = bytes(guest.content)
        await disk.add_layer(TOP)
        await disk.add_layer(TOP)
        guest.crashes.clear()
        await guest.run(disk, 5)

    await guest.check_crashes(TOP)
    assert await content_of(store.after_crash(dice), BASE) == frozen


async def test_write_to_a_full_volume_changes_nothing_and_can_be_retried():
    store, data = MemoryStore(), memoryview(b"x" * BLOCK)
    await make(store, BASE)
    async with await open_chain(store, BASE) as disk:
        store.is_full = True
        with pytest.raises(VolumeFull):
            await disk.write(0, [data])
        assert await content_of(store, BASE) == bytes(SIZE)
        store.is_full = False
        await disk.write(0, [data])
    assert (await content_of(store, BASE))[:BLOCK] == data


@pytest.mark.parametrize("surplus", [512, BLOCK, 3 * BLOCK + 512])
async def test_growth_by_another_handle_leaves_no_footer_in_a_block(surplus):
    store, expected = MemoryStore(), bytearray(SIZE)
    await make(store, BASE)
    async with await open_chain(store, BASE) as disk:
        store.files[BASE].size_bytes += 2 * BLOCK + surplus
        for at in range(0, SIZE, BLOCK):
            await disk.write(at, [memoryview(b"x" * SECTOR)])
            expected[at : at + SECTOR] = b"x" * SECTOR
    assert await content_of(store, BASE) == expected


async def test_retries_of_a_failed_allocation_do_not_grow_the_file_further():
    store, sizes = MemoryStore(), set()
    await make(store, BASE)

    def fail_writes():
        if store.files[BASE].cached:
            store.files[BASE].cached.clear()
            raise VolumeFull("no space left on the device")

    async with await open_chain(store, BASE) as disk:
        await disk.write(0, [memoryview(bytes(BLOCK))], fua=True)
        store.on_change = fail_writes
        for _ in range(3):
            with pytest.raises(VolumeFull):
                await disk.write(BLOCK, [memoryview(bytes(BLOCK))])
            sizes.add(store.files[BASE].size_bytes)
    assert len(sizes) == 1


@pytest.mark.parametrize("kind", VhdKind)
async def test_interrupted_creation_is_no_disk_until_it_is_repeated(kind):
    store, dice = MemoryStore(), random.Random(1)
    parent = BASE if kind is VhdKind.DIFFERENCING else None
    expected = await make_chain(store, dice, [BASE] if parent else [])
    crashes = record_crashes(store, dice)
    await make(store, TOP, kind, parent)

    for crashed in crashes:
        with contextlib.suppress(Damaged):
            assert await content_of(crashed, TOP) == expected
        await make(crashed, TOP, kind, parent)
        assert await content_of(crashed, TOP) == expected
        assert (await inspect_vhd(crashed, TOP)).kind is kind


@pytest.mark.parametrize("kind", BASES)
@pytest.mark.parametrize("size", [SIZE + SECTOR, 200 * BLOCK])
async def test_interrupted_resize_keeps_the_data_and_can_be_repeated(kind, size):
    store, dice = MemoryStore(), random.Random(1)
    expected = await make_chain(store, dice, [BASE], kind)
    crashes = record_crashes(store, dice)
    await resize_vhd(store, BASE, size)

    for crashed in crashes:
        assert (await content_of(crashed, BASE))[:SIZE] == expected
        await resize_vhd(crashed, BASE, size)
        assert await content_of(crashed, BASE) == expected.ljust(size, b"\0")


async def listed_size(store, folder):
    """Return the size that a listing gives for the disk, from a copy of its file on a drive."""
    (folder / "disk.vhd").write_bytes(store.files[BASE].to_bytes())
    _, (listed,) = await list_volume(LocalMount(Drive(folder), asyncio.Lock()))
    return listed.size_bytes


@pytest.mark.parametrize(
    ("kind", "sizes"),
    [
        (VhdKind.FIXED, (SIZE, SIZE + SECTOR)),
        (VhdKind.FIXED, (SIZE, 200 * BLOCK)),
        (VhdKind.DYNAMIC, (SIZE, 200 * BLOCK)),
        (VhdKind.DYNAMIC, (200 * BLOCK, SIZE)),
    ],
)
async def test_interrupted_resize_is_listed_with_the_size_that_it_opens_with(kind, sizes, tmp_path):
    store, dice = MemoryStore(), random.Random(1)
    await make_chain(store, dice, [BASE], kind)
    await resize_vhd(store, BASE, sizes[0])
    crashes, seen = record_crashes(store, dice), set()
    await resize_vhd(store, BASE, sizes[1])

    for crashed in crashes:
        opened_bytes = len(await content_of(crashed, BASE))
        assert await listed_size(crashed, tmp_path) == opened_bytes
        seen.add(opened_bytes)
    assert seen == set(sizes)


@pytest.mark.parametrize("failing", range(1, 10))
async def test_writes_after_a_failed_resize_of_an_open_disk_are_kept(failing):
    store = MemoryStore()
    await make(store, BASE, VhdKind.DYNAMIC)

    def fail_once():
        if store.changes == failing:
            raise PathLost("the path is lost")

    async with await open_chain(store, BASE) as disk:
        await disk.write(BLOCK, [memoryview(b"y" * SECTOR)], True)
        failing += store.changes
        store.on_change = fail_once
        with contextlib.suppress(PathLost):
            await disk.resize(200 * BLOCK)
        store.on_change = lambda: None
        await disk.write(0, [memoryview(b"x" * SECTOR)], True)

    assert (await content_of(store, BASE))[:SECTOR] == b"x" * SECTOR


@pytest.mark.parametrize("kind", BASES)
async def test_interrupted_move_of_a_parent_keeps_the_chain_and_can_be_repeated(kind):
    store, dice = MemoryStore(), random.Random(1)
    expected = await make_chain(store, dice, kind=kind)
    moved = VhdPath("hv1:/VMs", "a b/base.vhd")

    async def move(store):
        await copy_file(store, BASE, store, moved)
        await set_parent(store, MIDDLE, moved)

    crashes = record_crashes(store, dice)
    await move(store)

    for crashed in crashes:
        assert await content_of(crashed, TOP) == expected
        await move(crashed)
        await crashed.remove_file(BASE.volume, BASE.path)
        assert await content_of(crashed, TOP) == expected
        assert [info.parent for info in await check_vhd(crashed, TOP)] == [MIDDLE, moved, None]


def bit_before_data(write):
    async def mutated(layer, offset, buffers, fua):
        block = offset // BLOCK
        at = layer._table.find(block) or await layer._allocate(block)
        await layer._bitmap(block, at)
        await layer._set_bits(block, at, layer._table.mask(range(offset, offset + SECTOR)), False)
        await write(layer, offset, buffers, fua)

    return mutated


def fua_leaves_bitmap_in_cache(set_bits):
    async def mutated(layer, *arguments):
        await set_bits(layer, *arguments)
        layer._flushed_updates = layer._updates

    return mutated


@pytest.mark.parametrize(
    ("name", "mutate"), [("_write", bit_before_data), ("_set_bits", fua_leaves_bitmap_in_cache)]
)
async def test_mutant_with_a_wrong_order_of_writes_is_caught(name, mutate):
    with instead(SparseLayer, name, mutate), pytest.raises(AssertionError):
        await test_acknowledged_writes_survive_a_crash_at_any_point(0, 1)


async def test_mutant_that_writes_only_to_the_child_during_a_merge_is_caught():
    def mutate(_write):
        return lambda chain, *arguments: chain.layers[0].write(*arguments)

    with instead(Chain, "write", mutate), pytest.raises(AssertionError):
        await test_merge_under_a_writing_guest_survives_a_crash_at_any_point(0, TOP)
