"""Finds out whether this machine can run Linux guests, and what it lacks if not."""

import functools
import mmap
import os
import platform
import re
import select
import shutil
import signal
import subprocess
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path

from agent.memory.io.compare_tracker import COMPARE
from agent.memory.io.dirty_tracker import KERNEL
from agent.vm.qemu.io.inject import WrapperError, is_script, spawn_tracked
from agent.vm.qemu.machine_types import types_in_listing, types_in_program
from protocol.io.os_errors import in_words
from protocol.names import LinuxTracking

PROGRAM = "qemu-system-x86_64"
TRACKER_VARIABLE = "HVLAB_LINUX_TRACKER"
KERNEL_TRACKING_REMEDY = (
    "use Linux 6.7 or later on x86-64, and permit ptrace and userfaultfd "
    "(kernel.yama.ptrace_scope at most 1; in containers, userfaultfd: true in the topology)"
)
_LIST_TIMEOUT_S = 30.0


@dataclass(frozen=True, slots=True)
class LinuxSupport:
    """What this machine can do for Linux guests.

    `problem`: what is missing and the remedy, as a clause, or None if they can run. `reason`: why
    `tracker` was chosen. `has_postcopy`: it can be the target of a post-copy.
    """

    problem: str | None
    tracker: str = COMPARE
    reason: str = ""
    has_postcopy: bool = False
    machine_types: tuple[str, ...] = ()

    @property
    def tracking(self) -> LinuxTracking:
        if self.tracker == COMPARE:
            return LinuxTracking.COMPARISON
        return LinuxTracking.KERNEL if self.has_postcopy else LinuxTracking.WRITES_ONLY


def find_qemu() -> str | None:
    """Return the path of the program that $HVLAB_QEMU names, or else of QEMU on the PATH."""
    return shutil.which(os.environ.get("HVLAB_QEMU") or PROGRAM)


def has_safe_threads(program: str) -> bool:
    """Return whether this QEMU can give each emulated processor a thread. Raises OSError.

    Before 8.1 (commit deba78709a), one may keep the translation of code that another has patched.
    Linux patches its own code in every boot, and then hangs or crashes now and then.
    """
    printed = subprocess.run([program, "-version"], capture_output=True, check=False).stdout
    version = re.search(rb"version (\d+)\.(\d+)", printed)
    return version is not None and (int(version[1]), int(version[2])) >= (8, 1)


def probe_linux(tracker: str, architecture: str = platform.machine()) -> str | None:
    """Return the `problem` of `probe_support`."""
    return probe_support(tracker, architecture).problem


def probe_support(tracker: str, architecture: str = platform.machine()) -> LinuxSupport:
    """Probe QEMU, and choose how to track its writes. `tracker` is that of synthetic guests.

    It forks, so call it before any thread is started. It takes a few milliseconds.
    """
    program = find_qemu()
    if program is None:
        if chosen := os.environ.get("HVLAB_QEMU"):
            return LinuxSupport(
                f"HVLAB_QEMU is {chosen!r}, which is not a program: correct or unset it"
            )
        remedy = os.environ.get(  # the container image has another
            "HVLAB_QEMU_REMEDY", "install QEMU 7.2 or later (Debian: qemu-system-x86)"
        )
        return LinuxSupport(f"{PROGRAM} is not installed: {remedy}")
    wanted = os.environ.get(TRACKER_VARIABLE, "").strip().lower() or "auto"
    if wanted not in ("auto", KERNEL, COMPARE):
        return LinuxSupport(
            f"{TRACKER_VARIABLE} is {wanted!r}: set it to auto, {KERNEL} or {COMPARE}"
        )
    try:
        types = list_machine_types(program)
    except (OSError, subprocess.TimeoutExpired) as error:
        return LinuxSupport(f"{program} does not run ({in_words(error)}): reinstall QEMU")
    if not types:
        return LinuxSupport(f"{program} has no usable machine type: install QEMU 7.2 or later")
    if problem := _probe_wrapper(program):
        return LinuxSupport(problem)
    support = _choose_tracker(program, wanted, tracker, architecture)
    return support if support.problem else replace(support, machine_types=types)


def _choose_tracker(program: str, wanted: str, tracker: str, architecture: str) -> LinuxSupport:
    if wanted == COMPARE:
        return LinuxSupport(None, COMPARE, f"{TRACKER_VARIABLE} selects it")
    try:
        lack, sees_kernel_faults = _probe_tracking(program, tracker, architecture)
    except WrapperError as error:
        return LinuxSupport(str(error))
    except OSError as error:
        return LinuxSupport(f"{program} cannot be started ({error.strerror}): reinstall QEMU")
    if not lack:
        return LinuxSupport(None, KERNEL, "the self-test passed", sees_kernel_faults)
    if wanted == KERNEL:
        return LinuxSupport(
            f"{TRACKER_VARIABLE} is {KERNEL}, but {lack}: unset it, or {KERNEL_TRACKING_REMEDY}"
        )
    return LinuxSupport(None, COMPARE, lack)


def _probe_tracking(program: str, tracker: str, architecture: str) -> tuple[str, bool]:
    """Return why the kernel cannot track QEMU's writes, if so, and whether post-copy works."""
    if architecture != "x86_64":
        return f"the host is {architecture}", False
    if tracker != KERNEL:
        return "the kernel does not track writes to memory", False
    try:
        child = spawn_tracked([program, "-version"], (), subprocess.DEVNULL)
    except OSError as error:
        if isinstance(error, WrapperError) or error.filename is not None:
            raise
        return f"QEMU cannot be traced ({error.strerror})", False
    child.process.kill()
    child.process.wait()
    os.close(child.uffd)
    return "", child.sees_kernel_faults


def _probe_wrapper(program: str) -> str | None:
    """Check that a script's own process becomes QEMU, which must get our signals.

    QEMU writes its process id to a file, and greets on its monitor only afterwards.
    """
    if not is_script(program):
        return None
    with tempfile.TemporaryDirectory() as folder:
        pid_file = Path(folder, "pid")
        argv = [program, "-machine", "none", "-display", "none", "-qmp", "stdio", "-pidfile"]
        pipe = subprocess.PIPE
        with subprocess.Popen(
            [*argv, pid_file], stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL, process_group=0
        ) as child:
            assert child.stdout is not None
            select.select([child.stdout], [], [], _LIST_TIMEOUT_S)
            pids = pid_file.read_text().split() if pid_file.exists() else []
            os.killpg(child.pid, signal.SIGKILL)
    return str(WrapperError(program)) if pids and pids != [str(child.pid)] else None


def read_machine_types(program: str) -> tuple[str, ...]:
    """Return the types that its file shows, which saves starting QEMU. Raises OSError."""
    status = Path(program).stat()
    if not status.st_size:  # an empty file cannot be mapped
        return ()
    return _search_program(program, (status.st_ino, status.st_size, status.st_ctime_ns))


@functools.cache
def _search_program(program: str, _version: tuple[int, ...]) -> tuple[str, ...]:
    """Agents inherit the result from their fork server. An upgrade of QEMU changes `_version`."""
    if is_script(program):
        return ()
    with (
        Path(program).open("rb") as file,
        mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping,
        memoryview(mapping) as content,
    ):
        return types_in_program(content)


def list_machine_types(program: str) -> tuple[str, ...]:
    """Return its types, the preferred one first. Raises OSError or subprocess.TimeoutExpired."""
    if types := read_machine_types(program):
        return types
    listed = subprocess.run(
        [program, "-machine", "help"], capture_output=True, timeout=_LIST_TIMEOUT_S, check=False
    )
    return types_in_listing(listed.stdout)
