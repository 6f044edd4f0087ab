"""Line endings in a clone with `core.autocrlf=true`, the default of Git for Windows."""

import shutil
import subprocess
from pathlib import Path

from tests.support.needs import needs_program

ROOT = Path(__file__).parent.parent
FILES = {
    "windows/pwsh/bin/hostname.sh": b"#!/bin/sh\necho\n",
    "compose/script-without-suffix": b"#!/bin/sh\necho\n",
    "docs/images/picture.png": b"\x89PNG\r\n\x1a\n\0\n",
    "tests/test_one.py": b"pass\n",
    "tests/scenarios/one/log.expect": b"one\ntwo\n",
    "tests/lab/from-windows.yaml": b"name: one\r\nnodes:\r\n",
}


@needs_program("git", "git")
def test_clone_with_autocrlf_has_the_bytes_that_were_committed(tmp_path):
    def git(*args):
        subprocess.run(["git", "-c", "core.autocrlf=true", *args], cwd=tmp_path, check=True)

    for name, content in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(content)
    shutil.copy(ROOT / ".gitattributes", tmp_path)
    git("init", "--quiet")
    git("add", ".")
    git("checkout-index", "--all", "--prefix=clone/")

    assert {name: (tmp_path / "clone" / name).read_bytes() for name in FILES} == FILES
