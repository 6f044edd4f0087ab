"""The objects that can be selected, and their addresses."""

from dataclasses import dataclass
from urllib.parse import parse_qs, urlencode


@dataclass(frozen=True, slots=True)
class Target:
    """An object or a folder of the console tree. Each kind has a view and a menu."""

    kind: str
    name: str = ""

    @property
    def key(self) -> str:
        """The form in which the browser refers to it."""
        return f"{self.kind}/{self.name}"

    @classmethod
    def from_key(cls, key: str) -> "Target":
        kind, _, name = key.partition("/")
        return cls(kind, name)


ROOT = Target("root")
CLUSTER = Target("cluster")
SERVICES = Target("services")
NODES = Target("nodes")
VOLUMES = Target("volumes")
STORAGE = Target("storage")
NETWORKS = Target("networks")
EVENTS = Target("events")

FOLDERS = {
    "vm": SERVICES,
    "terminal": SERVICES,
    "client": SERVICES,
    "node": NODES,
    "volume": VOLUMES,
    "disk": STORAGE,
    "network": NETWORKS,
    "migration": Target("migrations"),
}
"""The folder that lists each kind of object."""


def address(cluster: str, target: Target) -> str:
    """Return the URL path and query that show `target`. The first cluster is ""."""
    fields = {"cluster": cluster, "view": target.kind, "name": target.name}
    return "/?" + urlencode({key: value for key, value in fields.items() if value})


def parse_address(query: str) -> tuple[str, Target | None]:
    """Return the cluster and the target of a URL's query; None if it names no view."""
    fields = {key: values[0] for key, values in parse_qs(query.removeprefix("?")).items()}
    target = Target(fields["view"], fields.get("name", "")) if "view" in fields else None
    return fields.get("cluster", ""), target
