"""A witness in a shared folder: lock-free, with one file per version.

A lock would not work: a frozen process keeps it, and a share that has lost its client may keep it
indefinitely. Instead, a version is written to a temporary file, synced, and given its name with
`link`, which fails if the name exists. Of two writers of the same version, exactly one succeeds,
and neither waits for the other.
"""

import contextlib
import os
import re
import uuid
import zlib
from collections.abc import Callable
from pathlib import Path

import msgpack  # type: ignore[import-untyped]

from agent.actions import ReadWitness, WriteWitness
from agent.events import WitnessEvent, WitnessFailed, WitnessRead, WitnessWritten
from agent.witness.io.blocking_runner import BlockingRunner
from agent.witness.record import WitnessRecord, WitnessStore, pack_record, unpack_record
from protocol.errors import ClusterError, NotReady, PeerUnreachable, ProtocolError

FORMAT = 1
RECORD_BYTES_MAX = 1024 * 1024

VERSIONS_RETAINED = 16
"""The number of versions retained.

A writer whose read is older than that finds its version's name free again, so a write counts only
if no later version exists afterwards.
"""

READ_ATTEMPTS = 5
"""A version may be removed between listing the folder and opening its file."""

OPERATION_TIMEOUT_S = 4.0
"""After this, a read or write counts as failed, whatever its eventual outcome."""

_RECORD_NAME = re.compile(r"record-([0-9]{1,15})")
_TEMP_NAME = re.compile(r"\.fresh-([0-9]{1,15})-[0-9a-f]{32}")


class WitnessFolder:
    """A `WitnessStore` in an existing folder that is dedicated to this cluster."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def read(self) -> tuple[int, WitnessRecord | None]:
        """Return the newest version and its record. Raises `ClusterError` on failure."""
        for _ in range(READ_ATTEMPTS):
            version = self._newest_version()
            if version == 0:
                return 0, None
            try:
                with self._record_path(version).open("rb") as file:
                    return version, self._decode(version, file.read(RECORD_BYTES_MAX + 1))
            except FileNotFoundError:
                continue
            except OSError as error:
                raise self._unreachable_error(error) from error
        raise NotReady(f"witness folder {self.path} changes faster than it can be read")

    def write_if(self, version: int, record: WitnessRecord) -> bool:
        """Implement `WitnessStore.write_if`. After an error, the write may have happened."""
        if self._newest_version() != version:
            return False
        temp_path = self.path / f".fresh-{version + 1}-{uuid.uuid4().hex}"
        body = msgpack.packb(pack_record(record))
        try:
            try:
                self._write_synced(temp_path, msgpack.packb([FORMAT, zlib.crc32(body), body]))
                if not self._try_link(temp_path, version + 1):
                    return False
            finally:
                temp_path.unlink(missing_ok=True)
            self._sync_folder()
        except OSError as error:
            raise self._unreachable_error(error) from error
        # A writer that froze before the link may have written a long-removed version. One that was
        # slow after the link has been superseded.
        if self._newest_version() != version + 1:
            return False
        self._prune(version + 1 - VERSIONS_RETAINED)
        return True

    def check_writable(self) -> None:
        """Do what a write does, under temporary names. Raises `ClusterError` on failure."""
        first, second = (self.path / f".fresh-0-{uuid.uuid4().hex}" for _ in range(2))
        try:
            try:
                self._write_synced(first, bytes(1))
                os.link(first, second)
            finally:
                first.unlink(missing_ok=True)
                second.unlink(missing_ok=True)
        except OSError as error:
            raise self._unreachable_error(error) from error

    def _try_link(self, temp_path: Path, version: int) -> bool:
        try:
            os.link(temp_path, self._record_path(version))
        except (FileExistsError, FileNotFoundError):
            return (
                False  # the name is taken, or the temporary file was so old that it was cleaned up
            )
        return True

    def _newest_version(self) -> int:
        return max((version for version, _ in self._files(_RECORD_NAME)), default=0)

    def _files(self, pattern: re.Pattern[str]) -> list[tuple[int, str]]:
        try:
            matches = [pattern.fullmatch(path.name) for path in self.path.iterdir()]
        except OSError as error:
            raise self._unreachable_error(error) from error
        return [(int(match[1]), match[0]) for match in matches if match is not None]

    def _record_path(self, version: int) -> Path:
        return self.path / f"record-{version}"

    def _write_synced(self, path: Path, content: bytes) -> None:
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        with os.fdopen(fd, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())

    def _sync_folder(self) -> None:
        fd = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            os.fsync(fd)
        finally:
            os.close(fd)

    def _prune(self, last: int) -> None:
        """Remove versions up to `last`, and temporary files of writers that crashed."""
        for version, name in (*self._files(_RECORD_NAME), *self._files(_TEMP_NAME)):
            if version <= last:
                with contextlib.suppress(OSError):  # the next writer tries again
                    (self.path / name).unlink(missing_ok=True)

    def _decode(self, version: int, content: bytes) -> WitnessRecord:
        try:
            format_, crc, body = msgpack.unpackb(content)
            if format_ != FORMAT:
                raise ValueError(f"it has format {format_}; this agent supports format {FORMAT}")
            if zlib.crc32(body) != crc:
                raise ValueError("checksum mismatch")
            return unpack_record(msgpack.unpackb(body))
        except (ValueError, TypeError, ProtocolError, msgpack.UnpackException) as error:
            raise NotReady(
                f"{self._record_path(version)} cannot be read ({error}); give the cluster another "
                "witness, or stop all nodes and provide an empty folder"
            ) from error

    def _unreachable_error(self, error: OSError) -> PeerUnreachable:
        return PeerUnreachable(
            f"witness folder {self.path} cannot be used ({error.strerror}); it must exist, and "
            "every node must be able to write to it and create hard links in it"
        )


class WitnessRunner(BlockingRunner[ReadWitness | WriteWitness, WitnessEvent]):
    """Runs reads and writes of the witness record in a thread."""

    def __init__(
        self,
        feed: Callable[[WitnessEvent], None],
        call_later: Callable[[float, Callable[[], None]], object],
        call_soon: Callable[[Callable[[], None]], object],
        port: Callable[[Path], WitnessStore] = WitnessFolder,
    ) -> None:
        super().__init__(
            feed,
            call_later,
            call_soon,
            lambda operation: _execute(operation, port(Path(operation.witness.path))),
            lambda action, reason: WitnessFailed(reason, action.started_at),
            OPERATION_TIMEOUT_S,
            "witness",
        )


def _execute(action: ReadWitness | WriteWitness, store: WitnessStore) -> WitnessEvent:
    try:
        match action:
            case ReadWitness():
                return WitnessRead(*store.read(), action.started_at)
            case WriteWitness(_, version, record):
                return WitnessWritten(version, store.write_if(version, record), action.started_at)
    except Exception as error:  # report any error as a failure: the caller waits for a result
        reason = str(error) if isinstance(error, ClusterError) else repr(error)
        return WitnessFailed(reason, action.started_at)
