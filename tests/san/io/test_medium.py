"""Medium operations on a real file; every write is recorded in the write log."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from protocol.scsi.persistent import Kind as ReservationKind
from san.io.lun_file import LunFile
from san.io.medium import ZERO_RANGE_BYTES_MIN, Medium
from san.io.write_log import KeysEntry, Kind, WriteEntry, WriteLog, read_write_log
from san.medium import (
    AbortTasks,
    CompareMedium,
    Failure,
    FillMedium,
    FlushMedium,
    MediumFailed,
    ReadMedium,
    SaveReservations,
    UnmapMedium,
    WriteMedium,
)
from san.nexus import Nexus
from san.reservation_record import ReservationRecord
from tests.support.coordinator.store_sqlite import files_no_larger_than

A = Nexus("iqn.2026-11.lab:n1")
ONES = b"\1" * 512


@pytest.fixture
def medium(tmp_path: Path) -> Iterator[Medium]:
    LunFile.create(tmp_path / "lun-0", 4 << 20)
    evidence = WriteLog(tmp_path / "evidence")
    medium = Medium(0, LunFile.open(tmp_path / "lun-0"), evidence)
    yield medium
    medium.close()
    evidence.close()


def test_write_fill_and_unmap_are_executed_and_logged(medium: Medium, tmp_path: Path) -> None:
    medium.execute(WriteMedium(1, 1, [ONES], True, 7), A)
    medium.execute(FillMedium(2, 5000, ONES, 7), A)
    medium.execute(UnmapMedium(((3, 2), (9, 1)), 7), A)
    medium.execute(FlushMedium(), A)

    read_back = medium.execute(ReadMedium(0, 6), A)
    assert read_back is not None
    assert bytes(read_back) == bytes(512) + ONES * 2 + bytes(1024) + ONES
    seen = [
        (entry.kind, entry.writer, entry.key, entry.lba, entry.blocks)
        for entry in read_write_log(tmp_path / "evidence")
        if isinstance(entry, WriteEntry)
    ]
    writer = A.transport_id
    assert seen == [
        (Kind.WRITE, writer, 7, 1, 1),
        (Kind.FILL, writer, 7, 2, 5000),
        (Kind.UNMAP, writer, 7, 3, 2),
        (Kind.UNMAP, writer, 7, 9, 1),
    ]


@pytest.mark.parametrize("pattern", [b"", bytes(512), bytes(511) + b"x"], ids=["none", "0", "x"])
def test_long_fill_replaces_exactly_its_blocks(tmp_path, pattern):
    blocks = ZERO_RANGE_BYTES_MIN // 512 + 1
    path = tmp_path / "lun"
    path.write_bytes(ONES * (blocks + 2))

    with LunFile.open(path) as file:
        Medium(0, file).execute(FillMedium(1, blocks, pattern, 0), A)
        file.flush()

    assert path.read_bytes() == ONES + (pattern or bytes(512)) * blocks + ONES


def test_compare_reports_first_mismatching_block(medium: Medium) -> None:
    medium.execute(FillMedium(0, 10, ONES, 0), A)

    medium.execute(CompareMedium(0, 10, [ONES]), A)
    medium.execute(CompareMedium(0, 8192, []), A)
    with pytest.raises(MediumFailed) as failed:
        medium.execute(CompareMedium(8, 4, [ONES * 4]), A)

    assert (failed.value.failure, failed.value.block) == (Failure.DIFFERENT, 10)


def test_registrations_are_saved_and_logged_once(medium: Medium, tmp_path: Path) -> None:
    record = ReservationRecord(1, True, ((A, 7),), A, ReservationKind.WRITE_REGISTRANTS)

    for _ in range(2):
        medium.execute(SaveReservations(record, 1, ((A, 7),)), A)

    assert medium.file.load() == record
    (seen,) = read_write_log(tmp_path / "evidence")
    assert isinstance(seen, KeysEntry)
    assert seen.keys == ((A.transport_id, 7),)


def test_write_fails_if_it_cannot_be_logged(medium: Medium) -> None:
    assert medium.evidence is not None
    medium.evidence.close()

    with pytest.raises(MediumFailed) as failed:
        medium.execute(WriteMedium(1, 1, [ONES], False, 7), A)

    assert failed.value.failure is Failure.UNRECORDED


@pytest.mark.parametrize("room_bytes", [0, 4])
def test_write_log_without_room_is_reported_as_a_full_medium(medium, tmp_path, room_bytes):
    write = WriteMedium(0, 1, [ONES], False, 7)
    for _ in range(20):  # the log must be larger than the part of the LUN that is written
        medium.execute(write, A)
    (log,) = (tmp_path / "evidence").glob("*.log")
    limit = log.stat().st_size + room_bytes

    with files_no_larger_than(limit), pytest.raises(MediumFailed, match="write log") as failed:
        medium.execute(write, A)

    assert failed.value.failure is Failure.FULL


def test_a_removed_file_is_found_by_the_next_flush(medium: Medium) -> None:
    medium.file.path.unlink()

    with pytest.raises(MediumFailed) as failed:
        medium.execute(FlushMedium(), A)

    assert failed.value.failure is Failure.GONE


def test_medium_rejects_abort_tasks_operation(medium: Medium) -> None:
    with pytest.raises(AssertionError):
        medium.execute(AbortTasks((A,)), A)


def test_saved_registrations_are_logged_again_after_a_restart(medium, tmp_path):
    medium.file.save(ReservationRecord(1, True, ((A, 7),)))

    Medium(0, medium.file, medium.evidence)

    (logged,) = read_write_log(tmp_path / "evidence")
    assert logged.keys == ((A.transport_id, 7),)
