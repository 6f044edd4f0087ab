"""A simulated source connects, and ends its rounds, as the real one does."""

import pytest

from agent.migration.dialing import CONNECT_TIMEOUT_S
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.cuts import cut_between
from protocol.names import Step, Timing
from tests.directed_scenarios import ONE, SPEC, TWO, VM, move


def run_while(cluster, condition):
    assert cluster.world.run_while(condition, cluster.world.now + 15.0, step_s=0.0002)


def migrating(**config):
    cluster = SimCluster(1, SimConfig(timing=Timing(2.0, 10), **config))
    cluster.start()
    cluster.submit(CreateVm(VM, SPEC, ONE, start=True))
    cluster.run(8.0)
    move(cluster)
    return cluster


def first_round(acknowledgement_delay_s):
    cluster = migrating(pages_per_s=1000.0)
    cluster.net.extra_delay_s["lan", TWO, ONE] = acknowledgement_delay_s
    run_while(cluster, lambda: cluster.steps.get(1) is not Step.FIRST_ROUND)
    cluster.coordinators["c1"].kill()  # keeps the source in pre-copy
    sides = cluster.machines[ONE].agent.core.attempts.sides
    run_while(cluster, lambda: not sides[1].state.precopy.rounds)
    return sides[1].state.precopy.rounds[0]


def test_round_lasts_and_collects_dirty_pages_until_the_target_acknowledges_it():
    prompt = first_round(acknowledgement_delay_s=0.0)
    late = first_round(acknowledgement_delay_s=0.5)

    assert late.seconds - prompt.seconds == pytest.approx(0.5, abs=0.01)
    assert late.dirty_pages_at_end > prompt.dirty_pages_at_end


@pytest.mark.parametrize("fault", ["cut", "frozen target"])
def test_source_gives_each_network_the_connect_timeout(fault):
    cluster = migrating(networks=("lan", "migration"))
    run_while(cluster, lambda: not cluster.machines[TWO].agent.streams)
    began_s = cluster.world.now

    if fault == "cut":
        cut_between(cluster, ONE, TWO).inject()
    else:
        cluster.machines[TWO].freeze(with_workers=True)
    run_while(cluster, lambda: cluster.checker.attempts[1]["decision"] == "open")

    assert cluster.world.now - began_s == pytest.approx(2 * CONNECT_TIMEOUT_S, abs=0.1)
