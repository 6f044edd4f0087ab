import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.guests import Guest, Pages, create_guest
from agent.guests.checksummed_blocks import RECORD, parse_block
from agent.guests.database import Database
from agent.guests.disk_guest import DiskCorrupt
from protocol.names import Workload
from protocol.workload import LOG_BLOCKS
from tests.agent.guests.disk_model import ModelDisk, settled

WORK = Workload("database")
TABLE = 12
DISK_BYTES = (LOG_BLOCKS + TABLE) * 4096


def booted(disk: ModelDisk, seed: int = 9) -> tuple[Guest, Pages]:
    memory = np.zeros((256, 512), np.uint64)
    guest = create_guest(WORK, memory, None, DISK_BYTES)
    guest.boot(seed)
    settled(guest, disk, memory)
    return guest, memory


def versions(disk: ModelDisk) -> dict[int, int]:
    """Return each page's newest intact version, from the table or the log."""
    newest: dict[int, int] = {}
    for block in np.frombuffer(bytes(disk.content), np.uint8).reshape(-1, 4096):
        if (record := parse_block(block, RECORD)) is not None:
            newest[record.link] = max(record.sequence, newest.get(record.link, 0))
    return newest


def test_a_database_reads_what_it_wrote() -> None:
    disk = ModelDisk(DISK_BYTES)
    guest, memory = booted(disk)
    for _ in range(300):
        guest.step(4)
        disk.serve(memory, 3)

    assert guest.steps > 300
    assert disk.writes > LOG_BLOCKS


@given(
    boots=st.lists(
        st.lists(st.tuples(st.integers(0, 9), st.integers(0, 9)), max_size=60),
        min_size=1,
        max_size=4,
    ),
    seed=st.integers(0, 99_999),
)
@settings(max_examples=40, deadline=None)
def test_no_acknowledged_write_is_lost_wherever_the_database_crashes(
    boots: list[list[tuple[int, int]]], seed: int
) -> None:
    disk = ModelDisk(DISK_BYTES, seed)
    acked: dict[int, int] = {}
    for boot in boots:
        guest, memory = booted(disk)
        expected = memory.reshape(-1)[130 * 512 :]
        for page, version in acked.items():
            assert int(expected[page]) >= version
        for budget, served in boot:
            memory[:] = memory.copy()
            guest = create_guest(WORK, memory, None, DISK_BYTES)
            guest.step(budget)
            disk.serve(memory, served)
        guest.step(0)
        acked = {page: int(expected[page]) for page in range(TABLE)}
        disk.crash(memory)
        kept = versions(disk)
        assert all(kept.get(page, 0) >= version for page, version in acked.items())


def test_lost_page_write_is_detected() -> None:
    disk = ModelDisk(DISK_BYTES)
    guest, memory = booted(disk)
    for _ in range(100):
        guest.step(4)
        disk.serve(memory)
    guest.step(0)
    for page in range(TABLE):
        start = (LOG_BLOCKS + page) * 4096
        disk.content[start : start + 4096] = bytes(4096)

    with pytest.raises(DiskCorrupt, match=r"has version 0, but version \d+ was acknowledged"):
        for _ in range(20):
            guest.step(4)
            disk.serve(memory)


def test_torn_page_missing_from_log_fails_recovery() -> None:
    disk = ModelDisk(DISK_BYTES)
    disk.content[(LOG_BLOCKS + 3) * 4096] = 1

    with pytest.raises(DiskCorrupt, match="Page 3 of the database is torn"):
        booted(disk)


def test_set_bytes_determines_table_size() -> None:
    memory = np.zeros((256, 512), np.uint64)
    guest = create_guest(Workload("database", set_bytes=3 * 4096), memory, None, DISK_BYTES)

    assert isinstance(guest, Database)
    assert guest.table_pages == 3


@pytest.mark.parametrize("workload", [WORK, Workload("ledger")], ids=["database", "ledger"])
def test_database_runs_on_the_disk_of_another_guest(workload: Workload) -> None:
    disk = ModelDisk(DISK_BYTES)
    memory = np.zeros((256, 512), np.uint64)
    earlier = create_guest(workload, memory, None, DISK_BYTES)
    earlier.boot(8)
    for _ in range(1000):
        earlier.step(4)
        disk.serve(memory)
    assert disk.content[LOG_BLOCKS * 4096] != 0

    guest, memory = booted(disk)
    for _ in range(100):
        guest.step(4)
        disk.serve(memory)

    assert guest.steps > 100
