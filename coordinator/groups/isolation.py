"""Compute resiliency: the VMs of an isolated node wait for it before they fail over.

The incarnation that left the view never returns. Its guests stay paused, and its successor reports
them. A VM that has waited, and so has run nowhere else, goes to the successor at the next epoch.
"""

from dataclasses import dataclass, replace

from coordinator import properties
from coordinator.connectivity.agents import Agent
from coordinator.eventlog import isolation as log
from coordinator.groups.starts import was_starting
from coordinator.storage.vm import group_disks, requirements
from coordinator.store.group_properties import NONE
from coordinator.store.rows import VIEW, VmRow, vm_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, Plan, VmControl, WriteSet
from protocol.names import Decision, Epoch, NodeName, NodeState, VmName
from protocol.windows.personalities import Feature

MARGIN_S = 10.0
"""Allows for a regroup before a node is removed, and for its disk registrations after it joins."""


def period_s(state: CoreState, vm: VmName) -> int:
    """Return how long the VM waits for an isolated owner."""
    if not state.cache.supports(Feature.COMPUTE_RESILIENCY):
        return 0
    own = state.cache.group(vm).number("ResiliencyPeriod")
    return properties.number(state.cache, "ResiliencyDefaultPeriod") if own == NONE else own


def keep_s(state: CoreState) -> float:
    """Return how long a node without a lease keeps its guests: the longest period, and a margin."""
    cache = state.cache
    if not cache.supports(Feature.COMPUTE_RESILIENCY):
        return 0.0
    periods = {group.number("ResiliencyPeriod") for group in cache.groups.values()} - {NONE}
    longest_s = max({properties.number(cache, "ResiliencyDefaultPeriod"), *periods})
    return longest_s + _margin_s(state) if longest_s else 0.0


def _margin_s(state: CoreState) -> float:
    return 2 * state.cache.timing.grant_s + MARGIN_S


def successor(state: CoreState, node: NodeName) -> Agent | None:
    """Return the node's connected agent, unless that incarnation has left the view."""
    agent, view = state.agents.by_node(node), state.cache.view
    if agent is None or not agent.welcomed or view is None or agent.incarnation in view.left:
        return None
    return agent


def has_current_guest(agent: Agent, vm: VmRow) -> bool:
    """Return whether the agent reports the guest that ran last, and not an older one."""
    report = agent.vms.get(vm.name)
    return report is not None and vm.kept_epoch <= report.epoch <= vm.epoch


def awaits_resume(agent: Agent, vm: VmRow) -> bool:
    """Return whether the VM's owner has yet to resume the guest that it kept."""
    is_kept = bool(vm.kept_epoch) and has_current_guest(agent, vm)
    return is_kept and not agent.has_vm(vm.name, vm.epoch)


def may_be_kept(state: CoreState, agent: Agent, vm: VmRow) -> bool:
    """Return whether the agent's guest is that of a VM which its predecessor still owns."""
    is_successor = vm.live and successor(state, vm.owner) is agent
    return is_successor and has_current_guest(agent, vm) and period_s(state, vm.name) > 0


def may_wait(state: CoreState, vm: VmRow) -> bool:
    """Return whether a live VM whose owner has left the view may wait for that node."""
    if vm.unmonitored_at is not None:
        return not wait_end_reason(state, vm)
    node = state.cache.nodes.get(vm.owner)
    return (
        node is not None
        and node.isolated == vm.owner_incarnation
        and period_s(state, vm.name) > 0
        # In these cases the node has no guest that it can keep.
        and not (vm.is_moving_storage or vm.checkpoints.job or vm.spec.saved or vm.hot_plug)
        and (bool(vm.kept_epoch) or not was_starting(state, vm))
    )


