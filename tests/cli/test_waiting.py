"""A command outlasts a slow save or restore, but not one whose volume is unavailable."""

from types import SimpleNamespace

import pytest

from cli.errors import Inconclusive
from cli.waiting import wait_for_move, wait_for_vm

ONLINE = {"name": "a", "state": "Online", "wish": "on", "owner": "node2", "moving_to": None}


class SlowMove:
    """A session with a jumping clock, whose VM is saved for 500 s and restored for another 500."""

    def __init__(self, fault_state):
        self.fault_state = fault_state
        self.at = 0.0
        self.api = self
        self.options = SimpleNamespace(as_json=True)

    async def get(self, where):
        if where == "/volumes":
            return [{"name": "Volume1", "fault_state": self.fault_state}]
        if self.at >= 1000:
            return ONLINE
        is_saved = self.at >= 500
        pending = {**ONLINE, "state": "Pending", "home": "Volume1", "saved": is_saved}
        return {**pending, "power_state": "Starting" if is_saved else "Saving"}

    def now(self):
        return self.at

    async def sleep(self):
        self.at += 50.0


async def test_move_is_awaited_while_its_memory_is_saved_and_restored():
    assert await wait_for_move(SlowMove("NoFaults"), ONLINE, "node2") == ONLINE


async def test_vm_is_awaited_while_its_memory_is_saved_and_restored():
    assert await wait_for_vm(SlowMove("NoDirectIO"), "a", "Online") == ONLINE


async def test_move_times_out_if_its_volume_is_unavailable():
    with pytest.raises(Inconclusive):
        await wait_for_move(SlowMove("NoAccess"), ONLINE, "node2")
