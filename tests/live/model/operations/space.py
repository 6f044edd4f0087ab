"""Any operation that takes space, while the volumes are nearly full."""

import contextlib
from shlex import quote

from tests.live.model.lists import FILLER
from tests.live.model.operations import subjects
from tests.live.model.operations.registry import OPERATIONS, operation

FREE_KIB = (100, 200, 700, 1300, 2300)
"""Room for little, for a fixed disk, for a guest's memory, or for one block of a dynamic disk."""


def unreported_space(snapshot):
    """Space that no file has is listed as free, so a failed job has kept none."""
    for name, volume in snapshot.lists.volumes.items():
        if not volume.maintenance and volume.free_bytes < (free := snapshot.free_bytes(name)):
            yield f"{name} has {free} bytes free, but is listed with {volume.free_bytes}"


@contextlib.asynccontextmanager
async def nearly_full(lab, free_kib):
    """Fill the volumes. A guest that is paused for lack of space must resume afterwards."""
    await lab.settle(unreported_space)
    for volume in subjects.volumes(lab):
        size = lab.snapshot.free_bytes(volume.name) - free_kib * 1024
        if size > 0:
            await lab.attempt(f"vhd create {volume.name}/{FILLER} {size}B")
    await lab.settle()
    yield
    for at in lab.lists.fillers:
        await lab.insist(f"vhd delete {quote(at)} --force", lambda now, at=at: at not in now.vhds)
    await lab.settle(unreported_space)


def consumers(lab):
    return [consumer for consumer in OPERATIONS if consumer.takes_space and consumer.subjects(lab)]


@operation(7, on=consumers, killable=False)
async def run_short(lab, consumer):
    async with nearly_full(lab, lab.random.choice(FREE_KIB)):
        if candidates := consumer.subjects(lab):
            await consumer.run(lab, lab.random.choice(candidates))
