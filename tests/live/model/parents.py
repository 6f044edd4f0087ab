"""The invariant that nothing is written to a disk while another disk depends on it."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.live.model.checkpoints import layers_over
from tests.live.model.file_names import ByPath
from tests.live.model.luns import Ledger
from tests.live.model.snapshots import Snapshot


@dataclass
class Parents:
    """It remembers the children, because the lists forget them in an eviction or a restore."""

    children: ByPath[set[str]] = field(default_factory=ByPath)
    ledgers: ByPath[Ledger | None] = field(default_factory=ByPath)
    evicted: set[str] = field(default_factory=set)
    """The children on the drives of evicted nodes."""

    def has_evicted_child(self, parent: str) -> bool:
        return not self.evicted.isdisjoint(self.children.get(parent, ()))

    def give_up(self, parent: str) -> None:
        """A merge into `parent` has begun."""
        self.children.pop(parent, None)

    def record(self, snapshot: Snapshot) -> None:
        lists, stored = snapshot.lists, snapshot.stored
        children: ByPath[set[str]] = ByPath()
        for parent, earlier in self.children.items():
            if forgotten := {at for at in earlier if lists.is_evicted(at) and at in stored}:
                children[parent] = forgotten
        self.evicted = set().union(*children.values())
        for at, vhd in lists.vhds.items():
            if vhd.parent and at in stored:
                children.setdefault(vhd.parent, set()).add(at)
        for name, vm in lists.vms.items():
            for disk, at in zip(vm.disks, lists.disks_of(name), strict=True):
                if name not in snapshot.merging and (layers := layers_over(vm, disk, stored)):
                    children.setdefault(at, set()).update(layers.values())
        self.children = children
        self.ledgers = ByPath((at, stored[at]) for at in children if at in stored)

    def changes(self, snapshot: Snapshot) -> Iterator[str]:
        """A parent may change only if a child has been merged into it, and so is gone."""
        stored = snapshot.stored
        merging = ByPath((at, vm) for vm in snapshot.merging for at in snapshot.lists.disks_of(vm))
        for parent, children in self.children.items():
            is_needed = all(at in stored for at in children) and parent not in merging
            if not (is_needed and parent in self.ledgers and parent in stored):
                continue
            if stored[parent] != self.ledgers[parent]:
                yield (
                    f"{parent} is the parent of {sorted(children)} and had "
                    f"{self.ledgers[parent]}, but was written: it has {stored[parent]}"
                )
