"""A minimal Debian base image, built with debootstrap when no registry is reachable."""

import contextlib
import os
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from lab.containers.docker import ROOT, run_command

BASE = "hvlab-base"
SUITE = "bookworm"
PACKAGES = "packages"
"""The folder in which the Dockerfile looks for pre-downloaded packages."""


def can_bootstrap() -> bool:
    """Return whether debootstrap is usable. It needs root to create devices and to chroot."""
    return os.geteuid() == 0 and shutil.which("debootstrap") is not None


@contextlib.contextmanager
def bootstrap_base() -> Iterator[tuple[str, Path]]:
    """Import the base image into the engine and yield its name and a temporary build context."""
    with tempfile.TemporaryDirectory(prefix="hvlab-debian-") as name:
        root, tarball, context = (Path(name, part) for part in ("root", "root.tar", "context"))
        wanted = ["--variant=minbase", "--include=python3-venv"]
        run_command(["debootstrap", *wanted, SUITE, str(root)])
        version = (root / "usr/bin/python3").readlink().name.removeprefix("python")
        run_command(["tar", "--directory", str(root), "--create", "--file", str(tarball), "."])
        run_command(["docker", "import", str(tarball), BASE])
        _create_context(context)
        _download(version, context / PACKAGES)
        yield BASE, context


def _create_context(context: Path) -> None:
    """Create a build context with the files that .dockerignore allows."""
    context.mkdir()
    ignored = (ROOT / ".dockerignore").read_text(encoding="ascii").splitlines()
    for name in (line[1:] for line in ignored if line.startswith("!")):
        if (ROOT / name).is_dir():
            clean = shutil.ignore_patterns("__pycache__")
            shutil.copytree(ROOT / name, context / name, ignore=clean)
        elif (ROOT / name).exists():
            shutil.copy(ROOT / name, context / name)


def _download(version: str, folder: Path) -> None:
    """Download the locked packages for Python `version`; the build cannot reach an index."""
    lock = ["--no-deps", "--require-hashes", "--requirement", str(ROOT / "requirements.lock")]
    wheel_options = ["--only-binary", ":all:", "--python-version", version]
    run_command(
        [sys.executable, "-m", "pip", "download", "--dest", str(folder), *wheel_options, *lock]
    )
