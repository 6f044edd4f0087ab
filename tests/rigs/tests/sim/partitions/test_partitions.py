"""Every partition shape in every quorum mode: only the quorate side runs, and all rejoin."""

import itertools

import pytest

from lab.verify.simulation.net import cuts_between
from protocol.names import QuorumMode
from tests.rigs.sim.partitions.partition_runner import TIMING, all_partitions, run_partition
from tests.rigs.sim.partitions.partitions import (
    Partition,
    expected_outcome,
    node_names,
    partitions,
)
from tests.vote_scenarios import split, voting_lab

EVERY = {3: 1, 4: 2, 5: 8, 7: 10}
"""By cluster size: only every Nth partition is tested here. `make sim` tests all of them."""

MAJORITY, DISK = QuorumMode.NODE_MAJORITY, QuorumMode.NODE_AND_DISK


def played(size: int, mode: QuorumMode) -> list[Partition]:
    """Return every Nth partition, starting at an offset that depends on the mode."""
    first, every = list(QuorumMode).index(mode), EVERY[size]
    chosen = (shape for shape, of in all_partitions((size,)) if of is mode)
    return list(itertools.islice(chosen, first % every, None, every))


@pytest.mark.slow
@pytest.mark.parametrize("mode", QuorumMode, ids=lambda mode: mode.value)
@pytest.mark.parametrize("size", EVERY)
def test_only_the_side_with_quorum_runs_vms_and_each_exactly_once(
    size: int, mode: QuorumMode
) -> None:
    wrong = []
    promised = 0
    for shape in played(size, mode):
        came_of_it = run_partition(shape, mode)
        promised += came_of_it.expects_failover
        if came_of_it.failure:
            wrong.append(f"{came_of_it.name}: {came_of_it.failure}")

    assert not wrong, "\n".join(wrong)
    assert promised >= len(played(size, mode)) // 8, "too little was promised to prove anything"


def test_partition_names_are_unique() -> None:
    for mode in QuorumMode:
        names = [shape.name for shape in partitions(5, mode, TIMING)]

        assert len(names) == len(set(names))


def halves(of: int, blind: tuple[str, ...] = ()) -> Partition:
    nodes = node_names(of)
    left, right = nodes[: of // 2], nodes[of // 2 :]
    return Partition("halves", nodes, cuts_between([*left, "c1"], right), frozenset(blind))


def test_halves_have_a_majority_on_neither_side() -> None:
    expected = expected_outcome(halves(4), MAJORITY, "")

    assert (expected.sides, expected.may_run) == ((), frozenset())


def test_half_that_holds_the_witness_keeps_quorum() -> None:
    ours = expected_outcome(halves(4), DISK, "node1")
    theirs = expected_outcome(halves(4), DISK, "node4")

    assert ours.sides == (frozenset({"node1", "node2"}),)
    assert theirs.sides == ()
    assert theirs.may_run == {"node3", "node4"}, "their guests run on without a coordinator"


def test_a_holder_that_does_not_reach_its_witness_loses_it() -> None:
    expected = expected_outcome(halves(4, blind=("node3", "node4")), DISK, "node4")

    assert expected.sides == (frozenset({"node1", "node2"}),)


def test_with_disk_only_one_node_that_sees_the_disk_is_enough() -> None:
    shape = Partition("alone", node_names(3), cuts_between(["node1", "c1"], ["node2", "node3"]))

    assert expected_outcome(shape, QuorumMode.DISK_ONLY, "node1").sides == (frozenset({"node1"}),)
    assert expected_outcome(shape, QuorumMode.DISK_ONLY, "node2").sides == ()


@pytest.mark.parametrize("how", ["wipe", "restore_backup"])
@pytest.mark.parametrize("gap_s", [0.0, 3.0, 20.0])
def test_cluster_recovers_from_a_split_after_witness_wipe_or_rollback(
    how: str, gap_s: float
) -> None:
    cluster = voting_lab(4, DISK, grace_s=30.0)
    witness = cluster.witnesses["/disk"]
    witness.take_backup()
    cluster.run(5.0)
    getattr(witness, how)()
    cluster.run(gap_s)

    cut = split(cluster, ["node3", "node4", "c1"], ["node1", "node2"])
    cluster.run(40.0)
    cut.heal()

    assert cluster.settle(60.0) == []
