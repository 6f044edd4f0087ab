from dataclasses import dataclass, replace

import pytest

from lab.bench.cluster.failover import (
    TIMING,
    Failover,
    as_data,
    check_single_instance,
    rows,
    topology_lines,
)
from lab.bench.experiment.failover_bounds import (
    MODES,
    PER_VM_S,
    Case,
    Victim,
    bound_terms,
    cases,
    running_bound_s,
    view_bound_s,
)
from lab.deploy.cluster import make_topology
from protocol.names import QuorumMode, Timing

MAJORITY = Case(QuorumMode.NODE_MAJORITY, 3, Victim.ANY)
HOLDER = Case(QuorumMode.NODE_AND_DISK, 2, Victim.HOLDER)
ONCE = Failover(MAJORITY, 10, 0.9, 1.0, 1.1, 1.2, ())


@dataclass
class Seen:
    """A worker, reduced to the fields that the single-instance check reads."""

    node: str
    runs: bool = True
    beat_s: float = 0.0
    changed_s: float = 0.0


@pytest.mark.parametrize(
    ("case", "to_start_s"),
    [
        (MAJORITY, 8.05),
        (Case(QuorumMode.NODE_AND_DISK, 2, Victim.OTHER), 8.05),
        (HOLDER, 12.07),
        (Case(QuorumMode.NODE_AND_SHARE, 4, Victim.HOLDER), 8.05),
        (Case(QuorumMode.DISK_ONLY, 2, Victim.OTHER), 8.05),
        (Case(QuorumMode.DISK_ONLY, 2, Victim.HOLDER), 12.07),
    ],
    ids=str,
)
def test_failover_bounds_with_windows_timing_match_the_documented_values(
    case: Case, to_start_s: float
) -> None:
    assert sum(bound_terms(case, Timing()).values()) == pytest.approx(to_start_s, abs=0.01)
    assert view_bound_s(case, Timing()) == pytest.approx(to_start_s - 1.0, abs=0.01)


def test_failover_bound_grows_by_one_transaction_per_vm() -> None:
    more = running_bound_s(MAJORITY, TIMING, 100) - running_bound_s(MAJORITY, TIMING, 1)
    assert more == pytest.approx(99 * PER_VM_S)


def test_cases_cover_every_quorum_mode_and_killing_the_witness_holder() -> None:
    measured = [case for mode, nodes in MODES for case in cases(mode, nodes)]

    assert {case.mode for case in measured} == set(QuorumMode)
    for case in measured:
        assert make_topology(case.nodes, more=topology_lines(case)).quorum.mode == case.mode.value
        dead = {c.dies for c in measured if c.mode is case.mode}
        assert dead == ({Victim.HOLDER, Victim.OTHER} if case.has_witness else {Victim.ANY})


def test_failover_result_names_the_exceeded_bound() -> None:
    assert ONCE.problem is None
    assert "view" in str(replace(ONCE, held_s=1.3).problem)
    assert "all VMs" in str(replace(ONCE, last_s=3.0).problem)
    assert (
        replace(ONCE, wrong=("vm1 has 2 running instances",)).problem
        == "vm1 has 2 running instances"
    )


def test_rounds_of_a_case_are_shown_as_median_and_range() -> None:
    table = list(rows([ONCE, replace(ONCE, held_s=1.2), replace(ONCE, held_s=1.1, vms=1)]))

    assert [row[1] for row in table] == ["1", "10"]
    assert table[1][3] == "1.10 (1.00 to 1.20)"
    assert as_data([ONCE])[0]["sum"] == bound_terms(MAJORITY, TIMING)


@pytest.mark.parametrize(
    ("after", "fragment"),
    [
        ([Seen("node2", changed_s=10.0)], ""),
        ([Seen("node3", runs=False), Seen("node2", changed_s=10.0)], ""),
        ([], "has 0 running instances"),
        ([Seen("node2", changed_s=10.0), Seen("node3", changed_s=10.0)], "has 2 running instances"),
        ([Seen("node1", changed_s=10.0)], "has 1 running instance"),
        ([Seen("node2", changed_s=8.0)], "before it had stopped"),
    ],
)
def test_single_instance_check_needs_one_restart_after_the_old_guest_ends(
    after: list[Seen], fragment: str
) -> None:
    before = [Seen("node1", runs=False, beat_s=9.0)]
    problem = check_single_instance("vm1", "node1", before, after)
    assert fragment in problem
    assert bool(fragment) is bool(problem)


def test_guest_that_outlives_its_node_is_detected() -> None:
    alive = [Seen("node1")]
    problem = check_single_instance("vm1", "node1", alive, [Seen("node2")])
    assert "still runs" in problem
