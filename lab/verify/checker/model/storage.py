"""The model's transitions for virtual disks, a VM's drives, cluster disks and volumes.

A virtual disk is an object of its own, named by its path. A VM's `disks` lists such paths.
`has_file` is true once the file must exist: that of a new disk of a VM is created at its start.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence

from lab.verify.checker.model.state import (
    EXISTS,
    Await,
    Copy,
    Effect,
    Key,
    Target,
    key_of,
    path_key,
)
from lab.verify.checker.model.steps import (
    Step,
    Transition,
    Unknown,
    all_of,
    as_job,
    assign,
    assign_all,
    assigns,
    awaits,
    create,
    delete,
    deletes,
    exactly,
    if_given,
    leave_open,
    opens,
    opens_all,
)
from lab.verify.checker.record import Value

ANY_FILE = opens_all("vhd", "")
FILES_COME_AND_GO = opens_all("vhd", EXISTS)
DRIVE_FIELDS = ("disks", "disk_slots", "dvds", "dvd_slots")
SLOT_FIELDS = ("controller_type", "controller_number", "controller_location")


def _place(step: Step, text: Value) -> str:
    """Return `volume1/a.vhd` or `node1:/vms/a.vhd` for a path that names its volume or node."""
    path = path_key(str(text).replace("\\", "/"))
    path = re.sub(r"^//([^/]+)/c\$", r"\1:", path).removeprefix("c:/clusterstorage/")
    first, *rest = filter(None, path.split("/")) if path.strip("/") else ("",)
    owner = ("node", first[:-1]) if first.endswith(":") else ("volume", first)
    if not step.model.value(key_of(*owner), EXISTS):
        raise Unknown
    return "/".join((first, *rest))


def _vhd(step: Step, text: Value) -> Key:
    return "vhd", _place(step, text)


def _new_file(step: Step, key: Key, **values: Value) -> Iterator[Effect]:
    """A VM that has the path, because its disk is missing or is replaced, gets the new file."""
    vm = step.known(key, "vm") if step.known(key, EXISTS) else ""
    return create(key, vm=vm, missing=False, has_file=True, **values)


def _remove_file(step: Step, key: Key) -> Iterator[Effect]:
    """A VM keeps the path."""
    if step.known(key, "vm"):
        yield assign(key, "missing", True)
        yield from leave_open(key, "has_file")
    else:
        yield from delete(key)


def detach(step: Step, path: str) -> Iterator[Effect]:
    key = _vhd(step, path)
    yield from delete(key) if step.known(key, "missing") else [assign(key, "vm", "")]


def _clean_up(step: Step, vm: Key, path: str) -> Iterator[Effect]:
    """A node keeps a disk that only other VMs have opened, which one outside the folder may be."""
    key = _vhd(step, path)
    is_in_folder = f"/{path_key(str(step.known(vm, 'folder')))}/" in path
    return delete(key) if is_in_folder else leave_open(key, "")


# ---- Virtual disks


def _create_vhd(step: Step) -> Iterator[Effect]:
    key = _vhd(step, step.given("path"))
    if "parent" not in step.body:
        kind = step.body.get("kind", "fixed")
        return _new_file(step, key, size_bytes=step.given("size"), kind=kind, parent="")
    parent = _vhd(step, step.given("parent"))
    size_bytes = step.known(parent, "size_bytes")
    return _new_file(step, key, size_bytes=size_bytes, kind="differencing", parent=parent[1])


def _content(step: Step, key: Key) -> dict[str, Value]:
    return {name: step.known(key, name) for name in ("size_bytes", "kind", "parent")}


def _copy_vhd(step: Step) -> Iterator[Effect]:
    source = _vhd(step, step.given("path"))
    return _new_file(step, _vhd(step, step.given("to")), **_content(step, source))


def _move_vhd(step: Step) -> Iterator[Effect]:
    source = _vhd(step, step.given("path"))
    if source != _vhd(step, step.given("to")):
        yield from _copy_vhd(step)
        yield from _remove_file(step, source)


def _convert_vhd(step: Step) -> Iterator[Effect]:
    """A disk with checkpoints is a chain too, so its default kind is left open."""
    size_bytes = step.known(_vhd(step, step.given("path")), "size_bytes")
    kind = {"kind": step.body["kind"]} if "kind" in step.body else {}
    return _new_file(step, _vhd(step, step.given("to")), size_bytes=size_bytes, parent="", **kind)


def _merge_vhd(step: Step) -> Iterator[Effect]:
    child = _vhd(step, step.given("path"))
    parent = _vhd(step, step.known(child, "parent"))
    if _vhd(step, step.body.get("into", parent[1])) != parent:
        raise Unknown
    if child[1] in step.known_of_all("vhd", "parent").values():
        raise Unknown
    yield from delete(child)
    if name := step.known(child, "vm"):
        vm = ("vm", str(name))
        disks = [parent[1] if path == child[1] else path for path in step.known_list(vm, "disks")]
        yield assign(vm, "disks", tuple(disks))
        yield assign(parent, "vm", name)


def _resize_vhd(step: Step) -> Iterator[Effect]:
    yield assign(_vhd(step, step.given("path")), "size_bytes", step.given("size"))


def _set_parent(step: Step) -> Iterator[Effect]:
    yield assign(_vhd(step, step.given("path")), "parent", _place(step, step.given("parent")))


# ---- A VM's disks. The reply says which paths the cluster has chosen for new ones.


def create_vm_disks(step: Step) -> Iterator[Effect]:
    vm = key_of("vm", str(step.given("name")))
    paths = [_place(step, path) for path in step.given_list("reply.disks")]
    attached = [_place(step, path) for path in step.given_list("attach")]
    parents = [_place(step, path) for path in step.given_list("parents")]
    sizes = [int(size) for size in step.given_list("disks")]
    new = [path for path in paths if path not in attached]
    for path in attached:
        yield assign(("vhd", path), "vm", vm[1])
    for path in new:
        yield from create(("vhd", path), vm=vm[1], missing=False)
    if "disk_image" in step.body or "container_image" in step.body or (sizes and parents):
        return
    yield assign(vm, "disks", tuple(paths))
    kind = step.body.get("disk_kind", "fixed")
    for path, size in zip(new, sizes, strict=False):
        yield from assign_all(("vhd", path), {"size_bytes": size, "kind": kind, "parent": ""})
    for path, parent in zip(new, parents, strict=False):
        yield from assign_all(("vhd", path), {"kind": "differencing", "parent": parent})


def create_vm_home(step: Step) -> Iterator[Effect]:
    volume = step.key("volume", str(step.given("volume")))
    home = path_key(str(step.known(volume, "name")))
    yield assign(key_of("vm", str(step.given("name"))), "home", home)


def delete_vm_disks(step: Step) -> Iterator[Effect]:
    """A disk that has a child stays."""
    vm = step.key("vm")
    for path in step.known_list(vm, "disks"):
        if step.given("keep_disks") or path in step.known_of_all("vhd", "parent").values():
            yield from detach(step, path)
        else:
            yield from _clean_up(step, vm, path)


def rename_vm_of_disks(step: Step) -> Iterator[Effect]:
    new = key_of("vm", str(step.given("name")))
    for path in step.known_list(step.key("vm"), "disks"):
        yield assign(_vhd(step, path), "vm", new[1])


def _new_slots(step: Step, vm: Key, name: str) -> Iterator[Effect]:
    """The other drives keep their slots. The new one has the slot that was asked for, if any."""
    if all(part in step.body for part in SLOT_FIELDS):
        slot = ":".join(str(step.body[part]) for part in SLOT_FIELDS)
    else:
        slot = "".join(step.given_list(f"reply.{name}")[-1:])
    yield assign(vm, name, (*step.known_list(vm, name), slot))


def _add_disk(step: Step) -> Iterator[Effect]:
    vm = step.key("vm")
    if "path" in step.body:
        key = _vhd(step, step.body["path"])
        yield assign(key, "vm", vm[1])
    else:
        key = _vhd(step, "".join(step.given_list("reply.disks")[-1:]))
        kind = step.body.get("kind", "fixed")
        size_bytes = step.given("size")
        yield from create(key, vm=vm[1], size_bytes=size_bytes, kind=kind, parent="", missing=False)
    yield assign(vm, "disks", (*step.known_list(vm, "disks"), key[1]))
    yield from _new_slots(step, vm, "disk_slots")
    if not step.known(vm, "home"):
        yield from leave_open(vm, "home", "folder")


def _without(step: Step, vm: Key, name: str, index: int) -> Effect:
    items = step.known_list(vm, name)
    return assign(vm, name, items[:index] + items[index + 1 :])


def _at(items: Sequence[str], index: int) -> str:
    if not 0 <= index < len(items):
        raise Unknown
    return items[index]


def _remove_disk(step: Step) -> Iterator[Effect]:
    """The later disks may move up to other slots."""
    vm = step.key("vm")
    number = str(step.given("number"))
    index = int(number) - 1 if number.isdecimal() else -1
    path = _at(step.known_list(vm, "disks"), index)
    yield from _clean_up(step, vm, path) if step.given("delete_file") else detach(step, path)
    yield _without(step, vm, "disks", index)
    yield from leave_open(vm, "disk_slots")


def _drive(step: Step, vm: Key) -> tuple[str, int]:
    """Return the type of the drive in the request's path, and its position among such drives."""
    slot = str(step.given("slot")).upper()
    if slot == "DVD" and step.known_list(vm, "dvds"):
        return "dvd", 0
    for kind in ("disk", "dvd"):
        if slot in (slots := step.known_list(vm, f"{kind}_slots")):
            return kind, slots.index(slot)
    raise Unknown


