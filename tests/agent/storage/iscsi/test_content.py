import pytest

from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.layout import HEAD_BLOCKS, SUPERBLOCK_LOCATIONS
from agent.storage.iscsi.content import check_geometry, classify_content
from agent.witness.lun_layout import encode_slot
from protocol.disks import DiskContent
from tests.agent.storage.csvfs.disk_image import BLOCKS, formatted

HEAD_BYTES = HEAD_BLOCKS * BLOCK_BYTES
NOTHING = bytes(HEAD_BYTES)
NO_TAIL = bytes(BLOCK_BYTES)


def volume() -> bytearray:
    return bytearray(formatted()[:HEAD_BYTES])


def test_volume_is_recognised_by_either_superblock() -> None:
    for place in SUPERBLOCK_LOCATIONS:
        head = volume()
        head[place * BLOCK_BYTES : (place + 1) * BLOCK_BYTES] = NO_TAIL
        content = classify_content(bytes(head), NO_TAIL, BLOCKS)
        assert content.is_ours
        assert content.label == "Volume1"


def test_volume_with_two_bad_superblocks_or_truncated_disk_is_damaged() -> None:
    head = volume()
    for place in SUPERBLOCK_LOCATIONS:
        head[place * BLOCK_BYTES + 100] ^= 1
    content = classify_content(bytes(head), NO_TAIL, BLOCKS)
    assert content.kind == DiskContent.DAMAGED
    assert "both superblocks" in content.reason

    content = classify_content(bytes(volume()), NO_TAIL, BLOCKS - 1)
    assert content.kind == DiskContent.DAMAGED
    assert "its original size" in content.reason


def test_only_a_disk_that_is_empty_at_both_ends_is_blank() -> None:
    assert classify_content(NOTHING, NO_TAIL, BLOCKS).kind is DiskContent.BLANK

    backup = bytes(BLOCK_BYTES - 512) + b"EFI PART".ljust(512, b"\0")
    assert classify_content(NOTHING, backup, BLOCKS).kind is DiskContent.FOREIGN


def test_witness_disk_is_classified_as_witness() -> None:
    head = encode_slot(0, b"a record").ljust(HEAD_BYTES, b"\0")
    assert classify_content(head, NO_TAIL, BLOCKS).kind is DiskContent.WITNESS


@pytest.mark.parametrize(
    ("block_bytes", "blocks", "why"),
    [
        (512, HEAD_BLOCKS + 1, ""),
        (4096, HEAD_BLOCKS + 1, ""),
        (520, BLOCKS, "520-byte blocks"),
        (8192, BLOCKS, "8192-byte blocks"),
        (512, HEAD_BLOCKS, "too small"),
    ],
)
def test_unsupported_geometry_is_reported_with_reason(
    block_bytes: int, blocks: int, why: str
) -> None:
    problem = check_geometry(block_bytes, blocks)
    assert bool(problem) == bool(why)
    assert why in problem
