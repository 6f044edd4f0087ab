"""A VM's tree of checkpoints, and the differencing disks (layers) that hold their data.

The disk in a VM's spec is the base of its layers. A checkpoint freezes the layer that the guest was
writing and gives the guest a new one. Deleting a checkpoint changes no layer: `next_cleanup` then
names the layers to remove or merge, one at a time.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from protocol.names import Epoch, VmSpec
from protocol.naming import file_key, same_file

CHECKPOINTS_MAX = 50
NAME_CHARS_MAX = 100


@dataclass(frozen=True, slots=True)
class Layer:
    """The file `name` in the checkpoints' folder. Its base is the VM's disk with the path `disk`.

    `parent` is another layer's name, or empty for the base.
    """

    name: str
    disk: str
    parent: str = ""


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """The state of a VM at one moment.

    - `id`: the number of the job that made it. `parent` is 0 for a root.
    - `spec`: the VM's spec. `spec.saved` describes its memory, and is None if it has none.
    - `settings`: the names and JSON values of the stored settings that were not at their defaults.
    - `layers`: the frozen layer of each disk. A disk without one is frozen at its base.
    """

    id: int
    name: str
    created_at: float
    spec: VmSpec
    settings: tuple[tuple[str, str], ...] = ()
    parent: int = 0
    layers: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Cleanup:
    """Remove a layer that nothing needs, or with `merges`, merge it into its parent."""

    layer: Layer
    merges: bool = False


@dataclass(frozen=True, slots=True)
class Tree:
    """All checkpoints of a VM, oldest first.

    - `revision`: the number of the last job that changed them. Cleanups do not count.
    - `current`: the checkpoint from which the VM's present state descends, or 0.
    - `layers`: parents come before their children. The guest writes those in `active`.
    - `discarded`: deleted checkpoints whose memory is still to be removed, and an apply whose
      memory is still to replace the saved state.
    - `applied_epoch`: the VM's epoch at the last apply. A guest runs only at a higher one.
    """

    revision: int = 0
    checkpoints: tuple[Checkpoint, ...] = ()
    current: int = 0
    layers: tuple[Layer, ...] = ()
    active: tuple[str, ...] = ()
    discarded: tuple[int, ...] = ()
    applied_epoch: Epoch = Epoch(0)

    @property
    def is_empty(self) -> bool:
        return not (self.checkpoints or self.layers)

    @property
    def is_applying(self) -> bool:
        """Whether an apply has committed, but the saved state from before may still be there."""
        return self.revision in self.discarded

    def find(self, id: int) -> Checkpoint | None:
        return next((checkpoint for checkpoint in self.checkpoints if checkpoint.id == id), None)

    def subtree(self, id: int) -> tuple[int, ...]:
        """Return `id` and the ids of its descendants."""
        ids = [id]
        for checkpoint in self.checkpoints:
            if checkpoint.parent in ids:
                ids.append(checkpoint.id)
        return tuple(ids)

    def layer_of(self, disk: str, among: Collection[str]) -> str:
        """Return the layer of a disk among these names, or an empty string for its base."""
        matching = (
            layer for layer in self.layers if layer.name in among and same_file(layer.disk, disk)
        )
        return next((layer.name for layer in matching), "")

    def has_layers(self, disk: str) -> bool:
        return any(same_file(layer.disk, disk) for layer in self.layers)

    def children(self, disk: str, name: str) -> list[Layer]:
        return [child for child in self.layers if child.parent == name and child.disk == disk]

    def chain(self, disk: str) -> list[str]:
        """Return the layers through which the guest sees a disk, from the top."""
        parents = {layer.name: layer.parent for layer in self.layers}
        names = [self.layer_of(disk, self.active)]
        while names[-1]:
            names.append(parents[names[-1]])
        return names[:-1]

    # ---- changes

    def with_created(self, new: Checkpoint) -> "Tree":
        others = self._active_on_other_disks(new)
        layers = tuple(name for name in self.active if name not in others)
        frozen = replace(new, parent=self.current, layers=layers)
        grown = replace(self, checkpoints=(*self.checkpoints, frozen))
        return grown.with_applied(frozen, new.id)

    def with_applied(self, checkpoint: Checkpoint, job: int) -> "Tree":
        """Give the guest an empty layer on each of the checkpoint's disks."""
        new = tuple(
            Layer(layer_name(job, index), disk.path, self.layer_of(disk.path, checkpoint.layers))
            for index, disk in enumerate(checkpoint.spec.disks)
        )
        active = (*(layer.name for layer in new), *self._active_on_other_disks(checkpoint))
        return replace(self, current=checkpoint.id, layers=(*self.layers, *new), active=active)

    def _active_on_other_disks(self, checkpoint: Checkpoint) -> list[str]:
        """Return the active layers of the disks that the checkpoint lacks.

        A VM from a restored database can run without a disk that it got after the backup. That
        disk's newest data are in its layer, which must stay active until the VM has it again.
        """
        held = {file_key(disk.path) for disk in checkpoint.spec.disks}
        return [
            layer.name
            for layer in self.layers
            if layer.name in self.active and file_key(layer.disk) not in held
        ]

    def with_renamed(self, id: int, name: str) -> "Tree":
        renamed = (
            replace(checkpoint, name=name) if checkpoint.id == id else checkpoint
            for checkpoint in self.checkpoints
        )
        return replace(self, checkpoints=tuple(renamed))

    def without(self, ids: Collection[int]) -> "Tree":
        """Delete checkpoints. Their children go to the nearest ancestor that stays."""
        heirs = {0: 0}
        for checkpoint in self.checkpoints:
            heirs[checkpoint.id] = (
                heirs[checkpoint.parent] if checkpoint.id in ids else checkpoint.id
            )
        kept = (replace(c, parent=heirs[c.parent]) for c in self.checkpoints if c.id not in ids)
        with_memory = (
            other.id for other in self.checkpoints if other.id in ids and other.spec.saved
        )
        return replace(
            self,
            checkpoints=tuple(kept),
            current=heirs[self.current],
            discarded=(*self.discarded, *with_memory),
        )

    def with_disk_paths(self, paths: Mapping[str, str]) -> "Tree":
        """Return the tree of a copy of the VM. `paths` maps each `file_key` to the new path."""

        def moved(path: str) -> str:
            return paths.get(file_key(path), path)

        def renamed(spec: VmSpec) -> VmSpec:
            return replace(spec, disks=tuple(replace(d, path=moved(d.path)) for d in spec.disks))

        return replace(
            self,
            checkpoints=tuple(
                replace(checkpoint, spec=renamed(checkpoint.spec))
                for checkpoint in self.checkpoints
            ),
            layers=tuple(replace(layer, disk=moved(layer.disk)) for layer in self.layers),
        )

    # ---- cleanup

    def _is_in_use(self, disk: str, name: str) -> bool:
        """Return whether a layer, or the base, is the state of a checkpoint or of the guest."""
        return self.layer_of(disk, self.active) == name or any(
            self.layer_of(disk, checkpoint.layers) == name
            for checkpoint in self.checkpoints
            if any(same_file(held.path, disk) for held in checkpoint.spec.disks)
        )

    def _cleanups(self) -> Iterator[Cleanup]:
        used = {
            *self.active,
            *(name for checkpoint in self.checkpoints for name in checkpoint.layers),
        }
        needed = used | {layer.parent for layer in self.layers}
        yield from (Cleanup(layer) for layer in self.layers if layer.name not in needed)
        for layer in self.layers:
            if layer.parent in used or len(self.children(layer.disk, layer.parent)) > 1:
                continue  # a merge would change what others see in the parent
            if layer.parent or not self._is_in_use(layer.disk, ""):
                yield Cleanup(layer, merges=True)

    def next_cleanup(self) -> Cleanup | None:
        """Return the next step. Removals come first, so that a merge leaves no stale child."""
        return next(self._cleanups(), None)

    def after(self, step: Cleanup) -> "Tree":
        """Return the tree once a step is done. A merged layer is left for the next to remove."""
        old, new = step.layer.name, step.layer.parent
        if not step.merges:
            return replace(self, layers=tuple(layer for layer in self.layers if layer.name != old))

        def moved(names: tuple[str, ...]) -> tuple[str, ...]:
            return tuple(filter(None, (new if name == old else name for name in names)))

        return replace(
            self,
            checkpoints=tuple(
                replace(checkpoint, layers=moved(checkpoint.layers))
                for checkpoint in self.checkpoints
            ),
            layers=tuple(replace(a, parent=new) if a.parent == old else a for a in self.layers),
            active=moved(self.active),
        )


NO_TREE = Tree()


def layer_name(job: int, index: int) -> str:
    """Return the name of the layer that a job makes for the VM's disk `index`, from 0."""
    return f"{job}-{index + 1}.avhd"