def _remove_drive(step: Step) -> Iterator[Effect]:
    vm = step.key("vm")
    kind, index = _drive(step, vm)
    if kind == "disk":
        yield from detach(step, _at(step.known_list(vm, "disks"), index))
    yield _without(step, vm, f"{kind}s", index)
    yield _without(step, vm, f"{kind}_slots", index)


def _set_drive(step: Step) -> Iterator[Effect]:
    vm = step.key("vm")
    kind, index = _drive(step, vm)
    if any(part in step.body for part in SLOT_FIELDS):
        yield from leave_open(vm, f"{kind}_slots")
    if "path" not in step.body:
        return
    paths = list(step.known_list(vm, f"{kind}s"))
    old = _at(paths, index)
    paths[index] = str(step.body["path"])
    if kind == "disk":
        paths[index] = _place(step, paths[index])
        yield from detach(step, old)
        yield assign(("vhd", paths[index]), "vm", vm[1])
    yield assign(vm, f"{kind}s", tuple(paths))


def _add_dvd(step: Step) -> Iterator[Effect]:
    vm = step.key("vm")
    yield assign(vm, "dvds", (*step.known_list(vm, "dvds"), str(step.body.get("path", ""))))
    yield from _new_slots(step, vm, "dvd_slots")


def _move_storage(step: Step) -> Iterator[Effect]:
    """Every file keeps its path below the destination, unless the request gives it another."""
    vm = step.key("vm")
    home = _place(step, step.body.get("storage") or step.given("to"))
    folder = path_key(str(step.known(vm, "folder")))
    if home.endswith(f"/{folder}"):  # the destination becomes the VM's folder
        raise Unknown
    renamed = {
        path_key(old): path_key(str(step.given(f"disk_paths.{old}"))).strip("/")
        for old in step.given_list("disk_paths")
    }
    disks = []
    for path in step.known_list(vm, "disks"):
        below = path.partition("/")[2]
        if ":" in path:  # only in the VM's folder is it known where its own path begins
            below = f"{folder}/{posixpath.basename(path)}"
            if path != f"{step.known(vm, 'home')}/{below}":
                raise Unknown
        old = _vhd(step, path)
        new = ("vhd", f"{home}/{renamed.get(path, below)}")
        if new == old:
            raise Unknown
        disks.append(new[1])
        yield from create(new, vm=vm[1], missing=False, has_file=True, **_content(step, old))
        if ":" in str(step.known(old, "parent")):  # it may take in the data of a local parent
            yield from leave_open(new, "kind", "parent")
        yield from _clean_up(step, vm, path)
    yield from assign_all(vm, {"home": home, "disks": tuple(disks)})


