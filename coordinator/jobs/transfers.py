"""Exports, which the node commits with a rename, and imports, which a transaction commits."""

import json
from dataclasses import dataclass
from typing import Any

from coordinator.connectivity.agents import Agent
from coordinator.connectivity.copiers import Target
from coordinator.groups import releases
from coordinator.jobs import storage_moves, targets
from coordinator.jobs.job import FileJob, JobSummary, Kind
from coordinator.requests import Declined
from coordinator.storage.vm import expectations, requirements
from coordinator.store.rows import VmRow
from coordinator.store.transfer_rows import Transfer
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, WriteSet
from coordinator.vms.transfers import EndTransfer
from protocol.messages import (
    CancelTransfer,
    ToAgent,
    TransferFiles,
    TransferProgress,
    TransferReport,
)
from protocol.messages.disk_jobs import CANCELLED
from protocol.names import Outcome


@dataclass(frozen=True)
class TransferJob(FileJob):
    vm: VmRow
    transfer: Transfer

    @property
    def _kind(self) -> Kind:
        return "import" if self.transfer.inwards else "export"

    @property
    def id(self) -> str:
        return f"{self._kind}-{self.transfer.number}"

    def summary(self, state: CoreState) -> JobSummary:
        direction = "imported from" if self.transfer.inwards else "exported to"
        subject = f"{self.vm.name} is being {direction} {self.transfer.folder}"
        return JobSummary(self.id, self._kind, subject, self.vm.name, self.transfer.node)

    def next_plan(self, state: CoreState) -> Plan | None:
        transfer = self.transfer
        if state.in_committed_view(transfer.node, transfer.incarnation):
            return None
        reason = f"node {transfer.node}, which was copying its files, was removed from the cluster"
        return EndTransfer(self.vm.name, transfer.number, reason)

    def worker(self, state: CoreState) -> Agent | None:
        return state.agents.by_incarnation(self.transfer.node, self.transfer.incarnation)

    def orders(self, context: CoreContext, agent: Agent) -> tuple[ToAgent, ...]:
        state, vm, transfer = context.state, self.vm, self.transfer
        settings: dict[str, Any] = {}
        if not transfer.inwards:
            settings = releases.with_version(state, vm.settings, is_new=False).exported()
        order = TransferFiles(
            *context.header(agent),
            vm=vm.name,
            epoch=vm.epoch,
            transfer=transfer.number,
            spec=expectations.for_vm(state, vm.spec),
            folder=transfer.folder,
            is_import=transfer.inwards,
            settings=tuple((name, json.dumps(value).encode()) for name, value in settings.items()),
            tree=vm.tree_to_send,
            is_inherited=requirements.is_inherited(state, transfer.number),
        )
        return (order,)

    def on_sent(self, state: CoreState, agent: Agent) -> None:
        if self.transfer.inwards:
            target = Target(self.vm.folder, self.vm.epoch, self.vm.spec)
            state.copiers.on_ordered(agent.incarnation, self.transfer.number, target, state.now)

    def cancel(self, state: CoreState) -> WriteSet | Declined | None:
        return EndTransfer(self.vm.name, self.transfer.number, CANCELLED, cancelled=True).prepare(
            state
        )

    def _has_completed(self, state: CoreState) -> bool:
        vm = state.cache.vms.get(self.vm.name)
        return bool(vm and vm.transfer and vm.transfer.outcome is Outcome.COMPLETED)

    def closing_orders(self, context: CoreContext, agent: Agent) -> tuple[ToAgent, ...]:
        if self._has_completed(context.state):
            return ()
        return (CancelTransfer(*context.header(agent), self.vm.name, self.transfer.number),)

    def may_leave_unknown_files(self, state: CoreState, ending: Plan) -> bool:
        is_unconfirmed = self.transfer.inwards and not self.transfer.target_was_free
        return is_unconfirmed and not self._has_completed(state)


def on_report(context: CoreContext, agent: Agent, report: TransferReport) -> None:
    """Record a report on an export, an import, or the move of a VM that is off."""
    state = context.state
    target = state.copiers.target_of(agent.incarnation, report.transfer)
    if not isinstance(report, TransferProgress):
        state.copiers.on_ended(agent.incarnation, report.transfer)
    if storage_moves.on_copy_report(context, agent, report):
        return
    vm = state.cache.vms.get(report.vm)
    transfer = None if vm is None else vm.transfer
    if transfer and (transfer.number, transfer.incarnation) != (report.transfer, agent.incarnation):
        transfer = None
    if vm is not None and transfer is not None and transfer.inwards:
        target = Target(vm.folder, vm.epoch, vm.spec)  # an earlier leader may have ordered it
    if target is not None and targets.is_confirmed_by(report):
        context.writer.put(targets.RecordTargetFree(report.vm, target, transfer=report.transfer))
    if not isinstance(report, TransferProgress):
        if transfer is not None:
            ending = EndTransfer(
                report.vm,
                report.transfer,
                report.reason,
                tree=report.tree,
                export_id=report.export_id,
            )
            context.writer.put(ending)
    elif transfer is not None and transfer.is_open:
        progress = report.transfer, report.copied_bytes, report.total_bytes
        state.transfer_progress[report.vm] = progress
    else:
        context.send(agent, CancelTransfer(*context.header(agent), report.vm, report.transfer))
