"""Locate QEMU and compile the guests that it migrates."""

import os
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from agent.migration.stream.io.connection import CONGESTION_CONTROL
from lab.bench.experiment.qemu.qmp import QemuConfig, QemuLoad, read_version
from lab.common.errors import LabError
from linux_image.io.cache import find_image
from linux_image.recipe import ImageError

PROGRAM = "qemu-system-x86_64"
PACKAGES = "qemu-system-x86 (10 or newer: Debian has it in bookworm-backports), gcc, iproute2"

CONGESTION = CONGESTION_CONTROL.decode()
_COMPILE = (
    *("gcc", "-ffreestanding", "-nostdlib", "-static", "-fno-pic", "-fno-pie", "-no-pie"),
    *("-fno-stack-protector", "-fno-asynchronous-unwind-tables", "-mgeneral-regs-only"),
    "-Wl,--build-id=none",
)
_BARE_METAL_FLAGS = ("-m32", "-march=i686", "-Os", "-Wl,-m,elf_i386", "-Wl,--no-warn-rwx-segments")


@dataclass(frozen=True, slots=True)
class Qemu:
    """A QEMU installation and the directory of its guests. `linux` is a kernel, if available."""

    program: str
    version: tuple[int, int]
    folder: Path
    own_network: bool
    linux: Path | None = None

    @classmethod
    def locate(cls, folder: Path) -> Self:
        """Locate QEMU and build the guests. Raise LabError that names any missing dependency."""
        program = _find_program()
        if program is None or shutil.which("gcc") is None:
            missing = "gcc" if program else PROGRAM
            raise LabError(f"{missing} is not installed: install Debian's {PACKAGES}.")
        try:
            import qemu.qmp  # noqa: F401 - from the `bench` extra
        except ImportError:
            raise LabError(
                "The Python package qemu.qmp is not installed: install hvlab[bench]."
            ) from None
        folder.mkdir(parents=True, exist_ok=True)
        here = Path(__file__).parent
        _compile(
            [*_BARE_METAL_FLAGS, f"-Wl,-T,{here / 'qemu_guest.ld'}"], here / "qemu_guest.c", folder
        )
        linux = _find_kernel()
        return cls(
            program,
            _version_of(program),
            folder,
            can_use_own_network(),
            linux if linux and _build_initrd(here / "qemu_init.c", folder) else None,
        )

    def boot(self, config: QemuConfig, load: QemuLoad) -> Sequence[str]:
        """Return QEMU's boot arguments.

        Raise LabError if a Linux guest is needed but unavailable.
        """
        if not config.on_linux:
            return "-kernel", str(self.folder / "qemu_guest"), "-append", f"guest {load.guest_args}"
        if self.linux is None:
            missing = "QEMU's Linux guest needs cpio and the kernel of `hvlab image build`"
            raise LabError(f"{missing}: install the first, and build the second.")
        args = f"quiet console=null -- {load.guest_args}"
        return "-kernel", str(self.linux), "-initrd", str(self.folder / "initrd"), "-append", args

    @property
    def congestion(self) -> str:
        if self.own_network:
            return CONGESTION
        path = Path("/proc/sys/net/ipv4/tcp_congestion_control")
        return f"{path.read_text().strip()} (the machine's)"

    @property
    def name(self) -> str:
        return f"QEMU {'.'.join(map(str, self.version))} (TCG)"


def installed_version() -> str | None:
    program = _find_program()
    return program and ".".join(map(str, _version_of(program)))


def _find_program() -> str | None:
    return shutil.which(os.environ.get("HVLAB_QEMU", PROGRAM))


def _version_of(program: str) -> tuple[int, int]:
    done = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
    if done.returncode:
        raise LabError(f"{program} --version failed: {done.stderr.strip()[:200]}")
    return read_version(done.stdout)


def can_use_own_network() -> bool:
    """Return whether QEMU can get a network namespace, with hvlab's congestion control."""
    return os.geteuid() == 0 and all(map(shutil.which, ("unshare", "nsenter", "ip")))


def _find_kernel() -> Path | None:
    """Return the kernel of $HVLAB_QEMU_LINUX or of the guest image, if it exists."""
    if named := os.environ.get("HVLAB_QEMU_LINUX"):
        return Path(named) if Path(named).is_file() else None
    try:
        image = find_image()
    except ImageError:
        return None
    return None if image is None else image.kernel


def _compile(options: Sequence[str], source: Path, folder: Path) -> None:
    args = [*_COMPILE, *options, "-o", str(folder / source.stem), str(source)]
    done = subprocess.run(args, capture_output=True, text=True)
    if done.returncode:
        raise LabError(f"QEMU's guest cannot be compiled: {done.stderr.strip()[:200]}")


def _build_initrd(source: Path, folder: Path) -> bool:
    """Build the Linux guest's initramfs. Return False if cpio is missing."""
    if shutil.which("cpio") is None:
        return False
    _compile(["-m64", "-O2"], source, folder)
    (folder / source.stem).rename(folder / "init")
    with (folder / "initrd").open("wb") as archive:
        args = ["cpio", "--quiet", "-o", "-H", "newc"]
        subprocess.run(args, cwd=folder, input=b"init\n", stdout=archive, check=True)
    return True