# ---- Cluster disks and volumes


def _add_cluster_disk(step: Step) -> Iterator[Effect]:
    return create(key_of("disk", str(step.given("reply.id"))), volume="", maintenance=False)


def _add_volume(step: Step) -> Iterator[Effect]:
    """The disk returns to Available Storage if its owner cannot format or mount it."""
    disk = step.key("disk", str(step.given("disk")))
    yield from leave_open(key_of("volume", str(step.given("reply.name"))), "")
    yield from leave_open(disk, "volume")
    yield Await(Target(*disk, "job"))


def _disk_of_volume(step: Step) -> Key:
    return key_of("disk", str(step.known(step.key("volume"), "disk_id")))


def _remove_volume(step: Step) -> Iterator[Effect]:
    disk = _disk_of_volume(step)
    yield assign(disk, "volume", "")
    yield from leave_open(disk, "maintenance")
    for key in _files_of_volume(step):
        yield from leave_open(key, "")


def _files_of_volume(step: Step) -> list[Key]:
    prefix = path_key(str(step.known(step.key("volume"), "name"))) + "/"
    return [key for key in step.known_of_all("vhd", EXISTS) if key[1].startswith(prefix)]


def _rename_volume(step: Step) -> Iterator[Effect]:
    old = step.key("volume")
    name = str(step.given("name"))
    new = key_of("volume", name)
    yield assign(_disk_of_volume(step), "volume", name)
    if new != old:
        yield Copy(Target(*new), old)
        yield from delete(old)
        for file in _files_of_volume(step):
            yield Copy(Target("vhd", f"{path_key(name)}/{file[1].partition('/')[2]}"), file)
            yield from leave_open(file, "")
    yield assign(new, "name", name)


