"""A saved image becomes a file system, which e2fsprogs reads back."""

import gzip
import io
import json
import re
import subprocess
import tarfile

import pytest
import zstandard

from lab.oci import ext4, layers
from lab.oci.convert import VARIABLE, convert
from lab.oci.ext4 import find_tool
from lab.oci.tree import BadImage
from tests.support.container_images import (
    digest,
    entry,
    folder,
    hard_link,
    save_image,
    symlink,
    tar_of,
)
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


def with_skippable_frame(data):
    return b"\x5e\x2a\x4d\x18\x04\0\0\0note" + zstandard.compress(data)


@pytest.mark.parametrize("compress", [gzip.compress, zstandard.compress, with_skippable_frame])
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


@pytest.mark.parametrize("oci", [False, True])
@pytest.mark.parametrize("size", [512 + len(b"payload"), 1024], ids=["unpadded", "no end"])
def test_empty_layer_and_layer_without_its_final_zeros_are_read(tmp_path, oci, size):
    short = tar_of([entry("x", b"payload")])[:size]

    converted = convert(str(save_image(tmp_path / "app.tar", [short, b""], oci=oci)))

    assert debugfs(converted, "cat x") == "payload"


def test_layer_that_lost_the_end_of_a_file_is_refused(tmp_path):
    whole = tar_of([entry("x", b"payload")])

    with pytest.raises(tarfile.ReadError, match="checksum"):
        layers.UnpackedLayers(tmp_path).apply(io.BytesIO(whole[:515]), digest(whole), int)


def save_builds(path, builds, *, is_in_config, short_name=None):
    """Write an OCI layout. Each build has a name and a variant, and a file with that variant.

    Like containerd, it lists the first build in a manifest.json too, if it has a `short_name`.
    """
    files = []

    def blob(data):
        data = data if isinstance(data, bytes) else json.dumps(data).encode()
        files.append(entry(f"blobs/{digest(data).replace(':', '/')}", data))
        return {"digest": digest(data)}

    manifests = []
    for name, variant in builds:
        layer = tar_of([entry("built-for", f"{name} {variant}".encode())])
        config = {"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": [digest(layer)]}}
        listed = {"annotations": {"io.containerd.image.name": name}, "platform": {}}
        (config if is_in_config else listed["platform"])["variant"] = variant
        manifests.append(blob({"config": blob(config), "layers": [blob(layer)]}) | listed)
    if short_name:
        config_path, layer_path = (info.name for info, _ in files[:2])
        first = {"Config": config_path, "RepoTags": [short_name], "Layers": [layer_path]}
        files.append(entry("manifest.json", json.dumps([first]).encode()))
    files.append(entry("index.json", json.dumps({"manifests": manifests}).encode()))
    path.write_bytes(tar_of(files))
    return str(path)


@pytest.mark.parametrize("is_in_config", [False, True])
@pytest.mark.parametrize("lowest", [None, "v2"])
def test_build_for_the_oldest_processor_is_chosen(tmp_path, lowest, is_in_config):
    builds = [("app:1", "v3"), ("app:1", lowest), ("app:1", "v4")]

    converted = convert(save_builds(tmp_path / "app.tar", builds, is_in_config=is_in_config))

    assert debugfs(converted, "cat built-for") == f"app:1 {lowest}"


@pytest.mark.parametrize("variants", [(None, "v3"), ("v3", None)])
def test_builds_are_one_image_although_containerd_names_them_differently(tmp_path, variants):
    builds = [("docker.io/library/app:1", variant) for variant in variants]
    path = save_builds(tmp_path / "app.tar", builds, is_in_config=False, short_name="app:1")

    assert debugfs(convert(path), "cat built-for") == "docker.io/library/app:1 None"


def test_two_images_are_refused_although_their_variants_differ(tmp_path):
    path = save_builds(tmp_path / "app.tar", [("app:1", None), ("db:1", "v2")], is_in_config=True)

    with pytest.raises(BadImage, match=re.escape("several images (app:1, db:1)")):
        convert(path)


def test_only_hard_links_give_mke2fs_files_with_several_links(tmp_path):
    """It searches a list of those for each one, which takes quadratic time."""
    layer = tar_of([entry("single"), entry("first"), hard_link("second", "first")])
    (tmp_path / "data").mkdir()
    unpacked = layers.UnpackedLayers(tmp_path / "data")
    unpacked.apply(io.BytesIO(layer), digest(layer), int)

    ext4.write_file_system(unpacked, tmp_path, tmp_path / "disk.raw")

    links = {path.name: path.stat().st_nlink for path in (tmp_path / "root").iterdir()}
    assert links == {"single": 1, "first": 2, "second": 2}


def test_file_that_mke2fs_cannot_write_is_not_blamed_on_free_space(tmp_path, monkeypatch):
    failing = tmp_path / "bin/mke2fs"
    failing.parent.mkdir()
    failing.write_text("#!/bin/sh\necho 'mke2fs: Ext2 file too big while populating' >&2; exit 1")
    failing.chmod(0o755)
    monkeypatch.setenv("PATH", str(failing.parent))

    with pytest.raises(BadImage, match="another version of e2fsprogs"):
        convert(str(save_image(tmp_path / "app.tar", [[entry("x")]])))
