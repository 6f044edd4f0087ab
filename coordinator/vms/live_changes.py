"""Changes to a VM's specification that also work while it runs.

A change to a live VM raises the revision in its row. The VM reconciler sends the specification to
the owner until that confirms the revision, and only then is the request answered. The answer to a
hot plug (`coordinator/hot_plug.py`) also waits until its mark is gone from the row.
"""

from dataclasses import dataclass, replace
from typing import Any, Protocol, TypeVar

from coordinator import preconditions
from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.networks.switches import spec_for_node
from coordinator.requests import Accepted, Declined, Unknown
from coordinator.storage.vm import expectations
from coordinator.storage.vm.moves import with_created_disks
from coordinator.store.rows import HotPlug, Rollback, VmRow, vm_key
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.operation import Operation
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, VmControl, WriteSet
from coordinator.vms.guest_services import with_node_settings
from protocol.error_codes import ErrorCode
from protocol.messages import ReconfigureVm, VmReconfigured
from protocol.names import Incarnation, VmName, VmSpec

CONFIRM_TIMEOUT_S = 20.0


def write_change(state: CoreState, old: VmRow, new: VmRow, summary: str) -> WriteSet | Declined:
    """Return the write that replaces `old`, and log `summary`. A live VM's node is told."""
    log_entries = (entries.group_configured(old.name, f"VM {old.name}", summary),)
    if new.spec == old.spec:
        changes_time_sync = new.settings.time_sync_service != old.settings.time_sync_service
        changes_limit = new.settings.running_percent != old.settings.running_percent
        if old.live and (changes_limit or (changes_time_sync and old.spec.guest is not None)):
            new = replace(new, revision=old.revision + 1)
        # The rollback of a hot plug would undo this change too.
        return preconditions.check_no_hot_plug(old) or WriteSet(
            puts=((vm_key(old.name), new.data()),), log_entries=log_entries
        )
    refusal = preconditions.check_vm_idle(state, old)
    if old.live:
        refusal = refusal or preconditions.check_no_storage_move(old) or _check_owner(state, old)
        new = replace(new, revision=old.revision + 1)
        if new.spec.memory_bytes != old.spec.memory_bytes:
            new = replace(new, hot_plug=HotPlug(Rollback(old.spec, old.settings)))
    return refusal or WriteSet(
        puts=((vm_key(old.name), new.data()),),
        log_entries=log_entries,
        revised=old.name if old.live else None,
    )


def _check_owner(state: CoreState, vm: VmRow) -> Declined | None:
    agent = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    return preconditions.source_unreachable(vm) if agent is None else None


class _NamesVm(Protocol):
    @property
    def vm(self) -> VmName: ...


Body = TypeVar("Body", bound=_NamesVm)


class SpecChange(Operation[Body]):
    """An operation that changes a VM's specification, in any state that `change` accepts."""

    def change(self, state: CoreState, vm: VmRow) -> VmSpec | Declined:
        raise NotImplementedError

    def describe(self) -> str:
        """Return the change in words, for the event log."""
        raise NotImplementedError

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        spec = self.change(core_state, vm)
        if isinstance(spec, Declined):
            return spec
        return write_change(core_state, vm, replace(vm, spec=spec), self.describe())

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"vm": self.body.vm}


@dataclass(frozen=True)
class _Change(Waiter):
    request: RequestId
    row: VmRow
    body: dict[str, Any]

    def give_up(self, cause: Cause) -> Responses:
        silent = f"node {self.row.owner} has not confirmed it"
        reason = silent if cause is Cause.NO_REPLY else cause.value.lower()
        return [(self.request, _unconfirmed(reason))]


def answer_when_applied(
    context: CoreContext, request: RequestId, vm: VmName, body: dict[str, Any]
) -> None:
    context.pending.add(_Change(request, context.state.cache.vms[vm], body), CONFIRM_TIMEOUT_S)


