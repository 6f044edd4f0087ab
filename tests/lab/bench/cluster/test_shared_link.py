from dataclasses import replace

import pytest

from lab.bench.cluster.shared_link import WITH, WITHOUT, SharedLinkResult, topology
from tests.rigs.bench.cluster.heartbeats import HeartbeatStats, Load


def beats(longest_s: float, *downs: str) -> HeartbeatStats:
    return HeartbeatStats(
        Load(60.0, (1 << 26,)), 60.0, 50, 1 << 30, 900, 0.25, 0.3, longest_s, downs, 0
    )


@pytest.mark.parametrize(
    ("kept", "bare", "verdict"),
    [
        (beats(0.3), beats(0.9, "Node node1 was removed."), "held"),
        (beats(0.3), beats(0.7), "held"),
        (replace(beats(0.3), migrations=0), beats(0.7), "inconclusive"),
        (beats(0.3), beats(0.4), "inconclusive"),
        (beats(0.8, "Node node1 was removed."), beats(0.9), "missed: Node node1 was removed."),
    ],
)
def test_verdict_is_inconclusive_unless_heartbeats_degrade_without_qos(
    kept: HeartbeatStats, bare: HeartbeatStats, verdict: str
) -> None:
    assert SharedLinkResult({WITH: kept, WITHOUT: bare}).verdict.startswith(verdict)


def test_topologies_have_the_same_rate_and_only_one_has_traffic_classes() -> None:
    kept, bare = (topology(with_classes=some).networks["lan"] for some in (True, False))

    assert kept.rate == bare.rate == 125_000_000
    assert kept.classes
    assert not bare.classes
