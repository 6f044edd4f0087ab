"""Migration policies in the simulated cluster, with guest throttling and rate limits."""

from collections.abc import Iterator

import pytest

from coordinator.migration.attempts import CancelAttempt
from coordinator.migration.migrate_request import MigrateVm
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.cuts import cut_between
from lab.verify.simulation.guest import SimWorker, wave_vm
from protocol.names import PAGE_BYTES, AttemptId, Hold, NodeName, Verify, VmName

ONE, TWO = NodeName("node1"), NodeName("node2")
VM = VmName("vm1")
FAST = wave_vm(60, pages=64)
"""A guest that writes 60 pages a second, on a wire that carries 40."""


def lab() -> SimCluster:
    cluster = SimCluster(3, SimConfig())
    cluster.start()
    cluster.submit(CreateVm(VM, FAST, ONE, start=True))
    cluster.run(8.0)
    assert not cluster.settle(10.0)
    return cluster


def move(cluster: SimCluster, policy: str, **transfer_options: int) -> AttemptId:
    order = MigrateVm(VM, TWO, policy, Verify.FULL, tuple(transfer_options.items()))
    assert cluster.submit(order)
    cluster.world.run_while(lambda: not cluster.checker.attempts, cluster.world.now + 5.0, 0.01)
    return AttemptId(max(cluster.checker.attempts))


def rounds(cluster: SimCluster) -> list[dict[str, float]]:
    (row,) = cluster.checker.attempts.values()
    records = row["rounds"]
    assert isinstance(records, tuple | list)
    return list(records)


def workers(cluster: SimCluster) -> Iterator[SimWorker]:
    for machine in cluster.machines.values():
        yield from machine.workers


def throttled(cluster: SimCluster) -> bool:
    return any(worker.throttle for worker in workers(cluster))


def until_throttled(cluster: SimCluster) -> None:
    cluster.world.run_while(lambda: not throttled(cluster), cluster.world.now + 60.0, 0.01)
    assert throttled(cluster)


def test_auto_converge_migrates_a_guest_that_outpaces_the_link() -> None:
    cluster = lab()
    move(cluster, "auto-converge")
    cluster.run(60.0)

    assert cluster.settle(10.0) == []
    assert cluster.checker.vms[VM]["owner"] == TWO
    shares = [record["throttle"] for record in rounds(cluster)]
    assert shares[:4] == [0.0, 0.0, 0.2, 0.2]
    assert max(shares) > 1 - 40 / 60
    assert not throttled(cluster)


def test_2008_r2_never_slows_the_guest() -> None:
    cluster = lab()
    move(cluster, "2008r2")
    cluster.run(60.0)

    assert cluster.checker.vms[VM]["owner"] == TWO
    assert {record["throttle"] for record in rounds(cluster)} == {0.0}
    assert len(rounds(cluster)) == 11, "ten, and the last pages"


@pytest.mark.parametrize("fault", ["cancelled", "cut off", "source killed"])
def test_throttle_is_removed_however_the_attempt_ends(fault: str) -> None:
    cluster = lab()
    attempt = move(cluster, "auto-converge")
    until_throttled(cluster)

    cut = None
    if fault == "cancelled":
        cluster.submit(CancelAttempt(attempt))
    elif fault == "cut off":
        cut = cut_between(cluster, ONE, TWO)
        cut.inject()
    else:
        cluster.machines[ONE].kill()
        cluster.machines[ONE].start()
    cluster.run(60.0)
    if cut is not None:
        cut.heal()

    assert cluster.settle(90.0) == []
    assert not throttled(cluster)


def test_simulated_round_duration_follows_the_rate_limit() -> None:
    cluster = lab()
    cluster.pages_per_s = 1000.0
    move(cluster, "2008r2", rate_bytes_per_s=256 * PAGE_BYTES)
    cluster.run(30.0)

    first = rounds(cluster)[0]
    fastest_s, slowest_s = cluster.net.noise.delay_s
    acknowledgement_s = first["seconds"] - first["pages"] / 256
    assert 2 * fastest_s <= acknowledgement_s <= 2 * slowest_s


def test_throttle_reduces_guest_steps_proportionally() -> None:
    cluster = lab()
    (worker,) = [worker for worker in workers(cluster) if worker.vm == VM]
    for share, steps in ((0.0, 600), (0.25, 450), (0.99, 6)):
        worker.set_throttle(share)
        before = worker.steps
        cluster.world.run(cluster.world.now + 10.0)
        worker.advance()
        assert worker.steps - before == pytest.approx(steps, abs=2)
    assert (worker.holds, worker.alive) == (Hold.NONE, True)
