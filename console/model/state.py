"""The console's copy of one cluster's state."""

from collections import deque
from collections.abc import Iterable, Mapping
from itertools import takewhile
from typing import Any, TypeVar

from cli.paths import path
from cli.render.progress import has_ended
from console.model.labels import CHANGED_LABELS
from protocol.api.attempts import Attempt, MigrationInStatus
from protocol.api.groups import Group, GroupInStatus
from protocol.api.nodes import Node, NodeInStatus
from protocol.api.vms import Vm

Data = dict[str, Any]
_Named = TypeVar("_Named", bound=Mapping[str, Any])

EVENTS_MAX = 1000
ATTEMPTS_MAX = 50
CLUSTER, PROPERTIES = "/cluster", "/cluster/properties"


def _by_name(rows: Iterable[_Named]) -> dict[str, _Named]:
    return {row["name"]: row for row in rows}


class ClusterState:
    """The latest status with its indexes, recent events and migrations, and fetched details."""

    def __init__(self) -> None:
        self.status: Data = {}
        self.nodes: dict[str, NodeInStatus] = {}
        self.groups: dict[str, GroupInStatus] = {}
        self.unclustered: dict[str, GroupInStatus] = {}
        """The VMs that have no role, and so are no groups."""

        self.local: frozenset[str] = frozenset()
        """The groups whose VMs cannot fail over, because their files are on one node."""

        self.networks: dict[str, Data] = {}
        self.volumes: dict[str, Data] = {}
        self.migrating: dict[str, MigrationInStatus] = {}
        """The running or queued migration of each VM."""

        self.waits: dict[str, str] = {}
        self.without_storage: frozenset[str] = frozenset()
        self.saved: frozenset[str] = frozenset()
        self.paused: frozenset[str] = frozenset()
        self.paused_critical: frozenset[str] = frozenset()
        self.attempts: dict[int, Attempt] = {}
        self.last_streamed = 0
        """The migration whose progress the event stream delivered last."""

        self.events: deque[Data] = deque(maxlen=EVENTS_MAX)
        self.details: dict[str, Any] = {}
        """Response bodies by API path, for the paths that open views need."""

        self.problem = ""
        """Why no coordinator answers; empty while one does."""

        self.is_refused = False
        """Whether the `problem` is an answer, such as an unknown cluster or a wrong API token."""

        self.has_shared_volumes = False
        """Whether Cluster Shared Volumes are known to be enabled. That cannot be undone."""

        self.identity: Data = {}
        """The latest answer to `CLUSTER`, which has the features and the release."""

        self.heard_at = 0.0
        """When a coordinator last answered, as a Unix time."""

        self.takeover = ""
        """Describes the latest change of leader that this console has seen."""

        self._leader: tuple[str, int] | None = None

    @property
    def cluster(self) -> str:
        """The cluster's name; empty if none has been formed."""
        return self.status.get("cluster") or ""

    @property
    def has_quorum(self) -> bool:
        return bool(self.status and self.status["quorum"]["has_quorum"])

    @property
    def is_stopped(self) -> bool:
        """Whether an operator has shut the cluster down."""
        return self.status.get("state") == "Stopped"

    @property
    def stale(self) -> str:
        """Why the data may be out of date; empty if it is current."""
        if self.problem:
            return "No coordinator answers."
        if self.is_stopped:
            return ""
        if self.cluster and not self.has_quorum and self.status["quorum"].get("known", True):
            return "The cluster has no quorum."
        if self.cluster and not self.status["leader"]:
            return "No coordinator leads the cluster."
        return ""

    def vm(self, name: str) -> GroupInStatus | None:
        """Return the name, state and owner of a VM, clustered or not."""
        return self.groups.get(name) or self.unclustered.get(name)

    def node_details(self, name: str) -> Node | None:
        row: Node | None = self.details.get(path("nodes", name))
        return row

    def vm_details(self, name: str) -> Vm | None:
        row: Vm | None = self.details.get(path("vms", name))
        return row

    def group_details(self, name: str) -> Group | None:
        row: Group | None = self.details.get(path("groups", name))
        return row

    def supports(self, feature: str) -> bool:
        return feature in self.identity.get("features", ())

    def label(self, text: str) -> str:
        """Return the label that the cluster's personality has for this one of 2008 R2."""
        for feature, labels in CHANGED_LABELS.items():
            if text in labels and self.supports(feature):
                return labels[text]
        return text

    def set_status(self, status: Data) -> None:
        if status["cluster_id"] != self.status.get("cluster_id"):
            self.has_shared_volumes, self._leader, self.identity = False, None, {}
        self.has_shared_volumes |= bool(status["volumes"])
        self.status = status
        self.nodes = _by_name(status["nodes"])
        self.groups = _by_name(status["groups"])
        self.unclustered = _by_name(status["unclustered"])
        self.networks = _by_name(status["networks"])
        self.volumes = _by_name(status["volumes"])
        self.migrating = {row["vm"]: row for row in status["migrations"]}
        self.waits = {row["group"]: row["reason"] for row in status["waits"]}
        self.local = frozenset(status["not_highly_available"])
        self.without_storage = frozenset(status["without_storage"])
        self.saved = frozenset(status["saved"])
        self.paused = frozenset(status.get("paused", ()))
        self.paused_critical = frozenset(status.get("paused_critical", ()))
        if status["leader"] and status["cluster"]:
            self._note_leader(status["leader"], status["term"])

    def set_details(self, details: dict[str, Any]) -> None:
        self.details = details
        self.identity = details.get(CLUSTER, self.identity)
        self.has_shared_volumes |= self.supports("volumes_always_enabled")
        values = {row["name"]: row["value"] for row in details.get(PROPERTIES, ())}
        self.has_shared_volumes |= values.get("EnableSharedVolumes") == "Enabled"

    def _note_leader(self, name: str, term: int) -> None:
        previous, self._leader = self._leader, (name, term)
        if previous is None or previous == self._leader:
            return
        if previous[0] == name:
            self.takeover = f"The coordinator leads the cluster again, in term {term}."
        else:
            self.takeover = f"Coordinator {name} has taken over from {previous[0]}, in term {term}."

    def set_attempt(self, record: Attempt) -> None:
        """Store a migration's record, unless its final one is known already."""
        known = self.attempts.get(record["attempt"])
        if known is not None and has_ended(known) and not has_ended(record):
            return
        self.attempts[record["attempt"]] = record
        ended = sorted(number for number, attempt in self.attempts.items() if has_ended(attempt))
        for number in ended[:-ATTEMPTS_MAX]:
            del self.attempts[number]

    def outcome(self, attempt: int) -> str | None:
        record = self.attempts.get(attempt)
        return record["outcome"] if record else None

    def missing_attempts(self) -> set[int]:
        """Return the migrations whose first or final record the event stream has not delivered."""
        active = {row["attempt"]: row["state"] for row in self.migrating.values()}
        unfinished = {number for number, attempt in self.attempts.items() if not has_ended(attempt)}
        started = {number for number, state in active.items() if state != "Queued"}
        return (started - self.attempts.keys()) | (unfinished - active.keys())

    def add_events(self, events: Iterable[Data]) -> None:
        for event in events:
            if event["index"] > self.last_event:
                self.events.append(event)

    def lost_memory(self, after: int) -> list[str]:
        """Return the VMs that lost their memory in the events after index `after`."""
        newer = takewhile(lambda event: event["index"] > after, reversed(self.events))
        return sorted({event["vm"] for event in newer if event.get("memory") == "lost"})

    @property
    def last_event(self) -> int:
        return int(self.events[-1]["index"]) if self.events else 0

    def forget_history(self) -> None:
        """Drop events and migrations, because the store may have been replaced."""
        self.events.clear()
        self.attempts.clear()
