"""Drives exports and imports: repeats the command until the node reports the result."""

from coordinator.connectivity.agents import Agent
from coordinator.groups.transfers import EndTransfer
from coordinator.storage.disks.node_sync import Pace
from coordinator.store.rows import VmRow
from coordinator.txn.context import CoreContext
from protocol.messages import CancelTransfer, TransferFiles, TransferProgress, TransferReport


class TransferWatch:
    """Holds only resend timers and progress. Everything else is in the rows."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._pace = Pace()

    def tend(self, vm: VmRow) -> None:
        state, transfer = self._context.state, vm.transfer
        if transfer is None or not transfer.is_open:
            return
        if not state.in_held_view(transfer.node, transfer.incarnation):
            reason = (
                f"node {transfer.node}, which was copying its files, was removed from the cluster"
            )
            self._context.writer.put(EndTransfer(vm.name, transfer.number, reason))
            return
        agent = state.agents.living(transfer.node, transfer.incarnation)
        if agent is None:
            return
        head = self._context.cluster, state.term, agent.incarnation, vm.name, vm.epoch
        order = TransferFiles(*head, transfer.number, vm.spec, transfer.folder, transfer.inwards)
        if self._pace.may_say((agent.link, vm.name), order, state.now):
            self._context.send(agent, order)

    def told(self, agent: Agent, said: TransferReport) -> None:
        vm = self._context.state.cache.vms.get(said.vm)
        transfer = None if vm is None else vm.transfer
        is_known = transfer is not None and transfer.is_open and transfer.number == said.transfer
        if transfer is None or not is_known or transfer.incarnation != agent.incarnation:
            head = self._context.cluster, self._context.state.term, agent.incarnation
            if isinstance(said, TransferProgress):
                self._context.send(agent, CancelTransfer(*head, said.vm, said.transfer))
        elif isinstance(said, TransferProgress):
            copied = said.transfer, said.copied_bytes, said.total_bytes
            self._context.state.transferred[said.vm] = copied
        else:
            self._context.writer.put(EndTransfer(said.vm, said.transfer, said.reason))
