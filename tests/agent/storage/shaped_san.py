"""Nodes whose paths to an in-memory disk have a rate and a delay, on a virtual clock."""

import asyncio
import contextlib
import functools
import math

from tests.agent.storage.memory_san import BLOCK_BYTES, MemoryDisk, MemoryLun, MemoryLuns
from tests.agent.storage.volume_cluster import VolumeCluster
from tests.support.virtual_time import VirtualTimeLoop, advance

MIB = 1 << 20
MBIT = 125_000


def in_virtual_time(test):
    """Run an async test of an io/ folder on the virtual clock."""

    @functools.wraps(test)
    def run(*arguments, **named):
        with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
            runner.run(asyncio.wait_for(test(*arguments, **named), 3600))

    return run


def now():
    return asyncio.get_running_loop().time()


async def timed(work):
    began_at = now()
    await work
    return now() - began_at


async def longest_wait_s(request, beside):
    running = asyncio.create_task(beside)
    waits = []
    while not running.done():
        waits.append(await timed(request()))
        await advance(0.1)
    await running
    return max(waits)


class ShapedLun(MemoryLun):
    """One connection: a command waits for all that was sent before it, and so does its answer."""

    def __init__(self, node, there):
        super().__init__(node, there)
        self.rate = math.inf
        self.round_trip_s = 0.0
        self.bytes = {"out": 0, "in": 0}
        self._free_at = {"out": 0.0, "in": 0.0}

    async def _exchange(self, out_bytes=0, in_bytes=0):
        for way, size in (("out", out_bytes), ("in", in_bytes)):
            self.bytes[way] += size
            self._free_at[way] = max(self._free_at[way], now()) + size / self.rate
            await advance(self._free_at[way] + self.round_trip_s / 2 - now())

    async def read_into(self, lba, target):
        await self._exchange(in_bytes=len(target))
        await super().read_into(lba, target)

    async def write(self, lba, buffers, fua=False):
        await self._exchange(out_bytes=sum(map(len, buffers)))
        await super().write(lba, buffers, fua)

    async def write_zeros(self, lba, blocks):
        await self._exchange(out_bytes=BLOCK_BYTES * (1 if self.offloads_zeroing else blocks))
        await super().write(lba, [bytes(blocks * BLOCK_BYTES)])

    async def discard(self, lba, blocks):
        await self._exchange()
        await super().discard(lba, blocks)

    async def flush(self):
        await self._exchange()
        await super().flush()


@contextlib.asynccontextmanager
async def shaped_cluster(folder, rate=math.inf, round_trip_s=0.0):
    """Yield nodes a and b with a volume that a owns. Only their paths to the disk are shaped."""
    there = MemoryDisk(blocks=64 * MIB // BLOCK_BYTES)

    def make_luns(name):
        luns = MemoryLuns(name, there)
        luns.lun = ShapedLun(name, there)
        return luns

    async with VolumeCluster(folder, make_luns=make_luns) as cluster:
        await cluster.format(cluster.nodes["a"])
        await advance(1)
        for node in cluster.nodes.values():
            node.lun.rate = rate
            node.lun.round_trip_s = round_trip_s
        yield cluster
        # asyncio's own loop leaks a connection that arrives while its listener closes.
        for node in cluster.nodes.values():
            await node.disks.stop()
        await advance(1)