def _maintain(step: Step) -> Iterator[Effect]:
    disk = step.key("disk")
    yield assign(disk, "maintenance", step.given("on"))
    if volume := step.known(disk, "volume"):
        yield assign(key_of("volume", str(volume)), "maintenance", step.given("on"))


def rename_disk(step: Step) -> Iterator[Effect]:
    disk = step.key("disk")
    yield assign(disk, "name", step.given("name"))
    if volume := step.known(disk, "volume"):
        yield assign(key_of("volume", str(volume)), "disk", step.given("name"))


def _of_drives(transition: Transition) -> Transition:
    """A boot order that lists slots follows the drives."""
    otherwise = all_of(opens("vm", *DRIVE_FIELDS, "home", "folder"), ANY_FILE)
    return all_of(exactly(transition, otherwise), opens("vm", "boot_order"))


_ANY_PLACE = all_of(opens("vm", "home", "folder", "disks"), ANY_FILE)
_MOVE_STORAGE = as_job(_move_storage, _ANY_PLACE, if_failed=FILES_COME_AND_GO)
_ANY_MAINTENANCE = all_of(opens_all("disk", "maintenance"), opens_all("volume", "maintenance"))
_ANY_VOLUME = all_of(opens_all("volume", ""), opens_all("disk", "volume", "maintenance"), ANY_FILE)

STORAGE_TRANSITIONS: Mapping[str, Transition] = {
    "createVhd": exactly(_create_vhd, ANY_FILE),
    "importVhd": exactly(_create_vhd, ANY_FILE),
    "copyVhd": exactly(_copy_vhd, ANY_FILE),
    "moveVhd": exactly(_move_vhd, ANY_FILE),
    "convertVhd": exactly(_convert_vhd, ANY_FILE),
    "mergeVhd": exactly(_merge_vhd, all_of(ANY_FILE, opens_all("vm", "disks"))),
    "resizeVhd": exactly(_resize_vhd, opens_all("vhd", "size_bytes")),
    "setVhdParent": exactly(_set_parent, opens_all("vhd", "parent")),
    **dict.fromkeys(
        ("deleteVhd", "deleteVhdFile"),
        exactly(lambda step: _remove_file(step, _vhd(step, step.given("path"))), ANY_FILE),
    ),
    "addVmDisk": _of_drives(_add_disk),
    "removeVmDisk": _of_drives(_remove_disk),
    "addDvdDrive": _of_drives(_add_dvd),
    "setDrive": _of_drives(_set_drive),
    "removeDrive": _of_drives(_remove_drive),
    "removeScsiController": opens(
        "vm", "scsi_controllers", "disk_slots", "dvd_slots", "boot_order"
    ),
    "moveStorage": _MOVE_STORAGE,
    "migrateVm": if_given("storage", _MOVE_STORAGE),
    "addDisk": exactly(_add_cluster_disk, opens_all("disk", EXISTS)),
    "removeDisk": all_of(opens("disk", ""), awaits("disk")),
    "maintainDisk": exactly(_maintain, _ANY_MAINTENANCE),
    "maintainVolume": exactly(_maintain, _ANY_MAINTENANCE),
    "addVolume": all_of(
        exactly(_add_volume, _ANY_VOLUME),
        FILES_COME_AND_GO,
        opens_all("cluster", "enablesharedvolumes"),
    ),
    "removeVolume": exactly(all_of(_remove_volume, deletes("volume")), _ANY_VOLUME),
    "renameVolume": exactly(_rename_volume, _ANY_VOLUME),
    "redirectVolume": assigns("volume", on="redirected"),
}
