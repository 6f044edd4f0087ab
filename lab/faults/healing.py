"""Takes effects out of a running lab, and leaves those of the other faults in force.

Each step returns only when the kernel, the relay or the SAN has confirmed it.
"""

import asyncio
import contextlib
import json
import signal
from collections.abc import Iterable, Sequence
from pathlib import Path

from lab.deploy.clock_control import restore_rate
from lab.faults import process_ops, san_admin, witness_folders
from lab.faults.effects import (
    BlockedFile,
    ClockRate,
    Effect,
    GuestEffect,
    Paused,
    SanDelay,
    SanPathCut,
    Starved,
    WitnessOffline,
    cuts_in_force,
    in_force,
)
from lab.faults.listing import Listing
from lab.faults.process_ops import operations_for
from lab.net.fabric.cuts import Cut
from lab.net.netns.records import write_cuts
from lab.process.home import FAULT_LIST, LabRecord
from lab.process.procfs import descendants, is_running, send_signal
from protocol.vm_switch import GUEST_REQUESTS


async def undo(lab: LabRecord, ended: Sequence[Effect], remaining: Sequence[Effect]) -> None:
    """Undo the effects `ended`. Killed programs are the caller's to restart."""
    if any(isinstance(effect, Cut) for effect in ended):
        from lab.faults.wires.faults import replace_all  # deferred: slow to import

        await asyncio.to_thread(replace_all, lab, cuts_in_force(remaining))
    left = in_force(remaining)
    for effect in ended:
        match effect:
            case Paused(program) | Starved(program):
                await _unpause(lab, program, left)
            case ClockRate(node):
                rates = {other.node: other.rate for other in left if isinstance(other, ClockRate)}
                restore_rate(lab, node, rates.get(node))
            case _ if effect in left:
                pass
            case SanPathCut(node, network) if is_running(lab.san.process):
                await san_admin.heal(lab, node, network)
            case SanDelay() if is_running(lab.san.process):
                delays = (other.delay_s for other in left if isinstance(other, SanDelay))
                await san_admin.slow(lab, next(delays, 0.0))
            case WitnessOffline():
                witness_folders.bring_online(lab.state_dir)
            case BlockedFile():
                _unblock(lab.state_dir, effect)
    if in_guests := [effect for effect in ended if isinstance(effect, GuestEffect)]:
        from lab.faults.guest_requests import undo_in_guests  # deferred: slow to import

        await undo_in_guests(lab, in_guests, remaining)


async def reapply_to_san(lab: LabRecord, effects: Iterable[Effect]) -> None:
    """Give a restarted SAN the faults that it had only in memory."""
    for effect in in_force(effects):
        match effect:
            case SanPathCut(node, network):
                await san_admin.cut(lab, node, network)
            case SanDelay(delay_s):
                await san_admin.slow(lab, delay_s)


def discard_faults(folder: Path) -> None:
    """Remove what faults have left in the folder of a lab in which nothing runs."""
    write_cuts(folder, ())
    (folder / GUEST_REQUESTS).unlink(missing_ok=True)
    witness_folders.bring_online(folder)  # or an empty witness would take its place
    with contextlib.suppress(FileNotFoundError, ValueError, KeyError, TypeError):
        listing = Listing.load(json.loads((folder / FAULT_LIST).read_text(encoding="utf-8")))
        for effect in listing.effects:
            if isinstance(effect, BlockedFile):
                _unblock(folder, effect)
    (folder / FAULT_LIST).unlink(missing_ok=True)


def _unblock(folder: Path, file: BlockedFile) -> None:
    with contextlib.suppress(FileNotFoundError):
        file.location(folder).rmdir()


async def _unpause(lab: LabRecord, program: str, left: Sequence[Effect]) -> None:
    process = process_ops.find_program(lab, program).process
    pauses = {effect.program: effect for effect in left if isinstance(effect, Paused)}
    if program not in pauses:
        if is_running(process):
            await operations_for(lab)["resume"](lab, program, False)
    elif pauses[program].agent_only:
        endpoints = [endpoint.process for endpoint in lab.endpoints_of(program)]
        spared = process_ops.frozen_qemus(lab)
        for member in (*endpoints, *descendants(process, *endpoints)):
            if member.pid not in spared:
                send_signal(member, signal.SIGCONT)
