import contextlib

from agent.io.state_dir import NodeRecord, StateFolder
from lab.containers.old_volumes import describe_old_volumes, find_old_volumes
from lab.topology.topology import builtin


def test_only_a_member_of_an_unknown_cluster_has_an_old_volume(tmp_path):
    clusters = {"member": "ours", "evicted": None, "old": "theirs"}
    for node, cluster in clusters.items():
        with contextlib.closing(StateFolder(tmp_path / node / "nodes" / node)) as state:
            state.save(NodeRecord(cluster=cluster))

    assert find_old_volumes(tmp_path, [*clusters, "new"], ["ours"]) == ["old"]


def test_advice_names_the_volume_of_the_project():
    assert "docker volume rm mine_node5" in describe_old_volumes("mine", builtin("demo"), ["node5"])
