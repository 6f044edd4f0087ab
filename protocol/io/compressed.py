"""Reads a file that may be compressed with gzip, bzip2, xz or zstd."""

import bz2
import gzip
import io
import lzma
import zlib
from collections.abc import Callable
from typing import IO, Any

import zstandard

DAMAGE = (EOFError, gzip.BadGzipFile, zlib.error, lzma.LZMAError, zstandard.ZstdError)
"""What the libraries raise for a truncated or corrupted file."""

MAGIC_BYTES = 6
_DECOMPRESSORS: dict[bytes, Callable[..., Any]] = {
    b"\x1f\x8b\x08": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ\0": lzma.open,
    b"\x28\xb5\x2f\xfd": zstandard.open,
    # zstd may begin with a skippable frame, which has one of 16 magic numbers (RFC 8878).
    **{bytes([first, 0x2A, 0x4D, 0x18]): zstandard.open for first in range(0x50, 0x60)},
}


def decompressed(file: IO[bytes]) -> IO[bytes]:
    """Return a reader of the file's plain content: the file itself, unless it is compressed."""
    if isinstance(file, io.BufferedReader):  # it may be a pipe
        head = file.peek(MAGIC_BYTES)
    else:
        head = file.read(MAGIC_BYTES)
        file.seek(0)
    for magic, open_reader in _DECOMPRESSORS.items():
        if head.startswith(magic):
            reader: IO[bytes] = open_reader(file)
            return reader
    return file
