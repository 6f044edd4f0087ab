"""Mutants: context managers that each break one safety rule.

A scenario must detect each of them.
"""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from agent import core as agent_core
from agent.membership import heartbeat, restart_wait
from agent.membership import views as agent_views
from agent.migration import source
from agent.migration.context import LeaderHeard
from agent.migration.source_states import Deciding
from agent.vm import registry
from agent.witness import voter as witness
from coordinator.groups import processors
from coordinator.membership import views
from coordinator.migration import attempts as coordinator_attempts
from coordinator.migration.orchestrator import Conductor
from coordinator.quorum import majority
from coordinator.storage.disks import fencing
from coordinator.store import interface as store
from coordinator.store.interface import Indefinite
from coordinator.store.rows import VIEW
from coordinator.txn.state import CoreState
from coordinator.txn.writer import TxnWriter, WriteSet
from lab.simulation import guest as simguest
from lab.simulation import migration as simmigration
from lab.simulation import vms as simvms
from protocol.messages import Decided
from protocol.names import Decision, VoteConfig
from san import logical_unit


@contextlib.contextmanager
def instead(owner: Any, name: str, make: Callable[[Any], Any]) -> Iterator[None]:
    """Replace `owner.name` by `make(original)` for the duration of the context."""
    original = getattr(owner, name)
    setattr(owner, name, make(original))
    try:
        yield
    finally:
        setattr(owner, name, original)


def drop_a_dirty_page() -> contextlib.AbstractContextManager[None]:
    """Each dirty scan misses one page, but never the registers, which would be noticed at once."""

    def broken(protect: Any) -> Any:
        def forgetful(worker: Any) -> int:
            mask: int = protect(worker)
            rest = mask & ~1
            return mask & ~(rest & -rest)

        return forgetful

    return instead(simmigration, "protect", broken)


def copy_before_protecting() -> contextlib.AbstractContextManager[None]:
    """Pages written during a round count as sent."""

    def broken(go_on: Any) -> Any:
        def late(self: Any, number: int, todo: Any, done: int, began: float, verify: Any) -> None:
            if done >= len(todo) and verify is None:
                self.worker.advance()
                self.worker.dirty = 0
            go_on(self, number, todo, done, began, verify)

        return late

    return instead(simmigration.SourceStreams, "_go_on", broken)


def skip_the_epoch_check() -> contextlib.AbstractContextManager[None]:
    """An agent obeys any start order, even at a stale epoch."""

    def broken(start: Any) -> Any:
        def credulous(self: Any, vm: Any, *rest: Any) -> Any:
            self.seen.pop(vm, None)
            return start(self, vm, *rest)

        return credulous

    return instead(registry.Vms, "start", broken)


def resume_the_source_after_the_commit() -> contextlib.AbstractContextManager[None]:
    """The source treats every decision as an abort."""

    def broken(step: Any) -> Any:
        def deaf(state: Any, event: Any, *rest: Any) -> Any:
            if isinstance(state, Deciding) and isinstance(event, Decided):
                event = replace(event, decision=Decision.ABORTED)
            return step(state, event, *rest)

        return deaf

    return instead(source, "step", broken)


def keep_the_throttle() -> contextlib.AbstractContextManager[None]:
    """The guest stays throttled after its attempt ends."""
    return instead(source, "unthrottled", lambda _: lambda state, order: ())


def count_the_lease_from_the_answer() -> contextlib.AbstractContextManager[None]:
    """A lease counts from when the reply arrived, not from when the heartbeat was sent."""

    def broken(hear_answer: Any) -> Any:
        def generous(self: Any, network: Any, answer: Any, now: float) -> bool:
            route = self._routes.get((answer.sender, network))
            if route is not None and answer.seq in route.sent:
                route.sent[answer.seq] = now
            return bool(hear_answer(self, network, answer, now))

        return generous

    return instead(heartbeat.Heartbeats, "hear_answer", broken)


def let_a_worker_outlive_its_lease() -> contextlib.AbstractContextManager[None]:
    """The worker checks its pause reasons but not its lease."""
    return instead(simguest, "may_run", lambda _: lambda held, _end_s, _now_s: not held)


def let_a_restarted_peer_support_at_once() -> contextlib.AbstractContextManager[None]:
    """A new incarnation does not wait for the lease grants of the previous one to expire."""

    def broken(init: Any) -> Any:
        def forgetful(self: Any, *args: Any) -> None:
            init(self, *args)
            self.waits_until_s = float("-inf")

        return forgetful

    return instead(agent_views.Views, "__init__", broken)


