import msgpack  # type: ignore[import-untyped]
import pytest

from agent.storage.csvfs import checkpoint, journal_records
from agent.storage.csvfs.directory import Metadata
from agent.storage.csvfs.extents import Extent
from agent.storage.csvfs.journal_records import KINDS, decode, encode
from agent.storage.errors import Damaged

EXTENTS = (Extent(40, 2), Extent(50, 3))
INCARNATION = [
    journal_records.FolderCreated(2, 1, "VM1"),
    journal_records.FileCreated(3, 2, "disk", 5 * 4096, EXTENTS),
    journal_records.Granted(1, 3, "n1", True, "vm1", 4),
    journal_records.MarkedWritten(3, 0, 3),
    journal_records.Grown(3, 6 * 4096, (Extent(60, 1),)),
    journal_records.Truncated(3, 4096),
    journal_records.Moved(3, 1, "Disk", 0),
    journal_records.FileCreated(4, 1, "x", 0, ()),
    journal_records.Deleted(4),
    journal_records.FolderCreated(5, 1, "other"),
    journal_records.Granted(2, 3, "n2", False, "", 0),
    journal_records.GrantReturned(2),
]
REST = [journal_records.Fenced("n1"), journal_records.LeaksRepaired()]


def test_every_change_type_round_trips() -> None:
    assert {type(change) for change in INCARNATION + REST} == set(KINDS)

    assert decode(b"".join(map(encode, INCARNATION + REST))) == INCARNATION + REST


@pytest.mark.parametrize(
    "values",
    [[], [99], [0, 1], [0, -1, 1, "x"], [0, 1, 1, 7], [1, 1, 1, "x", 0, [1]], {}, ["x"], [8, True]],
)
def test_malformed_change_raises_damaged(values: object) -> None:
    with pytest.raises(Damaged):
        decode(msgpack.packb(values))


def test_checkpoint_round_trips_and_stays_within_estimated_size() -> None:
    metadata = Metadata()
    for change in INCARNATION:
        metadata.apply(change)
        assert len(checkpoint.encode(metadata)) <= metadata.cost_bytes

        again = checkpoint.decode(checkpoint.encode(metadata))

        assert again.nodes == metadata.nodes
        assert again.children == metadata.children
        assert again.grants == metadata.grants
        assert again.quarantine == metadata.quarantine
        assert again.cost_bytes == metadata.cost_bytes
        assert (again.next_file, again.next_grant) == (metadata.next_file, metadata.next_grant)
    assert metadata.quarantine


@pytest.mark.parametrize("content", [b"", b"\xc1", msgpack.packb([1, 2, 3]), msgpack.packb(5)])
def test_malformed_checkpoint_raises_damaged(content: bytes) -> None:
    with pytest.raises(Damaged):
        checkpoint.decode(content)


@pytest.mark.parametrize(
    "wrong",
    [
        journal_records.FolderCreated(2, 1, "again"),
        journal_records.FolderCreated(9, 77, "x"),
        journal_records.FolderCreated(9, 1, "OTHER"),
        journal_records.Deleted(77),
        journal_records.Deleted(1),
        journal_records.Grown(2, 1, ()),
        journal_records.Granted(1, 3, "n", True, "", 0),
        journal_records.GrantReturned(9),
        journal_records.Moved(3, 77, "x", 0),
    ],
)
def test_record_inconsistent_with_metadata_raises_damaged(wrong: journal_records.Change) -> None:
    metadata = Metadata()
    for change in INCARNATION:
        metadata.apply(change)

    with pytest.raises(Damaged):
        metadata.apply(wrong)
