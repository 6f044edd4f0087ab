"""A snapshot of a lab's state, used to compare a live run with the simulated one."""

from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass, field, replace

END = -1
"""The line index under which the final state is stored."""

Places = Mapping[str, tuple[str, ...]]
"""For each VM that is on any node, the sorted names of those nodes."""


def places(found: Iterable[tuple[str, str]]) -> Places:
    """Group (VM, node) pairs by VM."""
    where: dict[str, list[str]] = {}
    for vm, node in sorted(found):
        where.setdefault(vm, []).append(node)
    return {vm: tuple(nodes) for vm, nodes in where.items()}


@dataclass(frozen=True, slots=True)
class Rows:
    """The part of the cluster database that is compared."""

    owners: Mapping[str, str] = field(default_factory=dict)
    members: tuple[str, ...] = ()
    """The members of the newest view; empty if it is not committed."""

    nodes: tuple[str, ...] = ()
    mode: str = ""
    decisions: Mapping[int, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Standing:
    """A lab's state at one moment. It omits times and epochs, which differ between runs."""

    runs: Places
    """Where guests are running."""

    copies: Places
    """Where guests exist, running or not."""

    holder: str = ""
    """The node that holds the witness, if the witness has a vote."""

    rows: Rows | None = None
    """None while no coordinator answers."""

    def without_places(self, vms: Set[str]) -> "Standing":
        """Return a copy that hides which node runs each of these VMs, but not whether its owner
        runs it.
        """

        def blurred(places: Places) -> Places:
            return {vm: ("?",) * len(at) if vm in vms else at for vm, at in places.items()}

        rows = self.rows
        if rows is not None:
            runs = {vm for vm in vms if rows.owners.get(vm) in self.runs.get(vm, ())}
            rows = replace(rows, owners={**rows.owners, **dict.fromkeys(runs, "?")})
        return replace(self, runs=blurred(self.runs), copies=blurred(self.copies), rows=rows)

    def is_like(self, other: "Standing") -> bool:
        """Return whether this live state matches the simulated state `other`.

        Unknown parts and timing-dependent differences are ignored. Any member may hold the witness:
        that is a race, and on a busy host a delayed node may hold it needlessly. While no guest
        runs, members are not compared, because a view may be pending that will never commit.
        """
        if (self.runs, self.copies) != (other.runs, other.copies):
            return False
        if other.holder and not self.holder:
            return False
        mine, theirs = self.rows, other.rows
        if mine is None or theirs is None:
            return True
        if not self.runs:
            mine, theirs = replace(mine, members=()), replace(theirs, members=())
        elif self.holder != other.holder and self.holder not in mine.members:
            return False
        return mine == theirs
