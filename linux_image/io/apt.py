"""Downloads and unpacks Debian packages with the machine's apt sources, without root.

apt's state is redirected to a scratch folder, so nothing is installed and nothing is locked.
"""

import os
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from linux_image.recipe import KERNEL_PACKAGE, PACKAGES, ImageError

TOOLS = ("apt-get", "apt-cache", "dpkg-deb")
TIMEOUT_S = 900
WITHOUT_APT = (
    "build it with hvlab's container image or on a Debian machine (docs/how-to/linux-image.md), "
    "and name the folder in HVLAB_LINUX_IMAGE"
)

# Settings that the command line cannot clear. The hooks would act on the machine's own state.
_CONFIG = """\
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear APT::Architectures;
APT::Architecture "amd64";
APT::Architectures { "amd64"; };
"""


class CommandFailed(ImageError):
    """apt or dpkg-deb failed."""

    def __init__(self, program: str, reason: str) -> None:
        super().__init__(
            f"cannot build the Linux guest image, as {program} failed ({reason}): check the "
            "network, apt's sources and the free disk space, then run hvlab image build"
        )
        self.reason = reason


def apt_problem() -> str | None:
    """Return why this machine cannot download Debian packages, or None."""
    missing = [tool for tool in TOOLS if shutil.which(tool) is None]
    return f"{missing[0]} is not installed" if missing else None


def unpack_packages(scratch: Path) -> tuple[Path, dict[str, str]]:
    """Unpack the recipe's packages and their dependencies. Return the tree and the versions."""
    if problem := apt_problem():
        raise ImageError(f"cannot build the Linux guest image, as {problem}: {WITHOUT_APT}")
    apt = _Apt(scratch)
    try:
        apt.download()
    except ImageError:  # the machine's package lists are missing or out of date
        apt.fetch_lists()
        apt.download()
    tree, archives = scratch / "tree", sorted(apt.archives.glob("*.deb"))
    tree.mkdir()
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda deb: _run(["dpkg-deb", "-x", str(deb), str(tree)], scratch), archives))
    parts = (archive.name.replace("%3a", ":").split("_") for archive in archives)
    return tree, {name: version for name, version, *_ in parts}


class _Apt:
    """apt on a machine that has no package installed, so that it fetches every dependency."""

    def __init__(self, scratch: Path) -> None:
        self._scratch = scratch
        self.archives = scratch / "archives"
        (self.archives / "partial").mkdir(parents=True)
        (scratch / "status").touch()
        (scratch / "apt.conf").write_text(_CONFIG)
        self._update_warning = ""
        self._options = {
            "Dir::State::status": str(scratch / "status"),
            "Dir::State::extended_states": str(scratch / "extended_states"),
            "Dir::Cache": str(scratch),
            "Dir::Cache::archives": str(self.archives),
            "Dir::Cache::pkgcache": "pkgcache.bin",
            "Dir::Cache::srcpkgcache": "",
            "Debug::NoLocking": "true",
            "APT::Sandbox::User": "root",  # as root, its own user could not write to the folder
            "Acquire::Languages": "none",
            "Acquire::Retries": "2",
        }

    def fetch_lists(self) -> None:
        lists = self._scratch / "lists"
        (lists / "partial").mkdir(parents=True)
        self._options["Dir::State::lists"] = str(lists)
        try:
            self._call("apt-get", "update", "--error-on=any")
        except CommandFailed as error:  # the source that failed may not be one that is needed
            self._update_warning = f" ({error.reason})"
        for stale in self.archives.glob("*.deb"):
            stale.unlink()

    def download(self) -> None:
        # The kernel's own dependencies serve only to install it on a host.
        depends = self._call("apt-cache", "depends", f"^{KERNEL_PACKAGE}$", check=False)
        kernels = re.findall(r"Depends: (linux-image-\S+)", depends)
        if not kernels:
            raise ImageError(
                f"cannot build the Linux guest image, as apt's sources have no {KERNEL_PACKAGE}"
                f"{self._update_warning}: on Debian, connect to the network; otherwise "
                f"{WITHOUT_APT}"
            )
        options = ("--download-only", "--no-install-recommends", "--yes")
        self._call("apt-get", "install", *options, *PACKAGES)
        self._call("apt-get", "download", *kernels)

    def _call(self, program: str, *args: str, check: bool = True) -> str:
        options = [
            word for key, value in self._options.items() for word in ("-o", f"{key}={value}")
        ]
        argv = [program, "-q", "-c", str(self._scratch / "apt.conf"), *options, *args]
        return _run(argv, self.archives, check=check)


def _run(argv: list[str], folder: Path, *, check: bool = True) -> str:
    try:
        done = subprocess.run(
            argv, cwd=folder, env={**os.environ, "LC_ALL": "C"}, stdin=subprocess.DEVNULL,
            capture_output=True, text=True, errors="replace", timeout=TIMEOUT_S, check=False,
        )  # fmt: skip
    except subprocess.TimeoutExpired:
        reason = f"no result after {TIMEOUT_S} s"
    else:
        if done.returncode == 0 or not check:
            return done.stdout
        lines = done.stderr.strip().splitlines() or [f"exit code {done.returncode}"]
        reason = next((line[3:] for line in lines if line.startswith("E: ")), lines[-1])
    raise CommandFailed(argv[0], reason)
