"""Drives migration attempts: feeds their state machines, executes the actions and collects
measurements.
"""

from dataclasses import dataclass, replace

from coordinator.actions import PublishProgress
from coordinator.connectivity.agents import Agent
from coordinator.migration import machine, options, orphans
from coordinator.migration.attempts import Abort, Close, Commit, Keep, Seen
from coordinator.migration.estimates import Estimates, Foretell
from coordinator.migration.machine import (
    Closed,
    DecisionWritten,
    EndEnded,
    EndGaveUp,
    EndLeft,
    EndReturned,
    Event,
    Order,
    Reconciling,
    Reserving,
    Settled,
    SourceConsented,
    SourceProgressed,
    State,
    TargetReserved,
    TellDecided,
    TellMigrate,
    TellReserve,
    TimePassed,
    Travelling,
    WriteAbort,
    WriteClosed,
    WriteCommit,
)
from coordinator.migration.records import with_rounds
from coordinator.networks.networks import migration_networks, with_all_addresses
from coordinator.storage.vm import group_disks
from coordinator.store.rows import AttemptRow
from coordinator.txn.context import CoreContext
from protocol.messages import (
    Consented,
    Decided,
    Ended,
    GaveUp,
    Migrate,
    Progress,
    Reserve,
    Reserved,
    WritesForecast,
)
from protocol.names import (
    AttemptId,
    Decision,
    Epoch,
    Incarnation,
    Member,
    NodeName,
    Step,
    Verify,
)

NOTHING_SEEN = Seen()
SWITCHING = (Step.STOP_DECISION, Step.PAUSE, Step.LAST_PAGES, Step.STORAGE, Step.COMMIT)


@dataclass(slots=True)
class Conducted:
    """An active attempt: its state, its progress and the measurements that are not stored yet."""

    state: State
    began_at: float
    seen: Seen = NOTHING_SEEN
    step: Step = Step.RESERVE
    pages_sent: int = 0
    pages_total: int = 0


