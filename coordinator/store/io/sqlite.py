"""The SQLite backend: the default store, for a single coordinator.

One worker thread owns the connection, so statements run one at a time and off the event loop.
`_File` has the SQL and the failure handling.
"""

import asyncio
import contextlib
import fcntl
import os
import secrets
import sqlite3
from collections.abc import AsyncGenerator, Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Self, TypeVar

from coordinator.store import interface as store
from coordinator.store.interface import (
    SECRET_BYTES,
    SECRET_KEY,
    TERM_KEY,
    Applied,
    Compacted,
    Indefinite,
    Result,
    Row,
    StoreFull,
    StoreLocked,
    Txn,
)
from coordinator.store.io.sqlite_check import (
    APPLICATION_ID,
    REMEDY,
    check_at_startup,
    check_format,
)
from coordinator.store.upgrade import STORE_VERSION, UPGRADED_PREFIXES, upgrade_row
from protocol.errors import StoreError, StoreIndefinite
from protocol.io.threads import WorkThread

T = TypeVar("T")

STORE = "coordinator.sqlite"
"""File name of the store in a coordinator's state folder."""

TOMBSTONE_REVISIONS = 100
"""Number of revisions for which deletions are retained, and so how far back a watch may start."""

TOMBSTONE_BATCH_ROWS = 256
"""Most tombstones that one transaction compacts. It is more than a transaction can add."""

WATCH_PAGE_ROWS = 256

WAL_BYTES = 4 << 20
"""Size at which SQLite restarts the write-ahead log (WAL): 1,000 pages."""

SCHEMA_STATEMENTS = (
    "CREATE TABLE rows (key TEXT PRIMARY KEY, revision INTEGER NOT NULL, value BLOB) WITHOUT ROWID",
    "CREATE INDEX rows_by_revision ON rows (revision)",
    # A row with a NULL value is a tombstone, which lets watchers see the deletion.
    "CREATE INDEX tombstones ON rows (revision) WHERE value IS NULL",
    "CREATE TABLE forgotten (revision INTEGER NOT NULL)",
    "INSERT INTO forgotten VALUES (0)",
    f"PRAGMA application_id = {APPLICATION_ID}",
    f"PRAGMA user_version = {STORE_VERSION}",
)


class SqliteStore:
    """A `Store` in a local file. `open` creates the file if needed."""

    def __init__(self, path: Path) -> None:
        self._loop = asyncio.get_running_loop()
        self._thread = WorkThread("store")
        self._file = _File(path, self._on_written)
        self._lock = contextlib.ExitStack()
        self._watchers: dict[asyncio.Event, str] = {}
        self._closed = False

    @classmethod
    async def open(cls, path: Path, tombstone_revisions: int = TOMBSTONE_REVISIONS) -> Self:
        """Open and lock the store until `close` or process exit. Raises StoreError on failure."""
        opened = cls(path)
        try:
            opened._lock.callback(os.close, _acquire_lock(path))
            await opened._run(partial(opened._file.prepare, tombstone_revisions))
        except BaseException:
            await opened.close()
            raise
        return opened

    async def transact(self, txn: Txn) -> Result:
        writes = store.encode_writes(txn)
        compacts = bool(txn.deletes) and not self._watchers  # a watcher may be far behind
        try:
            return await self._run(lambda: self._file.transact(txn, writes, compacts))
        except StoreIndefinite as exc:
            return Indefinite(str(exc))

    async def take_term(self, at_least: int, leader: str) -> int:
        return await self._run(lambda: self._file.take_term(at_least, leader))

    async def get(self, key: str) -> Row:
        return await self._run(lambda: self._file.get(key))

    async def range(self, prefix: str, after_key: str = "", limit: int = 1000) -> tuple[Row, ...]:
        return await self._run(lambda: self._file.range(prefix, after_key, limit))

    async def secret(self) -> bytes:
        """Return the secret shared by all leaders of this store, creating it on first use."""
        return await self._run(self._file.secret)

    async def watch(self, prefix: str, from_revision: int) -> AsyncGenerator[Row, None]:
        """Yield changes by rereading the file on each wakeup, so a slow watcher needs no buffer."""
        wakeup = asyncio.Event()
        self._watchers[wakeup] = prefix
        seen = (from_revision, "")
        try:
            await self._run(lambda: self._file.check_not_compacted(from_revision))
            while not self._closed:
                wakeup.clear()
                rows = await self._run(partial(self._file.changes, prefix, seen))
                for row in rows:
                    yield row
                if rows:
                    seen = (rows[-1].revision, rows[-1].key)
                else:
                    await wakeup.wait()
        finally:
            del self._watchers[wakeup]

    async def close(self) -> None:
        if self._closed:
            return
        closing = self._thread.run(self._file.close)
        self._closed = True
        for wakeup in self._watchers:
            wakeup.set()
        await closing
        await self._thread.close()
        self._lock.close()

    async def _run(self, operation: Callable[[], T]) -> T:
        if self._closed:
            raise StoreError("the store is closed")
        return await self._thread.run(operation)

    def _on_written(self, keys: Collection[str]) -> None:
        """Wake the watchers. Runs on the store thread, so also if the writer was cancelled."""
        if self._watchers:  # a watcher that registers later reads the file after this transaction
            self._loop.call_soon_threadsafe(self._wake_watchers, keys)

    def _wake_watchers(self, keys: Collection[str]) -> None:
        for wakeup, prefix in self._watchers.items():
            if any(key.startswith(prefix) for key in keys):
                wakeup.set()


