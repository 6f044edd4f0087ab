"""The nodes that are copying the files of VMs that are off.

A cancelled copy may still create files, so their removal waits until the node reports its end.
"""

from dataclasses import dataclass, field

from protocol.names import Epoch, Incarnation, VmName, VmSpec
from protocol.naming import same_file

END_WAIT_S = 10.0
"""How long after its last order a copy is expected to report its end."""


@dataclass(frozen=True, slots=True)
class Target:
    """Where a move or an import creates a VM's files, which it opens at up to `epoch`."""

    folder: VmName
    epoch: Epoch
    spec: VmSpec


@dataclass(slots=True)
class Copiers:
    """The moves and imports that were ordered by this leader and have not ended."""

    _ordered: dict[tuple[Incarnation, int], tuple[Target, float]] = field(default_factory=dict)

    def on_ordered(self, node: Incarnation, transfer: int, target: Target, now: float) -> None:
        self._ordered[node, transfer] = target, now

    def on_ended(self, node: Incarnation, transfer: int) -> None:
        self._ordered.pop((node, transfer), None)

    def target_of(self, node: Incarnation, transfer: int) -> Target | None:
        ordered = self._ordered.get((node, transfer))
        return None if ordered is None else ordered[0]

    def may_write(self, folder: VmName, now: float) -> bool:
        """Return whether a copy may still be creating the files of the VM with this folder."""
        self._ordered = {
            key: (target, ordered_at)
            for key, (target, ordered_at) in self._ordered.items()
            if now < ordered_at + END_WAIT_S
        }
        return any(same_file(target.folder, folder) for target, _ in self._ordered.values())
