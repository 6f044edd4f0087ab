"""Integrity checks of a SQLite store, which leave its files as they are.

Merely opening and closing a database checkpoints its WAL, which would modify a damaged store before
anyone could inspect it. So the full check runs on a temporary copy.
"""

import shutil
import sqlite3
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from coordinator.store import interface as store
from coordinator.store.interface import TERM_KEY
from coordinator.store.rows import ATTEMPTS, CLUSTER, EVENTS
from coordinator.store.upgrade import check_version
from protocol.errors import StoreError

APPLICATION_ID = 0x68766C62  # "hvlb"
FILE_SUFFIXES = ("", "-wal")
"""Suffixes of the files that make up a store. The WAL index is rebuilt from the WAL."""

FULL_CHECK_BYTES_MAX = 8 << 20
"""The largest store that is checked in full at startup, which must not slow down with its age."""

REMEDY = (
    "restore a backup with python -m coordinator restore, or use another state folder to start over"
)


class DamagedStore(StoreError):
    """`problem` is the message without its remedy, which differs for a backup."""

    def __init__(self, problem: str) -> None:
        super().__init__(f"{problem}: {REMEDY}")
        self.problem = problem


@dataclass(frozen=True, slots=True)
class StoreInfo:
    """The identity and age of a store."""

    cluster_id: str
    cluster: str
    term: int
    revision: int


def check_store(path: Path) -> StoreInfo | None:
    """Check the store and return its summary, or None if it is empty. Raises StoreError."""
    if not path.exists() or sum(file.stat().st_size for file in _store_files(path)) == 0:
        return None
    with tempfile.TemporaryDirectory(prefix="hvlab-store-") as folder, _translate_errors(path):
        copy = Path(folder) / "store"
        for file, name in zip(_store_files(path), FILE_SUFFIXES, strict=False):
            shutil.copyfile(file, f"{copy}{name}")
        with closing(sqlite3.connect(copy, isolation_level=None)) as db:
            return inspect_database(db, path)


def check_at_startup(path: Path) -> None:
    """Check a store that the caller has locked. Raises StoreError.

    Of a large store, this reads all rows except attempts and events. Damage to those is reported
    when they are read, and by a backup.
    """
    if path.stat().st_size <= FULL_CHECK_BYTES_MAX:
        check_store(path)
        return
    # Read-only, so it cannot checkpoint. The exclusive mode avoids a file for the WAL index, and
    # on a read-only file it works only with the VFS that takes no locks.
    uri = f"{path.absolute().as_uri()}?mode=ro&vfs=unix-none"
    with _translate_errors(path), closing(sqlite3.connect(uri, uri=True)) as db:
        db.execute("PRAGMA locking_mode = EXCLUSIVE")
        check_format(db, path)
        starts = ("", store.prefix_end(ATTEMPTS), store.prefix_end(EVENTS))
        for bounds in zip(starts, (ATTEMPTS, EVENTS, store.prefix_end("")), strict=True):
            query = "SELECT key, value, revision FROM rows WHERE key >= ? AND key < ?"
            _inspect_rows(db.execute(query, bounds), path)


@contextmanager
def _translate_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except sqlite3.DatabaseError as exc:
        raise DamagedStore(f"the store {path} cannot be read ({exc})") from exc
    except OSError as exc:
        raise StoreError(f"the store {path} cannot be read ({exc.strerror})") from exc


def _store_files(path: Path) -> list[Path]:
    return [file for name in FILE_SUFFIXES if (file := Path(f"{path}{name}")).exists()]


def inspect_database(db: sqlite3.Connection, path: Path) -> StoreInfo | None:
    """Scan the whole database. `path` is used only in error messages."""
    check_format(db, path)
    (tables,) = db.execute("SELECT count(*) FROM sqlite_master").fetchone()
    if tables == 0:
        return None
    for (result,) in db.execute("PRAGMA quick_check(1)"):
        if result != "ok":
            damage = " ".join(str(result).split())
            raise DamagedStore(f"the store {path} is damaged ({damage})")
    return _inspect_rows(db.execute("SELECT key, value, revision FROM rows"), path)


def _inspect_rows(rows: Iterable[tuple[str, bytes | None, int]], path: Path) -> StoreInfo:
    term, newest, cluster = 0, 0, {"id": "", "name": ""}
    for key, content, revision in rows:
        newest = max(newest, revision)
        if content is None:
            continue
        try:
            value = store.unpack(content)
            term = int(value["term"]) if key == TERM_KEY else term
            cluster.update(value if key == CLUSTER else {})
        except (ValueError, KeyError, TypeError) as exc:
            raise DamagedStore(f"the store {path} is damaged (row {key!r})") from exc
    return StoreInfo(str(cluster["id"]), str(cluster["name"]), term, newest)


def check_format(db: sqlite3.Connection, path: Path) -> None:
    """Reject another program's database or a newer schema, before anything is modified."""
    (application_id,) = db.execute("PRAGMA application_id").fetchone()
    (schema_version,) = db.execute("PRAGMA user_version").fetchone()
    (tables,) = db.execute("SELECT count(*) FROM sqlite_master").fetchone()
    if application_id != APPLICATION_ID and (application_id, tables) != (0, 0):
        raise StoreError(f"{path} is another program's database: use a new file")
    check_version(schema_version, str(path))
