"""Finds out whether this machine can run Linux guests, and what it lacks if not."""

import mmap
import os
import platform
import shutil
import subprocess
from pathlib import Path

from agent.memory.io.dirty_tracker import KERNEL
from agent.vm.qemu.io.inject import WrapperError, spawn_tracked
from protocol.names import QEMU_MACHINE

PROGRAM = "qemu-system-x86_64"
_LIST_TIMEOUT_S = 30.0


def find_qemu() -> str | None:
    """Return the path of the program that $HVLAB_QEMU names, or else of QEMU on the PATH."""
    return shutil.which(os.environ.get("HVLAB_QEMU") or PROGRAM)


def probe_linux(tracker: str, architecture: str = platform.machine()) -> str | None:
    """Return what is missing and the remedy, as a clause, or None if Linux guests can run.

    It forks, so call it before any thread is started. It takes a few milliseconds.
    """
    if architecture != "x86_64":
        return f"the host is {architecture}, but Linux guests need an x86-64 host"
    program = find_qemu()
    if program is None:
        if chosen := os.environ.get("HVLAB_QEMU"):
            return f"HVLAB_QEMU is {chosen!r}, which is not a program: correct or unset it"
        return f"{PROGRAM} is not installed: install QEMU 7.2 or later (Debian: qemu-system-x86)"
    if tracker != KERNEL:
        return (
            "the kernel does not track writes to memory: use Linux 6.7 or later, permit "
            "userfaultfd, and do not select the map tracker"
        )
    return _probe_machine(program) or _probe_tracing(program)


def _probe_tracing(program: str) -> str | None:
    try:
        child = spawn_tracked([program, "-version"], (), subprocess.DEVNULL)
    except WrapperError as error:
        return str(error)
    except OSError as error:
        if error.filename is not None:
            return f"{program} cannot be started ({error.strerror}): reinstall QEMU"
        return (
            f"QEMU's writes cannot be tracked ({error.strerror}): permit ptrace, pidfd_getfd and "
            "userfaultfd (kernel.yama.ptrace_scope at most 1; in a container, SYS_PTRACE)"
        )
    child.process.kill()
    child.process.wait()
    os.close(child.uffd)
    return None


def _probe_machine(program: str) -> str | None:
    machine = QEMU_MACHINE.encode()
    try:
        if _contains(Path(program), machine):  # saves starting QEMU with every agent
            return None
        listed = subprocess.run(
            [program, "-machine", "help"], capture_output=True, timeout=_LIST_TIMEOUT_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return f"{program} does not run ({error}): reinstall QEMU"
    if machine in listed.stdout.split():
        return None
    return f"{program} lacks the machine type {QEMU_MACHINE}: install QEMU 7.2 or later"


def _contains(path: Path, text: bytes) -> bool:
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as content:
        return content.rfind(text) >= 0
