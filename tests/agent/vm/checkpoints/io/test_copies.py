"""A copy of a VM has its checkpoints, whatever state a kill has left its merge in."""

from dataclasses import replace

from agent.storage.vhd.io.operations import copy_disk
from agent.vm.checkpoints.io.copies import bases_of, copy_checkpoints, copy_frozen
from agent.vm.checkpoints.io.files import CheckpointFiles
from protocol.checkpoints.jobs import JobKind
from protocol.names import VhdKind
from protocol.vm_files import VhdPath
from tests.agent.vm.checkpoints.io.kill_matrix import SPEC, VM, VOLUME, Machine, Store, tops_of


async def with_two_checkpoints():
    vm = await Machine().create()
    await vm.start()
    for name in ("one", "two"):
        await vm.write()
        await vm.run(JobKind.CREATE, name)
    await vm.write()
    return vm


async def copy_of(store):
    """Copy the bases by content, so that they get new identities, as an export does."""
    copy, source = Store(), CheckpointFiles(store, VOLUME, VM)
    for disk in SPEC.disks:
        await copy.make_vhd(VOLUME, disk.path, disk.size_bytes, VhdKind.DYNAMIC)
        async with (
            await store.open_vhd(VOLUME, disk.path, VM, 0, False) as old,
            await copy.open_vhd(VOLUME, disk.path, VM, 0) as new,
        ):
            await copy_disk(old, new)
    target, bases = replace(source, store=copy), bases_of(SPEC)
    await copy_checkpoints(await source.read_tree(), source, bases, target, bases, 9)
    return copy


async def test_copy_made_after_a_kill_in_a_merge_is_whole():
    vm, kills = await with_two_checkpoints(), []
    await vm.stop()
    vm.store.on_change = lambda: kills.append(vm.store.after_crash(vm.dice))
    await vm.job(await vm.order(JobKind.DELETE, "one")).run()

    for store in kills[::3]:
        await vm.check(await copy_of(store), vm.now)
    assert len(kills) > 20


async def test_live_move_copies_only_the_top_layer_after_the_frozen_ones():
    vm = await with_two_checkpoints()
    tree, target = await vm.files.read_tree(), replace(vm.files, store=Store())

    await copy_frozen(tree, vm.files, SPEC, target, SPEC, vm.epoch)

    await vm.check(target.store, vm.frozen["two"])
    for chain, top in zip(vm.chains, await tops_of(target, SPEC), strict=True):
        async with await target.store.open_vhd(VOLUME, top.path, VM, vm.epoch) as copy:
            await copy_disk(chain, copy)
            assert await copy.layers[0].allocated() == await chain.layers[0].allocated()
    await vm.check(target.store, vm.now)


async def test_live_move_away_from_a_parent_takes_in_its_data():
    vm = await Machine().create()
    await vm.start()
    await vm.write(20)
    await vm.stop()
    clone = SPEC.disks[0]
    await vm.store.rename(VOLUME, clone.path, "template.vhd")
    await vm.store.make_vhd(
        VOLUME, clone.path, 0, VhdKind.DIFFERENCING, VhdPath(VOLUME, "template.vhd")
    )
    await vm.start()
    await vm.write()
    await vm.run(JobKind.CREATE, "one")
    target = replace(vm.files, store=Store())
    moved = replace(SPEC, disks=tuple(replace(disk, kind=VhdKind.DYNAMIC) for disk in SPEC.disks))

    await copy_frozen(await vm.files.read_tree(), vm.files, SPEC, target, moved, vm.epoch)

    await vm.check(target.store, vm.now)
    top, _ = await tops_of(target, moved)
    async with await target.store.open_vhd(VOLUME, top.path, VM, vm.epoch) as copy:
        await copy_disk(vm.chains[0], copy)
        assert await copy.layers[0].allocated() == []
