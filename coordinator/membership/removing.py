"""Remove-Cluster: what makes nodes a cluster goes in one transaction, and each node is told.

Nothing that runs is left by then: every VM was deleted, so no right to one can outlive the cluster.
The nodes begin new lives, which know no cluster and wait for the promises of the old ones to run
out (agent.pledges). Those that are away hear of it whenever they come back, for the cluster's id is
kept.
"""

from dataclasses import dataclass

from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.membership.evicting import check_delay
from coordinator.requests import Declined
from coordinator.store.network_rows import MIGRATION_NETWORKS, network_key
from coordinator.store.rows import CLUSTER, VIEW, node_key
from coordinator.store.tombstones import GoneClusterRow, evicted_key, gone_cluster_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import RequestPlan, WriteSet


@dataclass(frozen=True, slots=True)
class RemoveAll(RequestPlan):
    """The rows of the cluster, its view, its nodes and its settings. What was told of it stays, and
    who was evicted lately may join the next cluster at once.
    """

    request: RequestId

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        cache = core_state.cache
        if cache.cluster is None:
            return Declined(409, "no-cluster", "There is no cluster that could be removed.")
        if refusal := check_removable(core_state):
            return refusal
        gone = GoneClusterRow(cache.cluster.id, cache.cluster.name, core_state.wall)
        waiting = [node for node in cache.evicted if check_delay(core_state, node) is not None]
        deletes = [CLUSTER, VIEW, *map(node_key, cache.nodes), *map(network_key, cache.networks)]
        deletes += map(evicted_key, waiting)
        deletes += [] if cache.migration is None else [MIGRATION_NETWORKS]
        return WriteSet(
            puts=((gone_cluster_key(gone.id), gone.data()),),
            deletes=tuple(deletes),
            log_entries=(entries.cluster_removed(gone.name, tuple(sorted(cache.nodes))),),
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"cluster": last_removed(state).name}


def check_removable(state: CoreState) -> Declined | None:
    """Why the cluster cannot be removed now; what would help first comes first."""
    cache = state.cache
    if cache.vms:
        names = ", ".join(sorted(cache.vms))
        message = f"The cluster still has groups (5937): delete {names} first."
        return Declined(409, "groups-remain", message)
    witness = None if cache.view is None else cache.view.view.votes.witness
    if witness is not None:
        message = f"The witness {witness.name} has a vote: choose the mode NodeMajority first."
        return Declined(409, "witness-remains", message)
    if cache.disks:
        names = ", ".join(sorted(row.name for row in cache.disks.values()))
        message = f"Disks belong to the cluster: take {names} out of it first."
        return Declined(409, "disks-remain", message)
    # Until then who held a witness has not set it free for others.
    if state.now < state.calm_until + cache.timing.delay_s:
        message = "The votes have changed just now: ask again in some seconds."
        return Declined(409, "view-pending", message)
    if cache.unclosed or state.validating is not None:
        what = "A migration is being cleaned up" if cache.unclosed else "A validation is running"
        return Declined(409, "cluster-busy", f"{what}: ask again once it is over.")
    return None


def last_removed(state: CoreState) -> GoneClusterRow:
    """The cluster whose removal was written last."""
    gone = state.cache.gone_clusters.values()
    return max(gone, key=lambda row: state.cache.revision(gone_cluster_key(row.id)))
