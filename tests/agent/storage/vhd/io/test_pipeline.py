"""Copying several chunks at once, on a virtual clock."""

import asyncio

import pytest

from agent.storage.vhd.io.pipeline import IN_FLIGHT_CHUNKS_MAX, copy_chunks
from tests.support.virtual_time import VirtualTimeLoop

CHUNKS = [range(start, start + 1) for start in range(20)]


class Copier:
    def __init__(self, chunk_s, failing=None):
        self.chunk_s = chunk_s
        self.failing = failing
        self.running = 0
        self.running_max = 0
        self.copied = []

    async def copy(self, chunk):
        self.running += 1
        self.running_max = max(self.running_max, self.running)
        try:
            arrived = asyncio.Event()
            took_s = self.chunk_s * (1 + chunk.start % 3)
            asyncio.get_running_loop().call_later(took_s, arrived.set)
            await arrived.wait()
            if chunk == self.failing:
                raise OSError("no space")
        finally:
            self.running -= 1

    def run(self, timeout_s=None):
        async def copy_all():
            try:
                async with asyncio.timeout(timeout_s):
                    await copy_chunks(CHUNKS, self.copy, self.copied.append)
            finally:
                assert self.running == 0

        with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
            runner.run(copy_all())


@pytest.mark.parametrize(("chunk_s", "in_flight"), [(0.05, IN_FLIGHT_CHUNKS_MAX), (2.0, 2)])
def test_fewer_chunks_overlap_if_they_are_slow_and_all_are_reported_in_order(chunk_s, in_flight):
    copier = Copier(chunk_s)
    copier.run()

    assert copier.running_max == in_flight
    assert copier.copied == CHUNKS


def test_error_ends_all_copies_and_reports_none_after_it():
    copier = Copier(0.05, failing=CHUNKS[9])
    with pytest.raises(OSError, match="no space"):
        copier.run()

    assert copier.copied == CHUNKS[:9]


def test_cancellation_ends_all_copies():
    with pytest.raises(TimeoutError):
        Copier(0.05).run(timeout_s=0.42)
