"""Remove-Cluster: delete the cluster in one transaction and notify its nodes.

All VMs must have been deleted first, so no ownership can outlive the cluster. The nodes start new,
unclustered incarnations, which wait for their earlier lease grants to expire. A tombstone keeps the
cluster id, so that offline nodes are notified when they return.
"""

from dataclasses import dataclass

from coordinator.eventlog import entries
from coordinator.membership.evicting import check_evict_delay
from coordinator.requests import Declined, Request
from coordinator.store.network_rows import MIGRATION_NETWORKS, network_key
from coordinator.store.rows import CLUSTER, VIEW, node_key
from coordinator.store.tombstones import ClusterTombstone, cluster_tombstone_key, evicted_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, WriteSet
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.naming import witness_phrase


@dataclass(frozen=True, slots=True)
class RemoveCluster(Request):
    """Destroy the cluster and release its nodes (Remove-Cluster)."""


class RemoveClusterPlan(Operation[RemoveCluster]):
    """Delete the cluster, view, node and settings rows.

    The event log is kept. Recently evicted nodes may join the next cluster immediately. If their
    tombstones do not fit into the transaction, they are deleted before it.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        cache = core_state.cache
        if cache.cluster is None:
            return Declined(ErrorCode.NO_CLUSTER, "There is no cluster to remove.")
        if refusal := check_removable(core_state):
            return refusal
        if rules := sorted(cache.rules.rows()):
            return WriteSet(deletes=tuple(rules[:PART_ROWS]), is_partial=True)
        tombstone = ClusterTombstone(cache.cluster.id, cache.cluster.name, core_state.wall)
        waiting = [
            node for node in cache.evicted if check_evict_delay(core_state, node) is not None
        ]
        deletes = [CLUSTER, VIEW, *map(node_key, cache.nodes), *map(network_key, cache.networks)]
        if waiting and len(deletes) + len(waiting) > PART_ROWS:
            return WriteSet(deletes=tuple(map(evicted_key, waiting[:PART_ROWS])), is_partial=True)
        deletes += map(evicted_key, waiting)
        deletes += [] if cache.migration is None else [MIGRATION_NETWORKS]
        return WriteSet(
            puts=((cluster_tombstone_key(tombstone.id), tombstone.data()),),
            deletes=tuple(deletes),
            log_entries=(entries.cluster_removed(tombstone.name, tuple(sorted(cache.nodes))),),
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"cluster": last_removed(state).name}


def check_removable(state: CoreState) -> Declined | None:
    """Return why the cluster cannot be removed, or None. The first obstacle to fix comes first."""
    cache = state.cache
    if cache.vms:
        names = ", ".join(sorted(cache.vms))
        command = advise("vm delete", min(cache.vms), keep_disks=True)
        message = (
            f"The cluster still has groups (5937): delete {names} first. A command such as "
            f"`{command}` keeps their disks."
        )
        # In hvlab the cluster also keeps the VMs that are not clustered.
        has_groups = any(vm.clustered for vm in cache.vms.values())
        return Declined(ErrorCode.GROUPS_REMAIN, message, is_lab_limit=not has_groups)
    witness = None if cache.view is None else cache.view.view.votes.witness
    if witness is not None:
        message = (
            f"The cluster still uses the {witness_phrase(witness.name)}: set the quorum mode to "
            "NodeMajority first."
        )
        return Declined(ErrorCode.WITNESS_REMAINS, message)
    if cache.disks:
        names = ", ".join(sorted(row.name for row in cache.disks.values()))
        message = f"The cluster still has disks: remove {names} first."
        return Declined(ErrorCode.DISKS_REMAIN, message)
    # Until then, the holder of a former witness may not have released it.
    if state.now < state.quiet_until + cache.timing.delay_s:
        message = "The votes have just changed: retry in a few seconds."
        return Declined(ErrorCode.VIEW_PENDING, message, waits_for="the change of membership")
    if cache.unclosed:
        message = "A migration is being cleaned up: retry when it has finished."
        return Declined(ErrorCode.CLUSTER_BUSY, message, waits_for="the clean-up of a migration")
    if state.validating is not None:
        message = "A validation is running: retry when it has finished."
        return Declined(ErrorCode.CLUSTER_BUSY, message, waits_for="the validation")
    return None


def last_removed(state: CoreState) -> ClusterTombstone:
    """Return the tombstone of the most recently removed cluster."""
    tombstone = state.cache.gone_clusters.values()
    return max(tombstone, key=lambda row: state.cache.revision(cluster_tombstone_key(row.id)))
