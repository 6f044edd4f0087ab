"""How a cluster that runs every VM can still differ from a healthy one."""

import pytest

from lab.verify.scenarios.judged.recovery import network_problems, rate_problems, vote_problems

QUORUM = {
    "mode": "NodeAndDiskMajority",
    "nodes": [{}] * 4,
    "witness": {},
    "forced": False,
    "pending": False,
    "votes": 5,
    "present": 5,
    "may_fail": 2,
}
NETWORKS = [
    {"name": "management", "role": 1, "metric": 10000, "interfaces": []},
    {"name": "csv", "role": 1, "metric": 900, "interfaces": []},
    {"name": "storage", "role": 0, "metric": 1, "interfaces": []},
]


def test_votes_of_a_healthy_cluster_are_no_problem():
    assert not list(vote_problems(QUORUM))


@pytest.mark.parametrize(
    "change",
    [
        {"forced": True},
        {"pending": True},
        {"present": 4},
        {"votes": 3, "present": 3, "may_fail": 1},
    ],
)
def test_votes_that_have_not_returned_are_a_problem(change):
    assert list(vote_problems(QUORUM | change))


@pytest.mark.parametrize(("network", "problems"), [("csv", 0), (None, 0), ("management", 1)])
def test_volume_is_reached_over_the_best_network(network, problems):
    volume = {"name": "Volume1", "nodes": [{"node": "node2", "network": network}]}

    assert len(list(network_problems(NETWORKS, [volume]))) == problems


def test_guest_that_stays_slow_is_a_problem():
    (problem,) = rate_problems({"vm1": 9, "vm2": 5}, healthy={"vm1": 10, "vm2": 10})

    assert "vm2" in problem
