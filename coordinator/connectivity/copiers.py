"""The nodes that are copying the files of VMs that are off.

A cancelled copy may still create files, so their removal waits until the node reports its end.
"""

from dataclasses import dataclass, field

from protocol.names import Incarnation, VmName
from protocol.naming import name_key

END_WAIT_S = 10.0
"""How long after its last order a copy is expected to report its end."""


@dataclass(slots=True)
class Copiers:
    """The copies that were ordered by this leader and have not ended."""

    _ordered: dict[tuple[Incarnation, int], tuple[str, float]] = field(default_factory=dict)

    def on_ordered(self, node: Incarnation, transfer: int, folder: VmName, now: float) -> None:
        self._ordered[node, transfer] = name_key(folder), now

    def on_ended(self, node: Incarnation, transfer: int) -> None:
        self._ordered.pop((node, transfer), None)

    def may_write(self, folder: VmName, now: float) -> bool:
        """Return whether a copy may still be creating the files of the VM with this folder."""
        self._ordered = {
            key: one for key, one in self._ordered.items() if now < one[1] + END_WAIT_S
        }
        return any(written == name_key(folder) for written, _ in self._ordered.values())
