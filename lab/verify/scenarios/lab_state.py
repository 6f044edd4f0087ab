"""A snapshot of a lab's state, used to compare a live run with the simulated one."""

from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass, field, replace

END = -1
"""The line index under which the final state is stored."""

Placement = Mapping[str, tuple[str, ...]]
"""For each VM that is on any node, the sorted names of those nodes."""


def group_by_vm(pairs: Iterable[tuple[str, str]]) -> Placement:
    """Group (VM, node) pairs by VM."""
    nodes_by_vm: dict[str, list[str]] = {}
    for vm, node in sorted(pairs):
        nodes_by_vm.setdefault(vm, []).append(node)
    return {vm: tuple(nodes) for vm, nodes in nodes_by_vm.items()}


@dataclass(frozen=True, slots=True)
class StoredState:
    """The part of the cluster database that is compared."""

    owners: Mapping[str, str] = field(default_factory=dict)
    members: tuple[str, ...] = ()
    """The members of the newest view; empty if it is not committed."""

    nodes: tuple[str, ...] = ()
    mode: str = ""
    decisions: Mapping[int, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class LabState:
    """A lab's state at one moment. It omits times and epochs, which differ between runs."""

    running_on: Placement
    """Where guests are running."""

    copies: Placement
    """Where guests exist, running or not."""

    witness_holder: str = ""
    """The node that holds the witness, if the witness has a vote."""

    stored: StoredState | None = None
    """None while no coordinator answers."""

    def mask_placement(self, vms: Set[str]) -> "LabState":
        """Return a copy that hides which node runs each of these VMs, but not whether its owner
        runs it.
        """

        def anonymized(placement: Placement) -> Placement:
            return {
                vm: ("?",) * len(nodes) if vm in vms else nodes for vm, nodes in placement.items()
            }

        rows = self.stored
        if rows is not None:
            runs = {vm for vm in vms if rows.owners.get(vm) in self.running_on.get(vm, ())}
            rows = replace(rows, owners={**rows.owners, **dict.fromkeys(runs, "?")})
        return replace(
            self,
            running_on=anonymized(self.running_on),
            copies=anonymized(self.copies),
            stored=rows,
        )

    def matches(self, other: "LabState") -> bool:
        """Return whether this live state matches the simulated state `other`.

        Unknown parts and timing-dependent differences are ignored. Any member may hold the witness:
        that is a race, and on a busy host a delayed node may hold it needlessly. While no guest
        runs, members are not compared, because a view may be pending that will never commit.
        """
        if (self.running_on, self.copies) != (other.running_on, other.copies):
            return False
        if other.witness_holder and not self.witness_holder:
            return False
        live, simulated = self.stored, other.stored
        if live is None or simulated is None:
            return True
        if not self.running_on:
            live, simulated = replace(live, members=()), replace(simulated, members=())
        elif (
            self.witness_holder != other.witness_holder and self.witness_holder not in live.members
        ):
            return False
        return live == simulated
