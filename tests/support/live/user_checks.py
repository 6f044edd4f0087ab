"""Runs a file of tests as an ordinary user would, in a network of its own."""

import os
import shutil
import subprocess
import sys

from linux_image.io.cache import VARIABLE, image_folder
from tests.support.loopback_only import loopback_only
from tests.support.unprivileged import WITHOUT_CAPABILITIES


def run_checks(tmp_path, file, *options, fabric="loopback"):
    shutil.copy(file, tmp_path / "test_it.py")
    as_user = WITHOUT_CAPABILITIES if fabric == "loopback" else []
    pytest = [sys.executable, "-m", "pytest", "--asyncio-mode=auto", "--basetemp=saved"]
    settings = {
        "FABRIC": fabric,
        "HOME": str(tmp_path),
        "HVLAB_HOME": str(tmp_path / "home"),
        VARIABLE: str(image_folder()),
    }
    return subprocess.run(
        [*loopback_only(), *as_user, *pytest, "-p", "no:cacheprovider", *options],
        cwd=tmp_path,
        env={**os.environ, **settings},
        capture_output=True,
        text=True,
        check=False,
    )
