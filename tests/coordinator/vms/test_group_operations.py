"""Operator requests on groups: settings, moves and injected failures."""

from dataclasses import replace
from typing import Any

import pytest

from coordinator.events import RequestId
from coordinator.groups.restarting import Remedy, decide_remedy
from coordinator.requests import Accepted, Declined
from coordinator.resources.control import FailResource, FailResourcePlan, SetResource
from coordinator.store.group_properties import GROUP, NONE, RESOURCE, Number
from coordinator.store.group_rows import GroupRow, ResourceRow, group_key
from coordinator.vms.group_operations import (
    ConfigureResource,
    MoveGroup,
    MoveGroupPlan,
    ResetGroupFailures,
    ResetGroupFailuresPlan,
    SetGroup,
    SetGroupPlan,
)
from coordinator.vms.lifecycle import StopVm
from protocol.messages import FailVm
from protocol.names import NodeName, VmName
from protocol.windows.personalities import Personality
from tests.coordinator.builders import MIB
from tests.coordinator.driver import formed, with_vm
from tests.coordinator.plan_harness import (
    NODE_BYTES,
    SQL,
    WEB,
    A,
    B,
    C,
    PlanHarness,
    incarnation_of,
)

ASKER = RequestId(1)
MACHINE, CONFIGURATION = "Virtual Machine sql01", "Virtual Machine Configuration sql01"


def set_group(name: str, value: Any, group: VmName = SQL) -> SetGroupPlan:
    return SetGroupPlan(ASKER, SetGroup(group, ((name, value),)))


def set_resource(name: str, value: Any, resource: str = MACHINE) -> ConfigureResource:
    return ConfigureResource(ASKER, resource, ((name, value),))


def with_sql() -> PlanHarness:
    harness = PlanHarness()
    cluster = harness.state.cache.cluster
    harness.put("cluster", replace(cluster, personality=Personality.V2025).data())
    harness.vm()
    return harness


# ---- settings


@pytest.mark.parametrize("name", [n for n, kind in GROUP.items() if isinstance(kind, Number)])
def test_numeric_group_settings_are_range_checked(name: str) -> None:
    kind = GROUP[name]
    assert isinstance(kind, Number)
    harness = with_sql()
    for value in (kind.minimum, kind.maximum):
        harness.write(set_group(name, value))
        assert harness.state.cache.group(SQL).number(name) == value

    before = harness.state.cache.group(SQL)
    for off in (
        kind.minimum - 1,
        kind.maximum + 1 if kind.extra_value is None else kind.extra_value + 1,
        "3",
        True,
    ):
        refused = harness.declined(set_group(name, off))
        assert (refused.status, refused.code) == (422, "out-of-range")
        assert f"from {kind.minimum} to {kind.maximum}" in refused.message
    assert harness.state.cache.group(SQL) == before


@pytest.mark.parametrize("name", [n for n, kind in RESOURCE.items() if isinstance(kind, Number)])
def test_numeric_resource_settings_are_range_checked(name: str) -> None:
    kind = RESOURCE[name]
    assert isinstance(kind, Number)
    harness = with_sql()
    harness.write(set_resource("RestartPeriod", 0))
    if name != "RestartPeriod":
        harness.write(set_resource(name, kind.minimum))
    for off in (kind.minimum - 1, kind.maximum + 1, 1.5):
        refused = harness.declined(set_resource(name, off))
        assert f"from {kind.minimum} to {kind.maximum}" in refused.message


def test_the_retry_period_is_never_shorter_than_the_restart_period() -> None:
    harness = with_sql()

    assert "at least" in harness.declined(set_resource("RestartPeriod", 3_600_001)).message
    assert "at least" in harness.declined(set_resource("RetryPeriodOnFailure", 1)).message
    harness.write(set_resource("RetryPeriodOnFailure", NONE))


