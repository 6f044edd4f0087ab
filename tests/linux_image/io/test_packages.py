"""Downloads from a signed mirror on loopback, on a host that has no program but gpgv."""

import functools
import hashlib
import http.server
import io
import lzma
import os
import shutil
import socket
import subprocess
import sys
import tarfile
import threading

import pytest

from linux_image.io.mirror import Mirror, find_mirrors
from linux_image.io.packages import unpack_packages
from linux_image.recipe import BuildError
from tests.support.needs import needs_program

pytestmark = [needs_program("gpg", "gpg"), needs_program("gpgv", "gpgv")]

MIRROR, KEYRING = "HVLAB_DEBIAN_MIRROR", "HVLAB_DEBIAN_KEYRING"
RELEASE, INDEX = "dists/bookworm/InRelease", "dists/bookworm/main/binary-amd64/Packages.xz"
DEPENDS = {
    "linux-image-cloud-amd64": "linux-image-1 (= 1)",
    "linux-image-1": "unused",
    "busybox-static": "",
    "crun": "",
    "dropbear-bin": "virtual | libc6:any (>= 2) | unused",
    "linuxptp": "",
    "e2fsprogs": "libc6",
    "redis-tools": "libc6,\n libssl3",
    "libc6": "libssl3",
    "libssl3": "libc6",
    "unused": "",
}
TIMEOUT_S = 60


def make_deb(name):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w:xz") as tar:
        file, link = tarfile.TarInfo(f"./bin/{name}"), tarfile.TarInfo(f"./lib/{name}")
        file.size, link.type, link.linkname = len(name), tarfile.SYMTYPE, f"../bin/{name}"
        tar.addfile(file, io.BytesIO(name.encode()))
        tar.addfile(link)
        tar.addfile(tarfile.TarInfo("../outside"))
    members = {"debian-binary": b"2.0\n", "control.tar": b"odd", "data.tar.xz": data.getvalue()}
    return b"!<arch>\n" + b"".join(
        f"{member:48}{len(content):<10}`\n".encode() + content + b"\n" * (len(content) % 2)
        for member, content in members.items()
    )


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """The mirror's files by path, and its key in both forms."""
    files = {f"pool/{name}.deb": make_deb(name) for name in DEPENDS}
    stanzas = [
        f"Package: {name}\nVersion: 1:1\nDepends: {DEPENDS[name]}\nFilename: {path}\n"
        f"Size: {len(deb)}\nSHA256: {hashlib.sha256(deb).hexdigest()}\n"
        for name, (path, deb) in zip(DEPENDS, files.items(), strict=True)
    ]
    index = files[INDEX] = lzma.compress("\n".join(stanzas).encode())
    row = f"{hashlib.sha256(index).hexdigest()} {len(index)} main/binary-amd64/Packages.xz"
    home = ["--homedir", tmp_path_factory.mktemp("gpg")]

    def gpg(*args, text=""):
        argv = ["gpg", *home, "--batch", "--passphrase", "", *args]
        return subprocess.run(argv, input=text.encode(), capture_output=True, check=True).stdout

    try:
        gpg("--quick-generate-key", "mirror", "ed25519")
        files[RELEASE] = gpg("--clearsign", text=f"Codename: bookworm\nSHA256:\n {row}\n")
        return files | {"key.gpg": gpg("--export"), "key.asc": gpg("--export", "--armor")}
    finally:
        subprocess.run(["gpgconf", *home, "--kill", "gpg-agent"], check=True)


