"""Taking, applying, deleting and exporting checkpoints. Their names are unique in the lab."""

from shlex import quote

from tests.live.model.checkpoints import names_of
from tests.live.model.operations import exports, subjects
from tests.live.model.operations.registry import operation

LAYERS_MAX = 6
"""Each takes 2 MiB of the small volumes."""


def with_room(lab):
    has_room = sum(at.endswith(".avhd") for at in lab.files) < LAYERS_MAX
    return [vm for vm in subjects.vms(lab) if vm.home and has_room]


def checkpoints(lab):
    return [(vm, name) for vm in subjects.vms(lab) for name in names_of(vm, lab.files)]


@operation(6, on=with_room, is_job=True, takes_space=True)
async def create(lab, vm):
    name, option = f"c{next(lab.numbers)}", lab.random.choice(("", "", " --no-memory"))
    before = [lab.files.get(at) for at in lab.lists.disks_of(vm.name)]
    if not await lab.run(
        f"checkpoint create {quote(vm.name)} {name}{option}",
        holds=lambda now: now.vms[vm.name].parent_checkpoint_name == name,
    ):
        return None
    await lab.settle()
    for old, frozen in zip(before, lab.files[f"{vm.name}@{name}"], strict=True):
        is_taken_over = old is not None and old.seed != vm.seed
        assert old is None or is_taken_over or frozen.continues(old), f"{name} lacks {old}"
    return name


@operation(4, on=checkpoints, is_job=True, takes_space=True)
async def apply(lab, subject):
    """The disks have exactly the checkpoint's entries, which a guest that resumes continues."""
    vm, name = subject
    frozen, disks = lab.files[f"{vm.name}@{name}"], lab.lists.disks_of(vm.name)
    lab.promises.give_up(disks[: len(frozen)])
    lab.promises.saved.discard(vm.created_at)
    for promised in (lab.promises.vms, *(vms for _, vms in lab.backups)):
        promised.update({vm.created_at: None} if vm.created_at in promised else {})
    if await lab.run(
        f"checkpoint apply {quote(vm.name)} {name}",
        holds=lambda now: now.vms[vm.name].parent_checkpoint_name == name,
    ):
        now = await lab.settle()
        ledgers = [lab.files.get(at) for at in now.disks_of(vm.name)]
        if now.vms[vm.name].wish == "off":
            assert ledgers == frozen, f"{name} has {frozen}, but {vm.name} got {ledgers}"
        else:
            lab.promises.vms[vm.created_at] = next(iter(frozen), None)


@operation(4, on=checkpoints, is_job=True, takes_space=True)
async def delete(lab, subject):
    vm, name = subject
    which = lab.random.choice((name, name, f"{name} --subtree", "--all"))
    promised = lab.frozen.names.get(vm.created_at, set())
    promised -= {name} if which == name else set(promised)
    await lab.run(
        f"checkpoint delete {quote(vm.name)} {which}",
        holds=lambda now: now.vms[vm.name].checkpoint_count < vm.checkpoint_count,
    )


@operation(1, on=checkpoints, is_job=True)
async def export(lab, subject):
    vm, name = subject
    folder = lab.new_export_folder()
    ledgers = lab.files[f"{vm.name}@{name}"]
    if await lab.run(f"checkpoint export {quote(vm.name)} {name} {folder}"):
        exports.remember(lab, vm, folder, ledgers, is_saved=any(folder.glob("*/saved")))
