"""Checks which optional kernel features, privileges and programs this machine offers."""

import importlib.util
import os
import shutil
import subprocess
import sys
from dataclasses import dataclass

from agent.memory.io.dirty_tracker import KERNEL, MAP, probe_kernel
from agent.memory.io.mapping import probe_huge_pages
from agent.vm.qemu.io.probe import (
    KERNEL_TRACKING_REMEDY,
    TRACKER_VARIABLE,
    LinuxSupport,
    probe_support,
)
from agent.vm.qemu.io.trial import try_qemu
from cli.errors import CliError
from cli.pwsh.io.install import REMEDY, find_pwsh
from lab.containers import engine
from lab.net.netns.rootless import CLONE_NEWNS, CLONE_NEWUSER
from lab.process.namespaces import CLONE_NEWNET, missing_capabilities
from linux_image.io.cache import find_image
from linux_image.io.packages import check_requirements
from linux_image.recipe import BuildError, ImageError
from protocol.io.realtime import can_boost

PROGRAMS = (
    ("openssl", "openssl", "migrations cannot be encrypted"),
    ("etcd", "etcd-server", "labs cannot use store: etcd or several coordinators"),
    (
        "qemu-system-x86_64",
        "qemu-system-x86",
        "VMs cannot run Linux, and hvlab bench cannot compare with QEMU",
    ),
    ("ssh", "openssh-client", "hvlab vm ssh does not work"),
    ("gcc", "gcc", "hvlab bench cannot build QEMU's guests"),
    ("cpio", "cpio", "hvlab bench cannot build QEMU's Linux guest"),
    ("iperf3", "iperf3", "hvlab bench has no network baseline"),
    ("fio", "fio", "hvlab bench has no disk baseline"),
    ("tgtd", "tgt", "the iSCSI initiator is not tested or measured against another target"),
    ("iscsi-test-cu", "libiscsi-bin", "the SAN's conformance tests are skipped"),
    ("qemu-img", "qemu-utils", "the tests that convert exported disks are skipped"),
    ("curl", "curl", "a test with third-party clients is skipped"),
    ("redis-cli", "redis-tools", "a test with third-party clients is skipped"),
)
"""Each program, its Debian package, and what is lost without it."""


@dataclass(frozen=True, slots=True)
class Check:
    """One feature. `problem` is None if it is available; `cost` is what is lost without it.

    `detail` says how an available feature works on this machine.
    """

    name: str
    problem: str | None
    cost: str
    remedy: str
    detail: str = ""


def is_installed(program: str) -> bool:
    """Return whether the program is on the path or in the sbin folders."""
    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
    return shutil.which(program, path=path) is not None


def can_create_user_namespace() -> bool:
    """Try it in a child process, because it cannot be undone."""
    flags = CLONE_NEWUSER | CLONE_NEWNS | CLONE_NEWNET
    code = f"import ctypes, sys; sys.exit(ctypes.CDLL(None).unshare({flags}))"
    return subprocess.run([sys.executable, "-I", "-c", code], check=False).returncode == 0


def powershell_problem() -> str | None:
    try:
        return None if find_pwsh() else "not installed"
    except CliError as error:
        return str(error)


def check_linux_guests(has_tracking: bool) -> list[Check]:
    """Check QEMU and, if Linux guests can run, how their dirty pages are found."""
    support = probe_support(KERNEL if has_tracking else MAP)
    problem, _, remedy = (support.problem or "").partition(": ")
    cost = "vm create --guest linux is refused, and Linux VMs cannot move to this machine"
    if not problem and (failure := try_qemu(support.tracker)):
        problem = f"a trial start and save failed: {failure}"
        cost = "Linux VMs may not start, or cannot be migrated or saved"
        remedy = "install another release of QEMU, or set HVLAB_QEMU to one"
    if problem:
        return [Check("Linux guests", problem, cost, remedy or "reinstall QEMU")]
    detail = (
        "dirty tracking by the kernel, at a page fault for each page written in a round"
        if support.tracker == KERNEL
        else "dirty tracking by comparison"
    )
    guests = Check("Linux guests", None, cost, "install QEMU 7.2 or later", detail)
    return [guests, check_linux_tracking(support)]


