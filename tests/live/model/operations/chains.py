"""Dynamic and differencing disks: cloning, merging, converting, resizing and testing."""

from shlex import quote

from protocol.vm_files import node_of
from tests.live.model.file_names import same_file
from tests.live.model.operations import local, places, subjects, vhds
from tests.live.model.operations.registry import operation

GROWING_MAX = 4
"""Each takes a block of 2 MiB, and the volumes are small."""


def has_room(lab):
    growing = sum(vhd.kind != "fixed" for vhd in lab.lists.vhds.values())
    return growing < GROWING_MAX and vhds.has_room(lab) and subjects.volumes(lab)


def sources(lab):
    """Return the detached ledgers that can be cloned or copied."""
    return [at for at in subjects.detached(lab) if lab.files.get(at)] if has_room(lab) else []


def bases(lab):
    return [at for at in sources(lab) if not lab.lists.vhds[at].parent]


def unused(lab):
    """Return the disks that are detached, or whose VMs are off."""
    off = {None, *(vm.name for vm in subjects.off(lab))}
    return [at for at in subjects.disks(lab) if lab.lists.vhds[at].vm in off]


def place_for_child(lab, parent):
    node = node_of(parent)
    return local.any_folder(lab, node) if node else subjects.any_volume(lab)


async def check_same_ledger(lab, at, original):
    ledger = lab.files[original]
    await lab.settle()
    held = lab.files.get(at)
    assert held == ledger, f"{at} holds {held}, but {original} had {ledger}"


def possible_parents(lab):
    """A VM whose disk becomes a parent can no longer start."""
    ledgers = [at for at in unused(lab) if lab.files.get(at)] if has_room(lab) else []
    return [at for at in ledgers if not lab.lists.vhds[at].parent]


@operation(3, on=possible_parents, takes_space=True)
async def branch(lab, parent):
    root = places.any_root(lab, node_of(parent) or subjects.other_node(lab))
    at = places.any_path(lab, root, near=[parent])
    if await lab.run(
        f"vhd create {quote(at)} --parent {quote(parent)}",
        lambda now: same_file(now.vhds[at].parent, parent),
    ):
        await check_same_ledger(lab, at, parent)


@operation(3, on=sources, is_job=True, takes_space=True)
async def convert(lab, original):
    at = places.any_path(lab, near=[original])
    kind = lab.random.choice(("fixed", "dynamic"))
    if await lab.run(
        f"vhd convert {quote(original)} {quote(at)} --{kind}", lambda now: now.vhds[at].kind == kind
    ):
        await check_same_ledger(lab, at, original)


@operation(
    5,
    on=lambda lab: [at for at in unused(lab) if lab.lists.vhds[at].parent],
    is_job=True,
    takes_space=True,
)
async def merge(lab, at):
    """Afterwards the parent holds the child's ledger."""
    vhd, ledger = lab.lists.vhds[at], lab.files.get(at)
    owner = vhd.vm or getattr(lab.lists.vhds.get(vhd.parent), "vm", None)
    lab.parents.give_up(vhd.parent)
    result = await lab.run(
        f"vhd merge {quote(at)}",
        lambda now: at not in now.vhds and now.vhds[vhd.parent].vm == owner,
    )
    if result.may_have_happened and ledger:
        lab.promises.give_up([vhd.parent])
    if result.may_have_happened and at.endswith(".avhd"):
        # That took apart the checkpoints of a VM that only a backup still knows.
        lab.backups.clear()
        lab.backups_with_jobs.clear()


@operation(
    1,
    on=lambda lab: [at for at in subjects.detached(lab) if not lab.files.get(at)],
    is_job=True,
    takes_space=True,
)
async def resize(lab, at):
    """Only blank disks grow, because a ledger's layout depends on its disk's size."""
    size = lab.lists.vhds[at].size_bytes + 4096
    await lab.run(f"vhd resize {quote(at)} {size}B", lambda now: now.vhds[at].size_bytes == size)


@operation(
    2,
    on=lambda lab: [at for at in unused(lab) if lab.lists.vhds[at].kind != "fixed"],
    is_job=True,
    takes_space=True,
)
async def compact(lab, at):
    ledger = lab.files.get(at)
    if await lab.run(f"vhd compact {quote(at)}") and ledger:
        await lab.settle()
        assert lab.files[at] == ledger, f"{at} held {ledger}, and now {lab.files[at]}"
