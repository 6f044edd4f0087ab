"""What the checkpoints on the volumes hold, and the invariant that it never changes."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from tests.live.model.file_names import ByPath, file_key
from tests.live.model.lists import Lists, Row, location


def tree_of(vm: Row, files: dict) -> dict:
    """Return the content of the VM's tree.json."""
    return files.get(f"{vm.home}/{vm.folder}/checkpoints/tree.json") or {}


def names_of(vm: Row, files: dict) -> list[str]:
    return [checkpoint["name"] for checkpoint in tree_of(vm, files).get("checkpoints", ())]


def layers_over(vm: Row, disk: dict, files: Mapping) -> dict[str, str]:
    """Return the location of each layer that checkpoints have put over a disk, by its name."""
    return {
        layer["name"]: f"{vm.home}/{vm.folder}/checkpoints/{layer['name']}"
        for layer in tree_of(vm, files).get("layers", ())
        if layer["disk"] == disk["path"]
    }


def written_file(vm: Row, disk: dict, files: Mapping) -> str:
    """Return the file into which the guest's writes to a disk go."""
    active = tree_of(vm, files).get("active", ())
    tops = (at for name, at in layers_over(vm, disk, files).items() if name in active)
    return next(tops, location(disk))


def _names_on_evicted_nodes(vm: Row, lists: Lists, files: dict) -> Iterator[str]:
    """A VM may have moved to a node that a restored cluster lacks. Its files wait there."""
    for at, tree in files.items():
        is_its_tree = file_key(at).endswith(file_key(f"/{vm.folder}/checkpoints/tree.json"))
        if is_its_tree and lists.is_evicted(at):
            yield from (checkpoint["name"] for checkpoint in tree.get("checkpoints", ()))


def through_layers(lists: Lists, files: ByPath) -> ByPath:
    """Return `files` with each VM's disks as its guest sees them.

    The key `VM@NAME` has the ledgers of a checkpoint, one for each disk that the VM had then.
    """
    seen = ByPath(files)
    for name, vm in lists.vms.items():
        tree = tree_of(vm, files)
        bases = dict(zip((disk["path"] for disk in vm.disks), lists.disks_of(name), strict=True))

        def ledger(disk: dict, among: list[str], vm=vm, tree=tree, bases=bases):
            path = disk["path"]
            layers = (layer for layer in tree.get("layers", ()) if layer["name"] in among)
            top = next((layer["name"] for layer in layers if layer["disk"] == path), None)
            # A restored row may lack a disk that the checkpoint has.
            base = bases.get(path, f"{disk['volume']}/{path}")
            return files.get(f"{vm.home}/{vm.folder}/checkpoints/{top}" if top else base)

        for checkpoint in tree.get("checkpoints", ()):
            disks = checkpoint["spec"].get("disks", ())
            seen[f"{name}@{checkpoint['name']}"] = [
                ledger(disk, checkpoint.get("layers", ())) for disk in disks
            ]
        for disk in vm.disks:
            if location(disk) in files:
                seen[location(disk)] = files.get(written_file(vm, disk, files))
    return seen


@dataclass
class Frozen:
    """The ledgers of each checkpoint by its name, and the names that each VM must keep."""

    ledgers: dict[str, list] = field(default_factory=dict)
    names: dict[float, set[str]] = field(default_factory=dict)

    def record(self, lists: Lists, files: dict) -> None:
        for name, vm in lists.vms.items():
            self.names[vm.created_at] = set(names := names_of(vm, files))
            self.ledgers |= {checkpoint: files[f"{name}@{checkpoint}"] for checkpoint in names}

    def changes(self, _promises: object, lists: Lists, files: dict) -> Iterator[str]:
        """A checkpoint is listed, and holds what it held at first, also in a copy of the VM."""
        for name, vm in lists.vms.items():
            if not (vm.home and lists.is_served(vm)):
                continue
            names = names_of(vm, files)
            if len(names) != vm.checkpoint_count:
                yield f"{name} is shown with {vm.checkpoint_count} checkpoints, but has {names}"
            kept = {*names, *_names_on_evicted_nodes(vm, lists, files)}
            for lost in self.names.get(vm.created_at, set()) - kept:
                yield f"{name} has lost its checkpoint {lost}"
            for checkpoint in names:
                ledger = files[f"{name}@{checkpoint}"]
                if ledger != self.ledgers.get(checkpoint, ledger):
                    yield (
                        f"checkpoint {checkpoint} had {self.ledgers[checkpoint]}, "
                        f"but {name} has {ledger}"
                    )
