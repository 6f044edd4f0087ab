"""Removing and forming a cluster completes whenever its coordinator crashes."""

from collections.abc import Callable

import pytest

from coordinator.membership.forming import FormCluster
from coordinator.membership.removing import RemoveCluster
from coordinator.requests import Request
from coordinator.store.rows import CLUSTER, VIEW
from lab.verify.simulation.cluster import SimCluster

WITHIN_S = 60.0
REMOVE = RemoveCluster()


def killed_after(cluster: SimCluster, events: int) -> None:
    """Kill the coordinator after this many more events, and restart it later."""
    world, looked = cluster.world, cluster.world.after_event
    last = world.events + events

    def look() -> None:
        looked()
        if world.events >= last:
            world.after_event = looked
            cluster.coordinators["c1"].kill()
            world.after(1.0, cluster.ensure_coordinator, "c1")

    world.after_event = look


def asked_until(cluster: SimCluster, request: Request, is_done: Callable[[], bool]) -> None:
    give_up_at = cluster.world.now + WITHIN_S
    while not is_done():
        assert cluster.world.now < give_up_at, f"not done: {request}"
        cluster.submit(request)
        cluster.run(1.0)


@pytest.mark.parametrize("events", range(20))
def test_cluster_is_removed_and_formed_again_despite_coordinator_crashes(events: int) -> None:
    cluster = SimCluster(events)
    cluster.start()
    nodes = tuple(cluster.machines)
    cluster.run(10.0)

    killed_after(cluster, events)
    asked_until(cluster, REMOVE, lambda: cluster.store.get(CLUSTER).value is None)
    assert cluster.store.get(VIEW).value is None
    assert cluster.unjoined_nodes() == [*nodes]

    killed_after(cluster, events)
    form = FormCluster("again", nodes, cluster.config.timing)
    asked_until(cluster, form, lambda: cluster.store.get(CLUSTER).value is not None)
    assert cluster.unjoined_nodes() == []
    assert cluster.settle(WITHIN_S) == []
