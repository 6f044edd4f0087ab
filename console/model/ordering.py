"""Lists whose items are ticked and ordered: migration networks and preferred owners."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from console.model.state import Data


@dataclass(frozen=True, slots=True)
class Ordering:
    names: tuple[str, ...]
    ticked: frozenset[str]

    @classmethod
    def of(cls, chosen: Sequence[str], known: Iterable[str]) -> "Ordering":
        """Start with `chosen`, ticked and in order, followed by the other known names."""
        return cls(tuple(dict.fromkeys((*chosen, *known))), frozenset(chosen))

    @property
    def chosen(self) -> list[str]:
        return [name for name in self.names if name in self.ticked]

    def with_tick(self, name: str, is_ticked: bool) -> "Ordering":
        return replace(self, ticked=self.ticked | {name} if is_ticked else self.ticked - {name})

    def moved(self, name: str, by: int) -> "Ordering":
        names = [other for other in self.names if other != name]
        names.insert(max(0, self.names.index(name) + by), name)
        return replace(self, names=tuple(names))


def migration_networks_body(ordering: Ordering) -> Data:
    """Return the body of `PUT /migration-networks`."""
    return {
        "order": ordering.chosen,
        "exclude": [name for name in ordering.names if name not in ordering.ticked],
    }


def csv_warning(chosen: Sequence[str], networks: Iterable[Data]) -> str:
    """Return a warning if this order, not yet saved, would put migrations on the CSV network."""
    csv = next((row["name"] for row in networks if row["csv"]), None)
    if not chosen or chosen[0] != csv:
        return ""
    return (
        f"Live migration and Cluster Shared Volumes would share network {csv}. Put another "
        "network first."
    )
