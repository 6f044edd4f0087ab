"""Finds out whether KVM can run a processor model on this machine."""

import os
import re
import subprocess
from pathlib import Path
from typing import NamedTuple

from agent.vm.qemu.command_line import cpu_model
from agent.vm.qemu.io.probe import PROGRAM, find_qemu
from protocol.io.os_errors import in_words
from protocol.processors import Processor

KVM_DEVICE = Path("/dev/kvm")
CPUINFO = Path("/proc/cpuinfo")
_TIMEOUT_S = 60.0
_QUIT = '{"execute": "qmp_capabilities"} {"execute": "quit"}'
_MISSING_FEATURE = re.compile(r"support requested feature: \S+?\.([a-z0-9_.-]+) \[bit")
_OR_EMULATE = "or use the accelerator tcg"
_TURN_ON = f"turn virtualisation on in the machine's firmware or its host, {_OR_EMULATE}"


class KvmProblem(NamedTuple):
    cause: str
    remedy: str

    def __str__(self) -> str:
        return f"{self.cause}: {self.remedy}"


def probe_kvm(
    model: Processor, device: Path = KVM_DEVICE, cpuinfo: Path = CPUINFO
) -> KvmProblem | None:
    """Return what is missing, or None. It starts QEMU briefly."""
    if not device.exists():
        return KvmProblem(f"KVM needs {device}, which does not exist", _TURN_ON)
    if not os.access(device, os.R_OK | os.W_OK):
        return KvmProblem(
            f"KVM needs {device}, which this user may not open",
            f"join the group kvm and log in again, {_OR_EMULATE}",
        )
    argv = [
        find_qemu() or PROGRAM,
        *("-nodefaults", "-no-user-config", "-display", "none", "-S", "-qmp", "stdio"),
        *("-accel", "kvm", "-machine", "pc,smm=off"),
        *("-cpu", cpu_model(model.with_accelerator("kvm"))),
    ]
    try:
        ended = subprocess.run(
            argv,
            input=_QUIT,
            capture_output=True,
            errors="replace",
            timeout=_TIMEOUT_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return KvmProblem(
            f"QEMU does not run under KVM ({in_words(error)})", f"reinstall QEMU, {_OR_EMULATE}"
        )
    if not ended.returncode:
        return None
    if _lacks_virtualisation(cpuinfo):  # QEMU then blames the model's features
        return KvmProblem(
            "this machine's processor offers no virtualisation (VT-x or AMD-V)", _TURN_ON
        )
    return _describe_failure(model, ended.stderr)


def _lacks_virtualisation(cpuinfo: Path) -> bool:
    try:
        flags = re.search(r"^flags\s*:(.*)", cpuinfo.read_text(), re.MULTILINE)
    except OSError:
        return False
    return flags is not None and not {"vmx", "svm"} & set(flags[1].split())


def _describe_failure(model: Processor, errors: str) -> KvmProblem:
    if missing := dict.fromkeys(_MISSING_FEATURE.findall(errors)):
        return KvmProblem(
            f"KVM cannot run the processor {model.name}, because the host's lacks "
            f"{', '.join(missing)}",
            f"give the nodes an older processor, {_OR_EMULATE}",
        )
    cause = errors.strip().rpartition("\n")[2].partition(": ")[2]
    return KvmProblem(
        f"QEMU does not run under KVM ({cause or 'it gave no reason'})",
        f"KVM needs an x86-64 host on which no other hypervisor runs; use one, {_OR_EMULATE}",
    )