class Handler(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        self.server.logins.add(self.headers["Authorization"])
        if self.path in self.server.cut:
            self.server.cut.remove(self.path)
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 99\r\n\r\nshort")
        elif self.path == self.server.stalled:
            self.server.has_stalled.set()
            self.rfile.read()
        else:
            super().do_GET()

    def log_message(self, *args):
        pass


@pytest.fixture
def mirror(files, tmp_path, monkeypatch):
    folder = tmp_path / "mirror"
    for path, content in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_bytes(content)
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/gpgv").symlink_to(shutil.which("gpgv"))
    handler = functools.partial(Handler, directory=folder)
    with http.server.HTTPServer(("127.0.0.1", 0), handler) as server:
        server.folder, server.url = folder, f"http://127.0.0.1:{server.server_port}"
        server.cut, server.logins = [], set()
        server.stalled, server.has_stalled = None, threading.Event()
        monkeypatch.setenv("PATH", str(tmp_path / "bin"))
        monkeypatch.setenv("no_proxy", "*")
        monkeypatch.setenv(MIRROR, server.url)
        monkeypatch.setenv(KEYRING, str(folder / "key.gpg"))
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def start_build(folder, command="linux_image.io.cache"):
    argv = [sys.executable, "-m", *command.split(), folder]
    return subprocess.Popen(argv, stderr=subprocess.PIPE, text=True)


def expect_failure(build, folder):
    """Return the error, after checking that the build left nothing behind."""
    *_, errors = build.communicate(timeout=TIMEOUT_S)
    assert build.returncode == 1
    assert "Traceback" not in errors
    assert [path.name for path in folder.iterdir()] == ["build.lock"]
    return errors.splitlines()[-1]


@pytest.mark.parametrize(
    ("place", "key"),
    [("{0.url}", "key.gpg"), (" {0.url}/ ", "key.asc"), ("{0.folder}", "key.gpg")],
)
def test_packages_and_their_dependencies_are_unpacked(mirror, tmp_path, place, key):
    environ = {MIRROR: place.format(mirror), KEYRING: str(mirror.folder / key)}

    tree, versions = unpack_packages(tmp_path, environ)

    expected = DEPENDS.keys() - {"unused", "linux-image-cloud-amd64"}
    assert versions == dict.fromkeys(expected, "1:1")
    assert {path.read_text() for path in (tree / "lib").iterdir()} == expected
    assert not (tmp_path / "outside").exists()


@pytest.mark.parametrize(
    ("path", "old", "new", "problem"),
    [
        ("pool/libc6.deb", b"odd", b"bad", "has the wrong hash"),
        (INDEX, b"7zXZ", b"7zxz", "has the wrong hash"),
        (RELEASE, b"Codename", b"codename", "has no valid signature"),
        (RELEASE, b"-----", b"<br>", "has no valid signature"),
    ],
)
def test_changed_file_is_named_and_leaves_no_image(mirror, tmp_path, path, old, new, problem):
    (mirror.folder / path).write_bytes((mirror.folder / path).read_bytes().replace(old, new))

    error = expect_failure(start_build(tmp_path / "image"), tmp_path / "image")

    assert f"{mirror.url}/{path} {problem}" in error


def test_unsigned_text_after_the_signature_is_ignored(mirror, tmp_path):
    with (mirror.folder / RELEASE).open("a") as release:
        release.write("SHA256:\n 0 0 main/binary-amd64/Packages.xz\n")

    assert "libc6" in unpack_packages(tmp_path)[1]


@pytest.mark.parametrize(
    ("variable", "value", "problem"),
    [
        (KEYRING, "", "no valid signature by Debian's release key"),
        (KEYRING, "missing.gpg", "missing.gpg cannot be read"),
        (MIRROR, "mirror.invalid/debian", "neither a URL nor a folder"),
        (MIRROR, "http://[", "neither a URL nor a folder"),
        (MIRROR, "{0.url}/other", "other/dists/bookworm/InRelease failed .HTTP status 404"),
        ("PATH", "missing", "neither gpgv nor sqv"),
    ],
)
def test_wrong_setting_is_named(mirror, tmp_path, monkeypatch, variable, value, problem):
    monkeypatch.setenv(variable, value.format(mirror))

    with pytest.raises(BuildError, match=problem):
        unpack_packages(tmp_path)


def test_mirror_that_refuses_connections_leaves_no_image(mirror, tmp_path, monkeypatch):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        monkeypatch.setenv(MIRROR, f"http://me:secret@127.0.0.1:{closed.getsockname()[1]}")

        error = expect_failure(start_build(tmp_path / "image"), tmp_path / "image")

    assert "Connection refused" in error
    assert MIRROR in error
    assert "secret" not in error


def test_silent_mirror_times_out(mirror):
    mirror.stalled = f"/{RELEASE}"

    with pytest.raises(BuildError, match=r"no answer in 0\.1 s"):
        Mirror(mirror.url, timeout_s=0.1).read(RELEASE, 1)


def test_broken_download_is_repeated_with_the_urls_login(mirror, files):
    mirror.cut = [f"/{RELEASE}"] * 2

    content = Mirror(mirror.url.replace("//", "//a:b%40@")).read(RELEASE, 1 << 20)

    assert (content, mirror.logins) == (files[RELEASE], {"Basic YTpiQA=="})


@pytest.mark.parametrize("command", ["linux_image.io.cache", "lab image build --folder"])
def test_interrupted_build_leaves_no_image(mirror, tmp_path, command):
    mirror.stalled = "/pool/busybox-static.deb"
    build = start_build(tmp_path / "image", command)
    assert mirror.has_stalled.wait(TIMEOUT_S)

    build.terminate()

    assert "was interrupted" in expect_failure(build, tmp_path / "image")


def test_next_build_removes_the_files_of_a_killed_one(mirror, tmp_path):
    mirror.stalled = "/pool/busybox-static.deb"
    with start_build(tmp_path / "image") as killed:
        assert mirror.has_stalled.wait(TIMEOUT_S)
        killed.kill()
    assert {path.name for path in (tmp_path / "image").iterdir()} == {
        "build.lock",
        "hvlab-build.tmp",
    }
    mirror.stalled = None

    assert "contain no vmlinuz" in expect_failure(
        start_build(tmp_path / "image"), tmp_path / "image"
    )


@needs_program("apt-get", "apt")
def test_mirrors_are_apts_debian_sources_and_then_debootstraps(tmp_path, monkeypatch):
    (tmp_path / "apt.conf").write_text(f'Dir::Etc "{tmp_path}";')
    (tmp_path / "mirrors").write_text("# a comment\nhttps://listed.invalid/debian\n")
    (tmp_path / "sources.list").write_text(
        "deb http://other.invalid/ubuntu noble main\n"
        "deb http://vendor.invalid/deb stable main\n"
        "deb http://local.invalid/debian trixie main contrib\n"
        f"deb mirror+file:{tmp_path}/mirrors bookworm main\n"
    )
    (tmp_path / "debootstrap").write_text('DEF_MIRROR="http://default.invalid/debian"\n')
    (tmp_path / "debootstrap").chmod(0o755)
    monkeypatch.setenv("APT_CONFIG", str(tmp_path / "apt.conf"))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    assert find_mirrors({}) == [
        "http://local.invalid/debian",
        "https://listed.invalid/debian",
        "http://default.invalid/debian",
    ]
