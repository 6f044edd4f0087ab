"""A paused guest whose disk requests complete slowly reports each step."""

import asyncio

from agent.events import GuestIoDrained, GuestPaused
from agent.guests.disk_queue import SLOTS
from protocol.names import Hold
from tests.agent.io.machine import VM, E
from tests.agent.vm.io.disk_machines import LEDGER, nodes, stalled, unstall, with_guest


async def test_pause_is_reported_again_when_a_request_completes(tmp_path):
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)
        await stalled(here, volume)
        here.vms.set_holds(VM, E, Hold.ATTEMPT)
        assert (await here.wait_for(GuestPaused)).unanswered == SLOTS

        worker = here.vms[VM].worker
        worker.ring.complete(0)
        worker.wake()

        assert (await here.wait_for(GuestPaused)).unanswered
        unstall(here, volume)
        await here.wait_for(GuestIoDrained)


async def test_vm_with_a_disk_can_be_destroyed_twice_at_once(tmp_path):
    async with nodes(tmp_path) as (here, _, volume):
        await with_guest(here, LEDGER)

        await asyncio.gather(here.vms.destroy(VM), here.vms.destroy(VM))

        assert volume.open_count == 0
