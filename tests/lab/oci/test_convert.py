"""A saved image becomes a file system, which e2fsprogs reads back."""

import gzip
import re
import subprocess

import pytest
import zstandard

from lab.oci import layers
from lab.oci.convert import VARIABLE, convert
from lab.oci.ext4 import find_tool
from lab.oci.tree import BadImage
from tests.support.container_images import entry, folder, hard_link, save_image, symlink, tar_of
from tests.support.needs import needs_program

pytestmark = needs_program("debugfs", "e2fsprogs")


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch):
    monkeypatch.setenv(VARIABLE, str(tmp_path / "cache"))
    return tmp_path / "cache"


def debugfs(converted, command):
    argv = [find_tool("debugfs"), "-R", command, converted / "disk.raw"]
    return subprocess.run(argv, capture_output=True, errors="replace", check=True).stdout


@pytest.mark.parametrize("oci", [False, True])
def test_files_keep_owner_mode_time_and_links(tmp_path, oci):
    capability = {"SCHILY.xattr.security.capability": "\1\0\0\2"}
    tool = entry("d/tool", b"code", mode=0o4711, uid=70000, gid=5, mtime=0x60000000)
    tool[0].pax_headers = capability
    lower = [folder("d", mode=0, uid=9), tool, entry("gone")]
    upper = [hard_link("alias", "d/tool"), entry(".wh.gone")]

    converted = convert(str(save_image(tmp_path / "app.tar", [lower, upper], oci=oci)))

    status = " ".join(debugfs(converted, "stat alias").split())
    for fact in ("Mode: 04711", "User: 70000 Group: 5", "Links: 2", "mtime: 0x60000000"):
        assert fact in status
    assert "security.capability (4) = 01 00 00 02" in status
    assert debugfs(converted, "cat d/tool") == "code"
    assert "/040000/9/0/d/" in debugfs(converted, "ls -p")
    assert "gone" not in debugfs(converted, "ls -p")
    subprocess.run([find_tool("e2fsck"), "-fn", converted / "disk.raw"], check=True)


def test_no_name_reaches_the_host(tmp_path):
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "secret").write_text("host")
    members = [
        symlink("link", outside),
        entry("link/.wh.secret"),
        entry("link/new", b"guest"),
        entry(f"{'../' * 20}{outside}/above"),
        symlink("peek", outside / "secret"),
        entry('a"\nrm link\n\udcff', uid=77),
    ]

    converted = convert(str(save_image(tmp_path / "app.tar", [members])))

    assert [path.name for path in outside.iterdir()] == ["secret"]
    assert (outside / "secret").stat().st_mtime > 0
    assert debugfs(converted, f"cat {outside}/new") == "guest"
    assert "Type: symlink" in debugfs(converted, "stat peek")
    assert '/77/0/a"\nrm link' in debugfs(converted, "ls -p")


@pytest.mark.parametrize("compress", [gzip.compress, zstandard.compress])
def test_image_is_converted_once_whatever_its_file(tmp_path, compress):
    first = convert(str(save_image(tmp_path / "a.tar", [[entry("x")]])))
    other = save_image(tmp_path / "b", [[entry("x")]], oci=True)
    other.write_bytes(compress(other.read_bytes()))
    assert convert(str(other), note=pytest.fail) == first


@pytest.mark.parametrize(
    ("damage", "named"),
    [
        (lambda data: data[:4000], "truncated"),
        (lambda data: gzip.compress(data)[:-20], "truncated"),
        (lambda data: b"", "truncated"),
        (lambda data: data.replace(b"payload", b"pay1oad"), "checksum"),
        (lambda data: data.replace(b"amd64", b"arm64"), "--platform linux/amd64"),
        (lambda data: data.replace(b'"Layers"', b'"Layer!"'), "invalid"),
        (lambda data: tar_of([entry("bin/sh")]), "docker export"),
    ],
)
def test_bad_archive_is_refused_and_leaves_nothing(tmp_path, cache, damage, named):
    path = save_image(tmp_path / "app.tar", [[entry("x", b"payload")]])
    path.write_bytes(damage(path.read_bytes()))
    with pytest.raises(BadImage, match=named):
        convert(str(path))
    assert not any(left.is_dir() for left in cache.glob("*"))


def test_hard_link_to_a_file_of_the_host_is_refused(tmp_path):
    with pytest.raises(BadImage, match="no file of the image"):
        convert(str(save_image(tmp_path / "app.tar", [[hard_link("x", __file__)]])))


def test_name_in_place_of_a_file_gets_the_command():
    with pytest.raises(BadImage, match=re.escape("docker save -o image.tar postgres:17")):
        convert("postgres:17")


def test_image_beyond_the_limit_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(layers, "ENTRIES_MAX", 1)
    with pytest.raises(BadImage, match="more than 1 files"):
        convert(str(save_image(tmp_path / "app.tar", [[entry("a"), entry("b")]])))
