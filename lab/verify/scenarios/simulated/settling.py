"""Runs a simulated cluster until it has stopped reacting to a script, for `with until settled`.

Most of a long wait is heartbeats. Once the cluster has dealt with every fault, all its programs
therefore sleep for a part of each lease, as if their timers were coarse.
"""

import math

from coordinator.groups import isolation
from coordinator.migration import fairness
from coordinator.quorum import arbitration
from coordinator.storage.disks import fencing, queries
from coordinator.store.disk_rows import DiskState
from coordinator.txn.state import CoreState
from lab.verify.simulation.cluster import SimCluster
from protocol.names import Decision

QUIET_S = 75.0
"""Longer than the timers that act without a visible wait, such as the health checks' 60 s."""

QUIET_LEASES = 4
"""Enough to detect a failure, let its lease expire and arbitrate for the witness."""

IDLE_DELAYS = 3
SETTLED_WITHIN_S = 7200.0
SLEEP_LEASES, AWAKE_S = 0.4, 0.05


def run_until_settled(cluster: SimCluster, *, may_sleep: bool = True) -> bool:
    """Run until the cluster database has stopped changing. Return False if it never does.

    A cluster that has recovered and has no work left is left at once. Retries after minutes are
    not waited for.
    """
    world, state = cluster.world, leader_state(cluster)
    timing = cluster.config.timing if state is None else state.cache.timing
    quiet_s = max(QUIET_S, QUIET_LEASES * timing.grant_s, 2 * timing.grant_s + timing.grace_s)
    delays = (
        ()
        if state is None
        else (group_set.startup_delay for group_set in state.cache.rules.sets.values())
    )
    start_delay_s = max(delays, default=0)
    deadline_s, changed_s, revision = world.now + SETTLED_WITHIN_S, world.now, -1
    had_quorum_s = world.now
    while world.now < deadline_s:
        if has_quorum(cluster):
            had_quorum_s = world.now
        elif world.now - had_quorum_s >= 2 * quiet_s:
            return True  # the nodes that are left may try forever, and each attempt is an event
        if cluster.store.revision != revision:
            changed_s, revision = world.now, cluster.store.revision
        idle_s, wait_s, sleep_s = world.now - changed_s, _isolation_left_s(cluster), 0.0
        if idle_s >= quiet_s + start_delay_s and wait_s == math.inf and not _is_copying(cluster):
            return True
        if idle_s >= IDLE_DELAYS * timing.delay_s and _has_noticed_all(cluster):
            if _all_vms_run(cluster) and not _has_work_left(cluster.core.state):
                wait_s = _timers_left_s(cluster.core.state, idle_s)
                if wait_s <= 0:
                    return True
            if idle_s > start_delay_s + timing.delay_s or not _has_waiting_vm(cluster):
                sleep_s = min(SLEEP_LEASES * timing.grant_s, wait_s - 2 * timing.delay_s)
        if may_sleep and sleep_s > timing.delay_s + AWAKE_S:
            _sleep(cluster, sleep_s)
        else:
            cluster.run(1.0)
    return False


def has_quorum(cluster: SimCluster) -> bool:
    """Return whether any node has a lease. The coordinator may be unable to tell."""
    machines = cluster.machines.values()
    return any(
        machine.agent and machine.agent.lease.end_s > machine.clock.now for machine in machines
    )


def _sleep(cluster: SimCluster, seconds: float) -> None:
    """Suspend the programs but not the guests, then let them exchange one round of messages."""
    leader, machines = cluster.coordinators[cluster.leader], cluster.machines.values()
    leader.freeze()
    for machine in machines:
        machine.freeze(with_workers=False)
        if machine.agent is not None:
            machine.agent.control.excuse_silence(seconds + cluster.config.timing.delay_s)
    cluster.run(seconds)
    for machine in machines:
        machine.thaw()
    leader.thaw()
    cluster.run(AWAKE_S)


def leader_state(cluster: SimCluster) -> CoreState | None:
    process = cluster.coordinators[cluster.leader].process
    is_leading = process is not None and not process.frozen and process.core.leads
    return cluster.core.state if is_leading else None


