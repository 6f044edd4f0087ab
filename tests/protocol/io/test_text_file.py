import os
from pathlib import Path

import pytest

from protocol.io.text_file import LINE_CHARS_MAX, read_input_line, read_text_file

TEXT = "# Zürich – 5 €\nstatus\n"
ENCODINGS = ["utf-8", "utf-8-sig", "utf-16"]


@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ENCODINGS)
def test_every_encoding_gives_the_same_text(tmp_path, encoding, newline):
    path = tmp_path / "file"
    path.write_bytes(TEXT.replace("\n", newline).encode(encoding))

    assert read_text_file(path, 100) == TEXT
    with path.open(encoding="ascii") as stream:
        assert [read_input_line(stream) for _ in range(3)] == [*TEXT.splitlines(True), ""]


def test_file_without_a_size_is_cut_off_at_the_limit():
    with pytest.raises(OSError, match="the limit is 1KiB"):
        read_text_file(Path("/dev/zero"), 1024)


@pytest.mark.parametrize(
    "content",
    [
        "База\n".encode("cp1251"),
        *(TEXT.encode(encoding) for encoding in ("cp1252", "utf-32")),
        *("status\n".encode(encoding) for encoding in ("utf-16-le", "utf-16-be")),
        bytes(64),
    ],
)
def test_text_whose_encoding_would_be_a_guess_is_refused(tmp_path, content):
    path = tmp_path / "file"
    path.write_bytes(content)

    with pytest.raises(OSError, match="save it as UTF-8"):
        read_text_file(path, 1024)
    with path.open(encoding="ascii") as stream, pytest.raises(OSError, match="save it as UTF-8"):
        read_input_line(stream)


def test_line_is_returned_while_the_pipe_stays_open():
    read_fd, write_fd = os.pipe()
    with os.fdopen(read_fd) as stream, os.fdopen(write_fd, "wb", buffering=0) as pipe:
        for line in ("\n", "status\n"):
            pipe.write(line.encode())
            assert read_input_line(stream) == line


def test_overlong_line_is_refused(tmp_path):
    (tmp_path / "file").write_text("x" * (LINE_CHARS_MAX + 1))
    with (tmp_path / "file").open() as stream, pytest.raises(OSError, match="too long"):
        read_input_line(stream)
