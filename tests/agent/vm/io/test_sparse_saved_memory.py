"""Saved states of memory that is only partly in use."""

import json
from contextlib import closing

import pytest

from agent.memory.io.guest_memory import VmMemory
from agent.vm.io.local_folder import LocalFolder
from agent.vm.io.saved_memory import PausedVm, read_memory, write_memory
from protocol.errors import Refused
from protocol.names import PAGE_BYTES, Epoch, Fill, SavedState, VmName, VmSpec, Workload

SCATTERED = [*range(0, 3000, 2), 4095]


def paused(memory):
    spec = VmSpec(memory.memory_bytes, Workload("idle"), Fill.ZERO, 1, saved=SavedState(Epoch(3)))
    return PausedVm(VmName("vm"), Epoch(3), spec, memory, lambda: True)


async def save(folder, size_bytes, pages):
    with closing(VmMemory.create("source", size_bytes)) as memory:
        memory.array[pages, 5] = [page + 1 for page in pages]
        memory.array[1] = 0
        await write_memory(LocalFolder(folder), paused(memory), "/state")
        assert memory.in_use().pages == len(pages) + 1


async def restore(folder, size_bytes):
    """Return word 5 of each page that is in use afterwards."""
    with closing(VmMemory.create("target", size_bytes)) as memory:
        await read_memory(LocalFolder(folder), paused(memory), "/state")
        pages = memory.in_use().numbers()
        return dict(zip(pages.tolist(), memory.array[pages, 5].tolist(), strict=True))


@pytest.mark.parametrize("pages", [[], [*SCATTERED, 16_000_000]])
async def test_unused_pages_take_no_space_and_stay_unused(tmp_path, pages):
    await save(tmp_path, 64 << 30, pages)

    assert (tmp_path / "state/memory.vhd").stat().st_size < (len(pages) + 4) * PAGE_BYTES
    assert await restore(tmp_path, 64 << 30) == {page: page + 1 for page in pages}


async def test_memory_that_is_all_in_use_has_format_1_and_restores_only_nonzero_pages(tmp_path):
    with closing(VmMemory.create("source", 16 << 20)) as memory:
        memory.array[:] = 0
        memory.array[[0, 2, 4095], 5] = [1, 3, 4096]
        await write_memory(LocalFolder(tmp_path), paused(memory), "/state")

    assert json.loads((tmp_path / "state/state.json").read_text())["format"] == 1
    assert (tmp_path / "state/memory.vhd").read_bytes()[2 * PAGE_BYTES + 40] == 3
    assert await restore(tmp_path, 16 << 20) == {0: 1, 2: 3, 4095: 4096}


@pytest.mark.parametrize(
    ("offset", "reason"),
    [(3, "table of pages"), (4, "checksum"), (4 * 1501 + 4, "table of pages"), (40000, "checksum")],
)
async def test_damaged_table_or_page_is_refused(tmp_path, offset, reason):
    await save(tmp_path, 16 << 20, SCATTERED)
    content = bytearray((tmp_path / "state/memory.vhd").read_bytes())
    content[offset] ^= 1
    (tmp_path / "state/memory.vhd").write_bytes(content)

    with pytest.raises(Refused, match=reason):
        await restore(tmp_path, 16 << 20)
