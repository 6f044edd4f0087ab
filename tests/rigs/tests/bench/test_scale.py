"""Results of the idle-cluster benchmark."""

from dataclasses import replace

from tests.rigs.bench.cluster.scale import FULL, IdleResult, Size, table_rows, topology

REST = IdleResult(FULL, (0.1, 0.2, 0.15), (0.02, 0.03), 1000, (), 0, 100 << 20)


def test_idle_cluster_is_checked_for_cpu_use_and_false_node_removals() -> None:
    assert REST.problem is None
    assert "25%" in str(replace(REST, coordinator=(0.2, 0.3)).problem)
    assert "node1" in str(replace(REST, downs=("Node node1 was removed.",)).problem)
    assert "quorum" in str(replace(REST, quorum_losses=1).problem)
    assert "999 of 1000" in str(replace(REST, online=999).problem)
    assert REST.as_data()["trouble"] is None
    assert dict(table_rows(REST))["coordinator, % of a core"] == "15.0 (10.0 to 20.0)"


def test_topology_contains_only_the_real_nodes() -> None:
    generated = topology(Size(real=3, networks=2))
    assert (list(generated.nodes), list(generated.networks)) == (
        ["node1", "node2", "node3"],
        ["net1", "net2"],
    )
