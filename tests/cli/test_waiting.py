"""A command outlasts a slow save, restore or merge, but not one whose volume is unavailable."""

from types import SimpleNamespace

import pytest

from cli.commands.vm import _wait_for_merge
from cli.errors import Inconclusive
from cli.results import OperationFailed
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


class DedicatedDiskMove(SlowMove):
    """Its VM is on no shared volume, and its node reports `disk_io`."""

    def __init__(self, disk_io):
        super().__init__(fault_state=None)
        self.disk_io = disk_io

    async def get(self, where):
        if where == "/volumes":
            return []
        if where == "/nodes/node2":
            return {"disk_io": self.disk_io}
        return {**await super().get(where), "node": "node2"}


async def test_vm_on_a_dedicated_disk_is_awaited_while_its_node_completes_requests():
    row = await wait_for_vm(DedicatedDiskMove({"operations_per_s": 30.0}), "a", "Online")

    assert row["state"] == "Online"


@pytest.mark.parametrize("disk_io", [None, {"operations_per_s": 0.0}])
async def test_vm_on_a_dedicated_disk_times_out_without_a_sign_of_progress(disk_io):
    with pytest.raises(Inconclusive):
        await wait_for_vm(DedicatedDiskMove(disk_io), "a", "Online")


class SlowMerge(SlowMove):
    """Its VM's checkpoints are merged for two hours, and the job then ends with `reason`."""

    reason = ""

    async def get(self, where):
        if where == "/vms/a":
            return {"home": "Volume1"}
        if where == "/volumes":
            return await super().get(where)
        job = {"job": 7, "reason": self.reason}
        return {"job": job, "last_job": None} if self.at < 7200 else {"job": None, "last_job": job}


async def test_deletion_of_a_vm_awaits_a_slow_merge():
    session = SlowMerge("NoFaults")

    assert await _wait_for_merge(session, "a")
    assert session.at == 7200


async def test_deletion_of_a_vm_names_why_its_merge_failed():
    session = SlowMerge("NoFaults")
    session.reason = "the volume is full"

    with pytest.raises(OperationFailed, match="the volume is full"):
        await _wait_for_merge(session, "a")
