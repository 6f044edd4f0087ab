"""The model's transitions for checkpoints, exports and imports.

A VM has the fields `checkpoint.ID.*` of each checkpoint. The values that it had when one was taken
are kept as `held.ID.*`, and those of an export in an object of the kind `export`. No reading shows
these two.
"""

import posixpath
from collections.abc import Iterator, Mapping

from lab.verify.checker.model.fields import VM_SETTINGS, words
from lab.verify.checker.model.state import EXISTS, Effect, Key, key_of, name_key
from lab.verify.checker.model.steps import (
    Step,
    Transition,
    Unknown,
    all_of,
    always,
    as_job,
    assign,
    assign_all,
    create,
    exactly,
    leave_open,
    opens,
)
from lab.verify.checker.model.storage import ANY_FILE, DRIVE_FIELDS, detach
from lab.verify.checker.record import Value

KEPT_IN_A_REVERT = words("""
    notes tags checkpoint_type automatic_checkpoints checkpoint_path configuration_folder
    configuration_in_parent version
""")
REVERTED = (
    *(name for name in VM_SETTINGS if name not in KEPT_IN_A_REVERT),
    *("memory_bytes", "compatible", "switch", "cap_add", "ports", *DRIVE_FIELDS),
)
CHOSEN_IN_AN_IMPORT = words("""
    version critical_error_action checkpoint_path smart_paging_path configuration_folder
    configuration_in_parent
""")
EXPORTED = (
    *(name for name in VM_SETTINGS if name not in CHOSEN_IN_AN_IMPORT),
    *("memory_bytes", "compatible", "workload", "fill", "seed"),
)
TREE = ("checkpoints", "checkpoint.", "parent_checkpoint_id")


def _settings(step: Step, vm: Key, names: tuple[str, ...]) -> dict[str, Value]:
    """Return these fields, and those of the adapters. A copy may get other MAC addresses."""
    return {
        name: value
        for name, value in step.known_fields(vm).items()
        if name in names or (name.startswith("adapter.") and not name.endswith(".mac"))
    }


def _checkpoint(step: Step, vm: Key) -> str:
    """Return the id of the checkpoint that the request names."""
    wanted = name_key(str(step.given("checkpoint")))
    ids = step.known_list(vm, "checkpoints")
    if wanted in ids:
        return wanted
    names = {each: name_key(str(step.known(vm, f"checkpoint.{each}.name"))) for each in ids}
    matches = [each for each in ids if names[each] == wanted]
    if len(matches) != 1:
        raise Unknown
    return matches[0]


def _create(step: Step) -> Iterator[Effect]:
    assert step.outcome is not None
    vm = step.key("vm")
    new = step.outcome[1]
    settings = _settings(step, vm, REVERTED)
    fields = {"parent": step.known(vm, "parent_checkpoint_id")}
    fields |= {name: settings[name] for name in ("memory_bytes",) if name in settings}
    fields |= {name: step.body[name] for name in ("name",) if name in step.body}
    yield assign(vm, "checkpoints", (*step.known_list(vm, "checkpoints"), new))
    yield assign(vm, "parent_checkpoint_id", new)
    yield from assign_all(vm, fields, f"checkpoint.{new}.")
    yield from assign_all(vm, settings, f"held.{new}.")


def _delete(step: Step) -> Iterator[Effect]:
    """Its children, and the VM's present state, get its parent."""
    vm = step.key("vm")
    ids = step.known_list(vm, "checkpoints")
    deleted = [_checkpoint(step, vm)]
    parents = {each: step.known(vm, f"checkpoint.{each}.parent") for each in ids}
    if step.given("subtree"):
        for each in ids:  # a parent is older than its children
            deleted += [each] if parents[each] in deleted else []
    kept = tuple(each for each in ids if each not in deleted)
    yield assign(vm, "checkpoints", kept)
    for name in ("parent_checkpoint_id", *(f"checkpoint.{each}.parent" for each in kept)):
        if step.known(vm, name) in deleted:
            yield assign(vm, name, parents[deleted[0]])
    for each in deleted:
        yield from leave_open(vm, f"checkpoint.{each}.", f"held.{each}.")


