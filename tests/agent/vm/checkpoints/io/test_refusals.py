"""A job that fails or is cancelled before its commit leaves every file as it was."""

import itertools
from dataclasses import replace

import pytest

from agent.storage.errors import VolumeFull
from protocol.checkpoints.files import rescue_remedy
from protocol.checkpoints.jobs import CANCELLED, PREPARATION, JobKind
from protocol.vm_files import VhdPath
from tests.agent.vm.checkpoints.io.kill_matrix import (
    SECTOR,
    SECTORS,
    SPEC,
    VOLUME,
    Machine,
    Store,
    check_no_leftovers,
    read_state,
    tops_of,
    write_state,
)

CHANGES = [(JobKind.CREATE, "two"), (JobKind.APPLY, "one"), (JobKind.DELETE, "one")]
TREE = VhdPath(VOLUME, "/a/checkpoints/tree.json")


class SmallStore(Store):
    """It is full after `room` more files or texts."""

    room = float("inf")

    def _allocate(self):
        self.room -= 1
        if self.room < 0:
            raise VolumeFull("the volume is full")

    async def create_file(self, volume, path, size_bytes):
        if not await self.exists(volume, path):
            self._allocate()
        await super().create_file(volume, path, size_bytes)

    async def write_text(self, volume, path, text):
        self._allocate()
        await super().write_text(volume, path, text)


@pytest.fixture
async def vm():
    """A saved VM with a checkpoint. Its dynamic base is empty, so a merge must grow that."""
    vm = Machine()
    vm.store = SmallStore()
    vm.files = replace(vm.files, store=vm.store)
    await vm.create()
    await vm.start()
    await vm.run(JobKind.CREATE, "one")
    await vm.chains[1].write(0, [memoryview((7).to_bytes(4).ljust(SECTOR, b"\0"))], True)
    vm.now[SECTORS] = 7
    await vm.stop()
    await write_state(vm.store, "/a/saved", "before", vm.epoch)
    return vm


def contents(vm):
    return {where: file.to_bytes() for where, file in vm.store.files.items()} | vm.store.texts


async def test_apply_on_a_filling_volume_changes_nothing_or_has_disks_and_memory(vm):
    before = contents(vm)
    for room in itertools.count():
        vm.store.room = room
        result = await vm.job(await vm.order(JobKind.APPLY, "one")).run()
        if not result.is_unchanged:
            break
        assert result.reason
        assert contents(vm) == before

    assert room > 4
    assert (result.is_saved, await read_state(vm.store, "/a/saved")) == (True, "one")
    await vm.check(vm.store, vm.frozen["one"])


async def test_preparation_builds_the_files_of_an_apply_while_the_guest_writes(vm):
    await vm.start()
    order = await vm.order(JobKind.APPLY, "one")

    prepared = await vm.job(replace(order, attempt=PREPARATION, epoch=order.epoch - 1)).run()

    assert (prepared.reason, prepared.tree.revision) == ("", order.job.base)
    await vm.write()
    await vm.check(vm.store, vm.now)
    await vm.stop()
    vm.store.room = 2  # the memory's epoch, and the tree
    assert (await vm.job(replace(order, is_live=False)).run()).is_saved
    await vm.check(vm.store, vm.frozen["one"])


async def test_deletion_without_space_for_its_merge_keeps_the_checkpoint(vm):
    before, vm.store.room = contents(vm), 0

    result = await vm.job(await vm.order(JobKind.DELETE, "one")).run()

    assert VOLUME in result.reason
    assert (result.is_unchanged, contents(vm)) == (True, before)


async def test_lost_layer_refuses_the_deletion_but_not_the_apply(vm):
    lost, _ = await tops_of(vm.files, SPEC)
    del vm.store.files[lost]
    before = contents(vm)

    result = await vm.job(await vm.order(JobKind.DELETE, "one")).run()

    assert str(lost) in result.reason
    assert rescue_remedy() in result.reason
    assert contents(vm) == before
    await vm.run(JobKind.APPLY, "one")


@pytest.mark.parametrize(("kind", "name"), CHANGES)
async def test_cancellation_changes_nothing_until_the_commit_and_is_ignored_after(vm, kind, name):
    before = contents(vm)
    for checks in itertools.count():
        answers = itertools.chain([False] * checks, itertools.repeat(True))
        order = await vm.order(kind, name)
        result = await vm.job(order, is_cancelled=answers.__next__).run()
        if not result.reason:
            break
        assert (result.reason, contents(vm)) == (CANCELLED, before)

    assert checks > 1
    assert result.tree.revision == order.job.number
    await check_no_leftovers(vm.files)


async def test_lost_tree_is_not_read_as_empty_unless_the_vm_was_deleted(vm):
    order = replace(await vm.order(JobKind.MERGE, None), spec=replace(SPEC, has_layers=True))
    del vm.store.texts[TREE]
    assert (await vm.job(order).run()).tree.is_empty

    await vm.store.write_text(VOLUME, "/a/a.json", "{}")
    result = await vm.job(order).run()

    assert result.tree is None
    assert rescue_remedy() in result.reason


async def test_apply_that_was_committed_without_its_memory_is_no_success(vm):
    order = await vm.run(JobKind.APPLY, "one")
    await vm.store.remove_state(VOLUME, "/a/saved")

    result = await vm.job(replace(order, attempt=2)).run()

    assert (bool(result.reason), result.is_saved, result.is_unchanged) == (True, False, False)
