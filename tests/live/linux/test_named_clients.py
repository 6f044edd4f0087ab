"""Named clients, for an ordinary user on a machine without a network."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from linux_image.io.cache import VARIABLE, require_image
from tests.live.wires import needs_rights
from tests.support.loopback_only import loopback_only
from tests.support.needs import needs_linux_guest, needs_program
from tests.support.unprivileged import WITHOUT_CAPABILITIES

pytestmark = [
    pytest.mark.live,
    needs_rights,
    needs_linux_guest,
    needs_program("ssh", "openssh-client"),
    needs_program("redis-cli", "redis-tools"),
    needs_program("curl", "curl"),
]


def run_checks(tmp_path, file, *options, fabric="loopback"):
    shutil.copy(Path(__file__).with_name(file), tmp_path / "test_it.py")
    as_user = WITHOUT_CAPABILITIES if fabric == "loopback" else []
    pytest = [sys.executable, "-m", "pytest", "--asyncio-mode=auto", "--basetemp=saved"]
    settings = {
        "FABRIC": fabric,
        "HOME": str(tmp_path),
        "HVLAB_HOME": str(tmp_path / "home"),
        VARIABLE: str(require_image().folder),
    }
    return subprocess.run(
        [*loopback_only(), *as_user, *pytest, "-p", "no:cacheprovider", *options],
        cwd=tmp_path,
        env={**os.environ, **settings},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize("fabric", ["loopback", "netns"])
def test_programs_are_machines_on_the_network(tmp_path, fabric):
    done = run_checks(tmp_path, "named_client_checks.py", fabric=fabric)

    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("options", [(), ("-n", "2")], ids=["alone", "workers"])
def test_process_of_the_tests_is_a_client(tmp_path, options):
    done = run_checks(tmp_path, "own_client_checks.py", "--hvlab-client=tests", *options)

    assert done.returncode == 0, done.stdout + done.stderr
