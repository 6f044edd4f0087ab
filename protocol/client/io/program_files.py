"""Reads the files that a VM's program is given, for the field `files` of the API."""

import base64
import gzip
import os
import stat
from collections.abc import Mapping
from pathlib import Path
from typing import TypedDict

from protocol.client.errors import Refused, is_lab_error
from protocol.program_files import COMPRESSED_BYTES_MAX, CONTENT_BYTES_MAX, PERMISSION_BITS

__tracebackhide__ = is_lab_error

Source = str | os.PathLike[str] | bytes


class PackedFile(TypedDict):
    gzip: str
    mode: int


def pack_files(files: Mapping[str, Source]) -> dict[str, PackedFile]:
    """Each value is a file of this machine, or the content as bytes. Raises `Refused`."""
    if not isinstance(files, Mapping):
        raise TypeError('invalid files: expected a mapping such as {"/etc/app.conf": "app.conf"}')
    packed: dict[str, PackedFile] = {}
    content_bytes = 0
    compressed_bytes = 0
    for path, source in files.items():
        content, mode = _read(path, source)
        compressed = gzip.compress(content, mtime=0)
        content_bytes += len(content)
        compressed_bytes += len(compressed)
        if content_bytes > CONTENT_BYTES_MAX or compressed_bytes > COMPRESSED_BYTES_MAX:
            raise Refused(
                f"with {path!r}, the files have more than {CONTENT_BYTES_MAX >> 20} MiB, or "
                f"{COMPRESSED_BYTES_MAX >> 10} KiB once compressed: put large ones into the image",
                "bad-guest",
            )
        text = base64.b64encode(compressed).decode()
        packed[os.fspath(path)] = {"gzip": text, "mode": mode}
    return packed


def _read(path: str, source: Source) -> tuple[bytes, int]:
    """Return the content, and the permission bits."""
    if isinstance(source, bytes):
        return source, 0o755 if source.startswith(b"#!") else 0o644
    name = os.path.expanduser(source)  # noqa: PTH111 - Path's may raise
    subject = f"cannot read {name[:200]!r} for {path!r}"
    if "\n" in name or "\0" in name:
        raise Refused(f"{subject}: name a file; from Python, pass content as bytes", "bad-guest")
    try:
        mode = Path(name).stat().st_mode
        if not stat.S_ISREG(mode):
            raise Refused(f"{subject}, which is no regular file: name each file", "bad-guest")
        with Path(name).open("rb") as file:
            return file.read(CONTENT_BYTES_MAX + 1), mode & PERMISSION_BITS
    except OSError as error:
        raise Refused(f"{subject} ({error.strerror}): name a readable file", "bad-guest") from None