def _delete_all(step: Step) -> Iterator[Effect]:
    vm = step.key("vm")
    yield from leave_open(vm, "checkpoint.", "held.")
    yield from assign_all(vm, {"checkpoints": (), "parent_checkpoint_id": None})


def _rename(step: Step) -> Iterator[Effect]:
    vm = step.key("vm")
    yield assign(vm, f"checkpoint.{_checkpoint(step, vm)}.name", step.given("name"))


def _apply(step: Step) -> Iterator[Effect]:
    """The checkpoint's disks stay where they are now, and later ones are detached."""
    vm = step.key("vm")
    applied = _checkpoint(step, vm)
    held = step.known_fields(vm, f"held.{applied}.")
    count = len(step.known_list(vm, f"held.{applied}.disks"))
    disks = step.known_list(vm, "disks")
    if len(disks) < count:
        raise Unknown
    yield from leave_open(vm, *REVERTED, "adapter.")
    yield from assign_all(vm, held | {"disks": disks[:count], "parent_checkpoint_id": applied})
    for path in disks[count:]:
        yield from detach(step, path)


def _export_key(seed: Value, folder: Value) -> Key:
    return "export", f"{seed} {posixpath.normpath(str(folder))}"


def _export(step: Step) -> Iterator[Effect]:
    """An earlier export to the same folder may be put back, so only what both have is known."""
    vm = step.key("vm")
    key = _export_key(step.model.value(vm, "seed"), step.given("folder"))
    settings = {} if step.is_blind or "checkpoint" in step.body else _settings(step, vm, EXPORTED)
    if step.model.value(key, EXISTS):
        earlier = step.model.objects[key]
        settings = {
            name: value
            for name, value in settings.items()
            if name in earlier and earlier[name].value == value
        }
    return create(key, **settings)


def _import(step: Step) -> Iterator[Effect]:
    """The client reads the export, and may change it. What it leaves out must be the export's."""
    folder = posixpath.dirname(posixpath.normpath(str(step.given("folder"))))
    settings = step.known_fields(_export_key(step.given("seed"), folder))
    settings.pop(EXISTS, None)
    if step.given_list("adapter_changes") or "adapters" in step.body:
        settings = {name: value for name, value in settings.items() if name in EXPORTED}
    numbers = settings.get("adapter.numbers")
    first = numbers[0] if isinstance(numbers, tuple) and numbers else "1"
    settings.pop(f"adapter.{first}.switch", None)
    settings |= {name: step.body[name] for name in EXPORTED if name in step.body}
    settings |= {"memory_bytes": step.given("memory"), "name": step.given("name")}
    return create(key_of("vm", str(step.given("name"))), **settings)


def _any_import(step: Step) -> Iterator[Effect]:
    return leave_open(key_of("vm", str(step.given("name"))), "")


_ANY_TREE = opens("vm", *TREE)
_ANY_REVERT = all_of(opens("vm", *REVERTED, "adapter.", "parent_checkpoint_id"), ANY_FILE)

CHECKPOINT_TRANSITIONS: Mapping[str, Transition] = {
    "createCheckpoint": as_job(_create, _ANY_TREE),
    "deleteCheckpoint": as_job(_delete, _ANY_TREE),
    "deleteCheckpoints": as_job(_delete_all, _ANY_TREE),
    "renameCheckpoint": as_job(_rename, opens("vm", "checkpoint.")),
    "applyCheckpoint": as_job(_apply, _ANY_REVERT),
    "exportVm": exactly(_export, always()),
    "exportCheckpoint": exactly(_export, always()),
    "importVm": all_of(as_job(_import, _any_import, if_failed=_any_import), ANY_FILE),
}
