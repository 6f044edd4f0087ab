"""Steps that once lost data or reported a false success, which a short random run may not reach."""

import pytest

from tests.live.model.interruptions import Kill
from tests.live.model.machine import running_lab
from tests.live.model.operations import (
    backups,
    checkpoints,
    cmdlets,
    moves,
    resources,
    vms,
    volumes,
)
from tests.support.pwsh import needs_pwsh

TRIES = 5


async def restore_after_storage_move(lab):
    await lab.insist(
        f"vm create a {vms.LEDGER_GUEST} --seed 1 --volume Volume1", lambda now: "a" in now.vms
    )
    await lab.check()
    await backups.backup(lab, None)
    await lab.insist("vm move-storage a --to Volume2", lambda now: now.vms["a"].home == "Volume2")
    await lab.check()
    await backups.restore(lab, lab.backups[0])
    await lab.check()
    assert lab.lists.disks_of("a") == ["Volume2/a/disk1.vhd"]
    await moves.move_storage(lab, lab.lists.vms["a"])


async def kill_during_save(lab):
    await lab.insist(f"vm create a {vms.LEDGER_GUEST} --seed 1", lambda now: "a" in now.vms)
    for _ in range(TRIES):  # on a busy machine the kill can come too late
        await lab.insist("vm start a", lambda now: now.vms["a"].state == "Online")
        await lab.check()
        lab.interruption = Kill(lab.lists.vms["a"].node)
        await vms.save(lab, lab.lists.vms["a"])
        if not (await lab.settle()).vms["a"].saved:
            return
    pytest.fail(f"none of {TRIES} kills interrupted a save")


async def restore_from_before_the_checkpoints(lab):
    await lab.insist(f"vm create a {vms.LEDGER_GUEST} --seed 1", lambda now: "a" in now.vms)
    await lab.check()
    await backups.backup(lab, None)
    for _ in range(2):
        name = await checkpoints.create(lab, lab.lists.vms["a"])
        await lab.check()
    await moves.move_storage(lab, lab.lists.vms["a"])
    await lab.check()
    await backups.restore(lab, lab.backups[0])
    await lab.check()
    assert lab.lists.vms["a"].checkpoint_count == 2
    await vms.stop(lab, lab.lists.vms["a"])
    await lab.check()
    await checkpoints.apply(lab, (lab.lists.vms["a"], name))


async def kills_during_checkpoint_jobs(lab):
    await lab.insist(f"vm create a {vms.LEDGER_GUEST} --seed 1", lambda now: "a" in now.vms)
    await lab.check()
    name = await checkpoints.create(lab, lab.lists.vms["a"])
    for step in (checkpoints.create, checkpoints.apply, checkpoints.delete):
        if step is checkpoints.delete:  # under 2008r2 it merges only then
            await vms.stop(lab, lab.lists.vms["a"])
        await lab.check()
        vm = lab.lists.vms["a"]
        lab.interruption = Kill(vm.node, after_s=0.4)
        await step(lab, vm if step is checkpoints.create else (vm, name))
        await lab.check()


async def format_twice_under_one_owner(lab):
    for _ in range(2):
        await lab.insist("vhd create Volume1/old.vhd 512KiB", lambda now: now.vhds)
        await lab.check()
        await volumes.format_(lab, lab.lists.volumes["Volume1"])
    await lab.insist(f"vm create a {vms.LEDGER_GUEST} --seed 1", lambda now: "a" in now.vms)


