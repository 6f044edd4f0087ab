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
from coordinator.txn.state import Scene
from coordinator.txn.writer import Draft, RequestPlan


@dataclass(frozen=True, slots=True)
class RemoveAll(RequestPlan):
    """The rows of the cluster, its view, its nodes and its settings. What was told of it stays, and
    who was evicted lately may join the next cluster at once.
    """

    request: RequestId

    def draft(self, scene: Scene) -> Draft | Declined:
        book = scene.book
        if book.cluster is None:
            return Declined(409, "no-cluster", "There is no cluster that could be removed.")
        if refusal := check_removable(scene):
            return refusal
        gone = GoneClusterRow(book.cluster.id, book.cluster.name, scene.wall)
        waiting = [node for node in book.evicted if check_delay(scene, node) is not None]
        deletes = [CLUSTER, VIEW, *map(node_key, book.nodes), *map(network_key, book.networks)]
        deletes += map(evicted_key, waiting)
        deletes += [] if book.migration is None else [MIGRATION_NETWORKS]
        return Draft(
            puts=((gone_cluster_key(gone.id), gone.data()),),
            deletes=tuple(deletes),
            notes=(entries.cluster_removed(gone.name, tuple(sorted(book.nodes))),),
        )

    def answer(self, scene: Scene) -> dict[str, object]:
        return {"cluster": last_removed(scene).name}


def check_removable(scene: Scene) -> Declined | None:
    """Why the cluster cannot be removed now; what would help first comes first."""
    book = scene.book
    if book.vms:
        names = ", ".join(sorted(book.vms))
        sentence = f"The cluster still has groups (5937): delete {names} first."
        return Declined(409, "groups-remain", sentence)
    witness = None if book.view is None else book.view.view.votes.witness
    if witness is not None:
        sentence = f"The witness {witness.name} has a vote: choose the mode NodeMajority first."
        return Declined(409, "witness-remains", sentence)
    if book.disks:
        names = ", ".join(sorted(row.name for row in book.disks.values()))
        sentence = f"Disks belong to the cluster: take {names} out of it first."
        return Declined(409, "disks-remain", sentence)
    # Until then who held a witness has not set it free for others.
    if scene.now < scene.calm_until + book.timing.delay_s:
        sentence = "The votes have changed just now: ask again in some seconds."
        return Declined(409, "view-pending", sentence)
    if book.unclosed or scene.validating is not None:
        what = "A migration is being cleaned up" if book.unclosed else "A validation is running"
        return Declined(409, "cluster-busy", f"{what}: ask again once it is over.")
    return None


def last_removed(scene: Scene) -> GoneClusterRow:
    """The cluster whose removal was written last."""
    gone = scene.book.gone_clusters.values()
    return max(gone, key=lambda row: scene.book.revision(gone_cluster_key(row.id)))