def check_linux_tracking(support: LinuxSupport) -> Check:
    """Report what comparison costs, or else whether post-copy works with the kernel's tracking."""
    if support.tracker == KERNEL:
        return Check(
            "post-copy for Linux guests",
            None if support.has_postcopy else "userfaultfd is limited to faults in user mode",
            "post-copy of a Linux VM to this machine falls back to pre-copy",
            "run as root, or set the sysctl vm.unprivileged_userfaultfd=1",
        )
    is_forced = support.reason.startswith(TRACKER_VARIABLE)
    return Check(
        "kernel dirty page tracking for Linux guests",
        f"comparison is used, because {support.reason}",
        "a migration keeps a copy of the guest's memory in use, and scans it after each round and "
        "in the blackout, which grows with that memory; post-copy is unavailable, and falls back "
        "to pre-copy",
        f"unset {TRACKER_VARIABLE}" if is_forced else KERNEL_TRACKING_REMEDY,
    )


def check_linux_image() -> Check:
    """An image that is not built yet counts as missing, like a PowerShell not yet downloaded."""
    cost = "the first Linux VM builds it, which needs a network"
    problem: str | None = "not built"
    remedy = "run hvlab image build"
    try:
        if find_image() is not None:
            problem = None
        else:
            check_requirements()
    except BuildError as error:
        problem, remedy = f"not built, and {error.problem}", error.remedy
        cost = "Linux VMs need a kernel or a bootable disk image of your own"
    except ImageError as error:
        problem, _, remedy = error.message.rpartition(": ")
        cost = "VMs cannot boot the built-in Linux"
    return Check("Linux guest image", problem, cost, remedy)


def check_machine() -> list[Check]:
    """Probe every feature. It forks, so call it before starting threads or an event loop."""
    capabilities = " and ".join(missing_capabilities())
    has_extra = all(map(importlib.util.find_spec, ("matplotlib", "qemu")))
    tracking_problem = probe_kernel()
    return [
        Check(
            "kernel dirty page tracking",
            tracking_problem,
            "synthetic guests mark their own dirty pages, and post-copy falls back to pre-copy",
            "use Linux 6.7 or newer with 4 KiB pages, and allow userfaultfd",
        ),
        Check(
            "huge pages",
            probe_huge_pages(),
            "VM memory is slower to send and to free",
            "use Linux 6.1 or newer with transparent huge pages for shared memory",
        ),
        Check(
            "real-time priority",
            None if can_boost() else "not permitted",
            "blackouts are longer on a busy machine",
            "run as root, or set ulimit -r 3",
        ),
        Check(
            "network namespaces",
            f"this process lacks {capabilities}" if capabilities else None,
            "--fabric netns works only with --rootless",
            "run as root",
        ),
        Check(
            "user namespaces",
            None if can_create_user_namespace() else "not permitted",
            "--rootless does not work",
            "allow unprivileged user namespaces",
        ),
        Check(
            "docker",
            None if engine.is_installed() else "no local engine with Compose is installed",
            "the lab in compose/ needs an engine elsewhere",
            "install the Debian packages docker.io and docker-compose",
        ),
        Check(
            "pwsh",
            powershell_problem(),
            "hvlab shell and WinRM download PowerShell on first use, which needs a network",
            f"run hvlab shell once, or {REMEDY}",
        ),
        *check_linux_guests(tracking_problem is None),
        check_linux_image(),
        *(
            Check(
                program,
                None if is_installed(program) else "not installed",
                cost,
                f"install the Debian package {package}",
            )
            for program, package, cost in PROGRAMS
        ),
        Check(
            "hvlab[bench]",
            None if has_extra else "not installed",
            "hvlab bench cannot draw charts or control QEMU",
            "run make setup, or install hvlab with the extra bench",
        ),
    ]
