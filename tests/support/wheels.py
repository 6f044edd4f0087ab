"""Builds hvlab's wheel offline."""

import os
import shutil
import subprocess
import sys

from lab.deploy.pwsh.cache import locked
from protocol.io.packages import PACKAGES, ROOT

TIMEOUT_S = 300


def run(*argv, **options):
    done = subprocess.run(argv, capture_output=True, text=True, timeout=TIMEOUT_S, **options)
    assert done.returncode == 0, f"{argv}\n{done.stdout}\n{done.stderr}"
    return done.stdout


def build(kind, source):
    """Build a "wheel", an "sdist" or an "editable" wheel through the build backend."""
    script = f"from setuptools import build_meta; print(build_meta.build_{kind}('dist'))"
    return source / "dist" / run(sys.executable, "-c", script, cwd=source).splitlines()[-1]


def copy_source(folder):
    """Copy the container image's build context, so that building leaves the checkout alone."""
    for line in (ROOT / ".dockerignore").read_text().splitlines():
        path = ROOT / line[1:]
        if line.startswith("!") and path.is_file():
            shutil.copy(path, folder)
        elif line.startswith("!") and path.name in PACKAGES:
            shutil.copytree(path, folder / path.name, ignore=shutil.ignore_patterns("__pycache__"))
    return folder


def shared_wheel(tmp_path_factory):
    """Return the checkout's wheel, which the workers of one run build once.

    Its build folder has a stale file, which must not get into it.
    """
    run_folder = tmp_path_factory.getbasetemp()
    if "PYTEST_XDIST_WORKER" in os.environ:
        run_folder = run_folder.parent
    source = run_folder / "shared-wheel"
    with locked(source):
        if not source.exists():
            stale = source / "build/lib/left_by_an_earlier_build.py"
            stale.parent.mkdir(parents=True)
            stale.touch()
            build("wheel", copy_source(source))
    (wheel,) = source.glob("dist/*.whl")
    return wheel
