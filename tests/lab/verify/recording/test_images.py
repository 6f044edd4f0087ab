"""The checker's own reader of LUN images agrees with the agent about every kind of disk."""

import random

import numpy as np
import pytest

from agent.guests.checksummed_blocks import ENTRY, write_block
from agent.storage.vhd.io.operations import copy_file, merge_vhd, resize_vhd
from lab.verify.recording.images import disk_pieces, files_in, read_pieces
from protocol.names import VhdKind
from protocol.vm_files import VhdPath
from tests.agent.storage.vhd.io.disks import SIZE, make_chain, scribble
from tests.agent.storage.volume_cluster import VOLUME, VolumeCluster
from tests.rigs.storage_chaos.disks import readable_entries, scan_entries

CHAIN = [VhdPath(VOLUME, f"vm/{name}.vhd") for name in ("base", "middle", "top")]


@pytest.fixture
async def node(tmp_path):
    async with VolumeCluster(tmp_path, "a") as cluster:
        await cluster.format(cluster.nodes["a"])
        yield cluster.nodes["a"]


def image_of(node, tmp_path):
    (tmp_path / "data1.img").write_bytes(node.lun.there.content)
    return tmp_path / "data1.img"


@pytest.mark.parametrize("kind", [VhdKind.FIXED, VhdKind.DYNAMIC])
async def test_chain_reads_as_written_also_after_a_merge_and_a_resize(node, tmp_path, kind):
    def read(path, size=SIZE):
        return read_pieces(disk_pieces(files_in(image_of(node, tmp_path))[path]), size)

    dice = random.Random(1)
    expected = await make_chain(node.volumes, dice, CHAIN, kind)
    assert read("vm/top.vhd") == expected

    await merge_vhd(node.volumes, CHAIN[2])
    await merge_vhd(node.volumes, CHAIN[1], CHAIN[2:])
    await scribble(node.volumes, CHAIN[0], dice, expected)
    assert read("vm/top.vhd") == expected

    await resize_vhd(node.volumes, CHAIN[0], 2 * SIZE)
    assert read("vm/base.vhd", 2 * SIZE) == expected + bytes(SIZE)


async def test_entry_whose_bit_is_lost_is_not_readable(node, tmp_path):
    entry = np.zeros(4096, np.uint8)
    write_block(entry, ENTRY, 77, 1, 3, 0)
    await node.volumes.make_vhd(VOLUME, "a.vhd", 127 << 30, VhdKind.DYNAMIC)
    async with await node.volumes.open_vhd(VOLUME, "a.vhd", "vm", 1) as disk:
        await disk.write(0, [entry.data])
    (readable,) = readable_entries(image_of(node, tmp_path), 0, 4096)

    node.lun.there.content[(readable.lba - 1) * 512] = 0
    image = image_of(node, tmp_path)
    assert (list(scan_entries(image, 0, 4096)), readable_entries(image, 0, 4096)) == (
        [readable],
        [],
    )


async def test_copy_of_a_parent_that_lies_beside_the_child_is_not_taken_for_it(node, tmp_path):
    dice = random.Random(1)
    parent = VhdPath(VOLUME, "templates/base.vhd")
    copy = VhdPath(VOLUME, "vm/base.vhd")
    expected = await make_chain(node.volumes, dice, [parent, CHAIN[2]], VhdKind.FIXED)
    await copy_file(node.volumes, parent, node.volumes, copy)
    await scribble(node.volumes, copy, dice, bytearray(SIZE))

    child = files_in(image_of(node, tmp_path))["vm/top.vhd"]
    assert read_pieces(disk_pieces(child), SIZE) == expected
