"""The file that holds a unit's blocks, and the reservation record stored next to it."""

import contextlib
import ctypes
import errno
import fcntl
import json
import os
import threading
from collections.abc import Sequence
from pathlib import Path
from types import TracebackType

from protocol.errors import ClusterError
from protocol.io.atomic_file import replace_file
from protocol.io.os_errors import in_words
from protocol.iscsi.digests import Buffer
from san.medium import Failure, MediumFailed
from san.reservation_record import BadRecord, ReservationRecord, read_record, write_record

KEEP_SIZE, PUNCH_HOLE = 0x01, 0x02
ZERO_RANGE = 0x10
BUFFERS_MAX = 512  # per call; the kernel's limit is 1024 (IOV_MAX)
# Missing if Python was built for an old libc, as conda-forge's is.
HAS_RWF_FLAGS = hasattr(os, "RWF_DSYNC") and hasattr(os, "RWF_NOWAIT")
RECORD_SUFFIX = ".reservations"
FULL_ERRORS = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)

_libc = ctypes.CDLL(None, use_errno=True)
_libc.fallocate.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64)


class BadLunFile(ClusterError):
    """The file cannot back a logical unit."""

    definite = True


class LunFile:
    """One unit's backing file. Methods may block and may be called from any thread."""

    def __init__(self, path: Path, descriptor: int, block_bytes: int) -> None:
        self.path = path
        self.block_bytes = block_bytes
        self._file = descriptor
        status = os.fstat(descriptor)
        self._identity = (status.st_dev, status.st_ino)
        self.blocks = status.st_size // block_bytes
        self._record_path = path.with_name(path.name + RECORD_SUFFIX)
        self._record_lock = threading.Lock()
        self._saved: ReservationRecord | None = None
        self._unsynced: str | None = None
        self.is_temporary = False
        """The file need not outlast a crash of the machine, so a flush leaves it in the cache."""

    # ---- create, open and close

    @staticmethod
    def create(path: Path, size_bytes: int) -> None:
        """Create a sparse file of zeros. Never overwrites an existing file."""
        try:
            descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        except FileExistsError:
            raise BadLunFile(f"{path} exists, and may hold data: choose another path.") from None
        except OSError as error:
            raise BadLunFile(f"{path} cannot be created: {error.strerror}.") from None
        try:
            os.ftruncate(descriptor, size_bytes)
            os.fsync(descriptor)
        except OSError as error:
            path.unlink()
            raise BadLunFile(
                f"{path} cannot be sized to {size_bytes} bytes: {error.strerror}."
            ) from None
        finally:
            os.close(descriptor)
        _sync_folder(path.parent)

    @classmethod
    def open(cls, path: Path, block_bytes: int = 512) -> "LunFile":
        """Open and lock the file, so that no other process can serve it."""
        try:
            descriptor = os.open(path, os.O_RDWR | os.O_CLOEXEC)
        except OSError as error:
            raise BadLunFile(f"{path} cannot be opened: {error.strerror}.") from None
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            size_bytes = os.fstat(descriptor).st_size
            if not size_bytes or size_bytes % block_bytes:
                raise BadLunFile(
                    f"{path} has {size_bytes} bytes: expected a positive multiple of {block_bytes}."
                )
            return cls(path, descriptor, block_bytes)
        except BlockingIOError:
            os.close(descriptor)
            raise BadLunFile(f"{path} is in use by another program.") from None
        except BaseException:
            os.close(descriptor)
            raise

    def close(self) -> None:
        """Close the file. No other call may be in progress or follow."""
        if self._file >= 0:
            os.close(self._file)
            self._file = -1

    def __enter__(self) -> "LunFile":
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    # ---- blocks

    def check_present(self) -> None:
        """Raise if the file was removed, replaced or truncated, since writes would then be lost."""
        try:
            named = self.path.stat()
            gone = (named.st_dev, named.st_ino) != self._identity
        except OSError:
            gone = True
        if gone:
            raise MediumFailed(Failure.GONE, f"{self.path} was removed or replaced.")
        if named.st_size < self.blocks * self.block_bytes:
            raise MediumFailed(Failure.GONE, f"{self.path} was truncated to {named.st_size} bytes.")

    def read_into(self, lba: int, buffer: bytearray | memoryview) -> None:
        """Fill `buffer` starting at block `lba`."""
        view = memoryview(buffer)
        offset = lba * self.block_bytes
        done = 0
        while done < len(view):
            try:
                count = os.preadv(self._file, [view[done:]], offset + done)
            except OSError as error:
                raise self._medium_error(Failure.UNREADABLE, error, offset + done) from None
            if not count:
                raise MediumFailed(Failure.GONE, f"{self.path} ends before its last block.")
            done += count

    def read_cached(self, lba: int, buffer: memoryview) -> bool:
        """Fill `buffer` from the page cache without blocking. Return whether that succeeded."""
        if not HAS_RWF_FLAGS:
            return False
        try:
            offset = lba * self.block_bytes
            return os.preadv(self._file, [buffer], offset, os.RWF_NOWAIT) == len(buffer)
        except OSError:
            return False  # `read_into` will report the error

    def write(self, lba: int, buffers: Sequence[Buffer], fua: bool = False) -> None:
        """Write `buffers` at block `lba`.

        With `fua`, return only once they are on stable storage.
        """
        self._check_synced()
        if fua:
            self.check_present()
        offset = lba * self.block_bytes
        flags = os.RWF_DSYNC if fua and HAS_RWF_FLAGS else 0
        rest = [memoryview(buffer) for buffer in buffers if len(buffer)]
        while rest:
            try:
                count = os.pwritev(self._file, rest[:BUFFERS_MAX], offset, flags)
            except OSError as error:
                if fua and error.errno == errno.EIO:
                    self._unsynced = error.strerror
                raise self._medium_error(Failure.UNWRITABLE, error, offset) from None
            offset += count
            rest = _skip_bytes(rest, count)
        if fua and not HAS_RWF_FLAGS:
            self.flush()

    def flush(self) -> None:
        """Flush all writes to stable storage. After one failure, every later flush fails too.

        The kernel may drop pages that it could not write, and report that only once.
        """
        self._check_synced()
        self.check_present()
        if self.is_temporary:
            return
        try:
            os.fdatasync(self._file)
        except OSError as error:
            self._unsynced = error.strerror or in_words(error)
            self._check_synced()

    def punch(self, lba: int, blocks: int) -> None:
        """Deallocate the blocks. They then read as zeros."""
        self._clear(PUNCH_HOLE, lba, blocks)

    def zero(self, lba: int, blocks: int) -> None:
        """Allocate the blocks as zeros, without writing them if the file system can do that."""
        self._clear(ZERO_RANGE, lba, blocks)

    def _clear(self, mode: int, lba: int, blocks: int) -> None:
        self._check_synced()
        offset, length = lba * self.block_bytes, blocks * self.block_bytes
        if not length or _libc.fallocate(self._file, mode | KEEP_SIZE, offset, length) == 0:
            return
        code = ctypes.get_errno()
        if code not in (errno.EOPNOTSUPP, errno.ENOSYS):
            raise self._medium_error(Failure.UNWRITABLE, OSError(code, os.strerror(code)), offset)
        zeros = bytes(min(length, 1 << 20))
        for start in range(0, length, len(zeros)):
            piece = zeros[: length - start]
            self.write(lba + start // self.block_bytes, [piece])

    def _check_synced(self) -> None:
        if self._unsynced is not None:
            raise MediumFailed(
                Failure.UNSYNCED,
                f"{self.path} could not be flushed to stable storage ({self._unsynced}): writes "
                "since the last successful flush may be lost.",
            )

    def _medium_error(self, failure: Failure, error: OSError, offset: int) -> MediumFailed:
        if error.errno in FULL_ERRORS:
            failure = Failure.FULL
        message = f"{self.path} at byte {offset}: {error.strerror}."
        return MediumFailed(failure, message, offset // self.block_bytes)

    # ---- reservation record

    def load(self) -> ReservationRecord | None:
        """Return the last saved record, or None if there is none."""
        try:
            text = self._record_path.read_text()
        except FileNotFoundError:
            return None
        try:
            plain = json.loads(text)
        except ValueError:
            raise BadRecord(
                f"{self._record_path} is damaged: remove it only if no node has access."
            ) from None
        if not isinstance(plain, dict):
            raise BadRecord(f"{self._record_path} does not contain a reservation record.")
        self._saved = read_record(plain)
        return self._saved

    def save(self, record: ReservationRecord) -> bool:
        """Save the record atomically and durably.

        Return False if it is not newer than the saved one.
        """
        with self._record_lock:
            if self._saved is not None and self._saved.number >= record.number:
                return False
            if not record.persists and (self._saved is None or not self._saved.persists):
                return True
            self.check_present()
            text = json.dumps(write_record(record), indent=1)
            try:
                _replace(self._record_path, text.encode())
            except OSError as error:
                raise MediumFailed(
                    Failure.UNRECORDED, f"{self._record_path}: {error.strerror}."
                ) from None
            self._saved = record
            return True


def _skip_bytes(views: list[memoryview], count: int) -> list[memoryview]:
    """Return `views` without their first `count` bytes."""
    for index, view in enumerate(views):
        if count < len(view):
            return [view[count:], *views[index + 1 :]]
        count -= len(view)
    return []


def _replace(path: Path, content: bytes) -> None:
    replace_file(path, content)
    _sync_folder(path.parent)


def _sync_folder(folder: Path) -> None:
    with contextlib.ExitStack() as stack:
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        stack.callback(os.close, descriptor)
        os.fsync(descriptor)