def take_a_lost_state_for_a_first_life() -> contextlib.AbstractContextManager[None]:
    """A node without a cluster record assumes that it has never granted a lease."""

    def broken(propose: Any) -> Any:
        def trusting(self: Any, term: Any, view: Any, promises: Any, brand_new: bool) -> Any:
            if brand_new:
                self.waits_until_s = float("-inf")
            return propose(self, term, view, promises, brand_new)

        return trusting

    return instead(agent_views.Views, "propose", broken)


def acknowledge_a_view_before_promises_ran_out() -> contextlib.AbstractContextManager[None]:
    """A node acknowledges a view without waiting for its grants to excluded nodes to expire."""
    return instead(heartbeat.Promises, "ran_out_at", lambda _: lambda self, keep: float("-inf"))


def decide_an_abort_by_a_read() -> contextlib.AbstractContextManager[None]:
    """First half of `abort_by_a_read`: a commit with an indefinite result is assumed to have
    failed.
    """

    def broken(answered: Any) -> Any:
        def hasty(self: Any, work: Any, result: Any, scene: Any) -> Any:
            writing = self._writing
            outcomes = answered(self, work, result, scene)
            if (
                isinstance(result, Indefinite)
                and writing is not None
                and writing.work is None
                and isinstance(writing.plan, coordinator_attempts.Commit)
            ):
                self._believed_open = writing.plan.attempt
            return outcomes

        return hasty

    return instead(TxnWriter, "answered", broken)


def tell_what_was_read() -> contextlib.AbstractContextManager[None]:
    """Second half of `abort_by_a_read`: both ends are notified of the assumed abort."""

    def broken(tick: Any) -> Any:
        def hasty(self: Any) -> None:
            tick(self)
            attempt = getattr(self._context.writer, "_believed_open", None)
            row = None if attempt is None else self._context.state.cache.attempts.get(attempt)
            if row is not None and row.decision is Decision.OPEN:
                for is_source in (True, False):
                    self._tell_decided(row, is_source, Decision.ABORTED)

        return hasty

    return instead(Conductor, "tick", broken)


@contextlib.contextmanager
def abort_by_a_read() -> Iterator[None]:
    with decide_an_abort_by_a_read(), tell_what_was_read():
        yield


def skip_the_term_guard() -> contextlib.AbstractContextManager[None]:
    """The store compares rows but not the term."""

    def broken(refusal: Any) -> Any:
        return lambda txn, term, rows: refusal(replace(txn, term=term or 1), term or 1, rows)

    return instead(store, "refusal", broken)


def commit_without_comparing_the_view() -> contextlib.AbstractContextManager[None]:
    """The commit does not check that the target's incarnation is still in the view."""

    def broken(draft: Any) -> Any:
        def blind(self: Any, scene: Any) -> Any:
            with instead(type(scene), "may_own", lambda _: lambda *_args: True):
                made = draft(self, scene)
            if isinstance(made, WriteSet):
                made = replace(made, read_set=tuple(k for k in made.read_set if k != VIEW))
            return made

        return blind

    return instead(coordinator_attempts.Commit, "prepare", broken)


def admit_two_migrations() -> contextlib.AbstractContextManager[None]:
    """The limit on concurrent migrations per node is ignored."""
    from coordinator.migration import options

    return instead(options, "places", lambda _: lambda book: 99)


def forget_processors() -> contextlib.AbstractContextManager[None]:
    """Processor compatibility is not checked for running guests."""
    return instead(processors, "can_go_on", lambda _: lambda given, host: True)


def decide_on_after_changed_votes() -> contextlib.AbstractContextManager[None]:
    """The next view does not wait for leases under the previous vote configuration to expire."""
    calm = property(lambda scene: 0.0, lambda scene, until: None)
    return instead(CoreState, "calm_until", lambda _: calm)


def tell_of_a_death_after_the_end() -> contextlib.AbstractContextManager[None]:
    """A worker's crash is reported even if its VM was destroyed meanwhile."""

    def broken(ended: Any) -> Any:
        def talkative(self: Any, vm: Any, word: Any) -> None:
            vm.is_unwanted = False
            ended(self, vm, word)

        return talkative

    return instead(simvms.SimVms, "_ended", broken)


