"""Limits that operators set: how fast all migrations of a node may be together."""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.preconditions import check_rate
from coordinator.requests import Declined
from coordinator.store.rows import node_key
from coordinator.txn.state import Scene
from coordinator.txn.writer import Draft, RequestPlan
from protocol.names import NodeName


@dataclass(frozen=True, slots=True)
class SetLimit(RequestPlan):
    """It counts for migrations that begin after it."""

    request: RequestId
    node: NodeName
    rate_bytes_per_s: int

    def draft(self, scene: Scene) -> Draft | Declined:
        row = scene.book.nodes.get(self.node)
        if row is None:
            return preconditions.unknown_node(scene, self.node)
        if refusal := check_rate(self.rate_bytes_per_s):
            return refusal
        limited = replace(row, migration_rate_bytes_per_s=self.rate_bytes_per_s)
        note = entries.node_limited(self.node, self.rate_bytes_per_s)
        return Draft(puts=((node_key(self.node), limited.data()),), notes=(note,))

    def answer(self, scene: Scene) -> dict[str, Any]:
        return {"node": self.node}
