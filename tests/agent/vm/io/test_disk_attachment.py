"""Guests with disks in real workers: disk I/O, faults, and migration without data loss."""

import asyncio
import os
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from agent.actions import OpenStorage, SendLastPages, SendRound
from agent.events import (
    GuestIoDrained,
    GuestPaused,
    GuestResumed,
    LastPagesSent,
    RoundArrived,
    RoundSent,
    StorageReady,
    VmDiskLost,
    VmDiskRecovered,
    VmDiskRequestRejected,
    VmDiskStalled,
    VmFailed,
)
from agent.guests.disk_queue import BUFFERS_PAGE, FIRST_PRIVATE_PAGE, DiskOp
from agent.storage.vdisk.io.server import DiskServer
from protocol.names import (
    AttemptId,
    Epoch,
    Hold,
    Verify,
    VmName,
)
from tests.agent.guests.ledger_entries import read_entries
from tests.agent.io.machine import (
    VM,
    A,
    E,
    connected,
)
from tests.agent.storage.vdisk.io.volume_model import ModelVhd, ModelVolume
from tests.agent.vm.io.disk_machines import (
    DATABASE,
    LEDGER,
    NEXT,
    TRACKERS,
    WORK,
    more,
    moved,
    nodes,
    on_disk,
    pages,
    pause_guest,
    stalled,
    stalled_in_reads,
    steps,
    unstall,
    with_guest,
)


async def test_a_ledger_writes_disk_and_memory_in_lockstep(tmp_path: Path) -> None:
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await more(here, 200)
        paused = await pause_guest(here, E, Hold.OPERATOR)

        acknowledged, stable = read_entries(pages(here), WORK), on_disk(volume)
        assert acknowledged[-1].sequence >= paused.steps >= 200
        assert all(stable[entry.sequence].checksum == entry.checksum for entry in acknowledged)
        assert len(stable) - len(acknowledged) <= 8, "no more than a window is ahead of memory"
        assert {entry.epoch for entry in acknowledged} == {E}


@pytest.mark.parametrize("tracker", TRACKERS)
async def test_ledger_has_no_gaps_or_duplicates_after_repeated_migration(
    tmp_path: Path, tracker: str
) -> None:
    async with nodes(tmp_path, tracker) as (here, there, volume):
        await with_guest(here, LEDGER)
        for number in range(6):
            await moved(here, there, LEDGER, Epoch(E + number), AttemptId(A + number))
            here, there = there, here
        await pause_guest(here, Epoch(E + 6), Hold.OPERATOR)

        acknowledged, stable = read_entries(pages(here), WORK), on_disk(volume)
        written = [stable[sequence] for sequence in range(1, acknowledged[-1].sequence + 1)]
        assert written[-len(acknowledged) :] == acknowledged, "memory keeps the newest"
        epochs = [entry.epoch for entry in written]
        assert epochs == sorted(epochs)
        assert set(epochs) == set(range(E, E + 7))


@pytest.mark.parametrize("tracker", TRACKERS)
async def test_pages_filled_by_disk_reads_are_tracked_as_dirty(
    tmp_path: Path, tracker: str
) -> None:
    """The guest reads at random, and every read changes a buffer: `moved` compares all pages."""
    async with nodes(tmp_path, tracker) as (here, there, _):
        await with_guest(here, DATABASE)
        await more(here, 100)
        for number in range(3):
            began = steps(here)
            await moved(here, there, DATABASE, Epoch(E + number), AttemptId(A + number), 3)
            here, there = there, here
            assert steps(here) > began, "the guest read meanwhile"


@pytest.mark.parametrize("tracker", TRACKERS)
async def test_pages_filled_by_disk_reads_during_pause_are_migrated(
    tmp_path: Path, tracker: str
) -> None:
    """After the last dirty scan only completing reads change these pages."""
    async with nodes(tmp_path, tracker) as (here, there, volume):
        await with_guest(here, DATABASE)
        await more(here, 200)
        await connected(here, there, DATABASE)
        await stalled_in_reads(here, volume)
        for number in range(2):
            here.source.send_round(SendRound(A, number))
            await here.wait_for(RoundSent)
            await there.wait_for(RoundArrived)
        before = pages(here).copy()
        here.vms.set_holds(VM, E, Hold.ATTEMPT)
        await here.wait_for(GuestPaused)
        unstall(here, volume)
        await here.wait_for(GuestIoDrained)
        filled = np.flatnonzero(
            (pages(here) != before)[BUFFERS_PAGE:FIRST_PRIVATE_PAGE].any(axis=1)
        )
        here.source.send_last_pages(SendLastPages(A, 2, Verify.FULL))
        await here.wait_for(LastPagesSent)
        await there.wait_for(RoundArrived)

        assert len(filled), "some of what was asked for were reads"
        assert np.array_equal(pages(here), pages(there))