class Conductor:
    """Drives all attempts that are not closed."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self.attempts: dict[AttemptId, Conducted] = {}
        self.estimates = Estimates(context)

    @property
    def is_awaited(self) -> bool:
        """Whether a guest is paused, or about to be, and waiting for a decision that is not sent
        yet.

        The stop decision counts too, because a post-copy reports nothing between it and the commit
        request.
        """
        return any(
            under_way.step in SWITCHING and not isinstance(under_way.state, Settled | Closed)
            for under_way in self.attempts.values()
        )

    # ---- Starting

    def resume_all(self) -> None:
        """Take over the stored attempts as a new leader: reconcile open ones and re-send
        decisions.
        """
        state = self._context.state
        self.attempts.clear()
        until = state.now + 2 * state.cache.timing.support_s
        for row in sorted(state.cache.unclosed.values(), key=lambda row: row.id):
            found: State = Settled(row.decision)
            if row.decision is Decision.OPEN:
                found = Reconciling(until)
            began_at = row.asked_at - state.config.wall_offset_s
            self.attempts[row.id] = Conducted(found, began_at)
            self._look_for_ends(row)

    def opened(self, row: AttemptRow) -> None:
        """Start an attempt whose row was just written by asking the target to reserve memory."""
        state = self._context.state
        until = state.now + state.config.reserve_deadline_s
        self.attempts[row.id] = Conducted(Reserving(until), state.now)
        self._reached(self.attempts[row.id], Step.RESERVE)
        self._carry(row, TellReserve())
        self.estimates.attempt_opened(row)
        self._look_for_ends(row)

    # ---- Events

    def said(self, agent: Agent, message: Reserved | Progress | Consented | GaveUp | Ended) -> None:
        """Handle a message about an attempt.

        Only the two participating incarnations are accepted.
        """
        row = self._context.state.cache.unclosed.get(message.attempt)
        under_way = self.attempts.get(message.attempt)
        if isinstance(message, Ended):
            agent.orphans.pop(message.attempt, None)
        if row is None or under_way is None:
            return  # a node that missed the decision is out of the view and learns that instead
        is_source = agent.incarnation == row.source_incarnation
        if not is_source and agent.incarnation != row.target_incarnation:
            return
        match message:
            case Reserved() if not is_source:
                self.feed(row, TargetReserved())
            case Progress() if is_source:
                self._progressed(row, under_way, message)
            case Consented() if is_source and message.epoch == row.epoch:
                self._reached(under_way, Step.COMMIT)
                self.feed(row, SourceConsented())
            case GaveUp():
                self.feed(row, EndGaveUp(is_source, message.reason))
            case Ended() if message.decision is row.decision:
                self._recounted(under_way, message)
                if not is_source and message.decision is Decision.COMMITTED:
                    # The guest is running, so the next request need not wait for a status report.
                    agent.online[row.vm] = Epoch(row.epoch + 1)
                self.feed(row, EndEnded(is_source))
            case _:
                pass

    def sampled(self, agent: Agent, message: WritesForecast) -> None:
        """Add a prediction to its attempt's record, even if the attempt has already ended."""
        found = self.estimates.told(agent, message)
        if found is None:
            return
        attempt, prediction = found
        if (under_way := self.attempts.get(attempt)) is not None:
            under_way.seen = replace(under_way.seen, predicted=prediction)
        else:
            self._context.writer.put(Foretell(attempt, prediction))

    def _progressed(self, row: AttemptRow, under_way: Conducted, progress: Progress) -> None:
        self._reached(under_way, progress.step)
        self._hand_over(row, under_way)
        under_way.pages_total = progress.pages_total
        under_way.pages_sent = progress.pages_sent
        seen = under_way.seen
        rounds = seen.rounds
        if progress.round is not None:
            rounds = with_rounds(rounds, [progress.round])
        parts = (*seen.parts, *progress.parts)
        under_way.seen = replace(seen, network=progress.network, rounds=rounds, parts=parts)
        self.feed(row, SourceProgressed())

    def _recounted(self, under_way: Conducted, ended: Ended) -> None:
        """Merge the measurements that the node deferred to keep them out of the blackout."""
        seen = under_way.seen
        under_way.seen = replace(
            seen,
            parts=(*seen.parts, *ended.parts),
            rounds=with_rounds(seen.rounds, ended.rounds),
            verified=seen.verified if ended.verified is None else ended.verified,
            reason=ended.stop_reason or seen.reason,
            waited_s=max(seen.waited_s, ended.waited_s),
        )

    def _reached(self, under_way: Conducted, step: Step) -> None:
        """Advance the current step and record when it was first reported.

        In post-copy the last pages (S9) overlap the commit (S11), and do not move the step back.
        """
        if (under_way.step, step) != (Step.COMMIT, Step.LAST_PAGES):
            under_way.step = step
        seen = under_way.seen
        if step.value not in dict(seen.steps):
            mark = (step.value, self._context.state.now - under_way.began_at)
            under_way.seen = replace(seen, steps=(*seen.steps, mark))

    def _hand_over(self, row: AttemptRow, under_way: Conducted) -> None:
        """During the storage handover (S10), move the disks of the paused VM's group to the
        target.
        """
        vm = self._context.state.cache.vms.get(row.vm)
        if under_way.step is not Step.STORAGE or vm is None:
            return
        goes_on = isinstance(under_way.state, Travelling | Reconciling)
        if goes_on and group_disks.rows_of(self._context.state, vm.spec):
            self._context.writer.put(group_disks.HandOver(row.id), urgent=True)

    def returned(self, agent: Agent) -> None:
        """Pass a reconnected agent's reports to its attempts, and clean up its orphaned ones."""
        for row in list(self._context.state.cache.unclosed.values()):
            for is_source, incarnation in _ends(row):
                if incarnation == agent.incarnation:
                    report = agent.attempts.get(row.id)
                    under_way = self.attempts.get(row.id)
                    if is_source and report is not None and under_way is not None:
                        under_way.step = (
                            report.step
                        )  # the progress may have gone to an earlier leader
                    self.feed(row, EndReturned(is_source, report))
        for report in agent.attempts.values():
            for order in orphans.orders_for(
                self._context.state, self._context.cluster, agent, report
            ):
                agent.orphans[report.attempt] = report
                self._context.send(agent, order)

    def look_for_ends(self) -> None:
        """After a view is committed, notify each attempt of participants that are not in it."""
        for row in list(self._context.state.cache.unclosed.values()):
            self._look_for_ends(row)

    def _look_for_ends(self, row: AttemptRow) -> None:
        state = self._context.state
        for is_source, incarnation in _ends(row):
            node = row.source if is_source else row.target
            if not state.in_held_view(node, incarnation):
                word = "source" if is_source else "target"
                reason = f"{word} node {node} was removed from the cluster"
                self.feed(row, EndLeft(is_source, reason))

    def decided(self, attempt: AttemptId | None) -> None:
        """Handle a decision that was written to the attempt's row."""
        row = None if attempt is None else self._context.state.cache.attempts.get(attempt)
        if row is None or row.decision is Decision.OPEN or row.closed:
            return
        self.feed(row, DecisionWritten(row.decision))
        self._look_for_ends(row)

    def refused(self, attempt: AttemptId, reason: str) -> None:
        """Handle a commit whose preconditions failed."""
        row = self._context.state.cache.attempts.get(attempt)
        if row is not None:
            self.feed(row, machine.CommitRefused(reason))

    def closed(self, attempt: AttemptId) -> None:
        was = self.attempts.pop(attempt, None)
        if was is not None and was.seen.predicted is not None:
            self._context.writer.put(Foretell(attempt, was.seen.predicted))
        self._context.out.append(PublishProgress(attempt))

    def tick(self) -> None:
        self.estimates.tick()
        for row in list(self._context.state.cache.unclosed.values()):
            if (under_way := self.attempts.get(row.id)) is not None:
                self._hand_over(row, under_way)
                self._keep(row, under_way)
            self.feed(row, TimePassed(self._context.state.now))

    def _keep(self, row: AttemptRow, under_way: Conducted) -> None:
        """Store the measurements of a committed attempt.

        The commit omits them, and post-copy can take long.
        """
        if row.decision is Decision.COMMITTED and under_way.seen.into(row) != row:
            self._context.writer.put(Keep(row.id, under_way.seen))

    def feed(self, row: AttemptRow, event: Event) -> None:
        under_way = self.attempts.get(row.id)
        if under_way is None or isinstance(under_way.state, Closed):
            return
        before = under_way.state
        under_way.state, orders = machine.step(before, event)
        if isinstance(under_way.state, Travelling) and not isinstance(before, Travelling):
            is_later = machine.reached(under_way.step, Step.CONNECT)
            self._reached(under_way, under_way.step if is_later else Step.CONNECT)
        for order in orders:
            self._carry(row, order)
        if under_way.state != before or isinstance(event, SourceProgressed):
            self._context.out.append(PublishProgress(row.id))

    # ---- Actions

    def _carry(self, row: AttemptRow, order: Order) -> None:
        context, under_way = self._context, self.attempts[row.id]
        match order:
            case TellReserve():
                self._tell_reserve(row)
            case TellMigrate():
                self._tell_migrate(row)
            case WriteCommit():
                # Urgent: the guest stays paused until this is written.
                context.writer.put(Commit(row.id), urgent=True)
            case WriteAbort(reason):
                context.writer.put(Abort(row.id, reason, seen=under_way.seen), urgent=True)
            case TellDecided(is_source, decision):
                self._tell_decided(row, is_source, decision)
            case WriteClosed():
                context.writer.put(Close(row.id, under_way.seen))

    def _tell_reserve(self, row: AttemptRow) -> None:
        state = self._context.state
        target = state.agents.living(row.target, row.target_incarnation)
        source = self._member(row.source, row.source_incarnation)
        vm = state.cache.vms.get(row.vm)
        if target is None or source is None or vm is None:
            return  # re-sent when the node reconnects, or aborted when it leaves
        cluster = self._context.cluster
        message = Reserve(
            cluster,
            state.term,
            target.incarnation,
            row.id,
            row.vm,
            row.epoch,
            vm.spec,
            source,
            state.config.token(cluster, row.id),
            Verify(row.verify),
            options.places(state.cache),
            self._certificate(source) if row.travel.encrypted else b"",
        )
        self._context.send(target, message)

    def _tell_migrate(self, row: AttemptRow) -> None:
        state = self._context.state
        source = state.agents.living(row.source, row.source_incarnation)
        target = self._member(row.target, row.target_incarnation)
        if source is None or target is None:
            return
        target = with_all_addresses(state, target)
        cluster = self._context.cluster
        message = Migrate(
            cluster,
            state.term,
            source.incarnation,
            row.id,
            row.vm,
            row.epoch,
            target,
            migration_networks(state, source.as_member(), target),
            state.config.token(cluster, row.id),
            row.verify,
            row.policy,
            row.travel,
            row.rates,
            options.places(state.cache),
            self._certificate(target) if row.travel.encrypted else b"",
        )
        self._context.send(source, message)

    def _tell_decided(self, row: AttemptRow, is_source: bool, decision: Decision) -> None:
        state = self._context.state
        node = row.source if is_source else row.target
        incarnation = row.source_incarnation if is_source else row.target_incarnation
        agent = state.agents.living(node, incarnation)
        # `row` may be stale; the cache has the latest version.
        known = state.cache.attempts.get(row.id, row)
        if agent is not None:
            self._context.send(agent, self._decided_message(known, agent.incarnation, decision))

    def _decided_message(
        self, row: AttemptRow, incarnation: Incarnation, decision: Decision
    ) -> Decided:
        return Decided(
            self._context.cluster,
            self._context.state.term,
            incarnation,
            row.id,
            row.vm,
            Epoch(row.epoch + 1),
            decision,
            row.reason,
        )

    def _certificate(self, member: Member) -> bytes:
        agent = self._context.state.agents.living(member.node, member.incarnation)
        return b"" if agent is None else agent.hello.certificate

    def _member(self, node: NodeName | None, incarnation: Incarnation | None) -> Member | None:
        held = self._context.state.held
        members = () if held is None else held.members
        return next((m for m in members if m.node == node and m.incarnation == incarnation), None)


def _ends(row: AttemptRow) -> tuple[tuple[bool, Incarnation | None], ...]:
    return (True, row.source_incarnation), (False, row.target_incarnation)
