"""Short addresses for UNIX sockets in deeply nested folders."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def short_path(socket: Path) -> Iterator[str]:
    """Yield a path to `socket` through a descriptor of its folder, for use in bind or connect.

    Socket addresses are limited to 107 bytes, which lab folders can exceed. The path is valid only
    inside the block.
    """
    folder = os.open(socket.parent, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{folder}/{socket.name}"
    finally:
        os.close(folder)
