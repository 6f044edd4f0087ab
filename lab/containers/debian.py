"""What the Dockerfile needs when no registry is reachable: a base image and its downloads."""

import contextlib
import os
import re
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from lab.containers.machine_image import powershell_prefix
from lab.net.compose.docker import ROOT, run_command
from linux_image.io.cache import require_image

BASE = "hvlab-base"
SUITE = "trixie"
"""The Debian release of the Dockerfile's default base. It has the same version of Python."""

LINUX_PACKAGES = ("qemu-system-x86", "qemu-utils", "openssh-client", "e2fsprogs")
PACKAGES = "packages"
"""The folder in which the Dockerfile looks for pre-downloaded packages."""

LOCK = ROOT / "requirements-runtime.lock"
ENVIRONMENT = {"HVLAB_BASE": BASE, "PIP_NO_INDEX": "1"}
"""The variables with which Compose builds from these parts."""


def can_bootstrap() -> bool:
    """Return whether debootstrap is usable. It needs root to create devices and to chroot."""
    return os.geteuid() == 0 and shutil.which("debootstrap") is not None


@contextlib.contextmanager
def offline_checkout(*, linux: bool = True) -> Iterator[Path]:
    """Import BASE into the engine, and yield a copy of the checkout with all downloads in it."""
    with tempfile.TemporaryDirectory(prefix="hvlab-debian-") as name:
        root, tarball, checkout = (Path(name, part) for part in ("root", "root.tar", "checkout"))
        # hey is the load generator of compose.load.yaml, whose build has no network either.
        wanted = ["--variant=minbase", "--include=python3-venv,hey"]
        run_command(["debootstrap", *wanted, SUITE, str(root)])
        if linux:
            apt = ["chroot", str(root), "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "-qq"]
            run_command([*apt, "install", "--no-install-recommends", *LINUX_PACKAGES])
        version = (root / "usr/bin/python3").readlink().name.removeprefix("python")
        run_command(["tar", "--directory", str(root), "--create", "--file", str(tarball), "."])
        run_command(["docker", "import", str(tarball), BASE])
        _copy_checkout(checkout)
        _download(version, checkout / PACKAGES)
        if linux:
            shutil.copytree(require_image().folder, checkout / PACKAGES / "linux-image")
        yield checkout


def _copy_checkout(target: Path) -> None:
    """Copy the compose folder and the files that .dockerignore allows."""
    target.mkdir()
    ignored = (ROOT / ".dockerignore").read_text(encoding="ascii").splitlines()
    allowed = [line[1:] for line in ignored if line.startswith("!") and line[1:] != PACKAGES]
    for name in {*(pattern.partition("/")[0] for pattern in allowed), ".dockerignore"}:
        if (ROOT / name).is_dir():
            clean = shutil.ignore_patterns("__pycache__")
            shutil.copytree(ROOT / name, target / name, ignore=clean)
        else:
            shutil.copy(ROOT / name, target / name)


def requirements_for(lock: str, version: str) -> str:
    """Settle a lock file's markers for Python `version`; pip would compare them with its own."""

    def settled(marker: re.Match[str]) -> str:
        is_older = int(version.partition(".")[2]) < int(marker["minor"])
        holds = is_older if marker["operator"] == "<" else not is_older
        return "os_name == 'posix'" if holds else "os_name != 'posix'"

    return re.sub(r"python_full_version (?P<operator><|>=) '3\.(?P<minor>\d+)'", settled, lock)


def _download(version: str, folder: Path) -> None:
    """Fetch PowerShell and the locked packages for Python `version`; the build has no network."""
    folder.mkdir()
    requirements = folder / "requirements.txt"
    text = requirements_for(LOCK.read_text(encoding="utf-8"), version)
    requirements.write_text(text, encoding="utf-8")
    lock = ["--no-deps", "--require-hashes", "--requirement", str(requirements)]
    wheel_options = ["--only-binary", ":all:", "--python-version", version]
    run_command(
        [sys.executable, "-m", "pip", "download", "--dest", str(folder), *wheel_options, *lock]
    )
    if prefix := powershell_prefix():
        shutil.copytree(prefix, folder / "powershell", symlinks=True)
    else:
        from lab.deploy.pwsh.install import install

        install(folder / "powershell")
