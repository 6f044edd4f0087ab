"""Real pages into a file and back: the guest goes on where it stopped, or nothing is lost."""

import asyncio
import json
from dataclasses import replace
from pathlib import Path

import pytest

from agent.events import GuestPaused, GuestResumed, VmCreated, VmDestroyed, VmFailed
from agent.vm.io.files import VmStorage
from agent.vm.save_events import StateNotWritten, StateWritten
from protocol.names import Epoch, Fill, Hold, SavedState, VmDisk, VolumeName, Workload
from protocol.vm_files import memory_path, metadata_path
from tests.agent.io.machine import VM, E, Machine, spec_of, with_guest
from tests.agent.storage.vdisk.io.volume_model import ModelVolume, SameLoop

WAVE = spec_of(8 << 20, Workload("wave", 40_000_000), Fill.RANDOM)
SAVED = replace(WAVE, saved=SavedState(E))
NEXT = Epoch(E + 1)


def files(folder: Path) -> list[Path]:
    """What is left of memory that was saved on the node."""
    return [*folder.rglob("memory.vhd")]


async def stood(one: Machine) -> tuple[int, bytes]:
    """Its steps and its pages, once it has done something and stands."""
    vm = one.vms[VM]
    assert vm.worker is not None
    assert vm.memory is not None
    async with asyncio.timeout(10):
        while vm.worker.steps < 50:  # noqa: ASYNC110 - a worker sets no event
            await asyncio.sleep(0)
    one.vms.set_holds(VM, E, Hold.OPERATOR)
    await one.heard(GuestPaused)
    return vm.worker.steps, vm.memory.digest(sampled=False)


async def saved(one: Machine) -> tuple[int, bytes]:
    was = await stood(one)
    one.vms.save(VM, E)
    await one.heard(StateWritten)
    await one.vms.destroy(VM)
    await one.heard(VmDestroyed)
    return was


async def test_every_page_comes_back_and_the_guest_goes_on(tmp_path: Path) -> None:
    one = Machine("127.88.7.1", tmp_path)
    try:
        await with_guest(one, WAVE)
        steps, digest = await saved(one)

        one.vms.create(VM, NEXT, SAVED, Hold.OPERATOR)
        await one.heard(VmCreated)
        vm = one.vms[VM]
        assert vm.memory is not None
        assert vm.memory.digest(sampled=False) == digest
        one.vms.set_holds(VM, NEXT, Hold.NONE)
        await one.heard(GuestResumed)
        assert vm.worker is not None
        assert vm.worker.steps >= steps

        await one.vms.remove_state(VM, SAVED)
        assert not files(tmp_path)
    finally:
        await one.close()


def spoil(folder: Path, what: str) -> None:
    """Change one byte, or cut the file, or lose what says that it is whole."""
    memory, told = (folder / "vms" / name(VM).lstrip("/") for name in (memory_path, metadata_path))
    match what:
        case "a page":
            content = bytearray(memory.read_bytes())
            content[3 << 20] ^= 1
            memory.write_bytes(content)
        case "its end":
            memory.write_bytes(memory.read_bytes()[: 5 << 20])
        case "its description":
            told.write_text("{")
        case "its last word":
            told.unlink()
        case "its epoch":
            told.write_text(json.dumps({**json.loads(told.read_text()), "epoch": 1}))


@pytest.mark.parametrize(
    ("what", "why"),
    [
        ("a page", "damaged"),
        ("its end", "footer"),
        ("its description", "damaged"),
        ("its last word", "incomplete"),
        ("its epoch", "not from the last save"),
    ],
)
async def test_a_damaged_file_is_said_to_be_and_starts_nothing(
    tmp_path: Path, what: str, why: str
) -> None:
    one = Machine("127.88.7.2", tmp_path)
    try:
        await with_guest(one, replace(WAVE, workload=Workload("idle"), fill=Fill.RANDOM))
        one.vms.save(VM, E)
        await one.heard(StateWritten)
        await one.vms.destroy(VM)
        spoil(tmp_path, what)

        one.vms.create(VM, NEXT, SAVED, Hold.OPERATOR)

        assert why in (await one.heard(VmFailed)).reason
        assert one.vms.get(VM) is None
        assert files(tmp_path), "it is for an operator to give up"
    finally:
        await one.close()


async def test_the_file_is_on_the_volume_of_the_vm_and_a_full_one_costs_nothing(
    tmp_path: Path,
) -> None:
    home = VolumeName("Volume1")
    spec = replace(WAVE, home=home, disks=(VmDisk(home, "sql01/disk1.vhd", 1 << 20),))
    volume = ModelVolume()
    one = Machine("127.88.7.3", tmp_path, VmStorage(tmp_path / "vms", volume, SameLoop()))
    try:
        await with_guest(one, spec)
        await stood(one)
        volume.broken = "The volume is full."
        one.vms.save(VM, E)
        assert (await one.heard(StateNotWritten)).reason == "The volume is full."
        one.vms.set_holds(VM, E, Hold.NONE)
        await one.heard(GuestResumed)

        volume.broken = ""
        await saved(one)

        assert memory_path(VM) in volume.disks
        assert not files(tmp_path)
    finally:
        await one.close()
