"""Setting migration rate limits on nodes and networks."""

import pytest

from coordinator.events import RequestId
from coordinator.migration.rate_limit import LimitNode, LimitNodePlan
from coordinator.networks.network_plans import SetNetwork, SetNetworkPlan
from protocol.names import NetworkName, NodeName
from tests.coordinator.plan_harness import A, PlanHarness, ids_of

ASKER = RequestId(1)
CSV = NetworkName("csv")


def test_node_rate_limit_can_be_set_and_removed() -> None:
    harness = PlanHarness()

    write_set = harness.write(LimitNodePlan(ASKER, LimitNode(A, 118_000_000)))
    assert harness.state.cache.nodes[A].migration_rate_bytes_per_s == 118_000_000
    assert ids_of(write_set) == [9052]
    assert "to 118MB/s" in write_set.log_entries[0].text

    write_set = harness.write(LimitNodePlan(ASKER, LimitNode(A, 0)))
    assert harness.state.cache.nodes[A].migration_rate_bytes_per_s == 0
    assert "no rate limit" in write_set.log_entries[0].text


@pytest.mark.parametrize(
    ("node", "rate", "code"), [("x", 10**6, "unknown-node"), ("a", 5, "bad-rate")]
)
def test_rate_limit_with_unknown_node_or_invalid_rate_is_refused(
    node: str, rate: int, code: str
) -> None:
    assert (
        PlanHarness().declined(LimitNodePlan(ASKER, LimitNode(NodeName(node), rate))).code == code
    )


def test_network_rate_limit_is_independent_of_role_and_metric() -> None:
    harness = PlanHarness()
    wanted = SetNetwork(CSV, migration_rate_bytes_per_s=10**7)

    write_set = harness.write(SetNetworkPlan(ASKER, wanted))

    row = harness.state.cache.networks[CSV]
    assert (row.role, row.metric, row.migration_rate_bytes_per_s) == (None, None, 10**7)
    assert "limited to 10MB/s" in write_set.log_entries[-1].text
    harness.write(SetNetworkPlan(ASKER, SetNetwork(CSV, role=3)))
    assert harness.state.cache.networks[CSV].migration_rate_bytes_per_s == 10**7
    refused = harness.declined(SetNetworkPlan(ASKER, SetNetwork(CSV, migration_rate_bytes_per_s=5)))
    assert refused.code == "bad-rate"
