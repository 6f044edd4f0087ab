from dataclasses import replace

import pytest

from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.performing import outage_bounds
from lab.bench.experiment.placement import Inventory, changed_properties, choose_place
from tests.support.lab.experiment_design import load

QUORUM = {"mode": "NodeMajority", "witness": None, "may_fail": 1, "personality": "2008r2"}
VOLUME = {
    "name": "Volume1",
    "owner": "b",
    "maintenance": False,
    "redirected": False,
    "free_bytes": 1 << 30,
}
SQL = {"name": "sql", "node": "a", "state": "Online", "disks": [{"volume": "Volume1"}]}
LAB = Inventory(
    nodes=[{"name": name, "state": "Up", "memory_free_bytes": 1 << 30} for name in "abc"],
    quorum=QUORUM,
    properties={"SameSubnetDelay": 1000, "SameSubnetThreshold": 5},
    vms=[SQL],
    volumes=[VOLUME],
)
FAILS_BACK = {"name": "sql", "preferred_owners": ["c"], "settings": {"AutoFailbackType": 1}}


def case_of(folder, settings):
    return load(folder, f"fixed: {{{settings}}}").cases[0]


@pytest.mark.parametrize("action", ["drain", "kill"])
def test_source_is_the_node_on_which_no_other_vm_depends(tmp_path, action):
    assert choose_place(case_of(tmp_path, f"action: {action}"), LAB).source == "c"


@pytest.mark.parametrize("change", [{"nodes": LAB.nodes[:2]}, {"groups": [FAILS_BACK]}])
@pytest.mark.parametrize("action", ["drain", "kill"])
def test_action_on_a_node_is_refused_without_a_free_one(tmp_path, action, change):
    with pytest.raises(Unsupported, match="harm sql"):
        choose_place(case_of(tmp_path, f"action: {action}"), replace(LAB, **change))


@pytest.mark.parametrize(
    "settings",
    [
        "action: kill-san",
        "action: kill target",
        "action: isolate peer=target",
        "action: cancel",
        "action: volume-move",
        "disk: 8MiB, redirected: true",
        "SameSubnetDelay: 250",
        "networks: {csv: {loss: 1%}}",
    ],
)
def test_harmful_case_is_refused_only_beside_other_vms(tmp_path, settings):
    case = case_of(tmp_path, settings)

    choose_place(case, replace(LAB, vms=[]))
    with pytest.raises(Unsupported, match="harm sql"):
        choose_place(case, LAB)


@pytest.mark.parametrize("change", [{"may_fail": 0}, {"witness": {"holder": "c"}}])
def test_fault_that_would_cost_the_quorum_is_refused(tmp_path, change):
    with pytest.raises(Unsupported, match="quorum"):
        choose_place(case_of(tmp_path, "action: kill"), replace(LAB, quorum=QUORUM | change))


def test_property_that_deletes_records_is_refused(tmp_path):
    with pytest.raises(Unsupported, match="undone"):
        choose_place(case_of(tmp_path, "EventRetentionDays: 1"), LAB)


def test_2008r2_migrates_only_one_vm_at_a_time(tmp_path):
    assert changed_properties(case_of(tmp_path, "MigrationsPerNode: 1"), LAB) == {}
    with pytest.raises(Unsupported, match="MigrationsPerNode"):
        changed_properties(case_of(tmp_path, "MigrationsPerNode: 2"), LAB)


def test_bounds_of_a_failover_follow_the_heartbeat_settings(tmp_path):
    bounds = outage_bounds(case_of(tmp_path, "action: kill"), LAB, "c")

    assert bounds == pytest.approx({"bound_min_s": 4.0, "bound_max_s": 8.58}, abs=0.01)
