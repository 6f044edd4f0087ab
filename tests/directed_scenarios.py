"""Directed scenarios for a simulated cluster.

Each depends on one safety rule and raises `Violation` if that rule is broken.
"""

from typing import Any

from agent import events
from agent.actions import NodeRecord
from agent.membership import restart_wait
from agent.policies import DEFAULT_POLICY
from coordinator.membership.forming import JoinNode
from coordinator.migration.attempts import CancelAttempt
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperties
from coordinator.requests import Accepted, Response
from coordinator.store.interface import Txn
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm as StartVmRequest
from coordinator.vms.lifecycle import StopVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.cuts import cut_between, drop_outbound, isolate
from lab.verify.simulation.guest import wave_vm
from lab.verify.simulation.store import Outcome
from lab.verify.simulation.violation import Violation
from protocol.messages import Heartbeat, HeartbeatAnswer, StartVm
from protocol.names import AttemptId, ClusterId, Epoch, NodeName, Step, Term, Timing, Verify, VmName
from tests.rigs.sim.faults.catalog import cut_from_coordinators

ONE, TWO, THREE = NodeName("node1"), NodeName("node2"), NodeName("node3")
VM = VmName("vm1")
SPEC = wave_vm(10)


def running_cluster(
    nodes: int = 3, vms: int = 1, spares: int = 0, timing: Timing = Timing(2.0, 3)
) -> SimCluster:
    """Return a healthy cluster with `vms` running VMs on node1."""
    names = tuple(f"node{number}" for number in range(1, nodes + spares + 1))
    cluster = SimCluster(7, SimConfig(nodes=names[:nodes], spares=names[nodes:], timing=timing))
    cluster.start()
    for number in range(1, vms + 1):
        cluster.submit(CreateVm(VmName(f"vm{number}"), SPEC, ONE, start=True))
    cluster.run(8.0)
    assert_recovers(cluster, 10.0)
    return cluster


def assert_recovers(cluster: SimCluster, within_s: float = 90.0) -> None:
    problems = cluster.settle(within_s)
    assert not problems, problems


def move(cluster: SimCluster, target: NodeName = TWO, verify: Verify = Verify.OFF) -> None:
    assert cluster.submit(MigrateVm(VM, target, DEFAULT_POLICY, verify))


def migration() -> SimCluster:
    cluster = running_cluster()
    move(cluster)
    cluster.run(15.0)
    assert_recovers(cluster)
    assert cluster.checker.vms[VM]["owner"] == TWO
    return cluster


def _migrate_over_a_long_link(steps_per_s: int, reset_after_s: float | None = None) -> SimCluster:
    """Migrate with three streams and deltas. The reset counts from when round 1 begins."""
    cluster = SimCluster(7, SimConfig(migration_delay_s=0.15))
    cluster.start()
    cluster.submit(CreateVm(VM, wave_vm(steps_per_s, pages=32), ONE, start=True))
    cluster.run(8.0)
    options = (("streams", 3), ("delta_bytes", 1 << 20))
    assert cluster.submit(MigrateVm(VM, TWO, DEFAULT_POLICY, Verify.OFF, options))
    if reset_after_s is not None:
        until_s = cluster.world.now + 10.0
        assert cluster.world.run_while(
            lambda: cluster.steps.get(1) is not Step.ROUND, until_s, 0.01
        )
        cluster.run(reset_after_s)
        agent = cluster.machines[ONE].agent
        assert agent is not None
        if (streams := agent.streams.get(AttemptId(1))) is not None and not cluster.past_pause:
            streams.on_broken("the connection was reset")
    cluster.run(20.0)
    assert_recovers(cluster)
    if cluster.checker.vms[VM]["owner"] != TWO:
        raise Violation(f"the migration with a reset after {reset_after_s} s did not complete")
    return cluster


def overlapping_rounds() -> SimCluster:
    """The guest's rate decides which pages are in flight twice."""
    for steps_per_s in range(1, 6):
        cluster = _migrate_over_a_long_link(steps_per_s)
    return cluster


