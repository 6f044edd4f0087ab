"""The full check of a volume, either offline or while mounted (`hvlab csv check`)."""

from dataclasses import dataclass

from agent.storage.csvfs import layout
from agent.storage.csvfs.consistency import Finding, check_block_count, check_metadata
from agent.storage.csvfs.directory import Metadata
from agent.storage.csvfs.filesystem import Filesystem
from agent.storage.csvfs.layout import SUPERBLOCK_LOCATIONS, read_superblock
from agent.storage.csvfs.recovery import replay_journal
from agent.storage.errors import NotMountable
from protocol.units import plural

__all__ = ["Finding", "Report", "check", "check_mounted"]


@dataclass(frozen=True, slots=True)
class Report:
    """The numbers of objects checked, and the findings."""

    files: int
    folders: int
    grants: int
    findings: tuple[Finding, ...]

    @property
    def is_clean(self) -> bool:
        return not self.findings


def check(head: bytes, area: bytes, blocks: int) -> Report:
    """Check an unmounted volume from its raw bytes.

    A damaged copy is reported even if the next mount can repair it from the intact copy.
    """
    try:
        superblock = read_superblock(head, blocks)
        replay = replay_journal(superblock, area)
    except NotMountable as exc:
        return Report(0, 0, 0, (Finding("not-mountable", exc.message),))
    findings = []
    copies = zip(SUPERBLOCK_LOCATIONS, layout.superblock_copies(head), strict=True)
    for block, copy in copies:
        if copy is None:
            message = f"the superblock in block {block} is damaged; the other copy is intact"
            findings.append(Finding("broken-copy", message, harmful=False))
    for slot in replay.broken_slots:
        message = f"checkpoint {slot} is damaged; the other checkpoint and the journal are intact"
        findings.append(Finding("broken-copy", message, harmful=False))
    if replay.broken_records:
        message = f"{plural(replay.broken_records, 'journal record')} with one damaged copy"
        findings.append(Finding("broken-copy", message, harmful=False))
    if replay.damage is not None:
        findings.append(Finding("broken-journal", replay.damage))
    findings += check_metadata(replay.metadata, superblock)
    return _report(replay.metadata, findings)


def check_mounted(filesystem: Filesystem) -> Report:
    """Check a mounted volume, including its free space accounting."""
    committer, metadata = filesystem.committer, filesystem.metadata
    freed = sum(extent.blocks for extent in committer.freed)
    findings = [
        *check_metadata(metadata, committer.superblock),
        *check_block_count(metadata, committer.superblock, committer.free.blocks + freed),
    ]
    if filesystem.read_only_reason is not None:
        findings.append(Finding("read-only", filesystem.read_only_reason))
    return _report(metadata, findings)


def _report(metadata: Metadata, findings: list[Finding]) -> Report:
    folders = sum(node.is_folder for node in metadata.nodes.values())
    files = len(metadata.nodes) - folders
    return Report(files, folders, len(metadata.grants), tuple(findings))
