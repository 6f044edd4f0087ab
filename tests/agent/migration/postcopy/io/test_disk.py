"""Post-copy of a guest with a disk: its disk queue arrives before it runs, its memory after."""

from pathlib import Path

from agent.actions import OpenStorage, SendRound
from agent.events import GuestResumed, PeerMessageReceived, RoundArrived, RoundSent, StorageReady
from agent.memory.io.dirty_tracker import KERNEL
from agent.migration.postcopy.events import (
    DiscardBitmapReady,
    DiscardPages,
    LatePagesArrived,
    OpenPostcopy,
    PagesDiscarded,
    PostcopyDone,
    PostcopyServed,
    SendLatePages,
)
from protocol.messages import MissingPages
from protocol.names import AttemptId, Epoch, Hold
from tests.agent.guests.ledger_entries import read_entries
from tests.agent.io.machine import VM, A, E, Machine, connected
from tests.agent.vm.io.disk_machines import (
    LEDGER,
    WORK,
    more,
    nodes,
    on_disk,
    pages,
    pause_guest,
    with_guest,
)
from tests.support.needs import needs_kernel_tracking


async def pulled(here: Machine, there: Machine, epoch: Epoch, attempt: AttemptId) -> None:
    await connected(here, there, LEDGER, attempt, epoch)
    here.source.send_round(SendRound(attempt, 0))
    await here.wait_for(RoundSent)
    await there.wait_for(RoundArrived)
    await more(here, 20)
    here.source.open_postcopy(OpenPostcopy(attempt))
    parts = (await here.wait_for(DiscardBitmapReady)).parts
    for part in parts:
        here.source.send(attempt, part)
        reply = (await there.wait_for(PeerMessageReceived)).message
        assert isinstance(reply, MissingPages)
        there.target.discard(DiscardPages(attempt, reply.first, reply.bitmap))
    there.target.finish_discard(attempt)
    assert (await there.wait_for(PagesDiscarded)).reason == ""
    stands = await pause_guest(here, epoch)
    here.source.send_late_pages(SendLatePages(attempt, 1, pages_max=epoch % 2 * 10_000))
    await there.wait_for(LatePagesArrived)
    there.target.open_storage(OpenStorage(attempt, VM, Epoch(epoch + 1)))
    await there.wait_for(StorageReady)

    here.vms.stop_guest(VM)
    there.target.fetch_pages(attempt)
    there.vms.set_holds(VM, Epoch(epoch + 1), Hold.NONE)
    await there.wait_for(GuestResumed)
    await there.wait_for(PostcopyDone)
    await here.wait_for(PostcopyServed)
    for end in (here.source, there.target):
        closing = end.close(attempt)
        assert closing is not None
        await closing
    await here.vms.destroy(VM)
    await more(there, max(20, stands.steps + 20 - there.vms[VM].worker.steps))  # type: ignore[union-attr]


@needs_kernel_tracking
async def test_ledger_has_no_gaps_or_duplicates_after_repeated_postcopy(
    tmp_path: Path,
) -> None:
    async with nodes(tmp_path, KERNEL) as (here, there, volume):
        await with_guest(here, LEDGER)
        for number in range(4):
            await pulled(here, there, Epoch(E + number), AttemptId(A + number))
            here, there = there, here
        await pause_guest(here, Epoch(E + 4), Hold.OPERATOR)

        acknowledged, stable = read_entries(pages(here), WORK), on_disk(volume)
        written = [stable[sequence] for sequence in range(1, acknowledged[-1].sequence + 1)]
        assert written[-len(acknowledged) :] == acknowledged, "memory keeps the newest"
        epochs = [entry.epoch for entry in written]
        assert epochs == sorted(epochs)
        assert set(epochs) == set(range(E, E + 5))
