"""A node's state folder: the persistent node record, and a lock that keeps a second agent out."""

import contextlib
import errno
import fcntl
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgpack  # type: ignore[import-untyped]

from agent.actions import NodeRecord
from agent.membership.restart_wait import after_full_stop
from protocol.errors import Refused
from protocol.installation import Installation
from protocol.io.os_errors import in_words
from protocol.names import ClusterId, NodeName, Term, Timing, ViewNumber, VoteConfig
from protocol.schema import Schema

FORMAT = 2
SPARE = "node.msgpack.spare"
SPARE_BYTES = 16 * 1024
_SHAPES = Schema()
_VOTES, _TIMING, _OUTLAST = (
    _SHAPES.serializer(VoteConfig),
    _SHAPES.serializer(Timing),
    _SHAPES.serializer(float),
)
_INSTALLATION = _SHAPES.serializer(Installation)


class StateFolder:
    """A state folder, private to the user and locked until this process exits, even by a crash."""

    def __init__(self, path: Path) -> None:
        self.path = path
        try:
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._lock = os.open(path / "agent.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise Refused(
                f"state folder {path} cannot be used ({error.strerror}); choose a folder that "
                "this user can write to"
            ) from error
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            holder = os.pread(self._lock, 20, 0).decode(errors="replace").strip() or "unknown"
            os.close(self._lock)
            raise Refused(
                f"state folder {path} is in use by the agent with pid {holder}; give each node a "
                "separate folder"
            ) from None
        os.ftruncate(self._lock, 0)
        os.pwrite(self._lock, f"{os.getpid()}\n".encode(), 0)

    def close(self) -> None:
        os.close(self._lock)

    def load(self) -> NodeRecord:
        """Return the stored record, or an empty one for a new folder."""
        try:
            return read_record(self.path)
        except Exception as error:
            raise Refused(
                f"{self.path / 'node.msgpack'} cannot be read ({in_words(error)}); restore it, or "
                "remove that file once the cluster shows the node as Down, then restart the agent"
            ) from error

    def save(self, record: NodeRecord) -> None:
        """Replace the record atomically. Both the file and the folder are fsynced on return."""
        try:
            self._replace(msgpack.packb(_record_to_dict(record)))
        except OSError as error:
            raise Refused(
                f"{error.filename or self.path} cannot be written ({error.strerror}); repair the "
                "state folder or free space on its disk, then restart the agent"
            ) from error

    def _replace(self, content: bytes) -> None:
        temporary = self.path / "node.msgpack.new"
        try:
            _overwrite(temporary, content)
            temporary.replace(self.path / "node.msgpack")
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            self._save_to_spare(content)
        self._sync()
        self._allocate_spare()

    def _save_to_spare(self, content: bytes) -> None:
        """Replace the record without allocating blocks: the old file becomes the next spare."""
        current, previous = self.path / "node.msgpack", self.path / "node.msgpack.old"
        _overwrite(self.path / SPARE, content)
        (self.path / "node.msgpack.new").unlink(missing_ok=True)
        previous.unlink(missing_ok=True)
        previous.hardlink_to(current)
        (self.path / SPARE).replace(current)
        self._sync()  # the old file must not be overwritten while a crash could bring it back
        previous.replace(self.path / SPARE)

    def _allocate_spare(self) -> None:
        """Reserve the blocks that a save needs on a full disk, if there is space now."""
        spare = self.path / SPARE
        with contextlib.suppress(OSError):
            if not spare.exists() or spare.stat().st_size < SPARE_BYTES:
                _overwrite(spare, bytes(SPARE_BYTES))

    def _sync(self) -> None:
        folder = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)


def mark_full_stop(folders: Mapping[NodeName, Path]) -> None:
    """Record that these nodes, whose workers must have exited, are all off at the same time.

    Their locks prove it for the agents. If one runs, or a record is unusable, the nodes wait as
    after any restart, and an agent reports the problem when it starts.
    """
    with contextlib.ExitStack() as locks, contextlib.suppress(Refused, OSError):
        states = {
            node: locks.enter_context(contextlib.closing(StateFolder(path)))
            for node, path in folders.items()
            if path.is_dir()
        }
        records = {node: state.load() for node, state in states.items()}
        for node, record in after_full_stop(records).items():
            states[node].save(record)


def _overwrite(path: Path, content: bytes) -> None:
    """Write and fsync a file, reusing the blocks that it already has."""
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600), "wb") as file:
        file.write(content)
        file.truncate()
        os.fsync(file.fileno())


def read_record(folder: Path) -> NodeRecord:
    """Read a node's record without taking the lock, so that other processes can inspect it."""
    try:
        content = (folder / "node.msgpack").read_bytes()
    except FileNotFoundError:
        return NodeRecord()
    return _record_from_dict(msgpack.unpackb(content))


def _record_to_dict(record: NodeRecord) -> dict[str, Any]:
    return {
        "format": FORMAT,
        "cluster": record.cluster,
        "highest_term": record.highest_term,
        "view": record.view,
        "votes": record.votes and _VOTES.pack(record.votes),
        "timing": _TIMING.pack(record.timing),
        "outlast_s": record.outlast_s,
        "installation": record.installation and _INSTALLATION.pack(record.installation),
        "members": dict(record.members),
        "follows_full_stop": record.follows_full_stop,
    }


def _record_from_dict(fields: dict[str, Any]) -> NodeRecord:
    if fields["format"] != FORMAT:
        raise ValueError(f"unsupported format {fields['format']}; this agent reads format {FORMAT}")
    installation = fields.get("installation")  # absent in older records
    return NodeRecord(
        cluster=None if fields["cluster"] is None else ClusterId(fields["cluster"]),
        highest_term=Term(fields["highest_term"]),
        view=ViewNumber(fields["view"]),
        votes=fields["votes"] and _VOTES.unpack(fields["votes"]),
        timing=_TIMING.unpack(fields["timing"]),
        outlast_s=_OUTLAST.unpack(fields["outlast_s"]),
        installation=installation and _INSTALLATION.unpack(installation),
        members=tuple(fields.get("members", {}).items()),
        follows_full_stop=fields.get("follows_full_stop") is True,
    )