@pytest.mark.parametrize(
    ("plan", "status", "fragment"),
    [
        (set_group("FailoverTreshold", 1), 404, "did you mean 'FailoverThreshold'?"),
        (set_group("Zzz", 1), 404, "Group sql01 has AntiAffinityClassNames"),
        (set_group("FailoverPeriod", 1, VmName("sql1")), 404, "did you mean 'sql01'?"),
        (set_group("PreferredOwners", ("a", "bb")), 404, "no node 'bb'"),
        (set_group("PreferredOwners", "a"), 422, "a list of names"),
        (set_group("Description", 3), 422, "a string"),
        (set_resource("RestartAktion", 1), 404, "did you mean 'RestartAction'?"),
        (
            set_resource("RestartAction", 1, "Virtual Machine sql1"),
            404,
            f"did you mean '{MACHINE}'",
        ),
        (
            set_resource("PossibleOwners", ("x",)),
            404,
            "PossibleOwners must list nodes of this cluster",
        ),
        (
            FailResourcePlan(ASKER, FailResource("Virtal Machine sql01")),
            404,
            f"did you mean '{MACHINE}'?",
        ),
        (MoveGroupPlan(ASKER, MoveGroup(VmName("sq01"), None)), 404, "did you mean 'sql01'?"),
    ],
)
def test_mistyped_name_or_value_is_refused_with_a_hint(
    plan: Any, status: int, fragment: str
) -> None:
    refused = with_sql().declined(plan)

    assert refused.status == status
    assert fragment in refused.message


def test_group_settings_are_atomic_and_case_insensitive() -> None:
    harness = with_sql()
    both = SetGroupPlan(ASKER, SetGroup(SQL, (("failoverperiod", 2), ("AutoFailbackType", 9))))
    assert harness.declined(both).status == 422
    assert SQL not in harness.state.cache.groups

    fine = (("failoverperiod", 2), ("PreferredOwners", ("B", "a")))
    harness.write(SetGroupPlan(ASKER, SetGroup(SQL, fine)))
    group = harness.state.cache.group(SQL)
    assert (group.number("FailoverPeriod"), group.preferred) == (2, ("b", "a"))
    assert group.passed == (incarnation_of("b"), incarnation_of("a")), (
        "they are here already: nothing moves for that"
    )


def test_vm_and_configuration_resources_have_separate_settings() -> None:
    harness = with_sql()
    harness.write(set_resource("RestartAction", 0))
    harness.write(set_resource("restartaction", 1, CONFIGURATION.lower()))

    group = harness.state.cache.group(SQL)
    assert group.machine.number("RestartAction") == 0
    assert group.configuration.number("RestartAction") == 1


def test_setting_persistent_state_on_offline_group_is_refused() -> None:
    harness = PlanHarness()
    harness.vm(on=False, live=False)

    answer = harness.declined(set_group("PersistentState", 1))
    assert answer.code == "group-off"
    assert answer.is_lab_limit
    harness.write(set_group("PersistentState", 0))


def test_group_row_round_trips() -> None:
    harness = with_sql()
    harness.write(set_group("AntiAffinityClassNames", ("dc", "web")))
    row = harness.state.cache.group(SQL)

    assert GroupRow.read(row.data()) == row


# ---- moves


@pytest.mark.parametrize(
    ("node", "code"),
    [
        (A, "same-node"),
        (B, "no-memory"),
        (C, "node-paused"),
        (NodeName("d"), "not-possible-owner"),
        (NodeName("x"), "unknown-node"),
    ],
)
def test_move_to_ineligible_node_is_refused(node: NodeName, code: str) -> None:
    harness = PlanHarness("abcd")
    harness.vm()
    harness.vm(WEB, owner="b", memory_bytes=NODE_BYTES - MIB)
    harness.node("c", paused=True)
    harness.write(set_resource("PossibleOwners", ("a", "b", "c")))

    assert harness.declined(MoveGroupPlan(ASKER, MoveGroup(SQL, node))).code == code


def test_move_of_migrating_or_stopping_group_is_refused() -> None:
    harness = with_sql()
    harness.attempt()
    assert harness.declined(MoveGroupPlan(ASKER, MoveGroup(SQL, C))).code == "vm-busy"

    stopping = PlanHarness()
    stopping.vm(on=False)
    assert stopping.declined(MoveGroupPlan(ASKER, MoveGroup(SQL, C))).code == "vm-pending"


