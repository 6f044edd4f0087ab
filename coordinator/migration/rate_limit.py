"""The transaction that sets the rate limit for all migrations of a node."""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.preconditions import check_rate
from coordinator.requests import Declined
from coordinator.store.rows import node_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import RequestPlan, WriteSet
from protocol.names import NodeName


@dataclass(frozen=True, slots=True)
class SetLimit(RequestPlan):
    """Set a node's limit. It applies to migrations that start afterwards."""

    request: RequestId
    node: NodeName
    rate_bytes_per_s: int

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = core_state.cache.nodes.get(self.node)
        if row is None:
            return preconditions.unknown_node(core_state, self.node)
        if refusal := check_rate(self.rate_bytes_per_s):
            return refusal
        limited = replace(row, migration_rate_bytes_per_s=self.rate_bytes_per_s)
        log_entry = entries.node_rate_limit_set(self.node, self.rate_bytes_per_s)
        return WriteSet(puts=((node_key(self.node), limited.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"node": self.node}