def reset_with_a_round_in_flight() -> SimCluster:
    for tenths in range(8):
        cluster = _migrate_over_a_long_link(4, reset_after_s=tenths / 10)
    return cluster


def migration_to_an_older_processor() -> SimCluster:
    cluster = SimCluster(7, SimConfig(processors=("Xeon 5500", "Xeon 5400")))
    cluster.start()
    cluster.submit(CreateVm(VM, SPEC, ONE, start=True))
    cluster.run(8.0)
    move(cluster)
    cluster.run(15.0)
    assert_recovers(cluster)
    assert cluster.checker.vms[VM]["owner"] == ONE
    return cluster


def throttled_and_cancelled() -> SimCluster:
    """Cancel a migration once its guest, which writes faster than the link, has been throttled."""
    cluster = SimCluster(7, SimConfig())
    cluster.start()
    cluster.submit(CreateVm(VM, wave_vm(60, pages=64), ONE, start=True))
    cluster.run(8.0)
    assert cluster.submit(MigrateVm(VM, TWO, "auto-converge", Verify.OFF))
    (worker,) = cluster.machines[ONE].workers
    cluster.world.run_while(lambda: not worker.throttle, cluster.world.now + 60.0, 0.01)
    cluster.submit(CancelAttempt(AttemptId(1)))
    cluster.run(15.0)
    assert_recovers(cluster)
    return cluster


def two_migrations_of_one_node() -> SimCluster:
    cluster = running_cluster(vms=2)
    move(cluster)
    cluster.submit(MigrateVm(VmName("vm2"), THREE, DEFAULT_POLICY, Verify.OFF))
    cluster.run(15.0)
    assert_recovers(cluster)
    return cluster


def stale_start() -> SimCluster:
    """A confused leader orders a start at a stale epoch."""
    cluster = running_cluster()
    epoch = Epoch(cluster.checker.vms[VM]["epoch"])
    move(cluster)
    cluster.run(15.5)  # between two pings; a status report would get it stopped at once
    agent = cluster.machines[ONE].agent
    assert agent is not None
    home = ClusterId(str(agent.core.record.cluster))
    term = Term(cluster.store.term)
    agent.feed(events.MessageReceived(StartVm(home, term, agent.incarnation, VM, epoch, SPEC)))
    cluster.run(5.0)
    assert_recovers(cluster)
    return cluster


def delayed_heartbeat_replies() -> SimCluster:
    """Heartbeat replies take five seconds.

    Then the node's outbound traffic is dropped while earlier replies still arrive.
    """
    cluster = running_cluster()
    late: set[int] = set()

    def delay(network: str, sender: str, receiver: str, message: Any) -> bool:
        if receiver != ONE or not isinstance(message, HeartbeatAnswer) or id(message) in late:
            return False
        late.add(id(message))
        kept.append(message)
        cluster.world.after(5.0, cluster.net._arrive, network, sender, receiver, message)
        return True

    kept: list[HeartbeatAnswer] = []  # keeps the messages alive, so that their ids stay unique
    cluster.net.drops = delay
    cluster.run(20.0)
    cuts = [drop_outbound(cluster, ONE), cut_from_coordinators(cluster, ONE)]
    for cut in cuts:
        cut.inject()
    cluster.run(60.0)
    for cut in cuts:
        cut.heal()
    cluster.net.drops = None
    assert_recovers(cluster)
    return cluster


def owner_cut_off() -> SimCluster:
    cluster = running_cluster()
    cut = isolate(cluster, ONE)
    cut.inject()
    cluster.run(40.0)
    cut.heal()
    assert_recovers(cluster)
    assert cluster.checker.vms[VM]["owner"] != ONE
    return cluster


def _depend_on_node2(cluster: SimCluster) -> list[Any]:
    """Leave node1 connected to node2 alone, and run until its lease depends on that one grant but
    no regroup has finished.
    """
    cuts = [cut_from_coordinators(cluster, ONE), cut_between(cluster, ONE, THREE)]
    for cut in cuts:
        cut.inject()
    cluster.run(cluster.config.timing.grant_s + 3.0)
    return cuts


def grantor_restarts() -> SimCluster:
    """The only peer that grants node1's lease restarts at once, cut off from node1."""
    return _restart_grantor(running_cluster())


