"""Who owns a VM: the transactions that give it to a node.

A VM that is live belongs to one incarnation. Nobody else is given it before that one has said that
it stopped, or a view holds without that one.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import properties
from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.groups import processors
from coordinator.groups.placement import best_node, fitting
from coordinator.networks import switches
from coordinator.storage.vm import moves, requirements
from coordinator.store.group_rows import GroupRow, group_key
from coordinator.store.rows import VIEW, AttemptRow, VmRow, attempt_key, vm_key
from coordinator.txn.state import LEAP_MAX, CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.names import (
    Decision,
    Epoch,
    Incarnation,
    NodeName,
    Outcome,
    VmName,
)

Puts = list[tuple[str, dict[str, Any]]]


def given(state: CoreState, vm: VmRow, node: NodeName) -> VmRow:
    """`vm` in the hands of `node`'s present life, under the next epoch: it starts there."""
    agent = state.agents.at(node)
    assert agent is not None, node
    assert state.may_own(node, agent.incarnation), node
    assert requirements.may_start(state, vm.spec), (
        f"{vm.name}: {requirements.why_waits(state, vm.spec)}"
    )
    # Memory that was saved goes on with the processor that it was given.
    is_saved = vm.spec.saved is not None
    return replace(
        vm,
        spec=vm.spec if is_saved else processors.fitted(vm.spec, agent.hello.processor),
        owner=node,
        owner_incarnation=agent.incarnation,
        epoch=Epoch(vm.epoch + 1),
        on=True,
        live=True,
        failed="",
        waiting="",
        saves=None,
    )


def seated(state: CoreState, group: GroupRow) -> GroupRow:
    """`group` has got a node: which preferred owners were there at that time is remembered."""
    held = state.held
    lives = () if held is None else tuple(held.incarnation_of(n) for n in group.preferred)
    passed = tuple(incarnation for incarnation in lives if incarnation is not None)
    return replace(group, move_to=None, waits_until=0.0, passed=passed)


def group_puts(state: CoreState, group: GroupRow) -> Puts:
    """The row to write, if it differs from what is known."""
    if group == state.cache.group(group.name):
        return []
    return [(group_key(group.name), group.data())]


def without_place(state: CoreState, vm: VmRow) -> str:
    """Why `place_for` finds nothing."""
    if why := requirements.why_waits(state, vm.spec):
        return why
    if cleaning_up(state, vm.name):
        return "its last migration is still being cleaned up where there is room for it"
    if (node := requirements.only_node(state, vm)) is not None:
        what = "it" if vm.spec.saved is None else "its saved state"
        return f"{what} is not on shared storage, so only node {node} can run it, and cannot now"
    if refusal := processors.check_saved(state, vm):
        return refusal.message.rstrip(".")
    where = ""
    group = state.cache.group(vm.name)
    if any(not group.may_be_on(node) for node in state.cache.nodes):
        where = " and is one of its possible owners"
    if why := switches.why_nowhere(state, vm.spec) if vm.spec.switch else "":
        return why
    if vm.spec.volumes and not any(
        requirements.is_reached(state, n, vm.spec) for n in state.cache.nodes
    ):
        return f"no node{where} reaches {', '.join(vm.spec.volumes)}, where it has files"
    return f"no node that is Up{where} has {vm.spec.memory_bytes} bytes of memory free for it"


def cleaning_up(state: CoreState, vm: VmName) -> set[NodeName]:
    """Where an attempt may have left something of `vm` that has still to go."""
    return {
        node
        for attempt in state.cache.unclosed.values()
        if attempt.vm == vm
        for node in (attempt.source, attempt.target)
        if node is not None
    }


def place_for(state: CoreState, vm: VmRow, stays: bool = False) -> NodeName | None:
    """Where to start it: not where it is being cleaned up.

    Where an operator moves it comes first; with `stays` its last owner comes before others, but
    not before an owner that it prefers.
    """
    group, cleaning = state.cache.group(vm.name), cleaning_up(state, vm.name)
    size = vm.spec.memory_bytes
    if group.move_to is not None or (stays and not group.preferred):
        wanted = group.move_to or vm.owner
        if wanted in fitting(state, size, group, cleaning, vm.owner):
            return wanted
    return best_node(state, size, cleaning, vm.owner, group)


def why_there(state: CoreState, vm: VmRow, node: NodeName, stays: bool = False) -> str:
    """Why `place_for` has found `node`, in a sentence for the event log."""
    group = state.cache.group(vm.name)
    if node == group.move_to:
        return "It was to go there."
    if node in group.preferred:
        return "It prefers this owner."
    if stays and node == vm.owner:
        return "It was there before."
    return "Of the nodes that fit this one owned the fewest groups."


def began_cold(state: CoreState) -> bool:
    """The cluster started cold within the last ClusterGroupWaitDelay."""
    return state.wall <= _waits_until(state)


def _waits_until(state: CoreState) -> float:
    view = state.cache.view
    if view is None or view.cold_at is None:
        return float("-inf")
    return view.cold_at + float(properties.value(state.cache, "ClusterGroupWaitDelay"))


