"""Tells the user of KVM if a test was slow with an emulated guest, and the machine has KVM."""

import asyncio
import os
import platform
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor

from hvlab.errors import LabError
from hvlab.lab._connection import Connection

SLOW_S = 20.0
API_TIMEOUT_S = 5.0
HINT = (
    "This machine has KVM. Try it with hvlab doctor --kvm, and use it with "
    "pytest --hvlab-accelerator kvm."
)


def would_gain_from_kvm(
    labs: Iterable[Connection], duration_s: float, device: str = "/dev/kvm"
) -> bool:
    has_kvm = platform.machine() == "x86_64" and os.access(device, os.R_OK | os.W_OK)
    if duration_s < SLOW_S or not has_kvm:
        return False
    with ThreadPoolExecutor(1) as thread:  # this thread's event loop belongs to the tests
        return any(
            thread.submit(asyncio.run, _has_emulated_guest(lab)).result()
            for lab in labs
            if not lab.is_compose
        )


async def _has_emulated_guest(lab: Connection) -> bool:
    try:
        rows = await asyncio.wait_for(lab.api.get("/vms"), API_TIMEOUT_S)
    except (LabError, TimeoutError):
        return False
    return any(row.get("accelerator") == "tcg" for row in rows)
