"""L13 under any faults: a move ends on its target, or the event log says why it did not."""

from coordinator.store.interface import Row
from coordinator.store.rows import EVENTS, vm_key
from lab.verify.simulation.store import MemoryStore
from lab.verify.simulation.violation import Violation
from protocol.names import VmName

REASONS = ("failed: ", "was not saved")
"""What an event says when it explains a missed target."""


class MoveChecker:
    """Follows `move_to` in the groups' rows. Call `check` once the cluster has recovered."""

    def __init__(self, store: MemoryStore) -> None:
        self._store = store
        self._targets: dict[str, str] = {}
        self._missed: list[tuple[str, str, int]] = []
        """The VM, target and revision of each move that ended with the VM running elsewhere."""

        store.on_change("group/", self._on_group_row)

    @property
    def pending(self) -> list[str]:
        """A message for each move that has not ended."""
        return [f"the move of {vm} to {node} has not ended" for vm, node in self._targets.items()]

    def _on_group_row(self, row: Row) -> None:
        vm = row.key.removeprefix("group/")
        target = self._targets.pop(vm, None)
        if row.value is not None and row.value["move_to"] is not None:
            self._targets[vm] = row.value["move_to"]
        elif target is not None:
            vm_row = self._store.get(vm_key(VmName(vm))).value
            if vm_row and vm_row["wish"] != "off" and vm_row["live"] and vm_row["owner"] != target:
                self._missed.append((vm, target, row.revision))

    def check(self) -> None:
        """Check that the transaction that ended each missed move logged a reason."""
        for vm, target, revision in self._missed:
            texts = [
                row.value["text"]
                for row in self._store.range(EVENTS, limit=1 << 30)
                if row.revision == revision and row.value and row.value["vm"] == vm
            ]
            if not any(reason in text for text in texts for reason in REASONS):
                raise Violation("L13", f"the move of {vm} to {target} ended elsewhere: {texts}")
