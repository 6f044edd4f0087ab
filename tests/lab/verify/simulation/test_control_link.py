"""A simulated agent finds the leader with the real agent's timeouts."""

from agent.membership.authority import leader_timeout_s
from agent.membership.leader_discovery import (
    IDLE_TIMEOUT_MIN_S,
    MULTI_CONNECT_TIMEOUT_S,
    WELCOME_TIMEOUT_S,
)
from lab.verify.scenarios.simulated.settling import run_until_settled
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.cuts import Cut
from protocol.names import Timing
from tests.rigs.sim.faults.catalog import PauseCoordinator

TIMING = Timing(1.0, 20)
MARGIN_S = 0.1


def started():
    cluster = SimCluster(1, SimConfig(timing=TIMING))
    cluster.start()
    cluster.run(5.0)
    return cluster


def connected(cluster):
    return {agent.incarnation for agent in cluster.core.state.agents}


def restart_node1(cluster):
    cluster.machines["node1"].kill()
    cluster.machines["node1"].start()


def test_agents_leave_a_silent_leader_long_before_their_core_would():
    cluster = started()
    wait_s = IDLE_TIMEOUT_MIN_S + 0.5
    assert wait_s < leader_timeout_s(TIMING)

    PauseCoordinator(cluster, with_takeover=True).inject()
    cluster.run(wait_s)

    assert cluster.leader == "c2"
    assert connected(cluster) == {"node1-1", "node2-1", "node3-1"}


def test_agent_leaves_a_frozen_coordinator_that_never_welcomes_it():
    cluster = started()
    PauseCoordinator(cluster, with_takeover=True).inject()

    restart_node1(cluster)

    cluster.run(WELCOME_TIMEOUT_S)
    assert "node1-2" not in connected(cluster)
    cluster.run(MARGIN_S)
    assert "node1-2" in connected(cluster)


def test_a_frozen_coordinator_holds_no_agent_for_long_after_minutes_without_a_leader():
    cluster = started()
    cluster.coordinators["c1"].freeze()
    cluster.run(120)

    cluster.coordinators["c2"].start()
    cluster.run(2.5)

    assert len(list(cluster.coordinators["c2"].process.core.state.agents)) == 3


def test_agent_skips_an_unreachable_coordinator_after_the_connect_timeout():
    cluster = started()
    cluster.coordinators["c2"].start()
    Cut(cluster, (("lan", "node1", "c1"),)).inject()

    restart_node1(cluster)

    cluster.run(MULTI_CONNECT_TIMEOUT_S)
    assert "node1-2" not in connected(cluster)
    cluster.run(MARGIN_S)
    assert "node1-2" in connected(cluster)


def test_agents_keep_their_links_while_a_settling_cluster_sleeps():
    cluster = started()
    links = {agent.link for agent in cluster.core.state.agents}

    assert run_until_settled(cluster)

    assert cluster.delayed["c1"] > 0
    assert {agent.link for agent in cluster.core.state.agents} == links
