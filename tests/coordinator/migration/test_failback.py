import itertools
from dataclasses import replace
from typing import Any

import pytest

from coordinator.groups.processors import with_host_processor
from coordinator.migration.attempts import MigrateVmPlan
from coordinator.migration.failback import (
    RETRY_DELAY_S,
    Failback,
    FailBackOffline,
    failback_target,
    in_window,
    local_hour,
)
from coordinator.migration.migrate_request import MigrateVm
from coordinator.store.group_properties import NONE
from coordinator.store.group_rows import GroupRow, group_key
from coordinator.txn.context import CoreContext
from coordinator.vms.group_operations import MoveGroup, SetGroup
from protocol.names import Verify
from protocol.processors import DEFAULT_PROCESSOR, PROCESSORS
from tests.coordinator.driver import formed, with_vm
from tests.coordinator.plan_harness import SQL, A, B, C, PlanHarness, incarnation_of

ALL_DAY = (("AutoFailbackType", 1), ("PreferredOwners", ("a", "b")))


def on(harness: PlanHarness, owner: str, passed: tuple[str, ...] = (), **settings: Any) -> GroupRow:
    """Put SQL on `owner`. The nodes in `passed` were already up when it moved."""
    harness.vm(owner=owner)
    row = GroupRow(SQL, tuple(sorted({**dict(ALL_DAY), **settings}.items())))
    row = replace(row, passed=tuple(incarnation_of(name) for name in passed))
    harness.put(group_key(SQL), row.data())
    return harness.state.cache.group(SQL)


def back_to(harness: PlanHarness, hour: int = 12) -> str | None:
    return failback_target(harness.state, harness.row(), harness.state.cache.group(SQL), hour)


def test_failback_window_for_every_start_end_and_hour() -> None:
    for start, end, hour in itertools.product(range(24), range(24), range(24)):
        hours = {start}
        at = start
        while (at + 1) % 24 != end and start != end:
            at = (at + 1) % 24
            hours.add(at)
        assert in_window(start, end, hour) is (hour in hours), (start, end, hour)
    assert in_window(NONE, 3, 12)
    assert in_window(3, NONE, 12)


def test_failback_hour_uses_local_time() -> None:
    state = PlanHarness().state
    state.config = replace(state.config, wall_offset_s=23 * 3600.0, local_offset_s=7200.0)

    assert local_hour(state) == 1


def test_failback_picks_best_preferred_owner_that_joined_after_the_move() -> None:
    harness = PlanHarness()
    on(harness, "c")
    assert back_to(harness) == A
    on(harness, "b")
    assert back_to(harness) == A
    on(harness, "a")
    assert back_to(harness) is None
    on(harness, "c", passed=("a",))
    assert back_to(harness) == B, "an operator took it from a: only a new life of a calls it back"
    on(harness, "c", passed=("a", "b"))
    assert back_to(harness) is None


def test_running_vm_fails_back_only_to_compatible_cpu() -> None:
    harness = PlanHarness()
    on(harness, "c")
    agent = harness.agent("a")
    agent.hello = replace(agent.hello, processor=PROCESSORS["Opteron 6300"])
    harness.put(
        "vm/sql01",
        replace(
            harness.row(), spec=with_host_processor(harness.row().spec, DEFAULT_PROCESSOR)
        ).data(),
    )
    assert back_to(harness) == B

    harness.put("vm/sql01", replace(harness.row(), on=False, live=False).data())
    assert back_to(harness) == A


@pytest.mark.parametrize(
    "settings",
    [
        {"AutoFailbackType": 0},
        {"PreferredOwners": ()},
        {"FailbackWindowStart": 1, "FailbackWindowEnd": 3},
    ],
)
def test_no_failback_if_disabled_without_preferred_owners_or_outside_window(
    settings: dict[str, Any],
) -> None:
    harness = PlanHarness()
    on(harness, "c", **settings)

    assert back_to(harness) is None


def test_failback_migrates_running_vm_and_retries_after_delay() -> None:
    harness = PlanHarness()
    on(harness, "c")
    context = CoreContext(harness.state)
    failback = Failback(context)

    def plans() -> list[object]:
        failback.tick()
        return [plan for plan, _ in context.writer.clear()]

    because = "its preferred owner a came back"
    back = MigrateVmPlan(
        None,
        MigrateVm(SQL, A, "2008r2", Verify.OFF),
        because,
        is_failback=True,
        keeps_soft_rules=True,
    )
    assert plans() == [back]
    assert plans() == []
    harness.state.now += RETRY_DELAY_S
    for agent in harness.state.agents:
        agent.heard_at = harness.state.now
    assert plans() == [back]


def test_failback_of_offline_vm_only_changes_its_owner() -> None:
    harness = PlanHarness()
    on(harness, "c")
    harness.vm(owner="c", on=False, live=False)
    context = CoreContext(harness.state)
    Failback(context).tick()

    assert [plan for plan, _ in context.writer.clear()] == [FailBackOffline(SQL, A)]
    harness.write(FailBackOffline(SQL, A))
    assert harness.row().owner == A
    assert back_to(harness) is None


def test_group_fails_back_by_live_migration_when_preferred_owner_returns() -> None:
    world = with_vm(formed())
    world.ask(SetGroup(SQL, ALL_DAY))
    world.die("a")
    world.after(20)
    assert world.running()["b"] == ["sql01"]
    epoch = world.vm("sql01")["epoch"]

    world["a"].restart()
    world.make_all_reachable()
    world.connect("a")
    world.after(20)

    assert world.running()["a"] == ["sql01"]
    assert world.attempt(1)["outcome"] == "completed"
    assert world.vm("sql01")["epoch"] == epoch + 1


def test_manually_moved_group_does_not_fail_back() -> None:
    world = with_vm(formed())
    world.ask(SetGroup(SQL, ALL_DAY))
    world.ask(MoveGroup(SQL, C))
    world.after(60)

    assert world.vm("sql01")["node"] == C