def grantor_loses_its_state() -> SimCluster:
    """Like `grantor_restarts`, but the peer also loses its state."""
    return _restart_grantor(running_cluster(), loses_state=True)


def grantor_restarts_after_a_full_stop() -> SimCluster:
    """Like `grantor_restarts`, in a cluster whose last start waited for no lease."""
    cluster = running_cluster()
    stop_and_start_all(cluster)
    cluster.run(20.0)
    assert_recovers(cluster)
    assert cluster.checker.vms[VM]["owner"] == ONE, "the scenario did not happen: the VM moved"
    return _restart_grantor(cluster)


def grantor_is_taken_for_the_whole_cluster() -> SimCluster:
    """Like `grantor_restarts`, but whoever restarts the peer knows of no other node."""
    return _restart_grantor(running_cluster(), is_marked_alone=True)


def stop_and_start_all(cluster: SimCluster) -> None:
    for machine in cluster.machines.values():
        machine.kill()
    cluster.coordinators["c1"].kill()
    _mark_full_stop(cluster, list(cluster.machines))
    cluster.coordinators["c1"].start()
    for machine in cluster.machines.values():
        machine.start()


def _mark_full_stop(cluster: SimCluster, nodes: list[NodeName]) -> None:
    cluster.run(0.1)
    assert not any(cluster.machines[node].workers for node in nodes)
    records = {node: cluster.machines[node].disk for node in nodes}
    for node, record in restart_wait.after_full_stop(records).items():
        cluster.machines[node].disk = record


def _restart_grantor(
    cluster: SimCluster, *, loses_state: bool = False, is_marked_alone: bool = False
) -> SimCluster:
    cuts = _depend_on_node2(cluster)
    # The grant from node3 to node2 must be older than the grant from node2 to node1.
    cluster.net.drops = lambda _, sender, receiver, message: (
        (sender, receiver) == (TWO, THREE) and isinstance(message, Heartbeat)
    )
    cluster.run(4.0)
    cluster.net.drops = None
    cluster.machines[TWO].kill()
    if loses_state:
        cluster.machines[TWO].disk = NodeRecord()
    if is_marked_alone:
        _mark_full_stop(cluster, [TWO])
    cuts.append(cut_between(cluster, ONE, TWO))
    cuts[-1].inject()
    cluster.run(0.3)
    cluster.machines[TWO].start()
    cluster.run(60.0)
    for cut in cuts:
        cut.heal()
    assert_recovers(cluster)
    return cluster


def grantor_loses_the_route() -> SimCluster:
    """Node2's heartbeats to node1 are lost but its replies are not, so it grants leases to a node
    that it considers down.
    """
    cluster = running_cluster()
    cuts = _depend_on_node2(cluster)
    cluster.net.drops = lambda _, sender, receiver, message: (
        (sender, receiver) == (TWO, ONE) and isinstance(message, Heartbeat)
    )
    cluster.run(60.0)
    cluster.net.drops = None
    for cut in cuts:
        cut.heal()
    assert_recovers(cluster)
    return cluster


def commit_gets_lost() -> SimCluster:
    """For the first ten seconds of a migration, commits are lost on the way to the store."""
    cluster = running_cluster()
    until_s = cluster.world.now + 10.0

    def lose(txn: Txn) -> Outcome | None:
        commits = any(put.value.get("decision") == "committed" for put in txn.puts)
        return Outcome.REQUEST_LOST if commits and cluster.world.now < until_s else None

    cluster.coordinators["c1"].store.override = lose
    move(cluster)
    cluster.run(30.0)
    assert_recovers(cluster)
    return cluster


def old_leader_wakes() -> SimCluster:
    """A leader is frozen with a request pending, another takes over, and the old one resumes and
    writes.
    """
    cluster = running_cluster()
    old = cluster.coordinators["c1"]
    old.freeze()
    assert old.process is not None
    old.process.submit(CreateVm(VmName("late"), SPEC, ONE, start=False), lambda _: None)
    cluster.coordinators["c2"].start()
    cluster.run(30.0)
    old.thaw()
    cluster.run(30.0)
    assert_recovers(cluster)
    return cluster