def wait_end_reason(state: CoreState, vm: VmRow) -> str:
    """Return why an unmonitored VM stops waiting without a request, or an empty string."""
    assert vm.unmonitored_at is not None, vm.name
    if vm.owner not in state.cache.nodes:
        return "the node was evicted"
    agent, period = successor(state, vm.owner), period_s(state, vm.name)
    if agent is not None and not has_current_guest(agent, vm):
        return "the node returned without its guest"
    # A node that has joined in time still has to sit out its restart wait.
    has_joined = agent is not None and state.may_own(agent.node, agent.incarnation)
    if state.steady >= vm.unmonitored_at + period + (_margin_s(state) if has_joined else 0.0):
        return f"its resiliency period of {period} s has passed"
    return ""


def next_plan(state: CoreState, vm: VmRow) -> Plan:
    """Return the next step of a VM that `may_wait`."""
    return ReturnVm(vm.name) if _period_has_begun(state, vm) else Unmonitor(vm.name)


def _period_has_begun(state: CoreState, vm: VmRow) -> bool:
    """A period that lies in the future, as by another machine's wall clock, begins again."""
    return vm.unmonitored_at is not None and vm.unmonitored_at <= state.steady


def _owner_has_left(state: CoreState, vm: VmRow) -> bool:
    return vm.live and not state.in_committed_view(vm.owner, vm.owner_incarnation)


def has_waiting_vms(state: CoreState, node: NodeName) -> bool:
    names = state.cache.ownership.owned_by(node).groups
    return any(_owner_has_left(state, state.cache.vms[name]) for name in names)


@dataclass(frozen=True, slots=True)
class Unmonitor(InternalPlan):
    """Start a VM's resiliency period, once any migration of it has been decided."""

    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or _period_has_begun(core_state, vm) or not _owner_has_left(core_state, vm):
            return None
        if group_disks.open_attempt(core_state, vm) is not None:
            return None
        kept_epoch = vm.kept_epoch or _guest_epoch(core_state, vm)
        row = replace(vm, unmonitored_at=core_state.steady, kept_epoch=kept_epoch)
        heard_at = vm.owner_incarnation and core_state.last_heard(vm.owner, vm.owner_incarnation)
        period = period_s(core_state, vm.name)
        log_entry = log.unmonitored(vm.name, vm.owner, vm.epoch, period, heard_at or None)
        return WriteSet((VIEW,), ((vm_key(vm.name), row.data()),), log_entries=(log_entry,))

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.vm)


def _guest_epoch(state: CoreState, vm: VmRow) -> Epoch:
    """Return the guest's epoch on its node, which may have missed the abort of a migration."""
    last = state.cache.attempts.latest(vm.name)
    if last is None or last.decision is not Decision.ABORTED:
        return vm.epoch
    is_this_run = (last.source_incarnation, last.epoch + 1) == (vm.owner_incarnation, vm.epoch)
    return last.epoch if is_this_run else vm.epoch


@dataclass(frozen=True, slots=True)
class ReturnVm(InternalPlan):
    """Give an unmonitored VM to its node's new incarnation, as soon as that can run it."""

    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or vm.unmonitored_at is None or not _owner_has_left(core_state, vm):
            return None
        agent = successor(core_state, vm.owner)
        if agent is None or not has_current_guest(agent, vm) or not _may_run(core_state, agent, vm):
            return None
        epoch = Epoch(vm.epoch + 1)
        row = replace(vm, owner_incarnation=agent.incarnation, epoch=epoch, unmonitored_at=None)
        return WriteSet(
            read_set=(VIEW, *requirements.keys_for(core_state, vm.spec)),
            puts=((vm_key(vm.name), row.data()),),
            log_entries=(log.monitored_again(vm.name, vm.owner, epoch),),
        )

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.vm)


def _may_run(state: CoreState, agent: Agent, vm: VmRow) -> bool:
    """The old incarnation must have been fenced from the volumes, as for any new owner."""
    return (
        vm.attempt is None
        and state.may_own(agent.node, agent.incarnation)
        and state.node_state(agent.node) in (NodeState.UP, NodeState.PAUSED)
        and agent.lease_s > 0
        and requirements.may_start(state, vm.spec)
        and requirements.has_access(state, agent.node, vm.spec)
    )
