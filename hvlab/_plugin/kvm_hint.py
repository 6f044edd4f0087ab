"""Tells the user of KVM if a test was slow with an emulated guest, and the machine has KVM."""

import asyncio
import functools
import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

from hvlab.errors import LabError
from hvlab.lab._connection import Connection

SLOW_S = 20.0
API_TIMEOUT_S = 5.0
DOCTOR = (sys.executable, "-P", "-m", "lab", "doctor", "--json")
DOCTOR_TIMEOUT_S = 60.0
HINT = (
    "This machine has KVM. Try it with hvlab doctor --kvm, and use it with "
    "pytest --hvlab-accelerator kvm."
)


@functools.cache
def doctor_finds_kvm() -> bool:
    """Ask `hvlab doctor`, because the device exists on machines whose processor cannot use it."""
    if not os.access("/dev/kvm", os.R_OK | os.W_OK):
        return False
    try:
        done = subprocess.run(DOCTOR, capture_output=True, timeout=DOCTOR_TIMEOUT_S, check=False)
        checks = json.loads(done.stdout)["checks"]
    except (OSError, subprocess.TimeoutExpired, ValueError, KeyError):
        return False
    return any(check["name"] == "KVM" and check["available"] for check in checks)


def would_gain_from_kvm(
    labs: Iterable[Connection], duration_s: float, has_kvm: Callable[[], bool] = doctor_finds_kvm
) -> bool:
    if duration_s < SLOW_S:
        return False
    with ThreadPoolExecutor(1) as thread:  # this thread's event loop belongs to the tests
        is_emulated = any(
            thread.submit(asyncio.run, _has_emulated_guest(lab)).result()
            for lab in labs
            if not lab.is_compose
        )
    return is_emulated and has_kvm()


async def _has_emulated_guest(lab: Connection) -> bool:
    try:
        rows = await asyncio.wait_for(lab.api.get("/vms"), API_TIMEOUT_S)
    except (LabError, TimeoutError):
        return False
    return any(row.get("accelerator") == "tcg" for row in rows)
