"""The real multipath initiator on two simulated paths."""

import pytest

from agent.storage.iscsi.multipath import Paths
from lab.verify.simulation.violation import Violation
from protocol.disks import VolumeAccess
from tests.mutants import instead
from tests.rigs.sim.faults.storage import LosePath, StallPath
from tests.rigs.sim.invariants import liveness
from tests.support.lab.invariants_liveness import create, with_volume


def with_writer(seed=0, is_owner=False):
    """Return a cluster, the node that runs the ledger VM vm1, and that node's disks."""
    cluster, nodes = with_volume(seed)
    node = nodes[0 if is_owner else 1]
    create(cluster, "vm1", node)
    return cluster, node, cluster.machines[node].agent.disks


def run_until_write(cluster, disks):
    """Stop after the next write has been issued and before it is sent."""
    issued = []
    disks.initiator.on_write = lambda: issued.append(True)
    assert cluster.world.run_while(lambda: not issued, cluster.world.now + 1.0, 0.0005)


def access(disks):
    (client,) = disks.clients.values()
    return client.machine.access


@pytest.mark.parametrize("is_owner", [False, True])
@pytest.mark.parametrize("portal", [0, 1])
@pytest.mark.parametrize("is_silent", [False, True])
def test_io_stays_direct_when_one_path_fails(is_silent, portal, is_owner):
    cluster, node, disks = with_writer(is_owner=is_owner)
    fault = StallPath(cluster, node, portal) if is_silent else LosePath(cluster, node, [portal])
    run_until_write(cluster, disks)

    fault.inject()
    liveness.check_path_failover(cluster, "vm1")
    assert (disks.initiator.paths.up, access(disks)) == ([1 - portal], VolumeAccess.DIRECT)

    fault.heal()
    cluster.run(6.0)
    assert disks.initiator.paths.up == [0, 1]
    cluster.storage_checks.check_durability()


def test_write_in_flight_is_redirected_at_once_when_the_second_path_fails_too():
    cluster, node, disks = with_writer()
    StallPath(cluster, node, 1).inject()
    run_until_write(cluster, disks)
    LosePath(cluster, node, [0]).inject()
    cluster.run(0.2)
    entries = cluster.storage_checks.entries["vm1"]

    LosePath(cluster, node, [1]).inject()
    cluster.run(1.0)

    assert access(disks) is VolumeAccess.REDIRECTED
    assert cluster.storage_checks.entries["vm1"] > entries


@pytest.mark.parametrize("seed", range(3))
def test_reconnected_path_is_not_reset_by_its_own_settling_login(seed):
    cluster, _, disks = with_writer(seed)

    for _ in range(10):
        disks.initiator.abort_path(0, "a test")
        cluster.run(0.3)

    assert cluster.san.path_losses.total() == 0
    assert disks.initiator.paths.up == [0, 1]


def test_attempt_that_ends_late_does_not_drop_the_next_session_of_its_path():
    cluster, _, disks = with_writer()
    initiator = disks.initiator
    (lun,) = initiator.luns.values()
    initiator.run(lun._register_lock.acquire(), lambda _: None)  # as by a slow registration
    for _ in range(2):
        initiator.abort_path(0, "a test")
        cluster.run(0.3)

    lun._register_lock.release()
    cluster.run(2.0)

    assert initiator.paths.up == [0, 1]
    assert initiator.connection(0).is_up


def write_arrives_after_its_retry():
    """The stalled path holds a header write, and delivers it after later ones have been written."""
    cluster, node, disks = with_writer()
    run_until_write(cluster, disks)
    disks.initiator.on_write = lambda: cluster.san.stall((node, 0))
    cluster.run(7.0)
    assert disks.initiator.paths.up == [1]
    cluster.san.resume((node, 0))
    cluster.run(1.0)
    return cluster


def retry_without_reinstatement():
    def mutate(mark_down):
        return lambda self, path, reason, now, **_: mark_down(self, path, reason, now)

    return instead(Paths, "mark_down", mutate)


def test_late_write_of_a_stalled_path_is_not_executed():
    cluster = write_arrives_after_its_retry()

    cluster.storage_checks.check_durability()
    cluster.disk_history.check()


def test_retry_without_reinstatement_is_caught():
    with retry_without_reinstatement(), pytest.raises(Violation) as caught:
        write_arrives_after_its_retry()

    assert caught.value.invariant == "I4"
