"""Shared set-up for tests of stored in `tests/compatibility`."""

from agent.storage.csvfs.fsck import check
from agent.storage.csvfs.layout import HEAD_BLOCKS, read_superblock
from agent.storage.csvfs.recovery import replay_journal

BLOCK = 4096


def superblock_of(image):
    return read_superblock(image[: HEAD_BLOCKS * BLOCK], len(image) // BLOCK)


def files_on_volume(image):
    """Check a volume, and return the content of its files by path."""
    blocks, head = len(image) // BLOCK, image[: HEAD_BLOCKS * BLOCK]
    superblock = read_superblock(head, blocks)
    area = image[superblock.metadata.start * BLOCK : superblock.metadata.end * BLOCK]
    assert check(head, area, blocks).findings == ()
    nodes = replay_journal(superblock, area).metadata.nodes

    def path(node):
        return f"{path(nodes[node.parent])}/{node.name}" if node.name else ""

    def content(node):
        parts = (
            image[extent.start * BLOCK : extent.end * BLOCK]
            if extent.written
            else bytes(extent.blocks * BLOCK)
            for extent in node.extents
        )
        return b"".join(parts)[: node.size_bytes]

    return {path(node): content(node) for node in nodes.values() if not node.is_folder}
