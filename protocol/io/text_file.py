"""Reads the text files and the piped input that users write, whichever editor saved them.

Accepts UTF-8, and UTF-16 with a byte order mark, with any line ending. No code page is guessed.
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

_NOT_TEXT = "it is not UTF-8 text, nor UTF-16 with a byte order mark: save it as UTF-8"


def _encoding_of(start: bytes | bytearray) -> str:
    is_marked = start.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return "utf-16" if is_marked else "utf-8-sig"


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
        text = content.decode(_encoding_of(content))
    except UnicodeError as exc:
        raise OSError(errno.EILSEQ, _NOT_TEXT) from exc
    # UTF-16 without its mark, UTF-32 or binary data. A crash may leave zeros at a journal's end.
    if "\0" in (text.rstrip("\0") or text):
        raise OSError(errno.EILSEQ, _NOT_TEXT)
    return text.replace("\r\n", "\n").replace("\r", "\n")


def read_input_line(stream: TextIO) -> str:
    """Return the next line of standard input, or "" at its end. Does not wait for later lines.

    The first call sets the encoding of a pipe or file, so it must precede any other read.
    """
    if (
        isinstance(stream, io.TextIOWrapper)
        and isinstance(stream.buffer, io.BufferedReader)
        and stream.encoding not in ("utf-16", "utf-8-sig")
        and not stream.isatty()
    ):
        encoding = _encoding_of(stream.buffer.peek(2))
        stream.reconfigure(encoding=encoding, errors="strict", newline=None)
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
