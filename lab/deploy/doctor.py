"""Checks which optional kernel features, privileges and programs this machine offers."""

import asyncio
import importlib.util
import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from agent.memory.io.dirty_tracker import KERNEL, MAP, probe_kernel
from agent.memory.io.mapping import probe_huge_pages
from agent.vm.io import vhdx
from agent.vm.qemu.io.kvm_probe import probe_kvm
from agent.vm.qemu.io.probe import (
    KERNEL_TRACKING_REMEDY,
    TRACKER_VARIABLE,
    LinuxSupport,
    probe_support,
)
from agent.vm.qemu.io.trial import try_qemu
from lab.deploy import etcd
from lab.net.compose import engine
from lab.net.netns import rootless
from lab.process.namespaces import missing_capabilities
from linux_image.io.cache import find_image
from linux_image.io.packages import check_requirements
from linux_image.recipe import BuildError, ImageError
from protocol.errors import Refused
from protocol.io.os_errors import in_words
from protocol.io.packages import ACCELERATOR_VARIABLE, child_environment
from protocol.io.realtime import can_boost
from protocol.names import VhdKind
from protocol.processors import DEFAULT_PROCESSOR

PROGRAMS = (
    ("openssl", "openssl", "migrations cannot be encrypted"),
    (
        "qemu-system-x86_64",
        "qemu-system-x86",
        "VMs cannot run Linux, and experiments cannot compare with QEMU",
    ),
    ("ssh", "openssh-client", "hvlab vm ssh does not work"),
    ("debugfs", "e2fsprogs", "VMs cannot run container images"),
    ("gcc", "gcc", "experiments cannot build QEMU's guests"),
    ("cpio", "cpio", "experiments cannot build QEMU's Linux guest"),
    ("tgtd", "tgt", "the iSCSI initiator is not tested against another target"),
    ("iscsi-test-cu", "libiscsi-bin", "the SAN's conformance tests are skipped"),
    ("curl", "curl", "a test with third-party clients is skipped"),
    ("redis-cli", "redis-tools", "a test with third-party clients is skipped"),
)
"""Each program, its Debian package, and what is lost without it."""

USER_NAMESPACE_TRIAL = """
from lab.net.netns.rootless import create_user_namespace
try:
    create_user_namespace()
except Exception as error:
    raise SystemExit(str(error))
"""

KERNEL_TRIAL = """
from lab.net.netns.kernel_features import kernel_problem
raise SystemExit(kernel_problem())
"""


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


def _failure_of(argv: list[str]) -> str | None:
    """Run a program, and return its complaint if it fails."""
    result = subprocess.run(
        argv, env=child_environment(), capture_output=True, errors="replace", check=False
    )
    if result.returncode == 0:
        return None
    return result.stderr.strip() or f"exit code {result.returncode}"


def user_namespace_problem() -> str | None:
    """Take all the steps of --rootless, in a child process because they cannot be undone.

    AppArmor lets a process create the namespace, and then refuses its id map or its mounts.
    """
    failure = _failure_of([sys.executable, "-c", USER_NAMESPACE_TRIAL])
    return failure and failure.removesuffix(f": {rootless.REMEDY}")


def check_user_namespaces() -> Check:
    cost = "--rootless does not work, and a rehearsal needs root"
    return Check("user namespaces", user_namespace_problem(), cost, rootless.REMEDY)


def check_netns_kernel() -> Check:
    """Try the kernel's features for the netns fabric: without root, as --rootless would."""
    name = "kernel options for netns"
    script = KERNEL_TRIAL
    if missing_capabilities():
        if user_namespace_problem():
            problem = "not checked, because this user cannot create a network namespace"
            return Check(name, problem, "--fabric netns may fail", "run hvlab doctor as root")
        script = USER_NAMESPACE_TRIAL + KERNEL_TRIAL
    return Check(
        name,
        _failure_of([sys.executable, "-c", script]),
        "--fabric netns cannot set these up",
        "use --fabric loopback, or a kernel that has these options",
    )


def check_etcd() -> Check:
    executable = etcd.installed_executable()
    problem = None if executable else "not installed"
    cost = "labs cannot use store: etcd or several coordinators"
    return Check("etcd", problem, cost, etcd.INSTALL_REMEDY, executable or "")


def check_vhdx() -> Check:
    problem: str | None = None
    if (program := shutil.which("qemu-img")) is None:
        problem = "not installed"
    elif failure := _try_vhdx(program):
        problem = f"a trial conversion of a VHDX failed: {failure}"
    cost = "VMs with VHDX disks cannot be exported or imported"
    return Check("qemu-img", problem, cost, "install the Debian package qemu-utils")


def _try_vhdx(qemu_img: str) -> str | None:
    """Convert a small VHDX as an import does, and back as an export does. Return the failure."""
    try:
        with tempfile.TemporaryDirectory() as folder:
            original, vhd = Path(folder, "original.vhdx"), Path(folder, "imported.vhd")
            if failure := _failure_of([qemu_img, "create", "-f", "vhdx", str(original), "4M"]):
                return failure
            asyncio.run(vhdx.from_vhdx(original, vhd, original.name, check_wanted=lambda: None))
            exported = Path(folder, "exported.vhdx")
            asyncio.run(vhdx.to_vhdx(vhd, exported, VhdKind.DYNAMIC, check_wanted=lambda: None))
    except (Refused, OSError) as error:
        return in_words(error)
    return None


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
    return [guests, check_linux_tracking(support), check_kvm()]


def check_kvm() -> Check:
    problem, remedy = probe_kvm(DEFAULT_PROCESSOR) or (None, "")
    detail = (
        f"Linux guests use it if their topology has accelerator: kvm, or {ACCELERATOR_VARIABLE} is "
        "kvm; hvlab doctor --kvm tries that"
    )
    cost = "Linux guests can only be emulated, which is the default"
    return Check("KVM", problem, cost, remedy, "" if problem else detail)


def check_linux_tracking(support: LinuxSupport) -> Check:
    """Report what comparison costs, or else whether post-copy works with the kernel's tracking."""
    if support.tracker == KERNEL:
        return Check(
            "post-copy for Linux guests",
            None if support.has_postcopy else "userfaultfd is limited to faults in user mode",
            "post-copy of a Linux VM to this machine is refused",
            "run as root, or set the sysctl vm.unprivileged_userfaultfd=1",
        )
    is_forced = support.reason.startswith(TRACKER_VARIABLE)
    return Check(
        "kernel dirty page tracking for Linux guests",
        f"comparison is used, because {support.reason}",
        "a migration keeps a copy of the guest's memory in use, and scans it after each round and "
        "in the blackout, which grows with that memory; post-copy is refused",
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
    has_extra = importlib.util.find_spec("qemu") is not None
    tracking_problem = probe_kernel()
    return [
        Check(
            "kernel dirty page tracking",
            tracking_problem,
            "synthetic guests mark their own dirty pages, and post-copy is refused",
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
        check_user_namespaces(),
        check_netns_kernel(),
        Check(
            "docker",
            None if engine.is_installed() else "no local engine with Compose is installed",
            "the lab in compose/ needs an engine elsewhere",
            "install the Debian packages docker.io and docker-compose (Ubuntu: docker-compose-v2)",
        ),
        *check_linux_guests(tracking_problem is None),
        check_linux_image(),
        check_vhdx(),
        check_etcd(),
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
            "experiments cannot control QEMU",
            "run make setup, or install hvlab with the extra bench",
        ),
    ]
