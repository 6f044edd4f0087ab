"""Current Docker for `make compose-test`, unpacked into the user's cache.

A stable Debian has tools that are years older than those of most users. The engine and buildx come
from its next release, and Compose from conda-forge. They use the host's runc and iptables.
"""

import os
import shutil
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from lab.deploy.pwsh import download
from lab.deploy.pwsh.cache import cache_folder, locked
from lab.deploy.pwsh.install import CHANNEL, COMPLETE
from lab.net.compose.docker import run_command
from linux_image.io.mirror import find_mirrors

SUITE = "forky"
PACKAGES = ("docker.io", "docker-cli", "docker-buildx", "containerd", "tini-static")
COMPOSE_VERSION = 5
KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")


def can_install() -> bool:
    return KEYRING.exists() and shutil.which("apt-get") is not None


def install(note: Callable[[str], None]) -> dict[str, str]:
    """Return the variables that select the tools, after downloading them if that is needed."""
    prefix = cache_folder(os.environ) / f"docker-{SUITE}-compose-{COMPOSE_VERSION}"
    config = prefix / "usr/libexec/docker"
    with locked(prefix):
        if not (prefix / COMPLETE).exists():
            note(f"installing current Docker tools into {prefix} (once)")
            shutil.rmtree(prefix, ignore_errors=True)
            _unpack_packages(prefix)
            spec = f"docker-compose {COMPOSE_VERSION}.*"
            conda = prefix / "conda"
            run_command([sys.executable, "-P", download.__file__, CHANNEL, spec, str(conda)])
            (config / "cli-plugins/docker-compose").symlink_to(conda / "bin/docker-compose")
            (prefix / COMPLETE).touch()
    return {
        "PATH": f"{prefix}/usr/sbin:{prefix}/usr/bin:{os.environ['PATH']}",
        "DOCKER_CONFIG": str(config),
    }


def _unpack_packages(prefix: Path) -> None:
    """Let apt download and verify the packages, with lists of its own."""
    with tempfile.TemporaryDirectory(prefix="hvlab-apt-") as name:
        folder = Path(name)
        sources = folder / "sources.list"
        mirror = find_mirrors(os.environ)[0]
        sources.write_text(f"deb [signed-by={KEYRING}] {mirror} {SUITE} main\n", encoding="utf-8")
        (folder / "lists").mkdir()
        settings = (
            f"Dir::Etc::SourceList={sources}",
            "Dir::Etc::SourceParts=-",
            f"Dir::State::Lists={folder}/lists",
            f"Dir::State::Status={os.devnull}",
            f"Dir::Cache={folder}",
            "Acquire::Languages=none",
            "Acquire::Retries=3",
        )
        apt = ["apt-get", "-qq", *(f"--option={setting}" for setting in settings)]
        run_command([*apt, "update", "--error-on=any"])
        run_command([*apt, "download", *PACKAGES], cwd=folder)
        for package in folder.glob("*.deb"):
            run_command(["dpkg-deb", "--extract", str(package), str(prefix)])
