"""The state machines keep nothing for each migration, beyond their bounded histories."""

import gc
from collections import Counter, deque
from types import FunctionType, ModuleType

import pytest

from agent.migration.attempts import ENDED_MAX
from agent.policies import DEFAULT_POLICY
from coordinator.migration.attempts import CancelAttempt
from coordinator.migration.migrate_request import MigrateVm
from coordinator.store.cache import StoreCache
from coordinator.store.changes import ChangeLog
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from protocol.names import Outcome, Verify
from tests.rigs.sim.seeds.storage_seeds import ledger_vm, make_volumes

NODES = ("node1", "node2")
MEASURED = 30
UNCOUNTED = StoreCache | ChangeLog


def count_entries(root):
    """Count the entries of all reachable containers, by the class that holds them.

    The cache and its change log are left out: `test_recent_attempts.py` checks their limits.
    """
    counts, seen, pending = Counter(), set(), [(root, "")]
    while pending:
        value, holder = pending.pop()
        if id(value) in seen or isinstance(value, type | FunctionType | ModuleType | UNCOUNTED):
            continue
        seen.add(id(value))
        if isinstance(value, dict | list | set | deque):
            counts[holder] += len(value)
        elif not isinstance(value, tuple):
            holder = type(value).__name__
        pending += [(referent, holder) for referent in gc.get_referents(value)]
    return counts


def migrate(cluster, coordinator, count):
    """Run `count` migrations, and cancel every third."""
    cache = coordinator.state.cache
    for number in range(count):
        (target,) = set(NODES) - {cache.vms["vm1"].owner}
        cluster.submit(MigrateVm("vm1", target, DEFAULT_POLICY, Verify.OFF))
        cluster.world.run_while(lambda: not cache.unclosed, cluster.world.now + 10.0, 0.01)
        if number % 3 == 0:
            cluster.submit(CancelAttempt(cache.counter.attempts))
        cluster.world.run_while(lambda: bool(cache.unclosed), cluster.world.now + 30.0, 0.05)
        cluster.run(2.0)
    cluster.run(10.0)


@pytest.mark.slow
def test_completed_and_cancelled_migrations_leave_no_state():
    cluster = SimCluster(7, SimConfig(nodes=NODES, luns=1, pages_per_s=200.0))
    cluster.start()
    cluster.submit(CreateVm("vm1", ledger_vm("vm1", make_volumes(cluster)[0], 1), None, True))
    cluster.run(8.0)
    coordinator = cluster.coordinators["c1"].process.core
    cores = [coordinator, *(machine.agent.core for machine in cluster.machines.values())]
    migrate(cluster, coordinator, ENDED_MAX + 2)
    before = count_entries(cores)

    migrate(cluster, coordinator, MEASURED)

    outcomes = Counter(row.outcome for row in coordinator.state.cache.attempts.values())
    assert outcomes == {Outcome.COMPLETED: 64, Outcome.CANCELLED: 32}
    growth = count_entries(cores) - before
    assert {holder: count for holder, count in growth.items() if count >= MEASURED // 3} == {}
