"""Replaces a file in one step, so that a reader finds the old content or the new one."""

import os
from pathlib import Path

PRIVATE_MODE = 0o600
SHARED_MODE = 0o644
"""For a file that a program of another user reads, as between a container's processes."""


def replace_file(
    path: Path, content: bytes | str, *, mode: int = PRIVATE_MODE, is_durable: bool = True
) -> None:
    """Write `content`, as UTF-8 if it is text. The writers of one path must take turns.

    With `is_durable`, the content is on the disk before it gets its name, so a power failure leaves
    no partial file. To make the new name durable too, sync the folder afterwards.
    """
    temporary = path.with_name(f"{path.name}.new")
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, mode)
    with os.fdopen(descriptor, "wb") as file:
        os.fchmod(descriptor, mode)  # a crash may have left this file, with another mode
        file.write(content.encode() if isinstance(content, str) else content)
        if is_durable:
            file.flush()
            os.fsync(descriptor)
    temporary.replace(path)
