"""The verdicts of the benchmark over fast links."""

import json

import pytest

from tests.rigs.bench.links import fast_links
from tests.rigs.bench.links.fast_links import FabricResult, RateSample, SharedSample


def outcomes(result):
    summary = fast_links.summarize([result])
    json.dumps(summary.data)
    return {goal.partition(": ")[2]: is_met for goal, is_met in summary.goals.items()}


@pytest.mark.parametrize(
    ("shares", "is_limited_by_machine", "is_kept", "is_reached"),
    [
        ((0.99, 0.98, 0.9), False, True, True),
        ((0.99, 0.99, 1.03), False, False, True),
        ((0.99, 0.8, 0.8), False, True, False),
        ((0.99, 0.8, 0.8), True, True, None),
    ],
)
def test_missed_rate_has_no_verdict_if_the_machine_was_the_limit(
    shares, is_limited_by_machine, is_kept, is_reached
):
    samples = [RateSample(share * 625e6, is_limited_by_machine) for share in shares]
    found = outcomes(FabricResult("loopback", {"fast5000": samples}))
    assert found == {"never exceeds the rate": is_kept, "reaches the rate": is_reached}


@pytest.mark.parametrize(
    ("migration", "client", "missed", "has_weight", "has_heartbeats"),
    [
        (0.74, 0.25, 0, True, True),
        (0.5, 0.5, 0, False, True),
        (0.74, 0.25, 1, True, False),
        (0.3, 0.3, 1, None, None),
    ],
)
def test_classes_are_judged_only_on_a_full_link(
    migration, client, missed, has_weight, has_heartbeats
):
    sample = SharedSample({"migration": migration, "client": client}, 100, missed)
    found = outcomes(FabricResult("netns", shared=[sample]))
    assert found["share of client vs. its weight"] is has_weight
    assert found["missed heartbeats"] is has_heartbeats


def test_share_of_a_migration_that_lacked_processor_time_is_not_judged():
    sample = SharedSample({"migration": 0.5, "client": 0.5}, 100, 0, is_limited_by_machine=True)
    found = outcomes(FabricResult("netns", shared=[sample]))
    assert found["share of client vs. its weight"] is None


def test_topology_has_a_network_for_each_rate():
    networks = fast_links.topology().networks
    assert {name: networks[name].rate for name in fast_links.RATES} == fast_links.RATES
