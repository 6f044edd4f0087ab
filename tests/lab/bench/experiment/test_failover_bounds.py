import pytest

from lab.bench.experiment.failover_bounds import (
    PER_VM_S,
    Case,
    Victim,
    bound_terms,
    running_bound_s,
    view_bound_s,
)
from protocol.names import QuorumMode, Timing

MAJORITY = Case(QuorumMode.NODE_MAJORITY, 3, Victim.ANY)
HOLDER = Case(QuorumMode.NODE_AND_DISK, 2, Victim.HOLDER)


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
    more = running_bound_s(MAJORITY, Timing(), 100) - running_bound_s(MAJORITY, Timing(), 1)
    assert more == pytest.approx(99 * PER_VM_S)
