"""Online backup and offline restore of a SQLite store.

The coordinator locks its database exclusively, so no other process can open it. However, the file
and its WAL at any one moment are crash-consistent. A backup therefore copies both, and retries if
they changed during the read.
"""

import argparse
import contextlib
import os
import sqlite3
import sys
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import NoReturn

from coordinator.store.interface import Row, pack, unpack
from coordinator.store.io.sqlite import SCHEMA_STATEMENTS, STORE, lock_store
from coordinator.store.io.sqlite_check import (
    FILE_SUFFIXES,
    DamagedStore,
    StoreInfo,
    check_store,
)
from coordinator.store.upgrade import VERSION_KEY, NewerStore, parse_version
from protocol.errors import ClusterError, Refused, StoreError

READ_ATTEMPTS = 100
"""Maximum attempts to read a consistent copy of a store that is being written."""

COMMANDS = ("backup", "restore")


def backup(state_dir: Path, to: Path) -> StoreInfo:
    """Back up the store in `state_dir` to the new file `to`."""
    path = state_dir / STORE
    if not path.is_file():
        raise Refused(f"there is no store at {path}: specify a coordinator's state folder")
    with _new_backup(to) as temp_path:
        file, log = _read_consistent(path)
        _write(temp_path, file)
        _write(Path(f"{temp_path}-wal"), log)
        summary = check_store(temp_path)
        if summary is None:
            raise Refused(f"the store {path} is empty: there is nothing to back up")
        with closing(sqlite3.connect(temp_path, isolation_level=None)) as db:
            db.execute("PRAGMA journal_mode = DELETE")  # checkpoints the WAL into the file
    return summary


def write_backup(rows: Iterable[Row], to: Path) -> StoreInfo:
    """Write the rows of etcd to the new backup `to`, which gets their version."""
    by_key = {row.key: row for row in rows}
    version = parse_version(by_key.pop(VERSION_KEY, Row(VERSION_KEY, None, 0)))
    with _new_backup(to) as temp_path:
        _write(temp_path, b"")
        with closing(sqlite3.connect(temp_path)) as db, db:
            for statement in SCHEMA_STATEMENTS:
                db.execute(statement)
            db.execute(f"PRAGMA user_version = {version}")
            values = ((row.key, row.revision, pack(row.value or {})) for row in by_key.values())
            db.executemany("INSERT INTO rows VALUES (?, ?, ?)", values)
        return _check_backup(temp_path)


def read_backup(source: Path) -> tuple[StoreInfo, list[Row]]:
    """Return the summary of a backup, and its rows as a restore must store them.

    They have no version row, so the first coordinator that starts on them upgrades them.
    """
    info = _check_backup(source)
    with tempfile.TemporaryDirectory(prefix="hvlab-store-") as folder:
        copy = Path(folder) / STORE
        _write(copy, source.read_bytes())
        _mark_unread(copy)
        with closing(sqlite3.connect(copy)) as db:
            stored = db.execute("SELECT key, value, revision FROM rows WHERE value IS NOT NULL")
            return info, [Row(key, unpack(value), revision) for key, value, revision in stored]


@contextlib.contextmanager
def _new_backup(to: Path) -> Iterator[Path]:
    """Yield a temporary path, which becomes `to` if the block succeeds."""
    if to.exists():
        raise Refused(f"{to} already exists: choose a new file for the backup")
    temp_path = to.with_name(f".{to.name}.new")
    try:
        yield temp_path
        _sync(temp_path)
        temp_path.rename(to)
        _sync(to.parent)
    except OSError as exc:
        raise StoreError(f"the backup {to} cannot be written: {exc.strerror}") from exc
    except sqlite3.Error as exc:
        raise StoreError(f"the backup {to} cannot be written: {exc}") from exc
    finally:
        for name in (*FILE_SUFFIXES, "-shm"):
            Path(f"{temp_path}{name}").unlink(missing_ok=True)


def _check_backup(source: Path) -> StoreInfo:
    if not source.is_file():
        raise Refused(
            f"there is no backup at {source}: specify a file written by the backup command"
        )
    try:
        info = check_store(source)
    except DamagedStore as exc:
        raise StoreError(f"{exc.problem}: use another backup") from exc
    if info is None:
        raise Refused(f"{source} contains no store: specify a file written by the backup command")
    return info


