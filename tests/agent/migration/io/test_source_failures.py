"""An error in the source's own work ends the attempt, and leaves the agent and the guest alone."""

import pytest

from agent.actions import SendRound
from agent.events import SourceFailed
from agent.migration.io.source import Source
from agent.vm.io.control_block import WorkerState
from tests.agent.io.machine import LAN, VM, A, connected, machines, with_guest


@pytest.mark.parametrize("error", [MemoryError("no room"), RuntimeError("can't start new thread")])
async def test_error_in_a_round_is_reported_and_the_guest_keeps_running(tmp_path, error):
    class FailingSource(Source):
        def _create_tracker(self, worker):
            raise error

    async with machines(tmp_path) as (here, there):
        here.source = FailingSource(here.vms, {LAN: here.address}, here.feed, here.spawn)
        await with_guest(here)
        await connected(here, there)

        here.source.send_round(SendRound(A, 0))

        assert str(error) in (await here.wait_for(SourceFailed)).reason
        await here.vms[VM].worker.wait_resumed()
        assert here.vms[VM].worker.state is WorkerState.RUNNING
        assert here.failures == []
