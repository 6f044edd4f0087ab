"""Starts queued migrations as slots become free."""

from collections import Counter
from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.migration import admission, queue, with_storage
from coordinator.migration.attempts import Close, open_writes, refused_row
from coordinator.requests import Declined
from coordinator.storage.vm.moves import AbortMove, RecordMirrored
from coordinator.store.queue_rows import queued_key
from coordinator.store.rows import attempt_key
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, Plan, WriteSet
from protocol.names import AttemptId, NodeName, Outcome


@dataclass(frozen=True, slots=True)
class StartQueued(InternalPlan):
    """Repeat admission for a queued attempt: open it, leave it queued, or record its refusal."""

    attempt: AttemptId

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.queued.get(self.attempt)
        if row is None:
            return None
        checked = admission.check_policy(row.policy) or with_storage.admit(core_state, row)
        new = queue.as_attempt(core_state, row, "")
        if isinstance(checked, Declined):
            if checked.code.clears_by_itself:
                return None
            ended = refused_row(core_state, new, checked)
            log_entry = entries.migration_refused(row.vm, row.id, checked.message, checked.code)
            if (move := with_storage.move_of(core_state, row)) is not None and not move.is_open:
                ended = replace(ended, outcome=move.outcome, refusal="")
                is_failed = move.outcome is Outcome.FAILED
                make_entry = entries.migration_failed if is_failed else entries.migration_cancelled
                log_entry = make_entry(row.vm, row.id, ended.source, ended.epoch, ended.reason)
            return WriteSet(
                puts=((attempt_key(row.id), ended.data()),),
                deletes=(queued_key(row.id),),
                log_entries=(log_entry,),
            )
        return replace(open_writes(core_state, new, *checked), deletes=(queued_key(row.id),))


class QueueScheduler(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def subscribe(self, to: Subscriptions) -> None:
        for kind in (Close, RecordMirrored, AbortMove):
            to.commit(kind, self._on_wait_ended)

    def _on_wait_ended(self, plan: Plan) -> None:
        self.tick()

    def tick(self) -> None:
        state = self._context.state
        if not state.cache.queued:
            return
        reserved: Counter[NodeName] = Counter()
        for row, checked in queue.evaluate(state, queue.in_order(state.cache), reserved):
            if not isinstance(checked, Declined) or not checked.code.clears_by_itself:
                self._context.writer.put(StartQueued(row.id))
