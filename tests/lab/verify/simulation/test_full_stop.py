"""A cluster whose nodes were all off at once starts without waiting for a lease."""

import pytest

from coordinator.properties import SetProperties
from coordinator.quorum.reconfigure import SetQuorum
from protocol.names import QuorumMode
from tests.directed_scenarios import VM, assert_recovers, stop_and_start_all
from tests.vote_scenarios import voting_lab


@pytest.mark.parametrize(
    ("nodes", "mode", "changes_votes"),
    [
        (3, QuorumMode.NODE_MAJORITY, False),
        (2, QuorumMode.NODE_AND_SHARE, False),
        (2, QuorumMode.DISK_ONLY, False),
        (3, QuorumMode.NODE_AND_SHARE, True),
    ],
)
def test_vm_runs_again_long_before_a_lease_has_passed(nodes, mode, changes_votes):
    cluster = voting_lab(nodes, mode)
    cluster.submit(SetProperties((("SameSubnetThreshold", 20),)))
    cluster.run(25.0)
    if changes_votes:
        cluster.submit(SetQuorum(QuorumMode.NODE_MAJORITY, None))
        cluster.run(5.0)
        assert cluster.core.state.cache.view.changed

    stop_and_start_all(cluster)
    cluster.run(5.0)

    assert cluster.checker.running()[VM]
    assert_recovers(cluster)


def test_nodes_have_leases_within_one_heartbeat_interval():
    cluster = voting_lab(3, QuorumMode.NODE_MAJORITY)
    cluster.submit(SetProperties((("SameSubnetDelay", 2000),)))
    cluster.run(25.0)

    stop_and_start_all(cluster)
    cluster.run(1.5)

    assert [agent.lease_s > 0 for agent in cluster.core.state.agents] == [True] * 3
    assert cluster.checker.running()[VM]
