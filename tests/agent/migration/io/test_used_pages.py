"""Migrations of memory that is mostly unused: what is sent, and what the target then holds."""

import contextlib
import socket
from dataclasses import replace

import pytest

from agent.actions import DigestMemory, SendLastPages, SendRound
from agent.events import (
    Connected,
    GuestPaused,
    GuestResumed,
    LastPagesSent,
    MemoryDigested,
    ReserveDone,
    RoundArrived,
    RoundSent,
)
from agent.memory.io.dirty_tracker import KERNEL, MAP
from agent.memory.page_runs import encode_runs, runs_from_ranges
from agent.migration.io import handshake, used_pages
from agent.migration.io.dialer import open_streams
from agent.migration.postcopy.events import PostcopyDone
from protocol.errors import BadBatch
from protocol.migration_options import DirtyClearing, MigrationOptions
from protocol.names import PAGE_BYTES, AttemptId, Fill, Hold, Verify, Workload
from tests.agent.io.machine import (
    LAN,
    VM,
    A,
    E,
    Machine,
    connect_order,
    machines,
    reserve_order,
    spec_of,
    with_guest,
)
from tests.support.agent import postcopy_target as postcopy
from tests.support.agent.migration_drivers import NEXT, until, works
from tests.support.needs import needs_kernel_tracking

BIG_BYTES = 64 << 30
GROWING = spec_of(BIG_BYTES, Workload("uniform", 2_000_000, 1 << 30), Fill.ZERO)
"""Nearly every write goes to a page that was never used."""


@contextlib.asynccontextmanager
async def pair(tmp_path, **options):
    here = Machine("127.88.9.1", tmp_path / "a", **options)
    there = Machine("127.88.9.2", tmp_path / "b", **options)
    try:
        yield here, there
    finally:
        await here.close()
        await there.close()


def memory(machine):
    return machine.vms[VM].memory


def contents(machine):
    """Return the non-zero pages by number."""
    pages = {int(page): memory(machine).array[page] for page in memory(machine).in_use().numbers()}
    return {number: page.tobytes() for number, page in pages.items() if page.any()}


async def connect(source, target, spec, attempt=A, **options):
    target.target.reserve(reserve_order(spec, attempt))
    await target.wait_for(ReserveDone)
    order = replace(connect_order(target, attempt), options=MigrationOptions(2, **options))
    source.source.connect(order)
    return await source.wait_for(Connected)


async def finish(source, target, number, attempt=A):
    """Send the last pages, and check that both memories are equal."""
    source.vms.set_holds(VM, E, Hold.ATTEMPT)
    await source.wait_for(GuestPaused)
    source.source.send_last_pages(SendLastPages(attempt, number, Verify.FULL))
    sent = await source.wait_for(LastPagesSent)
    await target.wait_for(RoundArrived)
    target.target.digest(DigestMemory(attempt, Verify.FULL))
    assert (await target.wait_for(MemoryDigested)).digest == sent.digest
    assert contents(source) == contents(target)
    await source.source.close(attempt)
    await target.target.close(attempt)
    return sent.record


async def test_only_the_memory_in_use_is_sent_and_allocated(tmp_path):
    spec = replace(spec_of(BIG_BYTES, Workload("hotspot")), memory_in_use=8 << 20)
    async with machines(tmp_path) as (here, there):
        await with_guest(here, spec)
        await works(here)

        assert (await connect(here, there, spec)).in_use_pages == 2048
        assert (await finish(here, there, 0)).pages == 2048
        assert memory(here).in_use_bytes == memory(there).in_use_bytes == 8 << 20