async def restore_names_and_an_offline_configuration(lab):
    await lab.insist(f"vm create a {vms.LEDGER_GUEST} --seed 1", lambda now: "a" in now.vms)
    for step in (resources.rename_vm_resource, *[resources.fail_configuration] * 2):
        await lab.check()
        await step(lab, lab.lists.vms["a"])
    await lab.insist("disk rename Volume1 data", lambda now: now.volumes["Volume1"].disk == "data")
    await resources.stop_configuration(lab, (await lab.settle()).vms["a"])
    await lab.check()
    before = (await lab.require("group show a")).answer["resources"]
    await backups.backup(lab, None)
    await resources.rename_disk(lab, lab.lists.volumes["Volume1"])
    await resources.rename_vm_resource(lab, lab.lists.vms["a"])
    await resources.start_configuration(lab, lab.lists.vms["a"])
    await backups.restore(lab, lab.backups[0])
    after = (await lab.require("group show a")).answer["resources"]
    assert [(one["name"], one["state"]) for one in after] == [
        (r["name"], "Offline") for r in before
    ]
    assert lab.lists.volumes["Volume1"].disk == "data"
    await vms.start(lab, lab.lists.vms["a"])


@pytest.mark.parametrize(
    "steps",
    [
        format_twice_under_one_owner,
        restore_from_before_the_checkpoints,
        kills_during_checkpoint_jobs,
        restore_after_storage_move,
        kill_during_save,
        restore_names_and_an_offline_configuration,
    ],
)
def test_known_steps_lose_nothing_and_report_truthfully(tmp_path, steps):
    with running_lab(tmp_path) as (lab, run):
        run(steps(lab))
        run(lab.check())
        assert [ledger.seed for ledger in lab.promises.ledgers.values()] == [1]


async def restore_after_moves_with_checkpoints(lab):
    options = f"{vms.LEDGER_GUEST} --seed 1 --volume node1:/VMs --no-ha"
    await lab.insist(f"vm create a {options}", lambda now: "a" in now.vms)
    await lab.check()
    await checkpoints.create(lab, lab.lists.vms["a"])
    await backups.backup(lab, None)
    await lab.require("migrate a --to node3 --storage node3:/VMs")
    await lab.check()
    await backups.restore(lab, lab.backups[0])
    assert lab.lists.disks_of("a") == ["node3:/VMs/a/disk1.vhd"]


def test_restore_finds_disk_below_checkpoints_after_a_move(tmp_path):
    with running_lab(tmp_path, "2012r2") as (lab, run):
        run(restore_after_moves_with_checkpoints(lab))


async def remove_layer_of_a_forgotten_vm(lab):
    await backups.backup(lab, None)
    await lab.insist(f"vm create a {vms.LEDGER_GUEST} --seed 1", lambda now: "a" in now.vms)
    await lab.check()
    await checkpoints.create(lab, lab.lists.vms["a"])
    await backups.restore(lab, lab.backups[0])
    [layer] = (at for at in lab.lists.vhds if at.endswith(".avhd"))
    await cmdlets.remove(lab, layer)
    assert lab.refusals["RemoveFileSystemItemIOError"] == 1


@needs_pwsh
def test_remove_item_does_not_take_a_detached_checkpoint_disk_for_a_plain_file(tmp_path):
    with running_lab(tmp_path) as (lab, run):
        run(remove_layer_of_a_forgotten_vm(lab))


async def restore_vm_that_waits_for_its_node(lab):
    options = f"{vms.LEDGER_GUEST} --seed 1 --volume Volume1 --node node2 --no-ha"
    await lab.insist(f"vm create a {options}", lambda now: "a" in now.vms)
    await lab.check()
    name = await checkpoints.create(lab, lab.lists.vms["a"])
    await lab.require("node pause node2")
    await lab.check()
    await checkpoints.apply(lab, (lab.lists.vms["a"], name))
    await lab.check()
    await backups.backup(lab, None)
    await checkpoints.delete(lab, (lab.lists.vms["a"], name))
    await lab.check()
    await backups.restore(lab, lab.backups[0])
    assert (lab.lists.vms["a"].running, lab.lists.vms["a"].checkpoint_count) == (False, 0)


def test_restore_reads_the_checkpoints_of_a_vm_that_cannot_start(tmp_path):
    with running_lab(tmp_path) as (lab, run):
        run(restore_vm_that_waits_for_its_node(lab))
