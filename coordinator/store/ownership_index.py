"""An incrementally updated index of groups by owner, so that placement need not scan all VMs."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from coordinator.store.rows import VmRow
from protocol.names import NodeName, VmName
from protocol.naming import name_key


@dataclass(slots=True)
class OwnedGroups:
    """The groups that one node owns, and their total memory."""

    memory_bytes: int = 0
    groups: set[VmName] = field(default_factory=set)
    classes: dict[str, set[VmName]] = field(default_factory=dict)
    """Groups by the `name_key` of their AntiAffinityClassNames."""


NO_GROUPS = OwnedGroups()


class OwnershipIndex:
    def __init__(self) -> None:
        self._nodes: dict[NodeName, OwnedGroups] = {}
        self._indexed: dict[VmName, tuple[NodeName, int, tuple[str, ...]]] = {}

    def owned_by(self, node: NodeName) -> OwnedGroups:
        """Return what `node` owns. The caller must not modify the result."""
        return self._nodes.get(node, NO_GROUPS)

    def nodes(self) -> Iterable[NodeName]:
        return self._nodes.keys()

    def update(self, vm: VmRow, classes: tuple[str, ...]) -> None:
        """Index `vm` under its current owner and anti-affinity classes."""
        classes = tuple(dict.fromkeys(map(name_key, classes)))
        entry = (vm.owner, vm.spec.memory_bytes, classes)
        if self._indexed.get(vm.name) == entry:
            return
        self.remove(vm.name)
        self._indexed[vm.name] = entry
        owned = self._nodes.setdefault(vm.owner, OwnedGroups())
        owned.memory_bytes += vm.spec.memory_bytes
        owned.groups.add(vm.name)
        for name in classes:
            owned.classes.setdefault(name, set()).add(vm.name)

    def remove(self, name: VmName) -> None:
        indexed = self._indexed.pop(name, None)
        if indexed is None:
            return
        node, memory_bytes, classes = indexed
        owned = self._nodes[node]
        owned.memory_bytes -= memory_bytes
        owned.groups.discard(name)
        for class_name in classes:
            owned.classes[class_name].discard(name)