def test_moving_offline_group_only_changes_its_owner() -> None:
    harness = PlanHarness()
    harness.vm(on=False, live=False)
    harness.write(MoveGroupPlan(ASKER, MoveGroup(SQL, C)))

    assert (harness.row().owner, harness.row().epoch, harness.row().on) == (C, 1, False)


def test_moving_running_group_stops_it_and_cold_starts_it_on_target() -> None:
    world = with_vm(formed())

    answer = world.ask(MoveGroup(SQL, C))
    assert answer == Accepted({"group": "sql01", "from": "a", "node": "c", "how": "cold"})
    world.after(3)

    assert world.running() == {"a": [], "b": [], "c": ["sql01"]}
    assert world.vm("sql01")["epoch"] == 2
    assert 1641 in world.events()
    assert 1069 not in world.events(), "nothing has failed"


def test_a_group_that_moves_is_pending_until_its_node_has_stopped_it() -> None:
    world = with_vm(formed())
    world["a"].receive = lambda message: None  # type: ignore[method-assign]
    world.ask(MoveGroup(SQL, None))
    world.after(2)

    assert world.vm("sql01")["state"] == "OfflinePending"
    assert world.running()["b"] == []


# ---- failures on purpose


def test_injected_resource_failure_restarts_then_fails_over() -> None:
    world = with_vm(formed())

    answer = world.ask(FailResource(CONFIGURATION))
    assert answer == Accepted({"resource": CONFIGURATION, "node": "a"})
    world.after(3)
    assert world.running()["a"] == ["sql01"]
    assert world.vm("sql01")["epoch"] == 2

    world.ask(FailResource(CONFIGURATION))
    world.after(3)
    assert world.running()["b"] == ["sql01"], "the second time it fails over"
    assert len(world.sent(FailVm)) == 2
    assert world.events().count(1069) == 2
    assert 1153 in world.events()


def test_a_resource_with_restart_action_0_stays_failed() -> None:
    world = with_vm(formed())
    world.ask(SetResource(MACHINE, (("RestartAction", 0),)))
    world.ask(FailResource(MACHINE))
    world.after(10)

    assert world.vm("sql01")["state"] == "Failed"
    assert world.running() == {"a": [], "b": [], "c": []}


def test_failure_injection_is_refused_for_vm_that_is_off() -> None:
    world = with_vm(formed())
    world.ask(StopVm(SQL))
    world.after(2)

    refused = world.ask(FailResource(MACHINE))
    assert isinstance(refused, Declined)
    assert refused.code == "vm-off"


def test_set_group_response_includes_all_settings() -> None:
    world = with_vm(formed())

    answer = world.ask(SetGroup(SQL, (("PreferredOwners", ["b"]),)))
    assert isinstance(answer, Accepted)
    assert answer.body["settings"]["PreferredOwners"] == ["b"]
    assert set(answer.body["settings"]) == set(GROUP)
    assert world.row("group/sql01")["settings"] == {"PreferredOwners": ["b"]}
    assert B in world.agents


# ---- failure counts


def test_reset_failures_allows_restarts_again_and_keeps_a_scheduled_retry() -> None:
    harness = with_sql()
    wall, used = harness.state.wall, ResourceRow(restarts=1, restarts_since=harness.state.wall)
    exhausted = GroupRow(SQL, machine=used, configuration=used, failovers=2, failovers_since=wall)
    harness.put(group_key(SQL), replace(exhausted, retry_at=wall + 60).data())
    vm = harness.state.cache.vms[SQL]
    assert decide_remedy(exhausted, "machine", True, 3, wall).remedy is Remedy.STAY_FAILED

    harness.write(ResetGroupFailuresPlan(ASKER, ResetGroupFailures(SQL)))

    group = harness.state.cache.group(SQL)
    assert (group.failovers, group.machine.restarts, group.configuration.restarts) == (0, 0, 0)
    assert decide_remedy(group, "machine", True, 3, wall).remedy is Remedy.RESTART
    assert (group.retry_at, harness.state.cache.vms[SQL]) == (wall + 60, vm)
