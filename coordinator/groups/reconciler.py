"""The VM reconciler: drives each VM to the desired state in its row, despite lost messages."""

from coordinator.connectivity.agents import Agent
from coordinator.groups import saving
from coordinator.groups.monitor import Ill, Watching
from coordinator.groups.ownership import FailOver, Give, RaiseEpoch
from coordinator.groups.saving import GoOn, NotSaved
from coordinator.groups.starts import Starts
from coordinator.groups.stops import Deadlocked, Retry, TakeStopped
from coordinator.groups.transfer_reconciler import TransferWatch
from coordinator.storage.vm import group_disks
from coordinator.store.group_rows import MACHINE
from coordinator.store.rows import VmRow
from coordinator.txn.context import CoreContext
from protocol.messages import (
    DropState,
    FailVm,
    SaveVm,
    StartVm,
    StopVm,
    VmNotSaved,
    VmReport,
    VmRestored,
    VmStarted,
    VmStopped,
)
from protocol.names import Epoch, Incarnation, VmName

ASK_AGAIN_S = 2.0
"""Time allowed for a node to report a VM before the start command is resent."""


class Tending:
    """Compares rows with agent reports, resends idempotent commands and queues plans."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._starts = Starts()
        self._watching = Watching(context.state)
        self.transfers = TransferWatch(context)

    def begin_anew(self) -> None:
        """Discard all observations after a loss of leadership, as they will be stale."""
        self._starts = Starts()
        self._watching = Watching(self._context.state)

    def all(self) -> None:
        """Reconcile all VMs in name order, which is also the order in which they restart."""
        self._starts.recount(self._context.state)
        for _, row in sorted(self._context.state.cache.vms.items()):
            self.tend(row)

    def named(self, vm: VmName) -> None:
        row = self._context.state.cache.vms.get(vm)
        if row is None:
            self._watching.forget(vm)
        else:
            self.tend(row)

    def tend(self, row: VmRow) -> None:
        state, writer = self._context.state, self._context.writer
        if not row.live:
            self._watching.forget(row.name)
            self.transfers.tend(row)
            self._bring_back(row)
            return
        incarnation = row.owner_incarnation
        assert incarnation is not None, "a live VM has an owner"
        if not state.in_held_view(row.owner, incarnation):
            writer.put(FailOver(row.name, incarnation))
            return
        agent = state.agents.living(row.owner, incarnation)
        if agent is None or self._moves(row.name, incarnation):
            self._watching.forget(row.name)
            return
        if self._leaves(row) and saving.goes_by_file(row, state.cache.group(row.name)):
            self._save(agent, row)
        elif self._leaves(row):
            self.stop(agent, row.name, row.epoch)
            self._note_stuck(row, agent)
        elif (ill := self._watching.ill(row)) is not None:
            self._end(agent, row, ill)
            self._note_stuck(row, agent)
        elif not agent.has(row.name, row.epoch) and not group_disks.is_ready(state, row):
            self._watching.forget(row.name)  # its disks must come online first
        elif not agent.has(row.name, row.epoch) and self._may_ask(agent, row):
            self._start(agent, row)
        elif agent.stands(row.name, row.epoch):
            self._let_go_on(agent, row)
        else:
            self._check(row, agent)

    def _bring_back(self, row: VmRow) -> None:
        if row.on and not row.failed:
            self._context.writer.put(Give(row.name))
        elif row.on:
            group = self._context.state.cache.groups.get(row.name)
            retry_at = None if group is None else group.retry_at
            if retry_at is not None and self._context.state.wall >= retry_at:
                self._context.writer.put(Retry(row.name))

    def _leaves(self, row: VmRow) -> bool:
        """Return whether the VM must stop here: it is turned off or moved, or its node stops."""
        if not row.on:
            return True
        cache = self._context.state.cache
        group, node = cache.groups.get(row.name), cache.nodes.get(row.owner)
        return (group is not None and group.move_to is not None) or (
            node is not None and node.stopped
        )

    # ---- Health

    def _check(self, row: VmRow, agent: Agent) -> None:
        if self._starts.is_queued(row.owner, row.name):
            self._watching.forget(row.name)
            return
        ill = self._watching.check(row, agent, stopping=False)
        if isinstance(ill, Ill):
            self._end(agent, row, ill)

    def _note_stuck(self, row: VmRow, agent: Agent) -> None:
        stuck = self._watching.check(row, agent, stopping=True)
        if stuck is not None and not isinstance(stuck, Ill):
            self._context.writer.put(Deadlocked(row.name, agent.incarnation, stuck.after_s))

    def fail(self, vm: VmName, part: str, reason: str) -> None:
        """Mark a resource as failed, so that its owner is told to terminate the VM."""
        row = self._context.state.cache.vms.get(vm)
        if row is not None and row.live and row.owner_incarnation is not None:
            self._watching.fell_ill(row, Ill(row.owner_incarnation, row.epoch, part, reason))
            self.tend(row)

    def _end(self, agent: Agent, row: VmRow, ill: Ill) -> None:
        state = self._context.state
        self._context.send(
            agent,
            FailVm(self._context.cluster, state.term, agent.incarnation, row.name, ill.epoch),
        )

    # ---- Starting and stopping

    def _may_ask(self, agent: Agent, row: VmRow) -> bool:
        epoch, at = agent.asked.get(row.name, (None, 0.0))
        if epoch == row.epoch and self._context.state.now - at < ASK_AGAIN_S:
            return False
        return self._starts.may_begin(row.owner, row.name)

    def _start(self, agent: Agent, row: VmRow) -> None:
        state = self._context.state
        agent.asked[row.name] = (row.epoch, state.now)
        message = StartVm(
            self._context.cluster, state.term, agent.incarnation, row.name, row.epoch, row.spec
        )
        self._context.send(agent, message)

    def _save(self, agent: Agent, row: VmRow) -> None:
        """Send a save command. Saving can take long, so only the node applies a timeout."""
        head = self._context.cluster, self._context.state.term, agent.incarnation
        self._context.send(agent, SaveVm(*head, row.name, row.epoch))

    def _let_go_on(self, agent: Agent, row: VmRow) -> None:
        """Resume a guest restored from saved state, after recording that state as consumed."""
        if row.spec.saved is not None:
            self._context.writer.put(GoOn(row.name, agent.incarnation, row.epoch))
        elif self._may_ask(agent, row):
            self._start(agent, row)

    def goes_on(self, vm: VmName) -> None:
        """Tell the owner to resume the guest, now that its saved state is recorded as consumed."""
        row = self._context.state.cache.vms[vm]
        agent = self._context.state.agents.living(row.owner, row.owner_incarnation)
        if agent is not None:
            self._start(agent, row)

    def discarded(self, vm: VmName) -> None:
        """Tell the owner to delete the saved state. If it cannot, the next save overwrites it."""
        row = self._context.state.cache.vms[vm]
        agent = self._context.state.agents.at(row.owner)
        if agent is not None and agent.welcomed:
            head = self._context.cluster, self._context.state.term, agent.incarnation
            self._context.send(agent, DropState(*head, row.name, row.spec))

    def _start_next(self, agent: Agent, vm: VmName) -> None:
        """Free the start slot of `vm` and reconcile the next queued VM on that node."""
        after = self._starts.ended(agent.node, vm)
        if after is not None:
            self.named(after)

    def stop(self, agent: Agent, vm: VmName, epoch: Epoch) -> None:
        message = StopVm(
            self._context.cluster, self._context.state.term, agent.incarnation, vm, epoch
        )
        self._context.send(agent, message)

    def settled(self, vm: VmName) -> None:
        """Delay start commands after a migration closes, as the owner's report may predate it."""
        state = self._context.state
        row = state.cache.vms.get(vm)
        if row is None:
            return
        owner = state.agents.living(row.owner, row.owner_incarnation)
        if owner is not None:
            owner.asked[vm] = (row.epoch, state.now)

    def _moves(self, vm: VmName, incarnation: Incarnation) -> bool:
        """Return whether this incarnation is part of an unclosed migration of the VM."""
        return any(
            attempt.vm == vm
            and incarnation in (attempt.source_incarnation, attempt.target_incarnation)
            for attempt in self._context.state.cache.unclosed.values()
        )

    # ---- Agent messages

    def reported(self, agent: Agent, report: VmReport) -> None:
        """Handle a reported VM: stop it if the agent no longer owns it, and catch up on epochs."""
        row = self._context.state.cache.vms.get(report.vm)
        if row is not None and row.live and row.owner_incarnation == agent.incarnation:
            if report.epoch > row.epoch:
                self._context.writer.put(RaiseEpoch(row.name, report.epoch))
            return
        if self._moves(report.vm, agent.incarnation):
            return
        if row is not None and report.epoch > row.epoch:
            self._context.writer.put(RaiseEpoch(row.name, report.epoch))
        self.stop(agent, report.vm, report.epoch)

    def started(self, agent: Agent, said: VmStarted) -> bool:
        """Record a start. Return whether it is the first report of a start that was requested."""
        row = self._context.state.cache.vms.get(said.vm)
        if row is None or row.owner_incarnation != agent.incarnation or row.epoch != said.epoch:
            return False
        known = agent.online.get(said.vm) == said.epoch
        agent.online[said.vm] = said.epoch
        self._start_next(agent, said.vm)
        return not known and said.vm in agent.asked

    def restored(self, agent: Agent, said: VmRestored) -> None:
        self._context.writer.put(GoOn(said.vm, agent.incarnation, said.epoch), urgent=True)
        self._start_next(agent, said.vm)

    def not_saved(self, agent: Agent, said: VmNotSaved) -> None:
        self._context.writer.put(NotSaved(said.vm, agent.incarnation, said.epoch, said.reason))

    def stopped(self, agent: Agent, said: VmStopped) -> None:
        report = agent.vms.get(said.vm)
        if report is not None and report.epoch <= said.epoch:
            del agent.vms[said.vm]
        part, reason = MACHINE, said.reason
        ill = self._watching.cause(said.vm, agent.incarnation, said.epoch)
        if ill is not None:
            part, reason = ill.part, ill.reason
        stopped = TakeStopped(said.vm, agent.incarnation, said.epoch, reason, part, said.saved)
        self._context.writer.put(stopped)
        self._start_next(agent, said.vm)
