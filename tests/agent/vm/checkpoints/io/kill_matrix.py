"""Runs checkpoint jobs on files in memory, and examines what a kill at each step would leave.

A step is any change that reaches the store. A kill loses any part of the writes that were not
flushed. The guest, if it runs, writes throughout a merge.
"""

import asyncio
import itertools
from dataclasses import replace
from random import Random

from agent.storage.vhd.io.files import read_bytes
from agent.vm.checkpoints.io.files import CheckpointFiles
from agent.vm.checkpoints.io.job import CheckpointJob, Guest
from protocol.checkpoints.jobs import Job, JobKind
from protocol.checkpoints.tree import Checkpoint
from protocol.errors import Refused
from protocol.messages import RunCheckpointJob
from protocol.names import Fill, SavedState, VhdKind, VmDisk, VmSpec, Workload
from protocol.vm_files import VhdPath
from tests.agent.storage.vhd.io.memory_store import SECTOR, MemoryStore

VOLUME, VM, SECTORS = "Volume1", "a", 16
DISKS = tuple(VmDisk(VOLUME, f"a/disk{number}.vhd", SECTORS * SECTOR) for number in (1, 2))
SPEC = VmSpec(4096, Workload("idle"), Fill.ZERO, 1, DISKS, VOLUME)


class Store(MemoryStore):
    """A `VhdFolder` whose text files are replaced atomically, as on a volume."""

    def __init__(self):
        super().__init__()
        self.texts = {}

    def after_crash(self, dice):
        store = Store()
        store.files, store.texts = super().after_crash(dice).files, dict(self.texts)
        return store

    async def exists(self, volume, path):
        return VhdPath(volume, path) in self.texts | self.files

    async def read_text(self, volume, path):
        return self.texts.get(VhdPath(volume, path))

    async def write_text(self, volume, path, text):
        self.texts[VhdPath(volume, path)] = text
        self.changed()

    async def rename(self, volume, path, to, replaces=False):
        if VhdPath(volume, path) in self.texts:
            self.texts[VhdPath(volume, to)] = self.texts.pop(VhdPath(volume, path))
            self.changed()
        else:
            await super().rename(volume, path, to, replaces)

    async def remove_state(self, volume, path):
        for files in (self.files, self.texts):
            for where in [file for file in files if file.path.startswith(f"{path}/")]:
                del files[where]
                self.changed()


async def write_state(store, folder, text, epoch):
    await store.make_vhd(VOLUME, f"{folder}/memory.vhd", SECTOR)
    async with await store.open_vhd(VOLUME, f"{folder}/memory.vhd", VM, 0) as disk:
        await disk.write(0, [memoryview(text.ljust(SECTOR).encode())], fua=True)
    await store.write_text(VOLUME, f"{folder}/state.json", f'{{"epoch": {epoch}}}')


async def read_state(store, folder):
    if not await store.exists(VOLUME, f"{folder}/state.json"):
        return None
    async with await store.open_vhd(VOLUME, f"{folder}/memory.vhd", VM, 0) as disk:
        return (await read_bytes(disk, 0, SECTOR)).decode().strip()


async def resumable_state(files):
    """Return the saved state, unless a node would refuse to open the disks for it."""
    epoch = await files.memory_epoch("/a/saved")
    try:
        await files.chains(replace(SPEC, saved=SavedState(epoch or 0)))
    except Refused:
        return None
    return await read_state(files.store, "/a/saved")


async def tops_of(files, spec):
    return [chain[0] for chain in await files.chains(spec)]


async def read_disks(store, tops):
    """Return the number in each sector of all disks."""
    contents = []
    for top in tops:
        async with await store.open_vhd(top.volume, top.path, VM, 0, False) as disk:
            content = await read_bytes(disk, 0, disk.size_bytes)
        contents += [int.from_bytes(content[at : at + 4]) for at in range(0, len(content), SECTOR)]
    return contents


