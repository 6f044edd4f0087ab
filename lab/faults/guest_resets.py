"""The Linux guests' part of `Lab.reset_between_tests`: their clocks, random numbers and traffic.

Each `vms` has the API's rows of Linux VMs.
"""

import asyncio
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from agent.vm.qemu.io.console_log import LOGS_FOLDER, ConsoleLog
from agent.vm.qemu.io.request_file import write_requests
from agent.vm.qemu.program_output import NEW_TEST
from agent.vm.qemu.requests import LabRequests
from agent.vm.qemu.time_sync import LAG_MAX_S, STEP_MIN_S, Offset
from cli.errors import Inconclusive
from lab.common.polling import Poll
from lab.faults.guest_requests import (
    GUEST_TIMEOUT_S,
    change_requests,
    current_requests,
    until_applied,
)
from lab.net.fabric.switch_config import switch_folder
from lab.net.vmswitch.control import forget_traffic, is_open_to_clients
from lab.process.home import LabRecord
from protocol.advice import advise
from protocol.api.vms import Vm
from protocol.vm_switch import vm_identity

STEP_MAX_S = 1.0
"""A lagging guest catches up in such steps. Redis Sentinel takes one of 2 s for a fault."""

STEP_INTERVAL_S = 0.5
"""Or a program would see two steps as one."""


@dataclass(frozen=True, slots=True)
class Clocks:
    """The lab's time and each guest's, minus the host's, at one moment."""

    lab_offset_s: float
    offsets_s: Mapping[str, float]


async def prepare_guests(lab: LabRecord, vms: Sequence[Vm]) -> Clocks:
    """Tell the running guests that they are about to be saved, and read their clocks."""
    revision = change_requests(lab, lambda requests: replace(requests, expects_restore=True))
    offsets = await _read_clocks(lab, vms, revision)
    return saved_clocks(current_requests(lab).clock_offset_s, offsets)


def saved_clocks(lab_offset_s: float, offsets: Mapping[str, Offset]) -> Clocks:
    """A guest that agrees with the lab's time is taken to have it, so that no errors add up."""
    offsets_s = {}
    for vm, offset in offsets.items():
        agrees = offset.least_s - LAG_MAX_S <= lab_offset_s <= offset.most_s + LAG_MAX_S
        offsets_s[vm] = lab_offset_s if agrees else offset.least_s
    return Clocks(lab_offset_s, offsets_s)


def before_restore(lab: LabRecord, vms: Sequence[Vm]) -> None:
    """Remove the traces of the last test. `vms` has all that are left, and none of them runs."""
    folder = switch_folder(lab.state_dir)
    change_requests(
        lab, lambda requests: replace(requests, expects_restore=False, holds_clocks=True, guests=())
    )
    forget_traffic(folder)
    logs = [ConsoleLog(folder, vm["folder"], vm["seed"]) for vm in vms]
    for log in logs:
        log.add(NEW_TEST)
        log.flush()
    kept = {log.path.name for log in logs}
    for path in (folder / LOGS_FOLDER).glob("*"):
        if path.stem not in kept:  # its VM was deleted
            path.unlink(missing_ok=True)


async def after_restore(
    lab: LabRecord, vms: Sequence[Vm], saved: Clocks, *, has_real_time: bool
) -> None:
    """Wait until the running guests have new random numbers, and agree on the time."""
    restored = await _read_clocks(lab, vms, current_requests(lab).revision)
    # The most that a clock can show, so that none ends up ahead of the lab's time.
    offsets_s = {vm: offset.most_s for vm, offset in restored.items()}
    lab_offset_s, lags_s = plan_clocks(saved, offsets_s, has_real_time=has_real_time)
    change_requests(lab, lambda requests: replace(requests, clock_offset_s=lab_offset_s))
    await _catch_up(lab, vms, lags_s, math.inf if has_real_time else STEP_MAX_S)
    revision = change_requests(lab, lambda requests: replace(requests, holds_clocks=False))
    await _read_clocks(lab, vms, revision)
    async for _ in Poll(GUEST_TIMEOUT_S, 0.01):
        if is_open_to_clients(switch_folder(lab.state_dir)):
            return
    raise Inconclusive("the guests' ports were not opened again: see hvlab logs vm-switch")


def plan_clocks(
    saved: Clocks, offsets_s: Mapping[str, float], *, has_real_time: bool
) -> tuple[float, dict[str, float]]:
    """Return the lab's new offset from the host's time, and by how much each guest lags behind it.

    No clock moves backwards, so time goes on from that of the guest that has lost the least.
    """
    lost_s = {vm: saved.offsets_s[vm] - offsets_s[vm] for vm in saved.offsets_s.keys() & offsets_s}
    common_s = saved.lab_offset_s if has_real_time else min(lost_s.values(), default=0.0)
    return saved.lab_offset_s - common_s, {vm: lost - common_s for vm, lost in lost_s.items()}


async def _catch_up(
    lab: LabRecord, vms: Sequence[Vm], lags_s: Mapping[str, float], step_max_s: float
) -> None:
    left_s = dict(lags_s)
    pause_s = 0.0
    while lagging := [vm for vm in vms if left_s.get(vm["name"], 0) >= STEP_MIN_S]:
        await asyncio.sleep(pause_s)
        pause_s = STEP_INTERVAL_S
        requests = current_requests(lab)
        for vm in lagging:
            step_s = min(left_s[vm["name"]], step_max_s)
            left_s[vm["name"]] -= step_s
            requests = _with_step(requests, vm, step_s)
        await _read_clocks(lab, lagging, write_requests(lab.state_dir, requests))


def _with_step(requests: LabRequests, vm: Vm, step_s: float) -> LabRequests:
    guest = requests.of(vm_identity(vm["folder"], vm["seed"]))
    return requests.with_guest(replace(guest, catch_up_s=guest.catch_up_s + step_s))


async def _read_clocks(lab: LabRecord, vms: Sequence[Vm], revision: int) -> dict[str, Offset]:
    names = [vm["name"] for vm in vms if vm["state"] == "Online"]
    waits = (until_applied(lab, name, revision, start_timeout_s=GUEST_TIMEOUT_S) for name in names)
    offsets = {}
    for name, answer in zip(names, await asyncio.gather(*waits), strict=True):
        if answer is None:
            raise Inconclusive(f"the guest of {name} does not run: see {advise('why', name)}")
        if answer.takes_requests:
            offsets[name] = answer.clock_offset
    return offsets
