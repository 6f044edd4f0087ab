"""Clients reach guests by what those announce, and pytest lists the refused connections."""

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
from tests.support.unprivileged import unprivileged

pytestmark = [
    pytest.mark.live,
    needs_rights,
    needs_linux_guest,
    needs_program("ssh", "openssh-client"),
]


@pytest.mark.parametrize("fabric", ["loopback", "netns"])
def test_guests_are_reached_and_refusals_are_listed(tmp_path, fabric):
    shutil.copy(Path(__file__).with_name("address_checks.py"), tmp_path / "test_it.py")
    as_user = unprivileged(tmp_path) if fabric == "loopback" else []
    options = ["--asyncio-mode=auto", "--basetemp=saved", "-p", "no:cacheprovider", "test_it.py"]
    settings = {
        "FABRIC": fabric,
        "HOME": str(tmp_path),
        "HVLAB_HOME": str(tmp_path / "home"),
        VARIABLE: str(require_image().folder),
    }

    done = subprocess.run(
        [*loopback_only(), *as_user, sys.executable, "-m", "pytest", *options],
        cwd=tmp_path,
        env={**os.environ, **settings},
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 0, done.stdout + done.stderr
    refusals = done.stdout.partition("connections that the lab refused")[2]
    assert ("must stay connected" in refusals) == (fabric == "loopback")
