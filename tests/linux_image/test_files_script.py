"""The guest's functions that put files in, run by this machine's shell on a folder."""

import base64
import gzip
import hashlib
import os
import subprocess

import pytest

from linux_image.io.scripts import read_scripts
from linux_image.recipe import FILES_SCRIPT
from linux_image.runtime import files_archive
from protocol.container_image import Program
from protocol.program_files import ProgramFile

PROGRAM = Program("app:1", ("app",), (), "/", os.getuid(), os.getgid(), (), 15)


@pytest.fixture
def root(tmp_path):
    """The image's file system."""
    (tmp_path / "run").mkdir()
    (tmp_path / "data/etc").mkdir(parents=True)
    (tmp_path / "data/etc/conf").write_text("image")
    return tmp_path / "data"


def boot(root, given, first_line=""):
    """Return the result of a boot with these texts by their paths."""
    files = [
        ProgramFile.from_gzip(
            path, base64.b64encode(gzip.compress(text.encode())).decode(), is_executable=False
        )
        for path, text in given.items()
    ]
    archive = root.with_name("archive")
    archive.unlink(missing_ok=True)
    if files:
        archive.write_bytes(files_archive(PROGRAM, files))
    script = read_scripts()[FILES_SCRIPT].replace("/run", str(root.with_name("run")))
    script = script.replace("/data", str(root))
    argv = ["sh", "-c", f"{first_line}\n{script}\ninstall_files {archive}"]
    return subprocess.run(argv, capture_output=True, text=True, check=False)


def test_writes_stay_until_the_file_changes_and_a_removal_restores_the_image(root):
    conf = root / "etc/conf"
    boot(root, {"/etc/conf": "first", "/etc/ é * ": "odd"})
    assert (root / "etc/ é * ").read_text() == "odd"
    conf.write_text("written")

    boot(root, {"/etc/conf": "first"})
    assert conf.read_text() == "written"
    assert list(conf.parent.iterdir()) == [conf]

    boot(root, {"/etc/conf": "second"})
    assert conf.read_text() == "second"

    boot(root, {})
    assert conf.read_text() == "image"


@pytest.mark.parametrize("link", ["/etc/conf", "../etc/./conf", "../../../etc/conf", "up/conf"])
def test_symbolic_links_are_followed_inside_the_image(root, link):
    (root / "srv").mkdir()
    (root / "srv/up").symlink_to("/etc/")
    (root / "srv/link").symlink_to(link)

    boot(root, {"/srv/link": "given"})

    assert (root / "etc/conf").read_text() == "given"
    assert (root / "srv/link").is_symlink()


@pytest.mark.parametrize(
    ("path", "problem"),
    [
        ("/etc", "is a folder"),
        ("/etc/conf/below", "needs a folder at /etc/conf"),
        ("/loop", "loop"),
        ("/log", "leads to /dev"),
        ("/alias/new", "leads to /etc/new"),
    ],
)
def test_path_that_cannot_hold_a_file_fails_the_boot(root, path, problem):
    for name, target in {"loop": "loop", "log": "/dev/stdout", "alias": "etc"}.items():
        (root / name).symlink_to(target)

    result = boot(root, {"/etc/new": "other", path: "given"})

    assert result.returncode
    assert f"{path} " in result.stdout
    assert problem in result.stdout


def test_writes_to_a_file_that_an_earlier_release_mounted_are_kept(root):
    digest = hashlib.sha256(b"/etc/conf\x00420\x00given").hexdigest()[:32]
    (root / ".hvlab-files").mkdir()
    (root / ".hvlab-files" / digest).write_text("written")

    boot(root, {"/etc/conf": "given"})

    assert (root / "etc/conf").read_text() == "written"


@pytest.mark.parametrize("steps", range(16))
def test_change_that_was_cut_short_loses_nothing(root, steps):
    crashes = "".join(
        f'{tool}() {{ [ $((steps += 1)) -le {steps} ] || exit; command {tool} "$@"; }}\n'
        for tool in ("cp", "ln", "mkdir", "mv", "rm")
    )
    boot(root, {"/etc/conf": "first"})
    boot(root, {"/etc/conf": "second"}, first_line=crashes)

    boot(root, {"/etc/conf": "second"})
    assert (root / "etc/conf").read_text() == "second"

    boot(root, {})
    assert (root / "etc/conf").read_text() == "image"
