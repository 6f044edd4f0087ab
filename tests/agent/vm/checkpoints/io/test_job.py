"""Checkpoint jobs lose nothing, wherever they are killed or fail."""

import itertools
from dataclasses import replace

import pytest

from agent.storage.errors import VolumeFull
from protocol.checkpoints.jobs import JobKind
from protocol.errors import ClusterError, Refused
from tests.agent.vm.checkpoints.io import mutants
from tests.agent.vm.checkpoints.io.kill_matrix import (
    SPEC,
    Machine,
    check_no_leftovers,
    job_repeated_after_restore,
    life,
)


@pytest.mark.slow
@pytest.mark.parametrize("is_running", [False, True], ids=["off", "running"])
async def test_kill_at_every_step_keeps_the_guest_and_all_checkpoints(is_running):
    assert await life(is_running) > 100


async def test_job_from_a_restored_database_changes_nothing():
    assert await job_repeated_after_restore() == ["one", "two"]


def running_life():
    return life(True)


def life_without_kills():
    return life(True, with_kills=False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "scenario"),
    [
        (mutants.open_the_disks_that_the_database_names, life_without_kills),
        (mutants.commit_before_the_files_exist, running_life),
        (mutants.resume_on_the_frozen_layer, life_without_kills),
        (mutants.keep_the_saved_state_through_an_apply, running_life),
        (mutants.remove_the_saved_state_before_the_commit, running_life),
        (mutants.record_a_merge_before_it_is_done, running_life),
        (mutants.merge_into_a_parent_with_other_children, life_without_kills),
        (mutants.merge_into_a_base_that_a_checkpoint_has, life_without_kills),
        (mutants.carry_out_a_repeated_job, job_repeated_after_restore),
        (mutants.ignore_the_revision, job_repeated_after_restore),
        (mutants.restore_memory_after_the_guest_has_run, job_repeated_after_restore),
    ],
    ids=lambda function: function.__name__,
)
async def test_mutant_is_detected(mutant, scenario):
    with mutant(), pytest.raises((AssertionError, ClusterError)):
        await scenario()


async def running_with_a_checkpoint():
    vm = await Machine().create()
    await vm.start()
    await vm.write()
    await vm.run(JobKind.CREATE, "one")
    await vm.write()
    return vm


@pytest.mark.parametrize(("kind", "name"), [(JobKind.CREATE, "two"), (JobKind.DELETE, "one")])
async def test_error_at_every_step_leaves_a_guest_that_can_go_on(kind, name):
    """The failing change takes effect, like a request whose reply is lost."""
    for step in itertools.count():
        vm, changes = await running_with_a_checkpoint(), itertools.count()

        def fail(changes=changes, step=step):
            if next(changes) == step:
                raise VolumeFull("the volume is full")

        vm.store.on_change = fail
        await vm.job(await vm.order(kind, name)).run()
        vm.store.on_change, has_failed = (lambda: None), next(changes) > step
        await vm.write()
        await vm.check(vm.store, vm.now)
        await vm.run(JobKind.CREATE, "later")
        await vm.run(JobKind.MERGE)
        await check_no_leftovers(vm.files)
        if not has_failed:
            break
    assert step > 5


async def test_merge_waits_while_it_is_not_allowed():
    vm = await running_with_a_checkpoint()

    await vm.run(JobKind.DELETE, "one", merges=False)

    tree = await vm.files.read_tree()
    assert (tree.checkpoints, len(tree.layers)) == ((), 2)
    await vm.stop()
    await vm.run(JobKind.MERGE)
    assert (await vm.files.read_tree()).is_empty


async def test_interrupted_merge_is_no_failure_and_the_guest_starts():
    vm = await running_with_a_checkpoint()
    await vm.write(20)
    await vm.stop()
    answers = itertools.chain([True, True], itertools.repeat(False))

    order = await vm.order(JobKind.DELETE, "one")
    result = await vm.job(order, may_merge=lambda: next(answers)).run()

    assert (result.reason, result.tree.next_cleanup().merges) == ("", True)
    await vm.start()
    await vm.write()
    await vm.check(vm.store, vm.now)


async def test_missing_tree_refuses_the_start_instead_of_opening_the_base():
    vm = await running_with_a_checkpoint()
    vm.store.texts.clear()

    with pytest.raises(Refused, match=r"Volume1/a/checkpoints/tree\.json"):
        await vm.files.chains(replace(SPEC, has_layers=True))
