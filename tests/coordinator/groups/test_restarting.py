from dataclasses import replace

import pytest

from coordinator.groups.restarting import (
    Remedy,
    decide_remedy,
    failover_limit,
    reset_failures,
    reset_restarts,
)
from coordinator.store.group_properties import NONE
from coordinator.store.group_rows import GroupRow, ResourceRow, Settings
from protocol.names import VmName

SQL = VmName("sql01")


def group(settings: Settings = (), machine: Settings = (), **fields: int) -> GroupRow:
    counts = ResourceRow(machine, fields.pop("restarts", 0))
    return replace(GroupRow(SQL, settings, machine=counts), **fields)  # type: ignore[arg-type]


def remedy(of: GroupRow, has_other: bool = True, steady: float = 10.0) -> Remedy:
    return decide_remedy(of, "machine", has_other, nodes=3, steady=steady).remedy


@pytest.mark.parametrize("action", [0, 1, 2])
@pytest.mark.parametrize("restarts", [0, 1])
@pytest.mark.parametrize("failovers", [0, 1, 2])
@pytest.mark.parametrize("has_other", [False, True])
def test_restart_policy_decision_table(
    action: int, restarts: int, failovers: int, has_other: bool
) -> None:
    row = group((), (("RestartAction", action),), restarts=restarts, failovers=failovers)

    if action == 0:
        expected = Remedy.STAY_FAILED
    elif restarts == 0:
        expected = Remedy.RESTART
    elif action == 1 or failovers == 2 or not has_other:
        expected = Remedy.STAY_FAILED
    else:
        expected = Remedy.FAIL_OVER
    assert remedy(row, has_other) is expected


def test_restart_and_failover_counts_expire_with_their_period() -> None:
    row = group(restarts=1)
    assert remedy(row, steady=900.0) is Remedy.FAIL_OVER
    assert remedy(row, steady=900.1) is Remedy.RESTART

    full = group((), (("RestartThreshold", 0),), failovers=2)
    assert remedy(full, steady=6 * 3600.0) is Remedy.STAY_FAILED
    assert remedy(full, steady=6 * 3600.1) is Remedy.FAIL_OVER


def test_failover_resets_restart_count() -> None:
    moved = decide_remedy(group(restarts=1), "machine", True, 3, 10.0).group

    assert (moved.failovers, moved.failovers_since, moved.machine.restarts) == (1, 10.0, 0)


def test_the_failover_threshold_is_one_less_than_the_nodes_unless_it_is_set() -> None:
    assert [failover_limit(group(), nodes) for nodes in (1, 2, 16)] == [0, 1, 15]
    assert failover_limit(group((("FailoverThreshold", 7),)), 3) == 7


@pytest.mark.parametrize(("period", "at"), [(NONE, None), (3_600_000, 3610.0)])
def test_a_failed_group_is_tried_again_after_its_retry_period(
    period: int, at: float | None
) -> None:
    row = group((), (("RestartAction", 1), ("RetryPeriodOnFailure", period)), restarts=1)

    assert decide_remedy(row, "machine", True, 3, 10.0).group.retry_at == at


def test_retry_resets_restarts_and_operator_reset_clears_failovers() -> None:
    row = replace(group(restarts=1, failovers=2), retry_at=5.0)

    assert (reset_restarts(row).machine.restarts, reset_restarts(row).failovers) == (0, 2)
    assert reset_restarts(row).retry_at is None
    assert reset_failures(row).failovers == 0
