"""PowerShell's download from a company's mirror of conda-forge."""

import base64
import functools
import hashlib
import http.server
import io
import json
import os
import tarfile
import threading

import pytest

from lab.deploy.pwsh.install import MIRROR_VARIABLE, PROGRAM, VERSION, NoPowerShell, install

CONTENT = b"#!/bin/sh\n"
AUTHORIZATION = f"Basic {base64.b64encode(b'me:s3cr@t').decode()}"


class LoginRequired(http.server.SimpleHTTPRequestHandler):
    def send_head(self):
        if self.headers["Authorization"] == AUTHORIZATION:
            return super().send_head()
        self.send_error(401)
        return None

    def log_message(self, *arguments):
        pass


@pytest.fixture
def channel(tmp_path):
    """A channel whose only package is a PowerShell with one file."""
    index = {"name": "powershell", "version": f"{VERSION}.0", "build": "0", "build_number": 0}
    index |= {"depends": [], "subdir": "noarch"}
    files = {"info/index.json": json.dumps(index).encode(), "info/files": PROGRAM.encode()}
    package = tmp_path / f"conda-forge/noarch/powershell-{VERSION}.0-0.tar.bz2"
    package.parent.mkdir(parents=True)
    with tarfile.open(package, "w:bz2") as archive:
        for name, content in {**files, PROGRAM: CONTENT}.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    record = index | {"sha256": hashlib.sha256(package.read_bytes()).hexdigest()}
    package.with_name("repodata.json").write_text(json.dumps({"packages": {package.name: record}}))
    return package.parent.parent


@pytest.fixture
def address(channel):
    handler = functools.partial(LoginRequired, directory=channel.parent)
    with http.server.HTTPServer(("127.0.0.1", 0), handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"127.0.0.1:{server.server_port}/{channel.name}"
        server.shutdown()
        thread.join()


def install_from(mirror, prefix):
    return install(prefix, os.environ | {MIRROR_VARIABLE: mirror, "no_proxy": "127.0.0.1"})


def test_mirror_gets_the_login_which_is_neither_shown_nor_stored(address, tmp_path, capsys):
    program = install_from(f"http://me:s3cr%40t@{address}", tmp_path / "prefix")

    assert program.read_bytes() == CONTENT
    assert f"from http://{address} " in capsys.readouterr().err
    (record,) = tmp_path.glob("prefix/conda-meta/*.json")
    assert "s3cr" not in record.read_text()


def test_folder_is_a_mirror_too(channel, tmp_path):
    assert install_from(str(channel), tmp_path / "prefix").read_bytes() == CONTENT


def test_refusal_names_the_mirror_and_the_variable_but_not_the_password(address, tmp_path):
    with pytest.raises(NoPowerShell, match=f"{address}.*401.*{MIRROR_VARIABLE}") as caught:
        install_from(f"http://me:mistyped@{address}", tmp_path / "prefix")

    assert "mistyped" not in str(caught.value)


def test_bare_name_is_refused_because_it_would_mean_a_strangers_channel(tmp_path):
    with pytest.raises(NoPowerShell, match="neither a URL nor a folder"):
        install_from("mirror/conda-forge", tmp_path / "prefix")