def restore(state_dir: Path, source: Path, *, force: bool = False) -> StoreInfo:
    """Replace the store in `state_dir` with the backup `source`, keeping the old files beside it.

    Fails while a coordinator uses the store. Without `force` it also fails if the store belongs to
    another cluster or is newer than the backup.
    """
    backup_info = _check_backup(source)
    path = state_dir / STORE
    with lock_store(path):
        if not force:
            _check_replaceable(path, source, backup_info)
        temp_path = path.with_name(f"{path.name}.new")
        try:
            _write(temp_path, source.read_bytes())
            _mark_unread(temp_path)
            _sync(temp_path)
            kept = f"{path}.replaced"
            while Path(kept).exists():  # an earlier restore has kept a store there
                kept += ".replaced"
            for name in (*FILE_SUFFIXES, "-shm"):
                old = Path(f"{path}{name}")
                if old.exists() and old.stat().st_size:
                    old.replace(f"{kept}{name}")
                else:
                    old.unlink(missing_ok=True)
            temp_path.rename(path)
            _sync(path.parent)
        except OSError as exc:
            raise StoreError(f"the store {path} cannot be written: {exc.strerror}") from exc
    return backup_info


def _mark_unread(path: Path) -> None:
    """Record that every disk and every node's drive may have files that the backup lacks."""
    query = (
        "SELECT key, value FROM rows "
        "WHERE value IS NOT NULL AND (key GLOB 'disk/*' OR key GLOB 'node/*')"
    )
    try:
        with closing(sqlite3.connect(path)) as db, db:
            for key, value in db.execute(query).fetchall():
                marked = pack({**unpack(value), "is_unread": True})
                db.execute("UPDATE rows SET value = ? WHERE key = ?", (marked, key))
    except sqlite3.Error as exc:
        raise StoreError(f"the restored store {path} cannot be written: {exc}") from exc


def _check_replaceable(path: Path, source: Path, backup_info: StoreInfo) -> None:
    try:
        current = check_store(path)
    except NewerStore as exc:
        raise Refused(f"{exc.message}; or pass --force to replace it") from exc
    except StoreError:
        return  # a damaged or foreign file may always be replaced
    if current is None:
        return
    if current.cluster_id not in ("", backup_info.cluster_id):
        raise Refused(
            f"{path} belongs to cluster {current.cluster!r} ({current.cluster_id}), but {source} "
            f"is a backup of {backup_info.cluster!r} ({backup_info.cluster_id}): pass --force to "
            "replace it anyway"
        )
    if (current.term, current.revision) > (backup_info.term, backup_info.revision):
        raise Refused(
            f"{path} is newer (term {current.term}, revision {current.revision}) than {source} "
            f"(term {backup_info.term}, revision {backup_info.revision}): pass --force to discard "
            "the newer changes"
        )


def _read_consistent(path: Path) -> tuple[bytes, bytes]:
    """Read the file and its WAL, retrying if a checkpoint or WAL restart intervened."""
    log_path = Path(f"{path}-wal")
    for _ in range(READ_ATTEMPTS):
        file = path.read_bytes()
        log = log_path.read_bytes() if log_path.exists() else b""
        again = log_path.read_bytes() if log_path.exists() else b""
        if path.read_bytes() == file and again.startswith(log):
            return file, log
    raise StoreError(f"the store {path} kept changing during the backup: try again")


def _write(path: Path, content: bytes) -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
    with os.fdopen(fd, "wb") as file:
        file.write(content)


def _sync(path: Path) -> None:
    fd = os.open(path, os.O_RDONLY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.exit(2, f"coordinator: {message}\n")


def main(args: Sequence[str]) -> int:
    """Run `python -m coordinator backup|restore` and return the exit code."""
    parser = _Parser(prog="python -m coordinator", allow_abbrev=False)
    commands = parser.add_subparsers(dest="word", required=True, parser_class=_Parser)
    backup_parser = commands.add_parser(
        "backup", help="back up a store, even while its coordinator runs"
    )
    backup_parser.add_argument(
        "--state-dir", type=Path, required=True, help="the coordinator's state folder"
    )
    backup_parser.add_argument(
        "--to", type=Path, required=True, metavar="FILE", help="backup file to create"
    )
    restore_parser = commands.add_parser(
        "restore", help="restore a backup; stop the coordinator first"
    )
    restore_parser.add_argument(
        "--state-dir", type=Path, required=True, help="the coordinator's state folder"
    )
    restore_parser.add_argument("--from", type=Path, required=True, metavar="FILE", dest="source")
    restore_parser.add_argument(
        "--force", action="store_true", help="replace a newer store or another cluster's store"
    )
    options = parser.parse_args(args)
    try:
        if options.word == "backup":
            summary = backup(options.state_dir, options.to)
        else:
            summary = restore(options.state_dir, options.source, force=options.force)
    except ClusterError as exc:
        sys.stderr.write(f"coordinator: {exc}\n")
        return 1
    done = "backed up" if options.word == "backup" else "restored"
    with contextlib.suppress(BrokenPipeError):
        print(
            f"cluster {summary.cluster!r}, term {summary.term}, revision {summary.revision}: {done}"
        )
    return 0