async def test_pause_drains_outstanding_disk_requests(tmp_path: Path) -> None:
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await more(here, 20)
        await stalled(here, volume)

        here.vms.set_holds(VM, E, Hold.ATTEMPT)
        paused = await here.wait_for(GuestPaused)
        writes = volume.writes
        unstall(here, volume)
        await here.wait_for(GuestIoDrained)

        assert paused.unanswered > 0
        assert volume.writes == writes + paused.unanswered
        worker = here.vms[VM].worker
        assert worker is not None
        assert worker.pending_requests == 0
        assert steps(here) == paused.steps, "the guest itself does not run for it"
        here.vms.set_holds(VM, E, Hold.NONE)
        await more(here, 20)


async def test_failing_disk_stalls_guest_until_it_recovers(tmp_path: Path) -> None:
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await more(here, 20)
        volume.broken = "The volume is gone."
        stuck = await here.wait_for(VmDiskStalled)
        here.vms.set_holds(VM, E, Hold.FAULT)
        await here.wait_for(GuestPaused)
        volume.broken = ""
        await here.wait_for(VmDiskRecovered)
        here.vms.set_holds(VM, E, Hold.NONE)
        await more(here, 20)

        assert stuck == VmDiskStalled(VM, "The volume is gone.")


async def test_guest_paused_by_fault_still_reports_pause_for_migration(
    tmp_path: Path,
) -> None:
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await stalled(here, volume)
        here.vms.set_holds(VM, E, Hold.FAULT)
        await here.wait_for(GuestPaused)
        here.vms.set_holds(VM, E, Hold.FAULT | Hold.ATTEMPT)

        assert (await here.wait_for(GuestPaused)).unanswered > 0
        unstall(here, volume)
        await here.wait_for(GuestIoDrained)


async def test_after_an_aborted_attempt_the_source_goes_on_under_the_next_epoch(
    tmp_path: Path,
) -> None:
    async with nodes(tmp_path) as (here, there, volume):
        await with_guest(here, LEDGER)
        await connected(here, there, LEDGER)
        await more(here, 20)
        await pause_guest(here, E)
        there.target.open_storage(OpenStorage(A, VM, NEXT))
        await there.wait_for(StorageReady)
        assert volume.open_count == 2, "the source keeps its own until the outcome"

        there.target.close(A)
        await there.vms.destroy(VM)
        here.source.close(A)
        here.vms.set_holds(VM, NEXT, Hold.NONE)
        await here.wait_for(GuestResumed)
        await more(here, 50)

        await pause_guest(here, NEXT, Hold.OPERATOR)
        assert read_entries(pages(here), WORK)[-1].epoch == NEXT
        assert volume.open_count == 1
        assert not [event for event in here.events if isinstance(event, VmDiskLost)]


async def test_a_guest_whose_disk_is_not_back_after_an_aborted_attempt_is_held_until_it_is(
    tmp_path: Path,
) -> None:
    """The VM's private disk moved to the target at S10 and now moves back."""
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await more(here, 20)
        await pause_guest(here, E)
        volume.serves.clear()
        here.vms.set_holds(VM, NEXT, Hold.NONE)
        await here.wait_for(VmDiskStalled)
        here.vms.set_holds(VM, NEXT, Hold.FAULT)
        await here.wait_for(GuestPaused)

        thread = here.storage.thread
        assert thread is not None
        thread.loop.call_soon_threadsafe(volume.serves.set)
        await here.wait_for(VmDiskRecovered)
        here.vms.set_holds(VM, NEXT, Hold.NONE)
        await more(here, 20)
        assert not [event for event in here.events if isinstance(event, VmDiskLost)]


async def test_a_ledger_that_boots_elsewhere_has_every_acknowledged_entry(tmp_path: Path) -> None:
    async with nodes(tmp_path) as (here, there, volume):
        await with_guest(here, LEDGER)
        await more(here, 300)
        await here.vms.destroy(VM)
        acked = max(on_disk(volume)) - 8
        await with_guest(there, LEDGER, NEXT)
        await more(there, 1)
        booted = steps(there)
        await more(there, 50)
        await pause_guest(there, NEXT, Hold.OPERATOR)

        stable = on_disk(volume)
        assert booted >= acked > 250
        assert sorted(stable)[: steps(there)] == list(range(1, steps(there) + 1))
        links = [stable[number].link for number in range(2, steps(there) + 1)]
        assert links == [stable[number].checksum for number in range(1, steps(there))]


async def test_ledger_without_disk_fails_to_start(tmp_path: Path) -> None:
    async with nodes(tmp_path) as (here, _, _volume):
        here.vms.create(VmName("sql02"), E, replace(LEDGER, disks=()), Hold.NONE)
        failed = await here.wait_for(VmFailed)

        assert "the VM has none" in failed.reason