class _File:
    """The SQLite connection. It is reopened after a COMMIT with an unknown outcome.

    Reopening recovers the WAL from disk, which settles whether the commit was applied.
    """

    def __init__(self, path: Path, on_written: Callable[[Collection[str]], None]) -> None:
        self._path = path
        self._on_written = on_written
        self._db: sqlite3.Connection | None = None
        self._tombstone_revisions = TOMBSTONE_REVISIONS

    def prepare(self, tombstone_revisions: int) -> None:
        """Create the schema in a new file or upgrade an old one, and compact old tombstones."""
        check_at_startup(self._path)
        self._tombstone_revisions = tombstone_revisions
        with self._transaction(()) as db:
            if db.execute("PRAGMA application_id").fetchone() != (APPLICATION_ID,):
                for statement in SCHEMA_STATEMENTS:
                    db.execute(statement)
            upgrade_store(db)
            self._compact_tombstones(db)
        _preallocate_wal(self._path)
        _sync_folder(self._path.parent)

    def transact(
        self, txn: Txn, writes: Sequence[tuple[str, bytes | None]], compacts: bool
    ) -> Result:
        with self._transaction([key for key, _ in writes]) as db:
            changed = [_get(db, key) for key in _conflicting_keys(db, txn)]
            if refused := store.check_txn(txn, store.parse_term(_get(db, TERM_KEY)), changed):
                return refused
            revision = _write(db, writes)
            if compacts:
                self._compact_tombstones(db)
            return Applied(revision)

    def _compact_tombstones(self, db: sqlite3.Connection) -> None:
        until = _revision(db) - self._tombstone_revisions
        deleted = db.execute(
            "DELETE FROM rows WHERE key IN (SELECT key FROM rows INDEXED BY tombstones"
            " WHERE value IS NULL AND revision <= ? LIMIT ?)",
            (until, TOMBSTONE_BATCH_ROWS),
        )
        if deleted.rowcount > 0:
            db.execute("UPDATE forgotten SET revision = ?", (until,))

    def take_term(self, at_least: int, leader: str) -> int:
        with self._transaction([TERM_KEY]) as db:
            term = store.next_term(store.parse_term(_get(db, TERM_KEY)), at_least)
            _write(db, [(TERM_KEY, store.pack({"term": term, "leader": leader}))])
            return term

    def secret(self) -> bytes:
        with self._transaction(()) as db:
            row = _get(db, SECRET_KEY)
            if row.value is not None:
                return bytes(row.value["bytes"])
            generated = secrets.token_bytes(SECRET_BYTES)
            _write(db, [(SECRET_KEY, store.pack({"bytes": generated}))])
            return generated

    def get(self, key: str) -> Row:
        with self._connection() as db:
            return _get(db, key)

    def range(self, prefix: str, after_key: str, limit: int) -> tuple[Row, ...]:
        # One lower bound: of two, SQLite seeks to the first and scans from there.
        operator, start = (">", after_key) if after_key >= prefix else (">=", prefix)
        with self._connection() as db:
            rows = db.execute(
                f"SELECT key, value, revision FROM rows WHERE key {operator} ? AND key < ?"
                " AND value IS NOT NULL ORDER BY key LIMIT ?",
                (start, store.prefix_end(prefix), limit),
            )
            return tuple(_row(*columns) for columns in rows)

    def changes(self, prefix: str, seen: tuple[int, str]) -> tuple[Row, ...]:
        with self._connection() as db:
            rows = db.execute(
                "SELECT key, value, revision FROM rows WHERE (revision, key) > (?, ?)"
                " AND key >= ? AND key < ? ORDER BY revision, key LIMIT ?",
                (*seen, prefix, store.prefix_end(prefix), WATCH_PAGE_ROWS),
            )
            return tuple(_row(*columns) for columns in rows)

    def check_not_compacted(self, from_revision: int) -> None:
        with self._connection() as db:
            (compacted,) = db.execute("SELECT revision FROM forgotten").fetchone()
        if max(from_revision, 1) <= compacted:
            raise Compacted(
                f"deletions up to revision {compacted} were compacted: read the range again "
                f"instead of watching from {from_revision}"
            )

    def close(self) -> None:
        if self._db is not None:
            db, self._db = self._db, None
            with contextlib.suppress(sqlite3.Error):  # acknowledged commits are in the WAL
                db.close()

    @contextlib.contextmanager
    def _transaction(self, keys: Collection[str]) -> Iterator[sqlite3.Connection]:
        """Run an atomic transaction. Raises StoreIndefinite if COMMIT itself fails."""
        with self._connection() as db:
            db.execute("BEGIN IMMEDIATE")
            try:
                yield db
            except BaseException:
                if db.in_transaction:
                    db.execute("ROLLBACK")
                raise
            try:
                db.execute("COMMIT")
            except sqlite3.Error as exc:
                if _is_full(exc):
                    raise  # definite: the commit frame was not written
                self.close()
                raise StoreIndefinite(
                    f"the store {self._path} did not confirm the commit: {exc}"
                ) from exc
            finally:
                self._on_written(keys)

    @contextlib.contextmanager
    def _connection(self) -> Iterator[sqlite3.Connection]:
        """Yield the connection, and translate SQLite errors to definite StoreErrors."""
        try:
            if self._db is None:
                self._db = _connect(self._path)
            yield self._db
        except sqlite3.Error as exc:
            self.close()
            if _is_full(exc):
                raise StoreFull(
                    f"the disk of the store {self._path} is full: free space on it"
                ) from exc
            raise StoreError(f"the store {self._path} failed: {exc}") from exc


