"""Reads the effects that a running lab shows, whoever caused them."""

from collections.abc import Iterator
from typing import Any

from lab.common.errors import LabError
from lab.faults import san_admin, witness_folders
from lab.faults.effects import Effect, Killed, Paused, SanDelay, SanPathCut, WitnessOffline
from lab.net.fabric.cuts import Cut, VmCut
from lab.net.netns import records
from lab.process.home import LabRecord, ProgramRecord
from lab.process.procfs import is_frozen, is_running, stat
from protocol.io import timeouts

LOCAL_KINDS = (Killed, Paused, Cut, VmCut, WitnessOffline)
SAN_KINDS = (SanPathCut, SanDelay)
SAN_TIMEOUT_S = 1.0


def local_effects(lab: LabRecord) -> Iterator[Effect]:
    """Yield the effects of `LOCAL_KINDS`, for which no program has to reply."""
    for program in (*lab.nodes, *lab.coordinators, *lab.stores, *lab.sans):
        if not is_running(program.process):
            yield Killed(program.name)
        elif _is_paused(program):
            yield Paused(program.name)
    yield from records.all_cuts(lab.state_dir)
    if witness_folders.offline(lab.state_dir):
        yield WitnessOffline()


async def ask_san(lab: LabRecord, command: str) -> dict[str, Any] | None:
    """Return the SAN's reply, or None if it is dead, paused or too busy."""
    if not lab.sans or _is_paused(lab.san):
        return None
    try:
        async with timeouts.timeout(SAN_TIMEOUT_S):
            return await san_admin.send_command(lab, do=command)
    except (LabError, OSError):
        return None


async def san_effects(lab: LabRecord) -> list[Effect] | None:
    """Return the effects of `SAN_KINDS`, or None if the SAN does not reply."""
    status = await ask_san(lab, "show")
    if status is None:
        return None
    refused = {path["from"] for path in status["cut"]}
    effects: list[Effect] = [
        SanPathCut(node, network)
        for (node, network), address in san_admin.path_sources(lab).items()
        if address in refused
    ]
    if delay_s := status.get("delay_s"):
        effects.append(SanDelay(delay_s))
    return effects


def _is_paused(program: ProgramRecord) -> bool:
    now = stat(program.pid)
    return (now is not None and now.state in "Tt") or is_frozen(program.pid)
