"""Reads a PowerShell script. Only base/TextFile.cs knows the code page that it may be in."""

import codecs
import errno
from pathlib import Path

from cli.io.session import FILE_BYTES_MAX
from protocol.units import exact_size


def read_script(path: Path) -> str:
    """Return the text, with `\\n` as the line ending. Raises OSError.

    Bytes that are not UTF-8 become surrogates, so that a `Request` passes them on unchanged.
    """
    with path.open("rb") as file:
        content = file.read(FILE_BYTES_MAX + 1)
    if len(content) > FILE_BYTES_MAX:
        limit = exact_size(FILE_BYTES_MAX)
        raise OSError(errno.EFBIG, f"the file is too large: the limit is {limit}")
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        text = content.decode("utf-16", errors="replace")
    else:
        text = content.decode("utf-8-sig", errors="surrogateescape")
    if "\0" in text[:2]:  # UTF-16 without a byte order mark, UTF-32, or binary data
        raise OSError(errno.EILSEQ, "it is not UTF-8 text, nor marked UTF-16: save it as UTF-8")
    return text.replace("\r\n", "\n").replace("\r", "\n")
