"""A campaign keeps to its time, and an interrupted one never passes."""

import itertools

import pytest

from lab.verify.chaos.campaign import TimeBudget
from lab.verify.chaos.summary import summarize
from lab.verify.scenarios.judged.result import ChaosResult, activity_evidence


@pytest.mark.parametrize("overhead_s", [5, 20, 60])
def test_starts_and_ends_of_labs_count_towards_the_time(overhead_s):
    budget = TimeBudget(420)
    total_s = 0
    for seed in itertools.count():
        if (duration_s := budget.reserve(seed)) is None:
            break
        budget.settle(seed, duration_s + overhead_s)
        total_s += duration_s + overhead_s

    assert 350 < total_s <= 420


def test_shortest_campaign_has_one_lab():
    budget = TimeBudget(3)

    assert budget.reserve(1) == 3
    assert budget.reserve(2) is None


def test_interrupted_campaign_is_inconclusive():
    passed = ChaosResult(seed=1, fabric="loopback", schedule="", evidence=(activity_evidence(1),))

    assert summarize([passed])["verdict"] == "pass"
    assert summarize([passed], is_interrupted=True)["verdict"] == "inconclusive"