@pytest.mark.parametrize("clear_dirty", list(DirtyClearing))
@pytest.mark.parametrize("tracker", [pytest.param(KERNEL, marks=needs_kernel_tracking), MAP])
async def test_pages_first_written_during_and_after_a_migration_are_kept(
    tmp_path, tracker, clear_dirty
):
    async with pair(tmp_path, tracker=tracker) as (here, there):
        await with_guest(here, GROWING)
        await connect(here, there, GROWING, clear_dirty=clear_dirty)
        for number in range(3):
            await works(here)
            here.source.send_round(SendRound(A, number))
            await here.wait_for(RoundSent)
            await there.wait_for(RoundArrived)
        await works(here)
        await finish(here, there, 3)
        arrived_bytes = memory(there).in_use_bytes
        assert arrived_bytes <= memory(here).in_use_bytes <= len(contents(here)) * PAGE_BYTES

        there.vms.set_holds(VM, NEXT, Hold.NONE)
        await there.wait_for(GuestResumed)
        await until(lambda: memory(there).in_use_bytes > arrived_bytes)


@needs_kernel_tracking
async def test_guest_writes_unused_pages_during_and_after_post_copy(tmp_path):
    spec = replace(GROWING, workload=Workload("sweep", 20_000_000, 1 << 30))
    async with machines(tmp_path) as (here, there):
        await postcopy.copied(here, there, spec)
        await postcopy.switched(here, there)
        written = len(contents(here))

        there.vms.set_holds(VM, NEXT, Hold.NONE)
        await until(lambda: there.vms[VM].worker.steps > written + 10)
        there.target.fetch_pages(A)
        await there.wait_for(PostcopyDone)
        await there.target.close(A)
        steps = there.vms[VM].worker.steps
        await until(lambda: there.vms[VM].worker.steps > steps + 300)

        there.vms.set_holds(VM, NEXT, Hold.OPERATOR)
        steps = (await there.wait_for(GuestPaused)).steps
        assert list(contents(there)) == list(range(steps + 1))


@pytest.mark.parametrize("kept", [False, True])
async def test_pages_given_back_are_zero_in_a_cached_image(tmp_path, kept):
    spec, back = replace(spec_of(64 << 20, Workload("idle")), memory_in_use=8 << 20), AttemptId(8)
    async with pair(tmp_path, kept_bytes=8 << 20) as (here, there):
        await with_guest(here, spec)
        await connect(here, there, spec)
        await finish(here, there, 0)
        await here.vms.destroy(VM, moved=True)
        there.vms.set_holds(VM, E, Hold.NONE)
        memory(there).release(runs_from_ranges([(5, 700)]))
        memory(there).array[9000, 1] = 1

        await connect(there, here, spec, back, reuse=kept)
        memory(there).release(runs_from_ranges([(1000, 1010)]))
        record = await finish(there, here, 0, back)

        assert len(contents(here)) == 2048 - 695 - 10 + 1
        assert record.cached_pages == kept * (2048 - 695 - 10)


async def test_target_refuses_pages_in_use_that_do_not_fit_its_machine(tmp_path):
    spec = spec_of(8 << 40, Workload("idle"), Fill.ZERO)
    async with machines(tmp_path) as (here, there):
        there.target.reserve(reserve_order(spec))
        await there.wait_for(ReserveDone)
        order = connect_order(there)
        streams = await open_streams(order, {LAN: here.address})
        with contextlib.ExitStack() as opened:
            for sock in streams.socks:
                opened.enter_context(sock)
            with pytest.raises(handshake.ConnectionRejected, match="than this machine has free"):
                await used_pages.announce(streams.socks[1], runs_from_ranges([(0, spec.pages)]))
        assert memory(there).in_use_bytes == 0


@pytest.mark.parametrize(
    "data", [b"\xff\xff\xff\xff", b"\1\0\0\0" + encode_runs(runs_from_ranges([(99, 101)]))]
)
async def test_record_with_pages_outside_the_vm_is_refused(data):
    ours, theirs = socket.socketpair()
    ours.setblocking(False)
    theirs.sendall(data)
    with ours, theirs, pytest.raises(BadBatch, match="100 pages"):
        await used_pages.receive(ours, 100)
