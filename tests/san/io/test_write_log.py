"""The log of writes: complete, in order, and readable up to a torn end."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import xxhash

from san.io.write_log import (
    BadWriteLog,
    KeysEntry,
    Kind,
    WriteEntry,
    WriteLog,
    is_truncated,
    keeping_write_log,
    read_write_log,
    write_log_files,
)

WRITER = "iqn.2026-11.lab:n1,i,0x00023d000001"


def wrote(evidence: WriteLog, lba: int, writer: str = WRITER) -> None:
    evidence.log_write(writer, 7, 0, lba, 1, [b"some", memoryview(b"thing")])


def lbas(folder: Path) -> list[int]:
    return [seen.lba for seen in read_write_log(folder) if isinstance(seen, WriteEntry)]


def test_write_unmap_and_key_entries_round_trip(tmp_path: Path) -> None:
    evidence = WriteLog(tmp_path)
    wrote(evidence, 5)
    evidence.log_write(WRITER, 0, 1, 9, 100, (), Kind.UNMAP)
    evidence.log_keys(0, 3, [(WRITER, 7), ("other", 8)])
    evidence.close()

    write, unmap, keys = read_write_log(tmp_path)

    digest = xxhash.xxh64_intdigest(b"something")
    assert isinstance(write, WriteEntry)
    assert write == WriteEntry(write.at_ns, WRITER, 7, 0, 5, 1, digest)
    assert unmap == WriteEntry(unmap.at_ns, WRITER, 0, 1, 9, 100, 0, Kind.UNMAP)
    assert keys == KeysEntry(keys.at_ns, 0, 3, ((WRITER, 7), ("other", 8)))
    assert write.at_ns <= unmap.at_ns <= keys.at_ns


def test_log_rotates_at_size_limit(tmp_path: Path) -> None:
    evidence = WriteLog(tmp_path, rotate_bytes=300)
    for lba in range(20):
        wrote(evidence, lba)
    evidence.close()

    assert len(write_log_files(tmp_path)) > 3
    assert lbas(tmp_path) == list(range(20))


def test_reopened_log_keeps_earlier_entries(tmp_path: Path) -> None:
    for lba in (1, 2):
        evidence = WriteLog(tmp_path)
        wrote(evidence, lba)
        evidence.close()

    assert lbas(tmp_path) == [1, 2]


def test_log_truncated_at_any_byte_yields_complete_entries(tmp_path: Path) -> None:
    evidence = WriteLog(tmp_path)
    for lba in range(3):
        wrote(evidence, lba)
    evidence.close()
    (path,) = write_log_files(tmp_path)
    whole = path.read_bytes()

    seen = []
    for length in range(len(whole) + 1):
        path.write_bytes(whole[:length])
        seen.append(lbas(tmp_path))

    assert seen[-1] == [0, 1, 2]
    assert all(short == [0, 1, 2][: len(short)] for short in seen)
    assert [len(short) for short in seen] == sorted(len(short) for short in seen)


def test_corruption_before_tail_raises_bad_write_log(tmp_path: Path) -> None:
    evidence = WriteLog(tmp_path)
    for lba in range(3):
        wrote(evidence, lba)
    evidence.close()
    (path,) = write_log_files(tmp_path)
    damaged = bytearray(path.read_bytes())
    damaged[-60] ^= 1
    path.write_bytes(damaged)

    with pytest.raises(BadWriteLog, match="damaged"):
        lbas(tmp_path)


def test_many_threads_append_whole_entries(tmp_path: Path) -> None:
    evidence = WriteLog(tmp_path, rotate_bytes=4000)
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda lba: wrote(evidence, lba, f"writer {lba % 5}"), range(400)))
    evidence.close()

    assert sorted(lbas(tmp_path)) == list(range(400))


def test_oldest_files_are_deleted_beyond_the_limit(tmp_path):
    evidence = WriteLog(tmp_path, rotate_bytes=5000, limit_bytes=11_000)
    assert not is_truncated(tmp_path)
    for lba in range(2000):
        wrote(evidence, lba)
    evidence.close()

    assert len(write_log_files(tmp_path)) == 3
    assert is_truncated(tmp_path)
    assert lbas(tmp_path) == list(range(lbas(tmp_path)[0], 2000))


def test_truncated_log_begins_with_the_current_registrations(tmp_path):
    evidence = WriteLog(tmp_path, rotate_bytes=300, limit_bytes=0)
    evidence.log_keys(0, 1, [("preempted", 6)])
    evidence.log_keys(0, 2, [("other", 8), (WRITER, 7)])
    for lba in range(20):
        wrote(evidence, lba)
    evidence.close()

    keys, *writes = read_write_log(tmp_path)
    assert keys.keys == (("other", 8), (WRITER, 7))
    assert {write.writer for write in writes} == {WRITER}


def test_nothing_is_deleted_while_a_reader_keeps_the_log(tmp_path):
    evidence = WriteLog(tmp_path, rotate_bytes=300, limit_bytes=0)
    with keeping_write_log(tmp_path):
        for lba in range(20):
            wrote(evidence, lba)
        assert lbas(tmp_path) == list(range(20))
    for lba in range(20):
        wrote(evidence, lba)
    evidence.close()

    assert len(write_log_files(tmp_path)) == 1


def test_restarts_do_not_accumulate_empty_files(tmp_path):
    for _ in range(10):
        WriteLog(tmp_path, limit_bytes=8192).close()

    assert len(write_log_files(tmp_path)) == 3
