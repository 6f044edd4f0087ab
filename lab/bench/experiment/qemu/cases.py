"""Let QEMU migrate a case of an experiment, instead of hvlab."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

from agent.memory.io.guest_memory import VmMemory
from agent.vm.io.fill import fill_memory
from lab.bench.experiment import machine_load
from lab.bench.experiment.case import Case
from lab.bench.experiment.qemu.driver import measure_migration
from lab.bench.experiment.qemu.guests import Qemu
from lab.bench.experiment.qemu.settings import qemu_config, qemu_load, workload_difference
from lab.bench.experiment.runs import Run
from lab.common.errors import LabError
from protocol.names import Fill

SEED = 7


@contextlib.contextmanager
def guest_memory(case: Case) -> Iterator[VmMemory]:
    """Yield memory with the same kind of content as hvlab's VM of this case."""
    with contextlib.closing(VmMemory.create("bench-content", case.memory_bytes)) as content:
        for _ in fill_memory(content, Fill(case.fill), SEED):
            pass
        yield content


async def run_qemu_case(case: Case, folder: Path) -> Run:
    """Return the row of one run. It is skipped if this machine lacks a part of QEMU."""
    config = qemu_config(case)
    load = qemu_load(case)
    try:
        qemu = Qemu.locate(folder)
        qemu.boot(config, load)
    except LabError as error:
        return {"outcome": "skipped", "reason": str(error)}
    free_before = await machine_load.free_processors()
    try:
        with guest_memory(case) as content:
            measured = await measure_migration(qemu, config, load, content, folder)
    except LabError as error:
        return {"outcome": "failed", "reason": str(error)}
    free = min(free_before, await machine_load.free_processors())
    was_stolen = measured.stolen_share > machine_load.STOLEN_SHARE_MAX
    no_effect = {}
    if difference := workload_difference(case):
        no_effect["workload"] = difference
    if case.request.downtime and measured.blackout_s > case.request.downtime:
        no_effect["downtime"] = "the blackout was longer"
    return {
        "outcome": "completed",
        "reason": f"migrated by {qemu.name}, with the congestion control {qemu.congestion}",
        "operation_outcome": "completed",
        "restarts": 0,
        "transfer_s": measured.total_s,
        "blackout_s": measured.blackout_s,
        "gap_s": measured.gap_s,
        "wire_bytes": measured.wire_bytes,
        "cpu_s": measured.cpu_s,
        "stolen_share": measured.stolen_share,
        "machine_busy": machine_load.is_busy(free) or was_stolen,
        "no_effect": no_effect,
    }