async def test_ledger_with_too_little_memory_fails_to_start(tmp_path: Path) -> None:
    async with nodes(tmp_path) as (here, _, _volume):
        here.vms.create(VM, E, replace(LEDGER, memory_bytes=64 << 10), Hold.NONE)
        failed = await here.wait_for(VmFailed)

        assert "needs a VM of at least 1MiB" in failed.reason


async def test_a_vm_whose_disk_does_not_answer_can_be_ended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("agent.storage.vdisk.io.server.DRAIN_TIMEOUT_S", 0.01)
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await stalled(here, volume)
        await here.vms.destroy(VM)

        assert here.vms.get(VM) is None


# ---- A lost disk, and requests from a guest that must not send any


async def test_preempted_registration_is_reported_as_disk_lost(
    tmp_path: Path,
) -> None:
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await more(here, 20)
        volume.lost = "The registration was preempted."

        gone = await here.wait_for(VmDiskLost)

        assert gone == VmDiskLost(VM, "The registration was preempted.")
        assert not [event for event in here.events if isinstance(event, VmDiskStalled)]
        await here.vms.destroy(VM)


async def test_disk_opened_elsewhere_at_newer_epoch_is_reported_as_lost(
    tmp_path: Path,
) -> None:
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await more(here, 20)
        volume.epochs[VM] = Epoch(E + 9)

        gone = await here.wait_for(VmDiskLost)

        assert "is over" in gone.reason
        await here.vms.destroy(VM)


async def test_stale_epoch_error_during_reopen_is_not_disk_loss(tmp_path: Path) -> None:
    """After an abort the source uses the next epoch, which the target had opened."""
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await more(here, 20)
        here.vms.set_holds(VM, E, Hold.OPERATOR)
        volume.epochs[VM] = NEXT
        here.vms.set_holds(VM, NEXT, Hold.NONE)
        await more(here, 20)

        assert not [event for event in here.events if isinstance(event, VmDiskLost)]


async def test_vm_that_stops_during_a_reopen_closes_its_old_handle(tmp_path, monkeypatch):
    is_closing = asyncio.Event()
    loop = asyncio.get_running_loop()
    is_stopping = asyncio.Event()  # on the disk loop
    close = ModelVhd.close
    stop = DiskServer.stop

    async def note_stop(server):
        is_stopping.set()
        await stop(server)

    async def close_the_first_slowly(disk):
        if not is_closing.is_set():
            loop.call_soon_threadsafe(is_closing.set)
            await is_stopping.wait()
        await close(disk)

    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        monkeypatch.setattr(DiskServer, "stop", note_stop)
        monkeypatch.setattr(ModelVhd, "close", close_the_first_slowly)
        here.vms.set_holds(VM, NEXT, Hold.NONE)
        await is_closing.wait()

    assert volume.open_count == 0


@pytest.mark.parametrize("turns", range(5))
async def test_newer_epoch_just_as_a_reopen_completes_leaves_no_handle_open(
    tmp_path, monkeypatch, turns
):
    loop = asyncio.get_running_loop()
    open_vhd = ModelVolume.open_vhd
    is_newest_open = asyncio.Event()

    def raise_epoch_after(turns):
        if turns:
            loop.call_soon(raise_epoch_after, turns - 1)
        else:
            here.vms.set_holds(VM, NEXT + 1, Hold.NONE)

    async def open_and_raise_epoch(model, volume, path, vm, epoch, *args, **options):
        if epoch == NEXT:
            loop.call_soon_threadsafe(raise_epoch_after, turns)
        else:
            loop.call_soon_threadsafe(is_newest_open.set)
        return await open_vhd(model, volume, path, vm, epoch, *args, **options)

    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        monkeypatch.setattr(ModelVolume, "open_vhd", open_and_raise_epoch)
        here.vms.set_holds(VM, NEXT, Hold.NONE)
        await is_newest_open.wait()
        await more(here, 20)

    assert volume.open_count == 0


async def test_disk_request_during_migration_pause_is_rejected_and_reported_once(
    tmp_path: Path,
) -> None:
    """Simulates a worker that ignores its holds and submits requests anyway."""
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await more(here, 20)
        await pause_guest(here, E)
        worker = here.vms[VM].worker
        assert worker is not None
        ring = worker.ring
        assert ring is not None
        writes = volume.writes
        for slot in (0, 1):
            ring.submit(slot, DiskOp.WRITE_THROUGH, 0, 4096, E)
        os.eventfd_write(worker.doorbell_fd, 1)

        refused = await here.wait_for(VmDiskRequestRejected)
        os.eventfd_write(worker.doorbell_fd, 1)
        await here.vms.destroy(VM)

        assert refused == VmDiskRequestRejected(VM, E, "write_through")
        assert volume.writes == writes
        assert not [event for event in here.events if isinstance(event, VmDiskRequestRejected)], (
            "once"
        )
