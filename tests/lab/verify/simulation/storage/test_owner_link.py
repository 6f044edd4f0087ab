"""A simulated CSV client chooses its network as the real one does."""

import math

import pytest

from agent.storage.csv.failback import ANSWERS_MIN, PROBE_INTERVAL_S
from agent.storage.csv.network_choice import ATTACH_TIMEOUT_S, RETRY_INTERVAL_S
from agent.storage.csv.silence import SILENCE_TIMEOUT_S
from lab.verify.simulation.cuts import Cut
from lab.verify.simulation.net import NetworkNoise
from protocol.names import Timing
from tests.rigs.sim.faults.storage import LosePath, PauseSan
from tests.rigs.sim.invariants import liveness
from tests.support.lab.invariants_liveness import create, with_volume


class Lab:
    """A VM writes through the owner. TCP never times out, and leases outlast each test."""

    def __init__(self):
        self.cluster, (self.owner, self.node, _) = with_volume(
            0,
            networks=("lan", "csv"),
            network_noise=NetworkNoise(timeout_s=math.inf),
            timing=Timing(2.0, 10),
        )
        create(self.cluster, "vm1", self.node)
        LosePath(self.cluster, self.node).inject()
        self.cluster.run(5.0)
        self.client = self.cluster.machines[self.node].agent.disks.find_client("Volume1")
        self.best = self.client.network
        (self.fallback,) = set(self.cluster.networks) - {self.best}

    def cut(self, *networks):
        cut = Cut(self.cluster, tuple((network, self.owner, self.node) for network in networks))
        cut.inject()
        return cut

    def seconds_until(self, condition):
        world = self.cluster.world
        began_s = world.now
        assert world.run_while(lambda: not condition(), began_s + 15.0, step_s=0.001)
        return world.now - began_s

    def has_lost_owner(self):
        return not self.client.machine.is_connected

    def seconds_until_on(self, network):
        seconds = self.seconds_until(
            lambda: self.client.network == network or self.has_lost_owner()
        )
        assert not self.has_lost_owner()
        return seconds


def test_io_moves_to_the_next_network_without_losing_the_owner():
    lab = Lab()

    lab.cut(lab.best)

    assert lab.seconds_until_on(lab.fallback) == pytest.approx(SILENCE_TIMEOUT_S, abs=0.5)
    liveness.check_io_continues(lab.cluster, "vm1")


def test_owner_is_lost_once_every_network_has_timed_out():
    lab = Lab()
    lab.cut(lab.best, lab.fallback)
    lab.seconds_until_on(lab.fallback)

    assert lab.seconds_until(lab.has_lost_owner) == pytest.approx(2 * ATTACH_TIMEOUT_S, abs=0.01)


def test_lost_owner_is_tried_again_within_the_retry_interval():
    lab = Lab()
    cut = lab.cut(lab.best, lab.fallback)
    lab.seconds_until(lab.has_lost_owner)

    cut.heal()

    assert lab.seconds_until(lambda: not lab.has_lost_owner()) < RETRY_INTERVAL_S


def test_killed_owner_is_lost_without_a_timeout():
    lab = Lab()

    lab.cluster.machines[lab.owner].kill()

    assert lab.seconds_until(lab.has_lost_owner) < 0.1


def test_io_returns_to_the_better_network_after_enough_probes():
    lab = Lab()
    cut = lab.cut(lab.best)
    lab.seconds_until_on(lab.fallback)

    cut.heal()

    assert lab.seconds_until_on(lab.best) == pytest.approx(ANSWERS_MIN * PROBE_INTERVAL_S, abs=0.1)
    liveness.check_io_continues(lab.cluster, "vm1")


def test_request_is_not_repeated_while_the_owner_still_executes_it():
    lab = Lab()
    (owner,) = lab.cluster.machines[lab.owner].agent.disks.owners.values()
    lab.cut(lab.best)
    PauseSan(lab.cluster).inject()
    lab.seconds_until_on(lab.fallback)

    lab.cluster.run(0.2)

    assert owner.in_flight.total() == 1