def _isolation_left_s(cluster: SimCluster) -> float:
    """Return how soon a VM stops waiting for its isolated node; infinity if none waits."""
    if (state := leader_state(cluster)) is None or state.is_split:
        return math.inf
    ends = (
        vm.unmonitored_at + isolation.period_s(state, vm.name)
        for vm in state.cache.vms.values()
        if vm.unmonitored_at is not None
    )
    return min(ends, default=math.inf) - state.wall


def _has_noticed_all(cluster: SimCluster) -> bool:
    """Return whether no fault is left to notice, and no join, migration or drain is under way."""
    checker, san, state = cluster.checker, cluster.san, leader_state(cluster)
    agents = [machine.agent for machine in cluster.machines.values() if machine.agent is not None]
    hides_fault = (
        cluster.net.cut_count
        or any(witness.is_down for witness in cluster.witnesses.values())
        or any(agent.frozen for agent in agents)
        or (san is not None and not san.is_sound)
    )
    if hides_fault or state is None or checker.view is None or not checker.view["held"]:
        return False
    alive = {agent.incarnation for agent in agents if agent.node in checker.expected_members}
    return (
        {member["incarnation"] for member in checker.view["members"]} == alive
        and all(state.regroup.is_confirmed(incarnation) for incarnation in alive)
        and not state.cache.unclosed
        and not any(row.draining for row in state.cache.nodes.values())
    )


def _is_copying(cluster: SimCluster) -> bool:
    """Return whether a migration runs between responsive nodes. Its rounds write no rows."""
    if (state := leader_state(cluster)) is None or state.is_split:
        return False
    return any(
        attempt.decision is Decision.OPEN
        and attempt.target is not None
        and not (state.is_silent(attempt.source) or state.is_silent(attempt.target))
        for attempt in state.cache.unclosed.values()
    )


def _timers_left_s(state: CoreState, idle_s: float) -> float:
    """Return for how long a wait that shows in no row may still lead to something.

    Views and votes wait for the quiet period, the events of networks for a lease, and node fairness
    for a while after a join.
    """
    timing = state.cache.timing
    delayed_s = max(timing.grant_s, fairness.JOIN_DELAY_S) - idle_s
    return max(state.quiet_until - state.now, delayed_s) + IDLE_DELAYS * timing.delay_s


def _has_work_left(state: CoreState) -> bool:
    return (
        _has_unheld_witness(state)
        or _has_busy_node(state)
        or _has_busy_vm(state)
        or _has_busy_disk(state)
    )


def _has_unheld_witness(state: CoreState) -> bool:
    return any(
        config.witness_votes and not arbitration.holders(state, config)
        for config in arbitration.vote_configs(state)
    )


def _has_busy_node(state: CoreState) -> bool:
    """Return whether a member is about to leave, or its groups are about to fail back."""
    members = (row for row in state.cache.nodes.values() if state.committed_incarnation(row.name))
    return any(
        row.stopped
        or row.is_quarantined
        or (row.drain is not None and (row.drain.stops or row.drain.failback))
        for row in members
    )


def _has_busy_vm(state: CoreState) -> bool:
    """Return whether a VM is being stopped, saved or moved, or has a job on its files."""
    return any(
        vm.live != vm.on
        or vm.starts_at is not None
        or state.cache.group(vm.name).move_to is not None
        or vm.is_moving_storage
        or vm.checkpoints.job is not None
        for vm in state.cache.vms.values()
    )


def _has_busy_disk(state: CoreState) -> bool:
    """Return whether a disk is changing its state or owner, or a node must be fenced from it."""
    return any(
        row.state in (DiskState.PENDING, DiskState.RELEASING)
        or row.move_to is not None
        or fencing.pending_fences(state, row)
        for row in queries.sorted_disks(state)
    )


def _all_vms_run(cluster: SimCluster) -> bool:
    running = {worker.vm for worker in cluster.checker.running_guests.get()}
    return all((name in running) == vm.on for name, vm in cluster.core.state.cache.vms.items())


def _has_waiting_vm(cluster: SimCluster) -> bool:
    return any(vm.on and not vm.live for vm in cluster.core.state.cache.vms.values())
