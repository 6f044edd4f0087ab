import os

import pytest

from protocol.io.atomic_file import SHARED_MODE, replace_file


def test_open_reader_keeps_the_old_content(tmp_path):
    path = tmp_path / "file"
    replace_file(path, "old")

    with path.open() as reader:
        replace_file(path, "Zürich")
        assert reader.read() == "old"

    assert path.read_bytes() == "Zürich".encode()
    assert list(tmp_path.iterdir()) == [path]


def test_file_is_private_also_after_a_crash_has_left_an_open_one(tmp_path):
    (tmp_path / "file.new").touch(SHARED_MODE)

    replace_file(tmp_path / "file", b"secret")

    assert (tmp_path / "file").stat().st_mode & 0o777 == 0o600


def test_failed_sync_leaves_the_old_content(tmp_path, monkeypatch):
    def fail(_descriptor):
        raise OSError

    path = tmp_path / "file"
    replace_file(path, "old")
    monkeypatch.setattr(os, "fsync", fail)

    with pytest.raises(OSError):  # noqa: PT011 - it is the test's own
        replace_file(path, "new")

    assert path.read_text() == "old"