def upgrade_store(db: sqlite3.Connection) -> None:
    """Upgrade the rows of an earlier version, within the caller's transaction.

    They keep their revisions, by which a store is compared with backups and the witness's copy.
    """
    if db.execute("PRAGMA user_version").fetchone() == (STORE_VERSION,):
        return
    query = "SELECT key, value FROM rows WHERE key >= ? AND key < ? AND value IS NOT NULL"
    changes = []
    for prefix in UPGRADED_PREFIXES:
        for key, content in db.execute(query, (prefix, store.prefix_end(prefix))):
            try:
                value = store.unpack(content)
            except (ValueError, TypeError):
                continue  # damage is reported when the row is read
            if (upgraded := upgrade_row(key, value)) != value:
                changes.append((store.pack(upgraded), key))
    db.executemany("UPDATE rows SET value = ? WHERE key = ?", changes)
    db.execute(f"PRAGMA user_version = {STORE_VERSION}")


def _is_full(error: sqlite3.Error) -> bool:
    return getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_FULL


def _connect(path: Path) -> sqlite3.Connection:
    db = sqlite3.connect(path, isolation_level=None, timeout=1.0)
    try:
        # Locking before the first WAL access keeps the WAL index in this process's memory.
        db.execute("PRAGMA locking_mode = EXCLUSIVE")
        check_format(db, path)
        db.execute("PRAGMA journal_mode = WAL")
        db.execute("PRAGMA synchronous = FULL")
        db.execute("PRAGMA trusted_schema = OFF")
    except BaseException:
        db.close()
        raise
    return db


