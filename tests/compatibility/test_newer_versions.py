"""Files that 0.1.0 wrote, with their version raised, are refused with that version in the error."""

import json
import sqlite3
from contextlib import closing

import msgpack
import pytest

from agent.io.state_dir import read_record as read_node_record
from coordinator.store.io.sqlite_backup import restore
from lab.verify.checker.record import InvalidRecord
from lab.verify.checker.record import read_record as read_run_record
from protocol.errors import Refused, StoreError
from san.reservation_record import BadRecord
from san.reservation_record import read_record as read_reservations
from tests.compatibility.pins import unpack_files


def raise_store_version(path):
    with closing(sqlite3.connect(path)) as db:
        db.execute("PRAGMA user_version = 99")


def test_newer_backup_is_not_restored(tmp_path):
    backup = unpack_files(tmp_path, "backup.sqlite") / "backup.sqlite"
    raise_store_version(backup)

    with pytest.raises(StoreError, match="version 99"):
        restore(tmp_path / "state", backup)


def test_restore_does_not_replace_a_newer_store(tmp_path):
    backup = unpack_files(tmp_path, "backup.sqlite") / "backup.sqlite"
    store = tmp_path / "state/coordinator.sqlite"
    store.parent.mkdir()
    store.write_bytes(backup.read_bytes())
    raise_store_version(store)
    before = store.read_bytes()

    with pytest.raises(Refused, match=r"version 99.*--force"):
        restore(store.parent, backup)

    assert store.read_bytes() == before


def test_newer_run_record_is_refused(tmp_path):
    first, *rest = (unpack_files(tmp_path, "record.jsonl") / "record.jsonl").read_text().split("\n")
    lines = [json.dumps(json.loads(first) | {"format": 99}), *rest]

    with pytest.raises(InvalidRecord, match="format version 99"):
        read_run_record(f"{line}\n" for line in lines)


def test_newer_node_record_is_refused(tmp_path):
    (tmp_path / "node.msgpack").write_bytes(msgpack.packb({"format": 99}))

    with pytest.raises(ValueError, match="format 99"):
        read_node_record(tmp_path)


def test_newer_reservations_are_refused():
    with pytest.raises(BadRecord, match="format 99"):
        read_reservations({"format": 99})
