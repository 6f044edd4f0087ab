"""Virtual disks as files: copying, moving, replacing and deleting."""

from shlex import quote

from protocol.vm_files import node_of
from tests.live.model.file_names import same_file
from tests.live.model.luns import is_disk
from tests.live.model.operations import chains, places, subjects, vhds
from tests.live.model.operations.registry import operation


def any_path(lab, original):
    """Return a path on a volume or on a node, which may be that of another disk."""
    parent = lab.lists.vhds[original].parent or ""
    node = node_of(parent) or node_of(original) or subjects.other_node(lab)
    on_node = places.any_path(lab, f"{node}:", near=[original])
    others = [at for at in subjects.detached(lab) if at not in (original, parent) and is_disk(at)]
    elsewhere = [] if node_of(parent) else [places.any_path(lab, near=[original]), *others[:1]]
    return lab.random.choice([on_node, *elsewhere])


async def transfer(lab, verb, original, at):
    is_attached = at in lab.lists.vhds and lab.lists.vhds[at].vm
    command = f"vhd {verb} {quote(original)} {quote(at)}{'' if is_attached else ' --force'}"
    await run_transfer(lab, lab.run, command, original, at, is_copy=verb == "copy")


async def run_transfer(lab, run, command, original, at, is_copy):
    ledger = lab.files[original]
    is_in_place = same_file(original, at)
    result = await run(
        command,
        lambda now: (
            now.is_evicted(at)
            or now.is_evicted(original)
            or (at in now.vhds and (original in now.vhds) == (is_copy or is_in_place))
        ),
    )
    if result.may_have_happened and not is_in_place:
        lab.promises.give_up([at])
    if result:
        await lab.settle()
        held = lab.files.get(at)
        assert held == ledger, f"{at} holds {held}, but {original} had {ledger}"


def originals(lab):
    """Return the ledgers that no guest writes. A copy takes as much space as its original."""
    fixed = [at for at in chains.unused(lab) if lab.lists.vhds[at].kind == "fixed"]
    fixed = [at for at in fixed if lab.files.get(at) and vhds.has_room(lab)]
    return subjects.volumes(lab) and [*fixed, *chains.sources(lab)]


def movable(lab):
    return subjects.volumes(lab) and [at for at in subjects.detached(lab) if lab.files.get(at)]


@operation(3, on=originals, is_job=True, takes_space=True)
async def copy(lab, original):
    await transfer(lab, "copy", original, any_path(lab, original))


@operation(4, on=movable, is_job=True, takes_space=True)
async def move(lab, original):
    await transfer(lab, "move", original, any_path(lab, original))


@operation(3, on=movable)
async def respell(lab, original):
    root, _, path = original.partition("/")
    await transfer(lab, "move", original, f"{root}/{places.respelled(lab, path)}")


@operation(2, on=subjects.detached, is_job=True)
async def delete(lab, at):
    result = await lab.run(f"vhd delete {quote(at)} --force", lambda now: at not in now.vhds)
    if result.may_have_happened:
        lab.promises.give_up([at])


@operation(
    1, on=lambda lab: subjects.volumes(lab) and [vm for vm in subjects.running(lab) if vm.disks]
)
async def take_from_running_vm(lab, vm):
    """The invariants notice if one of these succeeds."""
    at = lab.lists.disks_of(vm.name)[0]
    away = f"{subjects.any_volume(lab)}/away.vhd"
    commands = [f"delete {quote(at)}", f"move {quote(at)} {away}"]
    commands += [f"copy {quote(other)} {quote(at)}" for other in chains.bases(lab)[:1]]
    await lab.run(f"vhd {lab.random.choice(commands)} --force")
