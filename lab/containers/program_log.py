"""Copies a program's output to the container's log and to the lab's folder.

No container can read Docker's logs, but `hvlab logs`, scenarios and chaos need them.
"""

import contextlib
import os
import threading
from collections.abc import Iterator
from pathlib import Path

from protocol.io.log_rotation import LogRotation

THREAD_NAME = "program-log"
CHUNK_BYTES = 1 << 16
STDERR_FD = 2
"""Not `sys.stderr`, which another thread may replace and close."""


@contextlib.contextmanager
def copy_output(path: Path) -> Iterator[int]:
    """Yield a descriptor for a child to inherit. It is copied until all writers have closed it."""
    reader, writer = os.pipe()
    _append(path, b"")
    threading.Thread(target=_copy, args=(reader, path), name=THREAD_NAME, daemon=True).start()
    try:
        yield writer
    finally:
        os.close(writer)


def _copy(reader: int, path: Path) -> None:
    with open(reader, "rb", buffering=0) as pipe:
        while chunk := pipe.read(CHUNK_BYTES):
            os.write(STDERR_FD, chunk)
            _append(path, chunk)


def _append(path: Path, chunk: bytes) -> None:
    rotation = LogRotation(path.parent)
    with contextlib.suppress(OSError), path.open("ab") as log:  # a full disk must not block it
        if log.tell() >= rotation.size_bytes:
            rotation.rotate(path)
        log.write(chunk)
