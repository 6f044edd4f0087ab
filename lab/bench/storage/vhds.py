"""Compare I/O on a dynamic disk, and on one with three checkpoints, with I/O on a fixed disk.

All are on one shared volume and fully allocated. Each checkpoint is a differencing disk to which a
tenth of the disk was written. First writes to a new checkpoint are measured apart, because each
must be durable before its bitmap is updated.
"""

import itertools
import math
import random
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path

from agent.storage.csv.io.volumes import Volumes
from agent.storage.vhd.io.chain import Chain
from lab.bench.experiment.stats import Note
from lab.bench.storage.initiators import MIB, Load, PairedResult, throughput
from lab.bench.storage.redirected import EPOCH, VM, VOLUME, Client, run_on_volume
from protocol.names import VhdKind
from protocol.vm_files import VhdPath

DISK_BYTES = 64 * MIB
LUN_BYTES = 2 << 30
CHECKPOINTS = 3
CHANGE_BYTES = 64 << 10
RUN_S = 0.6
GOAL_DYNAMIC, GOAL_CHECKPOINTS = 0.8, 0.5

FILL = Load(MIB, 4, True, b"x")
LOADS = {
    "sequential 1 MiB reads": Load(MIB, 4),
    "sequential 1 MiB writes": FILL,
    "random 4 KiB reads": Load(4096, 8),
    "random 4 KiB writes": Load(4096, 8, True, b"x"),
}


async def _measure(
    disk: Chain, load: Load, offsets: Iterable[int], run_s: float = math.inf
) -> float:
    await disk.flush()
    return await throughput(disk, load, offsets, run_s, flush=True)


async def _new_disk(volumes: Volumes, name: str, kind: VhdKind) -> Chain:
    await volumes.make_vhd(VOLUME, name, DISK_BYTES, kind)
    disk = await volumes.open_vhd(VOLUME, name, VM, EPOCH)
    await _measure(disk, FILL, FILL.offsets(DISK_BYTES))
    return disk


async def _checkpoint(disk: Chain, name: str) -> None:
    await disk.add_layer(VhdPath(VOLUME, name))
    places = range(0, DISK_BYTES, CHANGE_BYTES)
    offsets = random.Random(name).sample(places, len(places) // 10)
    await _measure(disk, Load(CHANGE_BYTES, 8, True, b"x"), offsets)


async def _first_writes(volumes: Volumes, parent: VhdPath, load: Load) -> float:
    await volumes.make_vhd(VOLUME, "new.avhd", 0, VhdKind.DIFFERENCING, parent)
    async with await volumes.open_vhd(VOLUME, "new.avhd", VM, EPOCH) as disk:
        rate = await _measure(disk, load, load.offsets(DISK_BYTES), RUN_S)
    await volumes.entries(VOLUME, "/")  # the grant is returned in the background
    await volumes.remove_file(VOLUME, "new.avhd")
    return rate


async def _rounds(rounds: int, note: Callable[[str], None], client: Client) -> list[PairedResult]:
    volumes = client.volumes
    fixed = await _new_disk(volumes, "fixed.vhd", VhdKind.FIXED)
    dynamic = await _new_disk(volumes, "dynamic.vhd", VhdKind.DYNAMIC)
    chain = await _new_disk(volumes, "base.vhd", VhdKind.DYNAMIC)
    for number in range(CHECKPOINTS):
        await _checkpoint(chain, f"{number}.avhd")
    below = chain.layers[1].where
    # Writes get a top layer of their own, or the reads would soon find everything in it.
    await volumes.make_vhd(VOLUME, "written.avhd", 0, VhdKind.DIFFERENCING, below)
    written = await volumes.open_vhd(VOLUME, "written.avhd", VM, EPOCH)
    await _measure(written, FILL, FILL.offsets(DISK_BYTES))
    results: dict[str, PairedResult] = {}
    for index in range(rounds):
        note(f"virtual disks, round {index + 1}")
        for load_name, load in LOADS.items():
            offsets = itertools.cycle(load.offsets(DISK_BYTES))
            run = partial(_measure, load=load, offsets=offsets, run_s=RUN_S)
            layered = written if load.writes else chain
            disks = [dynamic, fixed, layered][:: -1 if index % 2 else 1]
            rates = {disk: await run(disk) for disk in disks}
            ours = [("dynamic", GOAL_DYNAMIC, rates[dynamic])]
            ours.append(("three checkpoints", GOAL_CHECKPOINTS, rates[layered]))
            if load.writes:
                rate = await _first_writes(volumes, below, load)
                ours.append(("three checkpoints, sectors not yet written", 0.0, rate))
            for case, goal, rate in ours:
                name = f"{case}: {load_name}"
                pair = results.setdefault(name, PairedResult(name, goal))
                pair.ours.append(rate)
                pair.theirs.append(rates[fixed])
    for disk in (fixed, dynamic, chain, written):
        await disk.close()
    return sorted(results.values(), key=lambda pair: -pair.goal)


def compare_vhds(rounds: int, folder: Path, note: Note) -> list[PairedResult]:
    """Compare each kind of disk ("ours") with a fixed one ("theirs"), in interleaved rounds."""
    return run_on_volume(partial(_rounds, rounds, note), folder, LUN_BYTES)
