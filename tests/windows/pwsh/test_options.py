"""The choice of the node that a session runs on."""

import pytest

from windows.pwsh.options import NodeUnreachable, UnknownNode, default_node, named_node

CLUSTERS = [
    {"name": "C1", "nodes": [{"name": "node1"}, {"name": "node2"}]},
    {"name": "C2", "nodes": [{"name": "node3"}]},
]


@pytest.mark.parametrize(
    ("clusters", "running", "cluster", "expected"),
    [
        (CLUSTERS, ["node3", "node2", "node1"], "", "node1"),
        (CLUSTERS, ["node3", "node2"], "", "node2"),
        (CLUSTERS, ["node1", "node3"], "c2", "node3"),
        ([], ["server1", "server2"], "", "server1"),
        (CLUSTERS, [], "", ""),
    ],
)
def test_default_is_the_first_running_node_of_the_cluster(clusters, running, cluster, expected):
    assert default_node(clusters, running, cluster) == expected


def test_named_node_is_spelled_as_in_the_lab_and_must_be_running():
    assert named_node("BARE", CLUSTERS, ["node1", "bare"]) == "bare"
    with pytest.raises(NodeUnreachable, match="node2"):
        named_node("node2", CLUSTERS, ["node1"])
    with pytest.raises(UnknownNode, match=r"'nod1'.*node1"):
        named_node("nod1", CLUSTERS, ["node1"])
