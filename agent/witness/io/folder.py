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
from agent.witness.io.blocking_runner import Door
from agent.witness.record import WitnessPort, WitnessRecord, packed, unpacked
from protocol.errors import ClusterError, NotReady, PeerUnreachable, ProtocolError

FORMAT = 1
RECORD_BYTES_MAX = 1024 * 1024

KEPT = 16
"""The number of versions retained.

A writer whose read is older than that finds its version's name free again, so a write counts only
if no later version exists afterwards.
"""

READ_TRIES = 5
"""A version may be removed between listing the folder and opening its file."""

ANSWER_MAX_S = 4.0
"""After this, a read or write counts as failed, whatever its eventual outcome."""

_NAME = re.compile(r"record-([0-9]{1,15})")
_FRESH = re.compile(r"\.fresh-([0-9]{1,15})-[0-9a-f]{32}")


class WitnessFolder:
    """A `WitnessStore` in an existing folder that is dedicated to this cluster."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def read(self) -> tuple[int, WitnessRecord | None]:
        """Return the newest version and its record. Raises `ClusterError` on failure."""
        for _ in range(READ_TRIES):
            version = self._newest()
            if version == 0:
                return 0, None
            try:
                with self._named(version).open("rb") as file:
                    return version, self._unpacked(version, file.read(RECORD_BYTES_MAX + 1))
            except FileNotFoundError:
                continue
            except OSError as error:
                raise self._off(error) from error
        raise NotReady(f"witness folder {self.path} changes faster than it can be read")

    def write_if(self, version: int, record: WitnessRecord) -> bool:
        """Implement `WitnessStore.write_if`. After an error, the write may have happened."""
        if self._newest() != version:
            return False
        fresh = self.path / f".fresh-{version + 1}-{uuid.uuid4().hex}"
        body = msgpack.packb(packed(record))
        try:
            try:
                self._put(fresh, msgpack.packb([FORMAT, zlib.crc32(body), body]))
                if not self._linked(fresh, version + 1):
                    return False
            finally:
                fresh.unlink(missing_ok=True)
            self._sync()
        except OSError as error:
            raise self._off(error) from error
        # A writer that froze before the link may have written a long-removed version. One that was
        # slow after the link has been superseded.
        if self._newest() != version + 1:
            return False
        self._clean(version + 1 - KEPT)
        return True

    def _linked(self, fresh: Path, version: int) -> bool:
        try:
            os.link(fresh, self._named(version))
        except (FileExistsError, FileNotFoundError):
            return (
                False  # the name is taken, or the temporary file was so old that it was cleaned up
            )
        return True

    def _newest(self) -> int:
        return max((version for version, _ in self._files(_NAME)), default=0)

    def _files(self, pattern: re.Pattern[str]) -> list[tuple[int, str]]:
        try:
            found = [pattern.fullmatch(path.name) for path in self.path.iterdir()]
        except OSError as error:
            raise self._off(error) from error
        return [(int(match[1]), match[0]) for match in found if match is not None]

    def _named(self, version: int) -> Path:
        return self.path / f"record-{version}"

    def _put(self, path: Path, content: bytes) -> None:
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        with os.fdopen(fd, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())

    def _sync(self) -> None:
        fd = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            os.fsync(fd)
        finally:
            os.close(fd)

    def _clean(self, last: int) -> None:
        """Remove versions up to `last`, and temporary files of writers that crashed."""
        for version, name in (*self._files(_NAME), *self._files(_FRESH)):
            if version <= last:
                with contextlib.suppress(OSError):  # the next writer tries again
                    (self.path / name).unlink(missing_ok=True)

    def _unpacked(self, version: int, content: bytes) -> WitnessRecord:
        try:
            format_, crc, body = msgpack.unpackb(content)
            if format_ != FORMAT:
                raise ValueError(f"it has format {format_}; this agent supports format {FORMAT}")
            if zlib.crc32(body) != crc:
                raise ValueError("checksum mismatch")
            return unpacked(msgpack.unpackb(body))
        except (ValueError, TypeError, ProtocolError, msgpack.UnpackException) as error:
            raise NotReady(
                f"{self._named(version)} cannot be read ({error}); give the cluster another "
                "witness, or stop all nodes and provide an empty folder"
            ) from error

    def _off(self, error: OSError) -> PeerUnreachable:
        return PeerUnreachable(
            f"witness folder {self.path} cannot be used ({error.strerror}); it must exist, and "
            "every node must be able to write to it and create hard links in it"
        )


class WitnessDoor(Door[ReadWitness | WriteWitness, WitnessEvent]):
    """Runs reads and writes of the witness record in a thread."""

    def __init__(
        self,
        feed: Callable[[WitnessEvent], None],
        later: Callable[[float, Callable[[], None]], object],
        soon: Callable[[Callable[[], None]], object],
        port: Callable[[Path], WitnessPort] = WitnessFolder,
    ) -> None:
        super().__init__(
            feed,
            later,
            soon,
            lambda order: _carried_out(order, port(Path(order.witness.path))),
            lambda action, why: WitnessFailed(why, action.begun_at),
            ANSWER_MAX_S,
            "witness",
        )


def _carried_out(action: ReadWitness | WriteWitness, port: WitnessPort) -> WitnessEvent:
    try:
        match action:
            case ReadWitness():
                return WitnessRead(*port.read(), action.begun_at)
            case WriteWitness(_, version, record):
                return WitnessWritten(version, port.write_if(version, record), action.begun_at)
    except Exception as error:  # report any error as a failure: the caller waits for a result
        said = str(error) if isinstance(error, ClusterError) else repr(error)
        return WitnessFailed(said, action.begun_at)
