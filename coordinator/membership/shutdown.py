"""Stop-Cluster and Start-Cluster.

A stop marks the cluster's row. The reconcilers then take every VM offline by its OfflineAction,
keeping its desired state, and release the disks. Views and leases continue underneath, so the rules
that keep a VM from running twice are the same as ever; the API shows all nodes as Down.
"""

import enum
from collections.abc import Callable
from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.groups.holding import is_stopped_with_cluster
from coordinator.groups.ownership import NO_AUTO_START
from coordinator.quorum import arbitration
from coordinator.requests import Declined, Request
from coordinator.store.rows import CLUSTER, ClusterRow, VmRow, node_key, vm_key
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, InternalPlan, WriteSet
from protocol.error_codes import ErrorCode
from protocol.names import Incarnation, NodeName
from protocol.remedies import Action, Remedy

STOPPED_MESSAGE = "The cluster is stopped: start it with `hvlab cluster start` or Start-Cluster."
STOPPED = Declined(
    ErrorCode.CLUSTER_STOPPED,
    "The cluster is stopped: start it first.",
    remedies=(Remedy((Action.START_CLUSTER,)),),
)
IGNORED = "the cluster was started with IgnorePersistentState"


class RunState(enum.Enum):
    RUNNING = "Running"
    STOPPING = "Stopping"
    STOPPED = "Stopped"


def run_state(state: CoreState) -> RunState:
    """Return Stopped once no VM that needs the cluster is running and no disk has an owner."""
    cache = state.cache
    if cache.cluster is None or not cache.cluster.stopped:
        return RunState.RUNNING
    needs_cluster = True in cache.vm_index.live_by_clustered or cache.vm_index.live_by_volume.keys()
    is_busy = needs_cluster or any(row.is_served for row in cache.disks.values())
    return RunState.STOPPING if is_busy else RunState.STOPPED


def has_ended_while_stopped(state: CoreState, node: NodeName, incarnation: Incarnation) -> bool:
    """Return whether a member went away while no node ran the service, which is no failure.

    Its removal from the view takes some seconds, so the cluster may have been started by then.
    """
    cluster = state.cache.cluster
    if run_state(state) is RunState.STOPPED:
        return True
    if cluster is None or cluster.started_at is None or incarnation not in cluster.absent_at_start:
        return False
    heard_at = state.last_heard(node, incarnation)
    return heard_at is None or heard_at <= cluster.started_at


@dataclass(frozen=True, slots=True)
class StopCluster(Request):
    """Take all groups offline and stop the cluster service on all nodes (Stop-Cluster)."""


class StopClusterPlan(Operation[StopCluster]):
    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        cluster = core_state.cache.cluster
        if cluster is None:
            return preconditions.NO_CLUSTER
        if cluster.stopped and not cluster.started:
            return WriteSet()
        if refusal := _check_idle(core_state):
            return refusal
        stopped = replace(cluster, stopped=True, started=())
        return WriteSet(
            puts=((CLUSTER, stopped.data()),), log_entries=(entries.cluster_stopped(cluster.name),)
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"state": run_state(state).value}


def _check_idle(state: CoreState) -> Declined | None:
    """Decline during an operation that a stop would interrupt."""

    def busy(activity: str, advice: str, remedies: tuple[Remedy, ...] = ()) -> Declined:
        message = f"The cluster cannot stop during {activity}: {advice}."
        return Declined(ErrorCode.CLUSTER_BUSY, message, is_lab_limit=True, remedies=remedies)

    cache = state.cache
    if attempts := [*cache.unclosed, *cache.queued]:
        first = min(attempts)
        return busy(f"migration attempt {first}", *preconditions.ending_attempt(state, first))
    for node in cache.nodes.values():
        if node.draining:
            resume = Remedy((Action.RESUME_NODE,), node.name)
            advice = "wait for it to end, or resume the node"
            return busy(f"the drain of node {node.name}", advice, (resume,))
    for vm in cache.vms.values():
        if preconditions.check_no_transfer(vm) or vm.is_moving_storage:
            return busy(f"the copy of the files of VM {vm.name}", "wait for it to end")
    return None


def _left_offline(state: CoreState, reason_for: Callable[[VmRow], str]) -> WriteSet | None:
    """Return the next part of the writes that turn off each group for which there is a reason."""
    groups = (vm for _, vm in sorted(state.cache.vms.items()) if vm.on and vm.clustered)
    offline = [(vm, reason) for vm in groups if (reason := reason_for(vm))][:PART_ROWS]
    if not offline:
        return None
    return WriteSet(
        puts=tuple(
            (vm_key(vm.name), replace(vm, on=False, failed="", waiting="").data())
            for vm, _ in offline
        ),
        log_entries=tuple(
            entries.group_left_offline(vm.name, vm.owner, why) for vm, why in offline
        ),
        is_partial=True,
    )


