"""Changes what the lab asks of its Linux guests, and waits until a guest has followed."""

import asyncio
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from agent.vm.qemu.io.request_file import read_requests, write_requests
from agent.vm.qemu.requests import GuestRequest, LabRequests
from agent.vm.qemu.time_sync import Offset
from cli.errors import Inconclusive
from lab.common.polling import Poll
from lab.faults.effects import ClockShift, Effect, GuestEffect, GuestFrozen, ProgramKilled
from lab.process.home import LabRecord
from lab.process.procfs import stat
from protocol.advice import advise
from protocol.io.clock import boottime

GUEST_TIMEOUT_S = 45.0
"""Enough for a guest to boot, and less than other commands wait for the list of faults."""

POLL_INTERVAL_S = 0.005
SEARCH_INTERVAL_S = 0.1


@dataclass(frozen=True, slots=True)
class Answer:
    """What the worker of a running guest shows."""

    takes_requests: bool
    clock_offset: Offset
    """The guest's time minus the host's, at its last report."""

    qemu_pid: int


def current_requests(lab: LabRecord) -> LabRequests:
    return read_requests(lab.state_dir)


def change_requests(lab: LabRecord, change: Callable[[LabRequests], LabRequests]) -> int:
    """Return the new revision."""
    return write_requests(lab.state_dir, change(current_requests(lab)))


def with_effect(guest: GuestRequest, effect: GuestEffect) -> GuestRequest:
    match effect:
        case GuestFrozen():
            return replace(guest, is_frozen=True)
        case ProgramKilled():
            return replace(guest, is_program_killed=True)
        case ClockShift():
            return replace(guest, shift_s=guest.shift_s + effect.offset_s)


async def undo_in_guests(
    lab: LabRecord, ended: Iterable[GuestEffect], remaining: Iterable[Effect]
) -> None:
    """A guest that does not run now finds the change when it next does."""
    from lab.deploy.worker_probe import names_by_identity  # deferred: slow to import

    names = {effect.identity: effect.vm for effect in ended}
    left = [effect for effect in remaining if isinstance(effect, GuestEffect)]

    def change(requests: LabRequests) -> LabRequests:
        for identity in names:
            guest = GuestRequest(identity, catch_up_s=requests.of(identity).catch_up_s)
            for effect in left:
                if effect.identity == identity:
                    guest = with_effect(guest, effect)
            requests = requests.with_guest(guest)
        return requests

    revision = change_requests(lab, change)
    # A VM may have been renamed since. One whose worker cannot be read now is still waited for.
    present_names = names_by_identity(lab)
    for identity, vm in names.items():
        await until_applied(lab, present_names.get(identity, vm), revision)


async def until_applied(
    lab: LabRecord,
    vm: str,
    revision: int,
    *,
    start_timeout_s: float = 0.0,
    timeout_s: float = GUEST_TIMEOUT_S,
) -> Answer | None:
    """Wait until a guest has followed that revision of the requests, and its clock is right.

    Return None if it does not run within `start_timeout_s`. Raises Inconclusive on timeout.
    """
    from lab.deploy.worker_probe import workers  # deferred: slow to import

    began_s = boottime()
    async for _ in Poll(timeout_s, SEARCH_INTERVAL_S):
        probes = workers(lab, vm)
        has_run = False
        try:
            for probe in probes:
                control = probe.control
                while probe.runs and not _is_stopped(probe.process.pid):
                    has_run = True
                    has_followed = control.applied_revision >= revision
                    if (has_followed and not control.is_guest_behind) or not control.takes_requests:
                        least_s = control.clock_offset_s
                        return Answer(
                            takes_requests=control.takes_requests,
                            clock_offset=Offset(least_s, least_s + control.clock_uncertainty_s),
                            qemu_pid=control.tracked_pid,
                        )
                    if boottime() > began_s + timeout_s:
                        break
                    await asyncio.sleep(POLL_INTERVAL_S)
        finally:
            for probe in probes:
                probe.close()
        if not has_run and boottime() >= began_s + start_timeout_s:
            return None
    raise Inconclusive(
        f"the guest of {vm} did not answer within {timeout_s:g} s, and may still follow: see "
        f"{advise('vm console', vm)}"
    )


async def is_up_to_date(lab: LabRecord, vm: str, timeout_s: float) -> bool:
    """Return whether the guest runs, has the faults that are listed, and has set its clock."""
    revision = current_requests(lab).revision
    try:
        return await until_applied(lab, vm, revision, timeout_s=timeout_s) is not None
    except Inconclusive:
        return False


def _is_stopped(pid: int) -> bool:
    status = stat(pid)
    return status is None or status.state in "Tt"
