"""Looking up a node's incarnation at a given time from observations."""

from typing import cast

from lab.deploy.cluster import Cluster
from tests.rigs.storage_chaos.monitor import LedgerMonitor


def test_incarnation_at_returns_the_latest_seen_or_else_the_first() -> None:
    watch = LedgerMonitor(cast(Cluster, None), {})
    watch.incarnations["node1"] = [(100.0, "node1-a"), (200.0, "node1-b")]

    assert watch.incarnation_at("node1", 50.0) == "node1-a"
    assert watch.incarnation_at("node1", 150.0) == "node1-a"
    assert watch.incarnation_at("node1", 200.0) == "node1-b"
    assert watch.incarnation_at("node2", 150.0) is None
