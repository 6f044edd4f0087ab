"""Reads the text files and the piped input that users write, whichever editor saved them.

Accepts UTF-8 and UTF-16, with or without a byte order mark, and Windows-1252, with any line ending.
Every failure is an OSError whose `strerror` names the cause.
"""

import codecs
import errno
import io
import os
from pathlib import Path
from typing import TextIO

from protocol.units import MIB, exact_size

LINE_CHARS_MAX = MIB
"""The limit for one line of piped input."""

_FALLBACK = "hvlab-windows-1252"
_NOT_TEXT = "it is not UTF-8 text, nor UTF-16 or Windows-1252: save it as UTF-8"


def _decode_as_windows_1252(error: UnicodeError) -> tuple[str, int]:
    """Decode the bytes that are not valid UTF-8. Errors in UTF-16 remain errors."""
    if not isinstance(error, UnicodeDecodeError) or error.encoding != "utf-8":
        raise error
    return error.object[error.start : error.end].decode("cp1252"), error.end


codecs.register_error(_FALLBACK, _decode_as_windows_1252)


def _detect_encoding(start: bytes) -> str:
    """Return the encoding of text that begins with `start`.

    UTF-16 without a byte order mark is recognised by the zero half of its first character.
    """
    if start.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16"
    if start[:1] == b"\0":
        return "utf-16-be"
    return "utf-16-le" if start[1:2] == b"\0" else "utf-8-sig"


def read_text_file(path: Path, bytes_max: int) -> str:
    """Return the file's text, with `\\n` as the line ending. Never reads far beyond `bytes_max`."""
    too_large = f"the file is too large: the limit is {exact_size(bytes_max)}"
    content = bytearray()
    with path.open("rb") as file:
        if os.fstat(file.fileno()).st_size > bytes_max:
            raise OSError(errno.EFBIG, too_large)
        while chunk := file.read(MIB):  # pipes and devices report no size
            content += chunk
            if len(content) > bytes_max:
                raise OSError(errno.EFBIG, too_large)
    return decode_text(content)


def decode_text(content: bytes | bytearray) -> str:
    """Return a file's content as text, with `\\n` as the line ending."""
    try:
        text = content.decode(_detect_encoding(bytes(content[:2])), _FALLBACK)
    except UnicodeError as exc:
        raise OSError(errno.EILSEQ, _NOT_TEXT) from exc
    if text.startswith("\0"):  # UTF-32, or binary data
        raise OSError(errno.EILSEQ, _NOT_TEXT)
    return text.replace("\r\n", "\n").replace("\r", "\n")


def read_input_line(stream: TextIO) -> str:
    """Return the next line of standard input, or "" at its end. Does not wait for later lines.

    The first call sets the encoding of a pipe or file, so it must precede any other read.
    """
    if (
        isinstance(stream, io.TextIOWrapper)
        and isinstance(stream.buffer, io.BufferedReader)
        and stream.errors != _FALLBACK
        and not stream.isatty()
    ):
        encoding = _detect_encoding(stream.buffer.peek(2))
        stream.reconfigure(encoding=encoding, errors=_FALLBACK, newline=None)
    try:
        line = stream.readline(LINE_CHARS_MAX + 1)
    except UnicodeError as exc:
        raise OSError(errno.EILSEQ, _NOT_TEXT) from exc
    if len(line.removesuffix("\n")) > LINE_CHARS_MAX:
        raise OSError(
            errno.EFBIG, f"a line is too long: the limit is {LINE_CHARS_MAX:,} characters"
        )
    if "\0" in line:
        raise OSError(errno.EILSEQ, _NOT_TEXT)
    return line