def _start_up(
    state: CoreState, cluster: ClusterRow, nodes: set[NodeName], ignores_state: bool
) -> WriteSet:
    """Return the writes that start a stopped cluster on `nodes`. The other nodes stay stopped."""

    def reason_for(vm: VmRow) -> str:
        group = state.cache.group(vm.name)
        if ignores_state:
            return IGNORED
        if not group.number("PersistentState"):
            return "its PersistentState is 0"
        return "" if group.number("Priority") else NO_AUTO_START

    if (part := _left_offline(state, reason_for)) is not None:
        return part
    members = () if state.committed_view is None else state.committed_view.members
    absent = tuple(
        member.incarnation
        for member in members
        if state.agents.by_incarnation(member.node, member.incarnation) is None
    )
    running = replace(
        cluster, stopped=False, started=(), started_at=state.steady, absent_at_start=absent
    )
    return WriteSet(
        puts=((CLUSTER, running.data()), *_node_puts(state, nodes)),
        log_entries=(entries.cluster_started(cluster.name, tuple(sorted(nodes))),),
    )


def _node_puts(state: CoreState, running: set[NodeName]) -> list[tuple[str, dict[str, object]]]:
    return [
        (node_key(name), replace(row, stopped=name not in running, powering_off=None).data())
        for name, row in sorted(state.cache.nodes.items())
        if row.stopped == (name in running) or state.is_powering_off(name)
    ]


@dataclass(frozen=True, slots=True)
class StartCluster(Request):
    """Start the cluster service on all nodes. With `ignores_state`, groups stay offline."""

    ignores_state: bool = False


class StartClusterPlan(Operation[StartCluster]):
    """Start the cluster service on all nodes. With `ignores_state`, all groups stay offline."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        cluster, nodes = core_state.cache.cluster, core_state.cache.nodes
        if cluster is None:
            return preconditions.NO_CLUSTER
        if not cluster.stopped:
            stopped = sorted(name for name, row in nodes.items() if row.stopped)
            return WriteSet(
                puts=tuple(_node_puts(core_state, set(nodes))),
                log_entries=tuple(map(entries.node_started, stopped)),
            )
        return check_stopped(core_state) or _start_up(
            core_state, cluster, set(nodes), self.body.ignores_state
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"state": run_state(state).value}


def check_stopped(state: CoreState) -> Declined | None:
    """Decline a start while guests are being saved, because it could turn one off unsaved."""
    for vm in state.cache.vms.values():
        if vm.live and is_stopped_with_cluster(state, vm):
            message = f"The cluster is still stopping VM {vm.name}: wait until it is Stopped."
            return Declined(ErrorCode.CLUSTER_BUSY, message, is_lab_limit=True)
    return None


def start_one_node(
    state: CoreState, cluster: ClusterRow, node: NodeName, ignores_state: bool
) -> WriteSet | Declined:
    """Start a node of a stopped cluster. The cluster starts once such nodes have a quorum."""
    nodes = {*cluster.started, node}
    if arbitration.have_quorum_with_witness(state, nodes):
        return check_stopped(state) or _start_up(state, cluster, nodes, ignores_state)
    waiting = replace(cluster, started=tuple(sorted(nodes)))
    return WriteSet(puts=((CLUSTER, waiting.data()),), log_entries=(entries.node_started(node),))


@dataclass(frozen=True, slots=True)
class KeepOffline(InternalPlan):
    """After quorum was forced with IgnorePersistentState, turn off what is not running."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        cluster, view = core_state.cache.cluster, core_state.cache.view
        if cluster is None or view is None or not cluster.keeps_offline:
            return None

        def reason_for(vm: VmRow) -> str:
            owner = core_state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
            is_member = view.view.incarnation_of(vm.owner) == vm.owner_incarnation
            runs = vm.live and is_member and owner is not None and owner.has_vm(vm.name, vm.epoch)
            return "" if runs else IGNORED

        done = WriteSet(puts=((CLUSTER, replace(cluster, keeps_offline=False).data()),))
        return _left_offline(core_state, reason_for) or done


class OfflineKeeper(Component):
    """Queues `KeepOffline` for as long as the cluster's row asks for it."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def tick(self) -> None:
        cluster = self._context.state.cache.cluster
        if cluster is not None and cluster.keeps_offline:
            self._context.writer.put(KeepOffline())
