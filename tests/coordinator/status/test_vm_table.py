"""The incrementally updated status equals one that is built from scratch."""

from dataclasses import replace
from random import Random

import pytest

from coordinator.follower_core import FollowerCore
from coordinator.leadership.leading import Phase
from coordinator.status.snapshot import StatusSnapshot
from coordinator.status.vm_table import ALL, VmTable
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.store.group_rows import GroupRow, group_key
from coordinator.store.rows import CLUSTER, attempt_key, vm_key
from coordinator.vms.groups import vm_state
from protocol.disks import DiskRole
from protocol.names import ResourceState
from protocol.vm_settings.table import StoredSettings
from tests.coordinator.driver import config
from tests.coordinator.plan_harness import PlanHarness
from tests.coordinator.status.large import LargeClusterApi
from tests.rigs.sim.seeds.migration_seeds import LONG_SEED_COUNT, MigrationRun


def parts(snapshot):
    return snapshot.status, snapshot.summary, snapshot.vms, snapshot.saved


def check(snapshot):
    """Compare with a new table and with the rows themselves. Return the VM states seen."""
    state, phase = snapshot.state, Phase.LEADING if snapshot.leads else Phase.IDLE
    assert parts(snapshot) == parts(StatusSnapshot(state, phase, snapshot.active, VmTable()))
    assert list(snapshot.vms) == [snapshot.vm(name) for name in sorted(state.cache.vms)]
    states = {name: vm_state(state, row) for name, row in sorted(state.cache.vms.items())}
    for wanted in ResourceState:
        assert list(snapshot.table.names(wanted)) == [n for n in states if states[n] is wanted]
    return set(states.values())


def change_something(harness, random):
    state, cache = harness.state, harness.state.cache
    name, node = f"vm{random.randrange(12)}", random.choice("abc")
    row, agent = cache.vms.get(name), state.agents.by_node(node)
    match random.randrange(14):
        case 0 | 1:
            harness.vm(name, node, random.choice((1, 1, 2)), epoch=random.randint(1, 2))
        case 2:
            harness.put(vm_key(name), None)
        case 3 if row:
            field, value = random.choice(
                (
                    *(("on", not row.on), ("live", not row.live)),
                    ("settings", StoredSettings(notes=str(random.random()))),
                    *(("clustered", not row.clustered), ("failed", "it crashed")),
                    ("waiting", "no memory"),
                )
            )
            harness.put(vm_key(name), replace(row, **{field: value}).data())
        case 4:
            moving = GroupRow(name, move_to=node).data()
            harness.put(group_key(name), random.choice((None, moving)))
        case 5 if row and (owner := state.agents.by_node(row.owner)):
            owner.on_vm_stopped(name, row.epoch)
        case 6 if row and (owner := state.agents.by_node(row.owner)):
            owner.on_vm_started(name, row.epoch)
        case 7:
            harness.cut(node) if agent else harness.connect(node, random.choice((1, 1, 2)))
        case 8:
            state.now += random.random() * cache.timing.grant_s
            for received in filter(lambda _: random.random() < 0.7, state.agents):
                received.heard_at = state.now
        case 9 if agent:
            agent.view, agent.no_lease_since = 1, random.choice((None, None, state.now))
        case 10:
            state.is_split = random.random() < 0.2
            cluster = replace(cache.cluster, stopped=random.random() < 0.2, id=random.choice("xy"))
            harness.put(CLUSTER, cluster.data())
        case 11 if row:
            harness.attempt(random.randint(1, 2), name, target=row.owner)
        case 12:
            harness.put(attempt_key(random.randint(1, 2)), None)
        case 13:
            volume = DiskRow("lun1", 1, 2**30, role=DiskRole.CSV, volume="Volume1")
            harness.put(disk_key(volume.id), random.choice((None, volume.data())))


@pytest.mark.parametrize("seed", range(8))
def test_incremental_status_matches_rebuild_after_random_changes(seed):
    random, harness, table, seen = Random(seed), PlanHarness(), VmTable(), set()
    for _ in range(600):
        change_something(harness, random)
        snapshot = StatusSnapshot(harness.state, Phase.LEADING, {}, table)
        if random.random() < 0.3:
            seen |= check(snapshot)
        elif random.random() < 0.3:
            snapshot.catch_up(1)  # a reader that was interrupted

    assert len(seen) >= 5


@pytest.mark.parametrize("seed", range(LONG_SEED_COUNT, LONG_SEED_COUNT + 2))
def test_leader_and_follower_status_match_rebuild_under_simulated_faults(seed):
    runner, follower, seen = MigrationRun(seed), FollowerCore(config("follower")), set()
    cluster, known = runner.cluster, {}
    cluster.start()
    runner.operators.start()
    runner.chaos.start()
    for _ in range(120):
        cluster.run(0.37)
        for coordinator in cluster.coordinators.values():
            if coordinator.process is not None:
                seen |= check(coordinator.process.core.snapshot(lazy=True))
        prefixes = ("cluster", "view", "node/", "vm/", "group/")
        rows = {row.key: row for prefix in prefixes for row in cluster.store.range(prefix)}
        for key, row in {**known, **rows}.items():
            if key not in rows:
                follower.apply_row(replace(row, value=None))
            elif row != known.get(key):
                follower.apply_row(row)
        known, restarted = rows, FollowerCore(config("follower"))
        restarted.reset(tuple(rows.values()))
        now = cluster.world.now
        assert parts(follower.snapshot(now)) == parts(restarted.snapshot(now))

    assert ResourceState.ONLINE in seen


def test_a_reader_that_is_far_behind_catches_up_in_steps():
    api = LargeClusterApi(250)

    assert [api.snapshot().catch_up(100) for _ in range(3)] == [False, False, True]
    assert len(api.snapshot().table.names(ALL)) == 250


def test_summary_counts_all_problems_and_lists_the_worst():
    api = LargeClusterApi(60)
    for number in range(30):
        api.harness.vm(f"vm{number:04}", "b", live=False)
    api.harness.vm("vm0040", "c", live=False, waiting="no memory")
    api.harness.vm("vm0050", "c", live=False, failed="it crashed")
    api.harness.vm("vm0051", "c", live=False, on=False)

    summary = api.snapshot().summary

    assert summary["vms"] == {"Online": 27, "Offline": 2, "Failed": 1, "OnlinePending": 30}
    assert (summary["problem_count"], len(summary["problems"])) == (32, 20)
    assert [(problem["name"], problem["reason"]) for problem in summary["problems"][:3]] == [
        ("vm0050", "it crashed"),
        ("vm0040", "no memory"),
        ("vm0000", ""),
    ]
    assert summary["nodes"][1]["vms"] == {"Online": 13, "OnlinePending": 30}
