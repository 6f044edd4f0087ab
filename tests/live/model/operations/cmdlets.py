"""PowerShell's file cmdlets on virtual disks, including those that are in use, and `Get-VM`."""

from protocol.vm_files import node_of
from tests.live.model.checkpoints import layers_over
from tests.live.model.lists import location
from tests.live.model.operations import chains, files, places, subjects
from tests.live.model.operations.places import path_literal
from tests.live.model.operations.registry import operation
from tests.live.model.shell import NODE, literal


def visible(lab):
    """Return the disks with a file that the session's node sees."""
    if not subjects.shell_is_usable(lab):
        return []
    return [at for at in subjects.disks(lab) if at in lab.files and node_of(at) in (None, NODE)]


def takeable(lab):
    """Leave out the disks of VMs that are off, because the cmdlets may take those away."""
    in_use = set()
    for vm in subjects.vms(lab):
        for disk in vm.disks:
            is_below_checkpoints = vm.checkpoint_count and layers_over(vm, disk, lab.files)
            if vm.running or vm.saved or is_below_checkpoints:
                in_use.add(location(disk))
    return [at for at in visible(lab) if at in in_use or lab.lists.vhds[at].vm is None]


def copyable(lab):
    unused, originals = chains.unused(lab), files.originals(lab)
    return [at for at in visible(lab) if at in originals or at not in unused]


def destination(lab, original):
    at = places.any_path(lab, places.any_root(lab, NODE), near=[original])
    others = [other for other in takeable(lab) if other != original]
    return lab.random.choice([unless_attached(lab, at), *others[:1]])


def unless_attached(lab, at):
    """The cmdlets would replace the disk of a VM that is off."""
    is_attached = at in lab.lists.vhds and lab.lists.vhds[at].vm
    return f"{at.rpartition('/')[0]}/item{next(lab.numbers)}.vhd" if is_attached else at


async def transfer(lab, cmdlet, original, at, options=""):
    folder = f"$null = [IO.Directory]::CreateDirectory((Split-Path {path_literal(at)}))"
    paths = f"-LiteralPath {path_literal(original)} -Destination {path_literal(at)}"
    command = f"{folder}; {cmdlet} {paths}{options}"
    await files.run_transfer(lab, lab.run_cmdlet, command, original, at, cmdlet == "Copy-Item")


@operation(2, on=copyable, killable=False, takes_space=True)
async def copy(lab, original):
    await transfer(lab, "Copy-Item", original, destination(lab, original))


@operation(2, on=takeable, killable=False, takes_space=True)
async def move(lab, original):
    options = lab.random.choice(("", " -Force", " -Force"))
    await transfer(lab, "Move-Item", original, destination(lab, original), options)


@operation(1, on=takeable, killable=False)
async def rename(lab, original):
    folder, _, name = original.rpartition("/")
    name = lab.random.choice((places.respelled(lab, name), f"{places.any_name(lab)}.vhd"))
    command = f"Rename-Item -LiteralPath {path_literal(original)} -NewName {literal(name)}"
    at = f"{folder}/{name}"
    await files.run_transfer(lab, lab.run_cmdlet, command, original, at, is_copy=False)


@operation(1, on=takeable, killable=False)
async def remove(lab, at):
    command = f"Remove-Item -LiteralPath {path_literal(at)}"
    result = await lab.run_cmdlet(command, lambda now: at not in now.vhds)
    if result.may_have_happened:
        lab.promises.give_up([at])


@operation(1, on=visible, killable=False)
async def overwrite_plain_file(lab, original):
    """This is refused, because a disk neither leaves drive C: nor changes its format."""
    other_format = "vhd" if original.endswith(".vhdx") else "vhdx"
    target = lab.random.choice((lab.folder / "outside.vhd", f"C:\\plain.{other_format}"))
    cmdlet = lab.random.choice(("Copy-Item", "Move-Item"))
    assert await lab.run_cmdlet(f"Set-Content '{target}' keep")
    paths = f"-LiteralPath {path_literal(original)} -Destination '{target}'"
    assert not await lab.run_cmdlet(f"{cmdlet} {paths} -Force")
    content = (await lab.shell.run(f"[IO.File]::ReadAllText('{target}').Trim()")).answer
    assert content == ["keep"], f"a refused {cmdlet} changed {target}: {content}"


@operation(0.3, on=subjects.vms, killable=False)
async def list_vms(lab, vm):
    """A VM whose configuration is not online is not registered with its node."""
    result = await lab.run_cmdlet(f"Get-VM -ComputerName {vm.node} | ForEach-Object Name")
    if result and not await lab.was_disturbed():
        on_node = (other for other in lab.lists.vms.values() if other.node == vm.node)
        expected = {other.name for other in on_node if other.configuration_state == "Online"}
        assert set(result.answer) == expected, f"{vm.node} has {expected}: {result.answer}"
