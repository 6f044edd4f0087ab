"""The seeds that draw from all personalities and from mixed clusters."""

import pytest

from coordinator.membership.stopping import StopNode
from lab.verify.simulation.cluster import SimCluster, SimConfig
from protocol.names import QuorumMode
from protocol.windows.personalities import Personality
from tests.rigs.sim.seeds.migration_seeds import MigrationRun
from tests.rigs.sim.seeds.releases import FIRST_SEED, with_release
from tests.rigs.sim.seeds.storage_seeds import StorageRun


def test_later_seeds_draw_every_personality_and_every_mix():
    configs = [with_release(FIRST_SEED + number, SimConfig()) for number in range(200)]
    mixed = {config.personality for config in configs if len(set(config.releases)) > 1}

    assert {config.personality for config in configs} == set(Personality)
    assert mixed == {personality for personality in Personality if personality.successor}
    assert with_release(FIRST_SEED - 1, SimConfig()) == SimConfig()


@pytest.mark.slow
@pytest.mark.parametrize("runner", [MigrationRun, StorageRun])
def test_seeds_pass_with_returns_expired_periods_and_quarantines(runner):
    """Any change of the cores changes the runs, so go on until each outcome has occurred."""
    unseen = {"is monitored again", "resiliency period of", "is in quarantine"}
    for count, seed in enumerate(range(FIRST_SEED, FIRST_SEED + 64), 1):
        run = runner(seed)
        assert run.run().failure == "", seed
        text = " ".join(row.value["text"] for row in run.cluster.store.range("event/"))
        unseen = {outcome for outcome in unseen if outcome not in text}
        if count >= 16 and not unseen:
            break

    assert not unseen


def test_restarted_members_acquire_the_witness_while_the_other_nodes_are_stopped():
    nodes = ("node1", "node2", "node3", "node4")
    cluster = SimCluster(1, SimConfig(nodes, mode=QuorumMode.NODE_AND_DISK))
    cluster.start()
    for node in nodes[2:]:
        cluster.submit(StopNode(node))
        cluster.run(20.0)
    cluster.checker.expected_members -= set(nodes[2:])
    for node in nodes[:2]:
        cluster.machines[node].kill()
        cluster.machines[node].start()

    assert cluster.settle(90.0) == []
