"""The environment, the command and the files of a program change while its VM is off."""

import base64
import gzip
import random
from dataclasses import replace

import pytest

from coordinator.store.rows import VmRow
from coordinator.vms.create_request import CreateVm
from coordinator.vms.program_changes import ProgramChange, check_held_programs
from coordinator.vms.reconfigure import SetVm
from protocol.checkpoints.tree import Checkpoint
from protocol.container_image import ContainerImage, Program
from protocol.names import LinuxGuest
from protocol.program_files import CONTENT_BYTES_MAX, FILES_MAX, ProgramFile
from protocol.workload import LINUX_WORKLOAD
from tests.coordinator.builders import MIB, spec
from tests.coordinator.driver import formed
from tests.coordinator.operating import accepted, refusal


def file(path, content=b""):
    text = base64.b64encode(gzip.compress(content, mtime=0)).decode()
    return ProgramFile.from_gzip(path, text, is_executable=False)


IMAGE = ContainerImage(Program("app:1", ("entry",), ("A=image",), "/", 0, 0, (), 15), ("run",), ())
SPEC = replace(
    spec(128 * MIB),
    guest=LinuxGuest(),
    workload=LINUX_WORKLOAD,
    program=IMAGE.program_with({"A": "1", "B": "2"}, ["own"]),
    program_files=(file("/a"),),
    image_defaults=IMAGE,
)


def with_vm(wanted=SPEC, start=False):
    world = formed("abc")
    for agent in world.core.state.agents:
        agent.hello = replace(agent.hello, linux_problem="")
    accepted(world, CreateVm("app", wanted, "a", start), 2)
    return world


def with_checkpoints(current, specs):
    vm = with_vm(current).core.state.cache.vms["app"]
    held = tuple(Checkpoint(number, "c", 0.0, each) for number, each in enumerate(specs, start=1))
    tree = replace(vm.checkpoints.tree, checkpoints=held)
    return replace(vm, checkpoints=replace(vm.checkpoints, tree=tree))


def change(**fields):
    return SetVm("app", {}, ProgramChange(**fields))


def stored(world):
    return world.core.state.cache.vms["app"].spec


def test_what_is_not_named_stays():
    world = with_vm()

    accepted(world, change(environment=(("B", "3"),), files=(file("/b"),)), 1)

    assert stored(world).program == IMAGE.program_with({"A": "1", "B": "3"}, ["own"])
    assert list(world.vm("app")["files"]) == ["/a", "/b"]


def test_what_is_removed_returns_to_the_image():
    world = with_vm()

    accepted(world, change(removed_variables=("A", "B"), command=(), removed_files=("/a",)), 1)

    assert stored(world).program == IMAGE.program_with({}, ())
    assert not stored(world).program_files


def test_capabilities_stay_until_they_are_removed():
    world = with_vm()

    accepted(world, change(capabilities=("NET_ADMIN", "SYS_TIME")), 1)
    accepted(world, change(command=("new",), capabilities=("IPC_LOCK",)), 1)
    accepted(world, change(removed_capabilities=("SYS_TIME",)), 1)

    assert world.vm("app")["cap_add"] == ["IPC_LOCK", "NET_ADMIN"]


def test_running_vm_is_refused():
    assert refusal(with_vm(start=True), change(command=("new",))).code == "vm-on"


def test_vm_of_an_earlier_release_needs_the_defaults_for_its_command():
    world = with_vm(replace(SPEC, image_defaults=None))

    assert "image convert" in refusal(world, change(command=("new",))).message
    accepted(world, change(command=("new",), defaults=IMAGE), 1)
    assert world.vm("app")["command"] == ["entry", "new"]


@pytest.mark.parametrize(
    "fields",
    [
        *({"files": (file(path),)} for path in ("b", "/", "/../b", "/proc/b", "/a/b", "/b\0")),
        {"files": (file("/b", bytes(CONTENT_BYTES_MAX + 1)),)},
        {"files": tuple(file(f"/{number}") for number in range(FILES_MAX))},
        {"files": (ProgramFile("/b", ("text",), False),)},
        {"environment": (("A", "x" * 5000),)},
    ],
)
def test_bad_input_changes_nothing(fields):
    world = with_vm()
    before = stored(world)

    assert refusal(world, change(command=("new",), **fields)).code == "bad-guest"
    assert stored(world) == before


@pytest.mark.parametrize("held", [SPEC, replace(SPEC, program=IMAGE.program, program_files=())])
def test_stored_checkpoint_keeps_its_own_program(held):
    vm = with_checkpoints(SPEC, [SPEC, held])

    assert VmRow.read(vm.data()) == vm


def test_large_files_of_many_checkpoints_fit_only_while_they_are_the_same():
    large = replace(SPEC, program_files=(file("/a", random.Random(0).randbytes(30_000)),))
    vm = with_checkpoints(large, [large] * 8)

    assert check_held_programs(vm) is None
    assert check_held_programs(replace(vm, spec=SPEC)).code == "too-many-checkpoints"