def _preallocate_wal(path: Path) -> None:
    """Preallocate the WAL, because a commit that extends the file must also flush its size.

    SQLite stops reading a WAL at the first frame without a valid salt and checksum, so the zeros
    are ignored ("WAL File Format" in its documentation). If the disk is full, commits are merely
    slower.
    """
    with contextlib.suppress(OSError), Path(f"{path}-wal").open("r+b", buffering=0) as log:
        log.write(bytes(max(0, WAL_BYTES - log.seek(0, os.SEEK_END))))
        os.fsync(log.fileno())


def _row(key: str, content: bytes | None, revision: int) -> Row:
    try:
        return Row(key, None if content is None else store.unpack(content), revision)
    except (ValueError, TypeError) as exc:
        raise StoreError(f"the store is damaged (row {key!r}): {REMEDY}") from exc


def _get(db: sqlite3.Connection, key: str) -> Row:
    columns = db.execute(
        "SELECT key, value, revision FROM rows WHERE key = ? AND value IS NOT NULL", (key,)
    ).fetchone()
    return Row(key, None, 0) if columns is None else _row(*columns)


def _conflicting_keys(db: sqlite3.Connection, txn: Txn) -> list[str]:
    """Return the compared keys whose revision differs, without reading their values."""
    keys = [compare.key for compare in txn.compares]
    placeholders = ",".join("?" * len(keys))
    query = f"SELECT key, revision FROM rows WHERE key IN ({placeholders}) AND value IS NOT NULL"
    revisions = dict(db.execute(query, keys))
    return [
        compare.key for compare in txn.compares if revisions.get(compare.key, 0) != compare.revision
    ]


def _revision(db: sqlite3.Connection) -> int:
    """Return the latest revision. Its rows are always present, as it is never compacted."""
    (revision,) = db.execute("SELECT ifnull(max(revision), 0) FROM rows").fetchone()
    return int(revision)


def _write(db: sqlite3.Connection, writes: Iterable[tuple[str, bytes | None]]) -> int:
    """Apply the effective writes under the next revision, and return the latest revision."""
    newest = _revision(db)
    changes = [
        (key, newest + 1, content)
        for key, content in writes
        if content is not None or _get(db, key).revision
    ]
    db.executemany("INSERT OR REPLACE INTO rows (key, revision, value) VALUES (?, ?, ?)", changes)
    return newest + 1 if changes else newest


def _acquire_lock(path: Path) -> int:
    """Create the folder and file if needed, and take a lock that ends with this process."""
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        lock_fd = os.open(f"{path}.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(lock_fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            os.ftruncate(lock_fd, 0)
            os.pwrite(lock_fd, f"{os.getpid()}\n".encode(), 0)
            os.close(os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600))
        except BlockingIOError:
            holder = os.pread(lock_fd, 32, 0).decode(errors="replace").strip() or "unknown"
            os.close(lock_fd)
            raise StoreLocked(
                f"the store {path} is locked by the coordinator with pid {holder}: stop that one, "
                "or use another state folder"
            ) from None
        except BaseException:
            os.close(lock_fd)
            raise
    except OSError as exc:
        raise StoreError(f"the store {path} cannot be created or opened: {exc.strerror}") from exc
    return lock_fd


@contextlib.contextmanager
def lock_store(path: Path) -> Iterator[None]:
    """Lock the store against coordinators. Raises StoreLocked if one already has it."""
    lock_fd = _acquire_lock(path)
    try:
        yield
    finally:
        os.close(lock_fd)


def _sync_folder(folder: Path) -> None:
    """Flush the folder, so that a new file's directory entry survives a power loss."""
    fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)
