"""The seeds in which an administrator changes membership and votes."""

import collections

import pytest

from coordinator.properties import PROPERTIES
from coordinator.requests import Request
from tests.rigs.sim.administrator import GENERATORS, QUORUM_PROPERTIES
from tests.rigs.sim.seeds.quorum_seeds import PROFILE

NOT_DRAWN = {
    "FormCluster": "every seed begins with it",
    "RemoveCluster": "it leaves no cluster to check",
    "ClearNode": "it applies to a node that is in no cluster",
    "SetInstallation": "the seeds of mixed releases draw it",
    "UpdateFunctionalLevel": "the seeds of mixed releases draw it",
    "UpdateVmVersion": "it changes only a VM",
}


def test_every_request_on_membership_or_votes_has_a_generator():
    packages = ("coordinator.membership.", "coordinator.quorum.")
    requests = {
        kind.__name__ for kind in Request.__subclasses__() if kind.__module__.startswith(packages)
    }

    assert requests - {kind.__name__ for kind in GENERATORS} == NOT_DRAWN.keys()


def test_every_quorum_property_is_drawn():
    names = {name for name, entry in PROPERTIES.items() if "Quorum" in name and entry.writable}

    assert names == QUORUM_PROPERTIES.keys()


@pytest.mark.slow
def test_seeds_pass_and_each_kind_of_request_is_accepted():
    accepted = collections.Counter()
    for seed in range(200):
        report = PROFILE.run_seed(seed)
        assert report.failure == "", f"{PROFILE.command} --seed {seed}"
        accepted += report.stats
        if seed >= 30 and len(accepted) == len(GENERATORS):
            break

    assert accepted.keys() == {kind.__name__ for kind in GENERATORS}
