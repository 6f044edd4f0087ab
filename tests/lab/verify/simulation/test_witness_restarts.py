"""In a strict lab, a witness that has failed waits for its retry."""

import pytest

from coordinator.resources.control import SwitchResource
from lab.verify.simulation.cluster import SHARE_WITNESS, SimCluster, SimConfig
from protocol.names import QuorumMode, Timing
from protocol.windows.personalities import Personality


def after_outage(seconds, strict=True, personality=Personality.R2008):
    config = SimConfig(
        nodes=("node1", "node2"),
        mode=QuorumMode.NODE_AND_SHARE,
        timing=Timing(2.0, 5),
        strict=strict,
        personality=personality,
    )
    cluster = SimCluster(1, config)
    cluster.start()
    cluster.run(10)
    cluster.witnesses[SHARE_WITNESS.path].is_down = True
    cluster.run(seconds)
    cluster.witnesses[SHARE_WITNESS.path].is_down = False
    cluster.run(30)
    return cluster


def has_vote(cluster):
    return any(
        machine.agent.core.witness_voter.usable_until_s > machine.clock.now
        for machine in cluster.machines.values()
    )


def test_witness_returns_at_once_after_a_short_outage_and_in_other_labs():
    assert has_vote(after_outage(30))
    assert has_vote(after_outage(100, strict=False))


def test_failed_witness_returns_when_its_resource_is_started():
    cluster = after_outage(100)
    assert not has_vote(cluster)

    cluster.submit(SwitchResource("File Share Witness", online=True))
    cluster.run(30)

    assert has_vote(cluster)


@pytest.mark.parametrize(
    ("personality", "period_s"), [(Personality.R2008, 3600), (Personality.V2022, 600)]
)
def test_failed_witness_returns_after_the_retry_period(personality, period_s):
    cluster = after_outage(100, personality=personality)
    cluster.run(period_s - 120)
    assert not has_vote(cluster)

    cluster.run(120)

    assert has_vote(cluster)
