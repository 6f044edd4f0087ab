"""A merge and a move survive the kill of the node that runs them, and of the coordinator."""

import pytest

from lab.common.polling import until
from tests.live.model.interruptions import Kill
from tests.live.model.machine import running_lab
from tests.live.model.operations import files, vms

BASE, CHILD = "Volume1/a/disk1.vhd", "Volume2/b/disk1.vhd"


async def write_ledger(lab, name, options):
    await lab.insist(f"vm create {name} {options} --seed 1", lambda now: name in now.vms)

    async def has_written():
        return (await lab.fetch()).vms[name].steps or None

    await until(f"{name} wrote nothing", has_written)
    await lab.insist(f"vm stop {name}", lambda now: now.vms[name].state == "Offline")
    await lab.check()


async def merge_with_kill(lab, kills_node):
    await write_ledger(lab, "a", f"{vms.LEDGER_GUEST} --volume Volume1")
    await lab.insist("vm delete a --keep-disks", lambda now: "a" not in now.vms)
    lab.promises.vms.clear()
    guest = "--memory 1MiB --workload ledger:rate=20/s"
    await write_ledger(lab, "b", f"{guest} --parent {BASE} --volume Volume2")
    assert lab.files[CHILD].end > lab.files[BASE].end
    lab.promises.give_up([BASE])

    lab.interruption = Kill(lab.lists.volumes["Volume2"].owner if kills_node else "coordinator")
    await lab.run(f"vhd merge {CHILD}")
    await lab.check()

    events = await lab.events()
    workers = [event["node"] for event in events if event["id"] == 9115]
    assert len(workers) == 1 + kills_node, "the kill did not interrupt the job"
    assert lab.lists.disks_of("b") == [BASE]
    await move_with_kill(lab, kills_node)
    await vms.start(lab, lab.lists.vms["b"])
    await lab.check()


async def move_with_kill(lab, kills_node):
    """Take the disk from its VM, and give it back."""
    away = "Volume2/away.vhd"
    lab.interruption = Kill(lab.lists.volumes["Volume2"].owner if kills_node else "coordinator")
    await lab.run(f"vhd move {BASE} {away}")
    await lab.check()
    assert (BASE in lab.files, away in lab.files) == (False, True)
    assert not await lab.run("vm start b")
    await files.transfer(lab, "move", away, BASE)


@pytest.mark.parametrize("kills_node", [True, False])
def test_a_merge_and_a_move_finish_after_a_kill_and_lose_nothing(tmp_path, kills_node):
    with running_lab(tmp_path) as (lab, run):
        run(merge_with_kill(lab, kills_node))
        assert list(lab.promises.ledgers) == [BASE]