def send_if_outdated(context: CoreContext, row: VmRow, agent: Agent) -> bool:
    """Send the specification if the owner may have an older one. Return whether it may."""
    if not row.revision:
        return False
    if agent.revisions.get(row.name) == (row.epoch, row.revision) and not awaits_hot_plug(row):
        return False
    spec = with_node_settings(spec_for_node(context.state, agent.node, row.spec), row)
    order = ReconfigureVm(
        *context.header(agent),
        vm=row.name,
        epoch=row.epoch,
        revision=row.revision,
        spec=expectations.for_vm(context.state, spec),
        is_hot_plug=awaits_hot_plug(row),
        old_name=row.old_name,
    )
    context.send(agent, order)
    return True


def awaits_hot_plug(row: VmRow) -> bool:
    """Return whether the row's revision is a hot plug that its owner has yet to confirm."""
    return row.hot_plug is not None and row.hot_plug.job is None


@dataclass(frozen=True, slots=True)
class EndHotPlug(InternalPlan):
    """End the hot plug of `revision`, or any if that is None. With `reason`, roll it back."""

    vm: VmName
    incarnation: Incarnation
    revision: int | None
    reason: str = ""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or vm.hot_plug is None or not awaits_hot_plug(vm):
            return None
        if vm.owner_incarnation != self.incarnation or self.revision not in (None, vm.revision):
            return None
        if not self.reason:
            row = replace(vm, hot_plug=None, spec=with_created_disks(vm.spec))
            return WriteSet(puts=((vm_key(vm.name), row.data()),))
        if (old := vm.hot_plug.rollback) is None:
            return None
        row = replace(
            vm, hot_plug=None, spec=old.spec, settings=old.settings, revision=vm.revision + 1
        )
        detached = [] if old.detached is None else [(old.detached.key, old.detached.data())]
        summary = f"the last change was rolled back ({self.reason.rstrip('.')})"
        return WriteSet(
            puts=((vm_key(vm.name), row.data()), *detached),
            log_entries=(entries.group_configured(vm.name, f"VM {vm.name}", summary),),
        )

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.vm)


class ChangeConfirmations(Component):
    """Answers the requests that changed a live VM, once its owner has applied the change."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def subscribe(self, to: Subscriptions) -> None:
        to.message(VmReconfigured, self.on_reconfigured)
        to.commit(EndHotPlug, self._on_hot_plug_ended)

    def on_reconfigured(self, agent: Agent, message: VmReconfigured) -> None:
        if not message.reason:
            agent.revisions[message.vm] = message.epoch, message.revision
        row = self._context.state.cache.vms.get(message.vm)
        if row is not None and awaits_hot_plug(row) and row.revision == message.revision:
            if row.old_name is not None:
                agent.on_vm_renamed(row.old_name, row.name, message.epoch)
            ending = EndHotPlug(row.name, agent.incarnation, message.revision, message.reason)
            return self._context.writer.put(ending)
        for number, change in self._context.pending.of_kind(_Change).items():
            if change.row.name == message.vm and change.row.revision <= message.revision:
                failure = f"node {agent.node} could not apply it: {message.reason.rstrip('.')}"
                response = _unconfirmed(failure) if message.reason else Accepted(change.body)
                self._context.pending.remove(number)
                self._context.answer(change.request, response)

    def _on_hot_plug_ended(self, ending: EndHotPlug) -> None:
        refusal = Declined(
            ErrorCode.HOT_PLUG_FAILED,
            f"VM {ending.vm} was not changed: {ending.reason.rstrip('.')}.",
        )
        revision = self._context.state.cache.vms[ending.vm].revision
        for number, change in self._context.pending.of_kind(_Change).items():
            is_rolled_back = change.row.revision == revision - 1
            if change.row.name == ending.vm and (is_rolled_back or not ending.reason):
                self._context.pending.remove(number)
                response = refusal if ending.reason else Accepted(change.body)
                self._context.answer(change.request, response)

    def tick(self) -> None:
        """Answer the requests whose VM has stopped."""
        for number, change in self._context.pending.of_kind(_Change).items():
            row = self._context.state.cache.vms.get(change.row.name)
            if row is None or not row.live:
                self._context.pending.remove(number)
                self._context.answer(change.request, Accepted(change.body))


def _unconfirmed(reason: str) -> Unknown:
    return Unknown(f"The change was stored, but {reason}. It is repeated until it takes effect.")