class Machine:
    """A VM with two disks. `now` and `frozen` are what it and its checkpoints must hold."""

    def __init__(self, seed=0):
        self.store, self.dice, self.numbers = Store(), Random(seed), itertools.count(1)
        self.files = CheckpointFiles(self.store, VOLUME, VM)
        self.now, self.frozen, self.in_flight = [0] * (2 * SECTORS), {}, {}
        self.chains, self.epoch, self.kills = None, 1, 0

    async def create(self):
        for disk, kind in zip(DISKS, (VhdKind.FIXED, VhdKind.DYNAMIC), strict=True):
            await self.store.make_vhd(VOLUME, disk.path, disk.size_bytes, kind)
        return self

    async def start(self):
        self.epoch += 1
        tops = await tops_of(self.files, SPEC)
        self.chains = [await self.store.open_vhd(VOLUME, top.path, VM, self.epoch) for top in tops]
        await self.store.remove_state(VOLUME, "/a/saved")

    async def stop(self):
        for chain in self.chains or ():
            await chain.close()
        self.chains = None

    async def write(self, count=3):
        for _ in range(count):
            index, value = self.dice.randrange(len(self.now)), next(self.numbers)
            self.in_flight = {index: value}
            content = memoryview(value.to_bytes(4).ljust(SECTOR, b"\0"))
            await self.chains[index // SECTORS].write(index % SECTORS * SECTOR, [content], True)
            self.now[index], self.in_flight = value, {}

    async def order(self, kind, name):
        tree, number = await self.files.read_tree(), next(self.numbers)
        subject = next(
            (checkpoint for checkpoint in tree.checkpoints if checkpoint.name == name), None
        )
        if kind is JobKind.CREATE:
            saved = None if self.chains is None else SavedState(self.epoch)
            subject = Checkpoint(number, name, 0.0, replace(SPEC, saved=saved))
            self.frozen[name] = list(self.now)
        self.epoch += kind is JobKind.APPLY
        job = Job(number, kind, tree.revision, subject, (subject.id,) if subject else ())
        head = "lab", 1, "n-1", VM, self.epoch, SPEC
        return RunCheckpointJob(*head, job, 1, self.chains is not None, True)

    def job(self, order, **more):
        async def write_memory(folder):
            await write_state(self.store, folder, order.job.subject.name, self.epoch)

        guest = None if self.chains is None else Guest(self.chains, write_memory, lambda: True)
        return CheckpointJob(order, self.files, guest, **more)

    async def run(self, kind, name=None, with_kills=False, **changes):
        order, kills = replace(await self.order(kind, name), **changes), []
        saved = await resumable_state(self.files)

        def kill():
            kills.append((self.store.after_crash(self.dice), list(self.now), dict(self.in_flight)))

        self.store.on_change = kill if with_kills else lambda: None
        running = asyncio.create_task(self.job(order).run())
        while self.chains and kind is not JobKind.CREATE and not running.done():
            await self.write(1)
        result = await running
        self.store.on_change = lambda: None
        assert not result.reason
        for store, now, in_flight in kills:
            await self._examine(store, order, now, in_flight, saved)
        self.kills += len(kills)
        if kind is JobKind.APPLY:
            self.now = list(self.frozen[name])
        await self.check(self.store, self.now)
        return order

    async def _examine(self, store, order, now, in_flight, saved):
        """Check the files after a kill, and again once another node has taken the job over."""
        files = CheckpointFiles(store, VOLUME, VM)
        is_committed = (await files.read_tree()).revision == order.job.number
        is_applied = is_committed and order.job.kind is JobKind.APPLY
        now = self.frozen[order.job.subject.name] if is_applied else now
        await self.check(store, now, in_flight)
        if is_applied:
            assert await resumable_state(files) in (None, order.job.subject.name)
        retry = replace(order, attempt=2, is_live=False, merges=True)
        result = await CheckpointJob(retry, files).run()
        assert bool(result.reason) == (not is_committed and order.job.kind is not JobKind.MERGE)
        assert result.is_saved == (is_applied and order.job.subject.spec.saved is not None)
        if is_applied:
            saved = order.job.subject.name if result.is_saved else None
        assert await resumable_state(files) == saved
        await self.check(store, now, in_flight)
        await CheckpointJob(replace(retry, job=Job(0, JobKind.MERGE, 0)), files).run()
        await self.check(store, now, in_flight)
        await check_no_leftovers(files)

    async def check(self, store, now, in_flight=None):
        files = CheckpointFiles(store, VOLUME, VM)
        contents = await read_disks(store, await tops_of(files, SPEC))
        for index, value in (in_flight or {}).items():
            contents[index] = now[index] if contents[index] == value else contents[index]
        assert contents == now, "the guest has lost a write"
        tree = await files.read_tree()
        for checkpoint in tree.checkpoints:
            tops = [files.top(tree, disk, checkpoint.layers) for disk in DISKS]
            assert await read_disks(store, tops) == self.frozen[checkpoint.name], (
                f"{checkpoint.name} has changed"
            )
            memory = await read_state(store, f"/a/checkpoints/{checkpoint.id}")
            assert memory == (checkpoint.spec.saved and checkpoint.name)


async def check_no_leftovers(files):
    tree = await files.read_tree()
    named = {layer.name for layer in tree.layers} | {"tree.json"}
    named |= {str(checkpoint.id) for checkpoint in tree.checkpoints}
    paths = (where.path.split("/") for where in files.store.files | files.store.texts)
    assert {parts[3] for parts in paths if parts[2] == "checkpoints"} <= named
    assert tree.next_cleanup() is None


async def life(is_running, seed=0, with_kills=True):
    """Take a chain of three, branch, and delete all in an order that needs each kind of merge."""
    vm = await Machine(seed).create()

    async def run(kind, name):
        await vm.stop()
        await vm.start()
        await vm.write()
        if kind is JobKind.APPLY or not is_running:
            await vm.stop()
        if kind is JobKind.APPLY:
            await write_state(vm.store, "/a/saved", "before the apply", vm.epoch)
        await vm.run(kind, name, with_kills)
        if vm.chains:
            await vm.write()
            await vm.check(vm.store, vm.now)

    for name in ("one", "two", "three"):
        await run(JobKind.CREATE, name)
    await run(JobKind.APPLY, "two")
    await run(JobKind.CREATE, "four")
    for name in ("one", "two", "three", "four"):
        await run(JobKind.DELETE, name)
    await vm.stop()
    assert {where.path for where in vm.store.files} == {"/a/disk1.vhd", "/a/disk2.vhd"}
    assert vm.store.open_count == 0
    return vm.kills


async def job_repeated_after_restore():
    """A backup has an apply open that has long since ended. Its repeat must change nothing."""
    vm = await Machine().create()
    await vm.start()
    await vm.run(JobKind.CREATE, "one")
    await vm.stop()
    uncommitted = await vm.order(JobKind.APPLY, "one")
    await vm.start()
    await vm.write()
    await vm.stop()
    assert (await vm.job(replace(uncommitted, attempt=2)).run()).reason
    await vm.check(vm.store, vm.now)

    committed = await vm.run(JobKind.APPLY, "one")
    await vm.start()
    await vm.write()
    await vm.stop()
    assert not (await vm.job(replace(committed, attempt=2, epoch=vm.epoch)).run()).is_saved
    assert await read_state(vm.store, "/a/saved") is None

    await vm.run(JobKind.CREATE, "two")
    assert (await vm.job(replace(committed, attempt=2, epoch=vm.epoch)).run()).reason
    await vm.check(vm.store, vm.now)
    await _repeat_apply_killed_at_its_commit(vm)
    return [checkpoint.name for checkpoint in (await vm.files.read_tree()).checkpoints]


async def _repeat_apply_killed_at_its_commit(vm):
    """The guest has run on the applied disks, so the memory that was built no longer fits them."""
    order, kills = await vm.order(JobKind.APPLY, "one"), []
    vm.store.on_change = lambda: kills.append(vm.store.after_crash(vm.dice))
    await vm.job(order).run()
    for store in kills:
        vm.store, vm.files = store, replace(vm.files, store=store)
        if (await vm.files.read_tree()).revision == order.job.number:
            break
    vm.now = list(vm.frozen["one"])
    await vm.start()
    await vm.write()
    await vm.stop()
    assert not (await vm.job(replace(order, attempt=2, epoch=vm.epoch)).run()).is_saved
    assert await read_state(vm.store, "/a/saved") is None
