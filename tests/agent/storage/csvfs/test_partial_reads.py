"""A mount that reads only part of the journal finds what one that reads all of it does."""

import random
from dataclasses import replace

import pytest

from agent.storage.csvfs import recovery
from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.layout import HEAD_BLOCKS, read_superblock, superblock_copies
from tests.agent.storage.csvfs.disk_image import (
    SMALL,
    carry_out,
    crash_images,
    formatted,
    mounted,
    owned,
    parts,
    visible_state,
)

LAYOUT = replace(SMALL, blocks=200, journal_blocks=32, slot_blocks=24)


def volume_with(records, dice=None):
    """With `dice`, some records take several blocks, and the volume changes its owner."""
    image = formatted(LAYOUT)
    filesystem = owned(image, 1)
    for number in range(records):
        filesystem.create(f"/{number}")
        for _ in range(dice.choice([0, 0, 0, 40]) if dice else 0):
            filesystem.create("/" + "x" * 200)
            filesystem.delete("/" + "x" * 200)
        carry_out(image, filesystem.commit())
        if dice and dice.random() < 0.1:
            carry_out(image, filesystem.committer.unmount())
            filesystem = owned(image, 1)
    return image, filesystem


def ring_blocks_read(image):
    head, area, blocks = parts(image)
    reads = recovery.metadata_reads(read_superblock(head, blocks), area)
    return sum(
        part.blocks for together in reads for part in together if part.start < LAYOUT.slots[0]
    )


def test_mount_reads_a_quarter_of_each_ring_and_one_block_after_an_unmount():
    image, filesystem = volume_with(records=35)
    assert ring_blocks_read(image) == 2 * LAYOUT.journal_blocks // 4

    carry_out(image, filesystem.committer.unmount())
    assert ring_blocks_read(image) == 2
    assert mounted(image, 2).repairs == ()


def test_mount_clears_both_marks():
    image, filesystem = volume_with(records=3)
    carry_out(image, filesystem.committer.unmount())

    owned(image, 2)

    assert [copy.clean_at for copy in superblock_copies(parts(image)[0])] == [None, None]


def test_records_behind_restored_superblocks_are_found():
    image, filesystem = volume_with(records=3)
    carry_out(image, filesystem.committer.unmount())
    marked = image[: HEAD_BLOCKS * BLOCK_BYTES]
    filesystem = owned(image, 2)
    for name in ("/later", "/last"):
        filesystem.create(name)
        carry_out(image, filesystem.commit())

    image[: len(marked)] = marked

    assert owned(image, 3).exists("/last")


def test_crash_during_an_unmount_loses_nothing():
    image, filesystem = volume_with(records=11)
    expected = visible_state(image, filesystem)

    for crashed in crash_images(image, filesystem.committer.unmount(), every=200):
        assert visible_state(crashed, owned(crashed, 2)) == expected


def test_damage_is_found_as_by_reading_everything():
    read_only = 0
    for seed in range(100):
        dice = random.Random(seed)
        image, filesystem = volume_with(dice.randrange(1, 30), dice)
        journal = filesystem.committer.journal
        position = journal.position - dice.choice([1, 2, 3, journal.blocks_since_checkpoint])
        damaged = [start + position % LAYOUT.journal_blocks for start in LAYOUT.journals]
        for block in dice.sample([*damaged, dice.choice(LAYOUT.slots)], dice.randint(1, 3)):
            image[block * BLOCK_BYTES : (block + 1) * BLOCK_BYTES] = bytes(BLOCK_BYTES)
        head, area, blocks = parts(image)

        whole = recovery.mount(head, area, 2, blocks)
        partial = mounted(image, 2)

        assert partial.filesystem.read_only_reason == whole.filesystem.read_only_reason
        assert partial.transaction == whole.transaction
        assert visible_state(image, partial.filesystem) == visible_state(image, whole.filesystem)
        read_only += whole.filesystem.read_only_reason is not None
    assert read_only > 10


def test_mutant_that_takes_every_volume_for_clean_is_caught(monkeypatch):
    monkeypatch.setattr(recovery, "checkpoint_interval", lambda superblock: 1)

    with pytest.raises(AssertionError):
        test_damage_is_found_as_by_reading_everything()
