"""The example project passes, with an image of this machine's Redis in place of its own."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from lab.oci.convert import VARIABLE
from linux_image.io.cache import VARIABLE as IMAGE_VARIABLE
from linux_image.io.cache import require_image
from tests.live.wires import needs_rights
from tests.support.container_images import folder, save_image, symlink, with_libraries
from tests.support.loopback_only import loopback_only
from tests.support.needs import needs_linux_guest, needs_program
from tests.support.unprivileged import WITHOUT_CAPABILITIES

EXAMPLE = Path(__file__).parents[3] / "docs/examples/redis"

pytestmark = [
    needs_rights,
    needs_linux_guest,
    needs_program("debugfs", "e2fsprogs"),
    needs_program("redis-check-rdb", "redis-tools"),
]


def save_redis_image(path):
    redis = shutil.which("redis-check-rdb")  # one program, which acts according to its name
    files = [
        *with_libraries(["/bin/sh", redis]),
        symlink("bin/redis-server", redis),
        folder("data"),
    ]
    ports = {"6379/tcp": {}, "26379/tcp": {}}
    save_image(path, [files], Env=["PATH=/bin"], WorkingDir="/data", ExposedPorts=ports)


def run_example(tmp_path, file):
    project = shutil.copytree(EXAMPLE, tmp_path / "project")
    save_redis_image(project / "redis.tar")
    pytest = [sys.executable, "-m", "pytest", "-qs", "--basetemp", tmp_path / "pytest"]
    settings = {
        "HOME": str(tmp_path),
        "HVLAB_HOME": str(tmp_path / "home"),
        "HVLAB_KEPT_LABS": str(tmp_path / "kept-labs"),
        VARIABLE: str(tmp_path / "cache"),
        IMAGE_VARIABLE: str(require_image().folder),
    }

    done = subprocess.run(
        [*loopback_only(), *WITHOUT_CAPABILITIES, *pytest, "-p", "no:cacheprovider", file],
        cwd=project,
        env={**os.environ, **settings},
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_example_loses_writes_only_without_wait(tmp_path):
    printed = run_example(tmp_path, "test_sentinel.py")

    assert "10 of 20 acknowledged writes are lost" in printed
    assert "2 passed" in printed
    assert "a jump of its clock" not in printed


def test_clients_on_both_sides_get_different_answers(tmp_path):
    assert "2 passed" in run_example(tmp_path, "test_split_clients.py")