def leave_a_fork_to_itself() -> contextlib.AbstractContextManager[None]:
    """A VM is reported as destroyed while its worker is still being forked."""

    def broken(end: Any) -> Any:
        def hasty(self: Any, vm: Any, word: Any) -> None:
            if vm.worker is None:
                vm.is_ending = True
                self._ended(vm, word)
            else:
                end(self, vm, word)

        return hasty

    return instead(simvms.SimVms, "_end", broken)


def take_a_witness_at_once() -> contextlib.AbstractContextManager[None]:
    """A node takes the witness without waiting for the previous holder's grants to expire."""

    def broken(take_s: Any) -> Any:
        def hasty(self: Any) -> float:
            at_s: float = take_s(self)
            return float("-inf") if at_s < float("inf") else at_s

        return hasty

    return instead(witness.Carrier, "_take_s", broken)


@contextlib.contextmanager
def forget_what_the_witness_remembers() -> Iterator[None]:
    """The holder casts the witness's vote in any view, even one older than the witness's record."""

    def counts(view: Any, record: Any) -> bool:
        return view is not None and view.votes.witness_votes > 0

    with (
        instead(witness, "is_carried_in", lambda _: counts),
        instead(witness, "is_as_new", lambda _: lambda view, record: True),
    ):
        yield


def count_the_witness_twice() -> contextlib.AbstractContextManager[None]:
    """The coordinator counts the witness's vote twice."""

    def broken(votes_of: Any) -> Any:
        def generous(config: Any, nodes: Any, witness: bool = False) -> int:
            counted: int = votes_of(config, nodes, witness)
            return counted + (config.witness_votes if witness else 0)

        return generous

    return instead(majority, "votes_of", broken)


def ask_the_new_votes_only() -> contextlib.AbstractContextManager[None]:
    """A view that changes the votes is committed with a quorum of the new configuration only."""
    return instead(views, "vote_configs", lambda of: lambda scene: of(scene)[:1])


def forget_longer_promises() -> contextlib.AbstractContextManager[None]:
    """After leases are shortened, a node forgets its longer outstanding grants."""

    def broken(retimed: Any) -> Any:
        return lambda self, record, timing, now: replace(record, timing=timing, outlast_s=0.0)

    return instead(restart_wait.Pledges, "retimed", broken)


def keep_guests_without_quorum_for_good() -> contextlib.AbstractContextManager[None]:
    """The grace period never expires."""
    return instead(agent_core.AgentCore, "_off_s", lambda _: lambda self: float("inf"))


def take_half_for_a_quorum() -> contextlib.AbstractContextManager[None]:
    """Exactly half of the votes count as a quorum."""

    def half(votes: VoteConfig) -> int:
        return max(1, (sum(weight for _, weight in votes.votes) + votes.witness_votes) // 2)

    return instead(VoteConfig, "needed", lambda _: property(half))


def consent_before_the_target_has_it() -> contextlib.AbstractContextManager[None]:
    """The source requests the commit once it has sent everything, without waiting for the
    target.
    """

    def broken(last_pages_sent: Any) -> Any:
        def hasty(state: Any, sent: Any, order: Any, here: Any) -> Any:
            after, actions = last_pages_sent(state, sent, order, here)
            if isinstance(after, Deciding):
                return after, actions
            deciding, consented = source.consent(after.switchover, order, here)
            return deciding, (*actions, *consented)

        return hasty

    return instead(source, "last_pages_sent", broken)


def guess_what_was_decided() -> contextlib.AbstractContextManager[None]:
    """After a leader change the source resumes its guest, although it has requested the commit."""

    def broken(step: Any) -> Any:
        def impatient(state: Any, event: Any, order: Any, here: Any, now: float) -> Any:
            if isinstance(state, Deciding) and isinstance(event, LeaderHeard):
                return source._give_up(state, "No decision arrived.", order, here)  # type: ignore[arg-type]
            return step(state, event, order, here, now)

        return impatient

    return instead(source, "step", broken)


def answer_before_it_is_safe() -> contextlib.AbstractContextManager[None]:
    """A disk acknowledges a forced write while it is only in the cache."""

    def broken(write: Any) -> Any:
        return lambda lba, blocks, buffers, _fua, key: write(lba, blocks, buffers, False, key)

    return instead(logical_unit, "WriteMedium", broken)


def give_a_disk_away_without_a_fence() -> contextlib.AbstractContextManager[None]:
    """The keys of departed incarnations stay registered on the disks."""
    return instead(fencing, "departed", lambda _: lambda scene, row: [])