def target_leaves_during_commit() -> SimCluster:
    """The target dies after the source has sent its commit request, which arrives just as the view
    without the target is committed.
    """
    cluster = running_cluster(nodes=5)
    cut = cut_from_coordinators(cluster, ONE)
    windows: list[float] = []

    def at_step(step: Step, attempt: AttemptId) -> None:
        if step is Step.LAST_PAGES:
            cut.inject()
        elif step is Step.COMMIT:
            cluster.world.after(0.0, cluster.machines[TWO].kill)

    def lose_answer(txn: Txn) -> Outcome | None:
        holds = any(put.key == "view" and put.value["held"] for put in txn.puts)
        if not holds or windows:
            return None
        windows.append(cluster.world.now)
        cluster.world.after(0.1, cut.heal)
        return Outcome.ANSWER_LOST

    cluster.on_step.append(at_step)
    cluster.coordinators["c1"].store.override = lose_answer
    move(cluster)
    cluster.run(40.0)
    cluster.machines[TWO].start()
    cluster.run(20.0)
    assert_recovers(cluster)
    assert windows, "the scenario did not happen: no view was committed"
    return cluster


def grantor_dies_as_nodes_join() -> SimCluster:
    """Node1 is connected to node2 alone.

    Two nodes join in quick succession and node2 dies. The other three are a quorum of the new
    votes, and none of them has granted node1 a lease.
    """
    cluster = running_cluster(spares=2)
    cuts = _depend_on_node2(cluster)

    def joined(response: Response) -> None:
        if isinstance(response, Accepted) and not cluster.unjoined_nodes():
            cluster.machines[TWO].kill()

    for _ in range(600):
        if spares := cluster.unjoined_nodes():
            cluster.submit(JoinNode(spares[0]), joined)
        cluster.run(0.05)
    assert not cluster.unjoined_nodes(), "the scenario did not happen: a spare node did not join"
    for cut in cuts:
        cut.heal()
    cluster.machines[TWO].start()
    cluster.checker.expected_members.update(cluster.machines)
    assert_recovers(cluster)
    return cluster


def restart_during_cleanup() -> SimCluster:
    """A worker crashes, and its VM is stopped and started before its memory is released."""
    cluster = running_cluster()
    for _ in range(40):
        owner = cluster.machines[NodeName(cluster.checker.vms[VM]["owner"])].agent
        assert owner is not None
        assert owner.vms.crash_worker(VM)
        cluster.submit(StopVm(VM))
        cluster.run(0.03)
        cluster.submit(StartVmRequest(VM))
        cluster.run(3.0)
        assert_recovers(cluster)
    return cluster


def stop_during_fork() -> SimCluster:
    """A VM is stopped right after its start, before its worker exists."""
    cluster = running_cluster()
    cluster.submit(StopVm(VM))
    cluster.run(5.0)
    for _ in range(20):
        cluster.submit(StartVmRequest(VM))
        cluster.run(0.02)
        cluster.submit(StopVm(VM))
        cluster.run(3.0)
        assert_recovers(cluster)
    return cluster


def leases_are_shortened() -> SimCluster:
    """Leases are shortened while node2 has a 30 s grant outstanding.

    Then node2, node3 and the coordinator restart.
    """
    cluster = running_cluster(timing=Timing(2.0, 15, grace_s=200.0))
    cuts = _depend_on_node2(cluster)
    cluster.submit(SetProperties((("SameSubnetThreshold", 3),)))
    others = [cluster.machines[TWO], cluster.machines[THREE]]
    while any(machine.disk.timing.threshold != 3 for machine in others):
        cluster.run(0.01)
    cuts.append(cut_between(cluster, ONE, TWO))
    cuts[-1].inject()
    for machine in others:
        machine.kill()
    cluster.coordinators["c1"].kill()
    cluster.run(0.2)
    cluster.coordinators["c1"].start()
    for machine in others:
        machine.start()
    cluster.run(40.0)
    for cut in cuts:
        cut.heal()
    assert_recovers(cluster)
    return cluster