def awaited(state: CoreState, vm: VmRow) -> str:
    """What it waits for after a cold start: a preferred owner that may come yet; else empty."""
    group = state.cache.group(vm.name)
    if state.wall >= group.waits_until or not group.preferred:
        return ""
    found = fitting(state, vm.spec.memory_bytes, group, cleaning_up(state, vm.name), vm.owner)
    if set(found) & set(group.preferred):
        return ""
    return f"after the cold start it waits for a preferred owner, {', '.join(group.preferred)}"


@dataclass(frozen=True, slots=True)
class Give(InternalPlan):
    """Start a VM that is wanted and nowhere live, or write why it has no place."""

    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not vm.on or vm.live or vm.failed:
            return None
        reason = awaited(core_state, vm)
        stays = began_cold(core_state)
        node = None if reason else place_for(core_state, vm, stays)
        if node is None:
            reason = reason or without_place(core_state, vm)
            if vm.waiting == reason:
                return None
            row = replace(vm, waiting=reason)
            return WriteSet(
                puts=((vm_key(vm.name), row.data()),),
                log_entries=(entries.group_without_place(vm.name, reason),),
            )
        row = given(core_state, vm, node)
        how = why_there(core_state, vm, node, stays)
        group = seated(core_state, core_state.cache.group(vm.name))
        return WriteSet(
            read_set=(VIEW, *requirements.keys_for(core_state, vm.spec)),
            puts=((vm_key(vm.name), row.data()), *group_puts(core_state, group)),
            log_entries=(entries.group_coming_online(vm.name, node, row.epoch, how),),
        )


@dataclass(frozen=True, slots=True)
class FailOver(InternalPlan):
    """The owner's life is in no held view any more: end its attempt and start it elsewhere."""

    vm: VmName
    incarnation: Incarnation

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not vm.live or vm.owner_incarnation != self.incarnation:
            return None
        if core_state.in_held_view(vm.owner, self.incarnation):
            return None
        reason = f"node {vm.owner}, the source, was removed from the cluster"
        row, puts, log_entries = released(core_state, vm, reason)
        heard_at = core_state.last_heard(vm.owner, self.incarnation)
        log_entries.insert(0, entries.owner_lost(vm.name, vm.owner, vm.epoch, heard_at))
        if vm.on:
            row, more_puts, more_notes = self._elsewhere(core_state, row)
            puts += more_puts
            log_entries += more_notes
        puts.append((vm_key(vm.name), row.data()))
        relied = (VIEW, *requirements.keys_for(core_state, vm.spec))
        return WriteSet(read_set=relied, puts=tuple(puts), log_entries=tuple(log_entries))

    def _elsewhere(self, state: CoreState, vm: VmRow) -> tuple[VmRow, Puts, list[LogEntry]]:
        group, cold = state.cache.group(vm.name), began_cold(state)
        if cold and not group.number("PersistentState"):
            log_entry = entries.group_stays_offline(vm.name, vm.owner)
            return replace(vm, on=False), [], [log_entry]
        if cold and group.preferred:
            # Who gets it is decided at the next look, until when it may have to wait.
            waits = replace(group, waits_until=_waits_until(state))
            return vm, group_puts(state, waits), []
        node = place_for(state, vm, stays=cold)
        if node is None:
            reason = without_place(state, vm)
            log_entry = entries.group_without_place(vm.name, reason)
            return replace(vm, waiting=reason), [], [log_entry]
        row = given(state, vm, node)
        how = f"It starts cold, from its specification. {why_there(state, vm, node, cold)}"
        log_entry = entries.group_coming_online(vm.name, node, row.epoch, how)
        return row, group_puts(state, seated(state, group)), [log_entry]


def released(state: CoreState, vm: VmRow, reason: str) -> tuple[VmRow, Puts, list[LogEntry]]:
    """`vm` taken from its owner; an attempt that is open is aborted with it, for `reason`."""
    vm, puts, log_entries = moves.cut_short(state, vm)
    attempt = None if vm.attempt is None else state.cache.attempts.get(vm.attempt)
    if attempt is None or attempt.decision is not Decision.OPEN:
        return replace(vm, live=False, waiting="", saves=None), puts, log_entries
    ended = aborted(attempt, Outcome.FAILED, reason)
    epoch = Epoch(vm.epoch + 1)
    log_entry = entries.migration_failed(vm.name, attempt.id, vm.owner, epoch, reason)
    row = replace(vm, live=False, epoch=epoch, waiting="", saves=None)
    return row, [*puts, (attempt_key(attempt.id), ended.data())], [*log_entries, log_entry]


def aborted(attempt: AttemptRow, outcome: Outcome, reason: str) -> AttemptRow:
    return replace(attempt, decision=Decision.ABORTED, outcome=outcome, reason=reason)


@dataclass(frozen=True, slots=True)
class RaiseEpoch(InternalPlan):
    """An agent has told of an epoch that the store has lost (a restored backup): go above."""

    vm: VmName
    heard: Epoch

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not vm.epoch < self.heard <= vm.epoch + LEAP_MAX:
            return None
        attempt = None if vm.attempt is None else core_state.cache.attempts.get(vm.attempt)
        if attempt is not None and attempt.decision is Decision.OPEN:
            return None
        row = replace(vm, epoch=Epoch(self.heard + 1))
        return WriteSet(puts=((vm_key(vm.name), row.data()),))
