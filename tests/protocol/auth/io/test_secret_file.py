"""The secret file as people create, copy and edit it."""

import stat

import pytest

from protocol.auth.io.secret_file import create_secret_file, read_secret
from protocol.auth.secret import ClusterSecret

TEXT = "0123456789abcdef" * 2


def write(tmp_path, content, mode=0o600):
    path = tmp_path / "secret"
    path.write_bytes(content)
    path.chmod(mode)
    return path


def test_a_new_secret_is_private_random_and_never_overwritten(tmp_path):
    first, other = tmp_path / "one", tmp_path / "other"
    assert create_secret_file(first)
    assert create_secret_file(other)
    key = read_secret(first).key("x")

    assert not create_secret_file(first)
    assert read_secret(first).key("x") == key != read_secret(other).key("x")
    assert stat.S_IMODE(first.stat().st_mode) == 0o600
    assert sorted(tmp_path.iterdir()) == [first, other]


@pytest.mark.parametrize("encoding", ["ascii", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("form", ["{}", "{}\r\n", "\n  {} \t\n\n"])
def test_secret_gives_same_keys_in_any_encoding_and_padding(tmp_path, encoding, form):
    path = write(tmp_path, form.format(TEXT).encode(encoding), 0o400)

    assert read_secret(path).key("x") == ClusterSecret(TEXT).key("x")


@pytest.mark.parametrize(
    ("content", "mode", "cause"),
    [
        (TEXT.encode(), 0o644, "chmod 600"),
        (b" \n", 0o600, "empty"),
        (TEXT[:31].encode(), 0o600, "got 31"),
        (f"{TEXT}\n{TEXT}".encode(), 0o600, "one line"),
        (bytes(range(1, 100)), 0o600, "printable"),
        (TEXT.encode() * 4096, 0o600, "too large"),
    ],
    ids=["mode", "empty", "short", "two lines", "binary", "huge"],
)
def test_an_unusable_file_is_refused_without_quoting_it(tmp_path, content, mode, cause):
    path = write(tmp_path, content, mode)

    with pytest.raises(ValueError, match=cause) as caught:
        read_secret(path)

    assert str(path) in str(caught.value)
    assert TEXT[:16] not in str(caught.value)


def test_a_missing_file_names_the_command_that_creates_one(tmp_path):
    with pytest.raises(ValueError, match="hvlab secret create"):
        read_secret(tmp_path / "none")
