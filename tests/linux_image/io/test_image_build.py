"""The guest image: its archive format and its cache."""

import json
import subprocess

import pytest

from linux_image.binaries import needed_libraries, needed_modules
from linux_image.cpio import Archive
from linux_image.io.cache import VARIABLE, build_image, find_image, require_image
from linux_image.recipe import ImageError
from tests.support.needs import needs_program


@needs_program("cpio", "cpio")
def test_cpio_unpacks_the_archive(tmp_path):
    archive = Archive()
    archive.add_file("bin/odd", b"12345", 0o755)
    archive.add_link("usr/bin/link", "../../bin/odd")

    subprocess.run(["cpio", "-i", "--quiet"], input=archive.finish(), cwd=tmp_path, check=True)

    assert (tmp_path / "usr/bin/link").read_bytes() == b"12345"
    assert (tmp_path / "bin/odd").stat().st_mode & 0o777 == 0o755


@needs_program("gcc", "gcc")
def test_libraries_of_a_program_are_found(tmp_path):
    argv = ["gcc", "-x", "c", "-", "-Wl,--no-as-needed", "-lm", "-o", tmp_path / "program"]
    subprocess.run(argv, input=b"int main(void) { return 0; }", check=True)

    assert needed_libraries((tmp_path / "program").read_bytes()) == ["libm.so.6", "libc.so.6"]


def test_dependencies_of_a_module_are_found():
    assert needed_modules(b"\0license=GPL\0depends=virtio,net_failover\0") == [
        "virtio",
        "net_failover",
    ]
    assert needed_modules(b"\0depends=\0") == []


@pytest.fixture
def environ(tmp_path):
    """Names a folder that holds a tiny image."""
    (tmp_path / "kernel").write_bytes(b"k")
    (tmp_path / "initrd").write_bytes(b"ii")
    manifest = {"append": "a", "digest": "d", "bytes": {"kernel": 1, "initrd": 2}, "packages": {}}
    (tmp_path / "image.json").write_text(json.dumps(manifest))
    return {VARIABLE: str(tmp_path)}


def test_existing_image_is_not_built_again(environ, tmp_path):
    image = require_image(environ, note=pytest.fail)

    assert (image.kernel, image.append) == (tmp_path / "kernel", "a")


@pytest.mark.parametrize(
    ("name", "content"),
    [("initrd", "i"), ("image.json", "{"), ("image.json", "[]"), ("image.json", "{}")],
)
def test_damaged_image_names_the_file_and_the_remedy(environ, tmp_path, name, content):
    (tmp_path / name).write_text(content)

    with pytest.raises(ImageError, match=f"{name}.*image build --force"):
        find_image(environ)


def test_build_never_overwrites_a_users_kernel(tmp_path):
    (tmp_path / "kernel").write_text("mine")

    with pytest.raises(ImageError, match="another folder"):
        build_image(tmp_path, force=True)

    assert (tmp_path / "kernel").read_text() == "mine"
