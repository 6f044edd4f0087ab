"""Mutants: context managers that each break one safety rule.

A scenario must detect each of them.
"""

import contextlib
import math
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from agent import core as agent_core
from agent.membership import heartbeat, restart_wait
from agent.membership import views as agent_views
from agent.migration import source, target_states
from agent.migration.attempts import Attempts
from agent.migration.context import LeaderConnected
from agent.migration.io.source import OutgoingMigration
from agent.migration.source_states import AwaitingDecision, ReadyToCommit
from agent.storage.csvfs import allocation, removal
from agent.storage.events import AttachVolume
from agent.vm import registry
from agent.witness import retirement
from agent.witness import voter as witness
from coordinator.groups import isolation, migration_slots, processors, releases
from coordinator.groups.rules import affinity, start_order
from coordinator.leadership.presence import VoteCount
from coordinator.membership import forming, joining, upgrades, views
from coordinator.migration import attempts as coordinator_attempts
from coordinator.migration import fairness
from coordinator.migration.orchestrator import Orchestrator
from coordinator.quorum import assignment, handover, majority, reconfigure
from coordinator.quorum.arbitration import holders
from coordinator.quorum.force import ForceQuorumPlan
from coordinator.quorum.witness_monitor import WitnessMonitor
from coordinator.storage.disks import fencing
from coordinator.storage.vm import critical_error, dependents, moves, usage, vhds
from coordinator.storage.vm import files as vm_files
from coordinator.store import interface as store
from coordinator.store.interface import Indefinite
from coordinator.store.rows import VIEW, VmRow
from coordinator.store.rule_rows import Reservation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import TxnWriter, WriteSet
from coordinator.vms import reconciler as vm_reconciler
from coordinator.vms import saving
from lab.verify.simulation import guest as simguest
from lab.verify.simulation import migration as simmigration
from lab.verify.simulation import vms as simvms
from lab.verify.simulation.postcopy_ends import PostcopySource
from protocol.messages import Decided
from protocol.names import Decision, Hold, VoteConfig
from protocol.naming import same_name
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

    def mutate(protect: Any) -> Any:
        def mutated(worker: Any) -> int:
            mask: int = protect(worker)
            rest = mask & ~1
            return mask & ~(rest & -rest)

        return mutated

    return instead(simmigration, "take_dirty", mutate)


def send_from_the_guest_instead_of_the_copy() -> contextlib.AbstractContextManager[None]:
    """With tracking by comparison, the target can get contents that the copy never had."""
    return instead(OutgoingMigration, "pages_to_read", lambda _: lambda _self, _worker, ram: ram)


def copy_before_protecting() -> contextlib.AbstractContextManager[None]:
    """Pages written during a round count as sent."""

    def mutate(go_on: Any) -> Any:
        def mutated(
            self: Any, number: int, todo: Any, done: int, began: float, verify: Any
        ) -> None:
            if done >= len(todo) and verify is None:
                self.worker.advance()
                self.worker.dirty = 0
            go_on(self, number, todo, done, began, verify)

        return mutated

    return instead(simmigration.SourceStreams, "_send_next_chunk", mutate)


def send_a_page_over_another_stream() -> contextlib.AbstractContextManager[None]:
    """A page's newer copy can overtake the older one."""
    return instead(
        simmigration, "stream_of", lambda _: lambda page, streams, number: (page + number) % streams
    )


def forget_the_round_after_the_lost_one() -> contextlib.AbstractContextManager[None]:
    """After a reconnect, the pages of a round that had already begun count as sent."""
    return instead(simmigration.SourceStreams, "pages_of_next_round", lambda _: lambda _self: [])


def keep_deltas_over_a_reconnect() -> contextlib.AbstractContextManager[None]:
    """A delta refers to a copy that was lost with its connection."""
    return instead(simmigration.SourceStreams, "forget_deltas", lambda _: lambda _self: None)


def skip_the_epoch_check() -> contextlib.AbstractContextManager[None]:
    """An agent obeys any start order, even at a stale epoch."""

    def mutate(start: Any) -> Any:
        def mutated(self: Any, vm: Any, *rest: Any) -> Any:
            self.highest_epochs.pop(vm, None)
            return start(self, vm, *rest)

        return mutated

    return instead(registry.VmRegistry, "start", mutate)


def resume_the_source_after_the_commit() -> contextlib.AbstractContextManager[None]:
    """The source treats every decision as an abort."""

    def mutate(step: Any) -> Any:
        def mutated(state: Any, event: Any, *rest: Any) -> Any:
            if isinstance(state, AwaitingDecision) and isinstance(event, Decided):
                event = replace(event, decision=Decision.ABORTED)
            return step(state, event, *rest)

        return mutated

    return instead(source, "step", mutate)


def keep_the_throttle() -> contextlib.AbstractContextManager[None]:
    """The guest stays throttled after its attempt ends."""
    return instead(source, "clear_throttle", lambda _: lambda state, order: ())


def count_the_lease_from_the_answer() -> contextlib.AbstractContextManager[None]:
    """A lease counts from when the reply arrived, not from when the heartbeat was sent."""

    def mutate(hear_answer: Any) -> Any:
        def mutated(self: Any, network: Any, answer: Any, now: float) -> bool:
            route = self._routes.get((answer.sender, network))
            if route is not None and answer.seq in route.sent:
                route.sent[answer.seq] = now
            return bool(hear_answer(self, network, answer, now))

        return mutated

    return instead(heartbeat.Heartbeats, "on_answer", mutate)


def let_a_worker_outlive_its_lease() -> contextlib.AbstractContextManager[None]:
    """The worker checks its pause reasons but not its lease."""
    return instead(simguest, "may_run", lambda _: lambda held, _end_s, _now_s: not held)


def let_a_restarted_peer_support_at_once() -> contextlib.AbstractContextManager[None]:
    """A new incarnation does not wait for the lease grants of the previous one to expire."""

    def mutate(init: Any) -> Any:
        def mutated(self: Any, *args: Any) -> None:
            init(self, *args)
            self.waits_until_s = float("-inf")

        return mutated

    return instead(agent_views.Views, "__init__", mutate)


def take_a_lost_state_for_a_first_life() -> contextlib.AbstractContextManager[None]:
    """A node without a cluster record assumes that it has never granted a lease."""

    def mutate(propose: Any) -> Any:
        def mutated(self: Any, term: Any, view: Any, promises: Any, brand_new: bool) -> Any:
            if brand_new:
                self.waits_until_s = float("-inf")
            return propose(self, term, view, promises, brand_new)

        return mutated

    return instead(agent_views.Views, "propose", mutate)


def acknowledge_a_view_before_promises_ran_out() -> contextlib.AbstractContextManager[None]:
    """A node acknowledges a view without waiting for its grants to excluded nodes to expire."""
    return instead(heartbeat.LeaseGrants, "last_expiry", lambda _: lambda self, keep: float("-inf"))


def decide_an_abort_by_a_read() -> contextlib.AbstractContextManager[None]:
    """First half of `abort_by_a_read`: a commit with an indefinite result is assumed to have
    failed.
    """

    def mutate(answered: Any) -> Any:
        def mutated(self: Any, work: Any, result: Any, scene: Any) -> Any:
            writing = self._in_flight
            outcomes = answered(self, work, result, scene)
            if (
                isinstance(result, Indefinite)
                and writing is not None
                and writing.work is None
                and isinstance(writing.plan, coordinator_attempts.Commit)
            ):
                self._believed_open = writing.plan.attempt
            return outcomes

        return mutated

    return instead(TxnWriter, "on_result", mutate)


def tell_what_was_read() -> contextlib.AbstractContextManager[None]:
    """Second half of `abort_by_a_read`: both ends are notified of the assumed abort."""

    def mutate(tick: Any) -> Any:
        def mutated(self: Any) -> None:
            tick(self)
            attempt = getattr(self._context.writer, "_believed_open", None)
            row = None if attempt is None else self._context.state.cache.attempts.get(attempt)
            if row is not None and row.decision is Decision.OPEN:
                for is_source in (True, False):
                    self._send_decision(row, is_source, Decision.ABORTED)

        return mutated

    return instead(Orchestrator, "tick", mutate)


@contextlib.contextmanager
def abort_by_a_read() -> Iterator[None]:
    with decide_an_abort_by_a_read(), tell_what_was_read():
        yield


def skip_the_term_guard() -> contextlib.AbstractContextManager[None]:
    """The store compares rows but not the term."""

    def mutate(refusal: Any) -> Any:
        return lambda txn, term, rows: refusal(replace(txn, term=term or 1), term or 1, rows)

    return instead(store, "check_txn", mutate)


def commit_without_comparing_the_view() -> contextlib.AbstractContextManager[None]:
    """The commit does not check that the target's incarnation is still in the view."""

    def mutate(draft: Any) -> Any:
        def mutated(self: Any, scene: Any) -> Any:
            with instead(type(scene), "may_own", lambda _: lambda *_args: True):
                made = draft(self, scene)
            if isinstance(made, WriteSet):
                made = replace(made, read_set=tuple(k for k in made.read_set if k != VIEW))
            return made

        return mutated

    return instead(coordinator_attempts.Commit, "prepare", mutate)


def admit_two_migrations() -> contextlib.AbstractContextManager[None]:
    """The limit on concurrent migrations per node is ignored."""
    return instead(migration_slots, "slots_per_node", lambda _: lambda cache, node: 99)


def move_offline_in_parallel() -> contextlib.AbstractContextManager[None]:
    """A drain saves a VM although an earlier move needs the memory of its target."""
    from coordinator.groups import open_moves
    from coordinator.migration import draining, move_types

    stack = contextlib.ExitStack()
    stack.enter_context(instead(open_moves, "_other_moves", lambda _: lambda cache: ()))
    for module in (draining, move_types):
        stack.enter_context(instead(module, "is_any_under_way", lambda _: lambda state: False))
    return stack


def turn_off_after_a_failed_save() -> contextlib.AbstractContextManager[None]:
    """A VM that a drain fails to save is turned off, and not live migrated."""
    from coordinator.vms import saving

    return instead(saving, "_must_go_offline", lambda _: lambda state, vm: True)


def forget_processors() -> contextlib.AbstractContextManager[None]:
    """Processor compatibility is not checked for running guests."""
    return instead(processors, "is_compatible", lambda _: lambda given, host: True)


def decide_on_after_changed_votes() -> contextlib.AbstractContextManager[None]:
    """The next view does not wait for leases under the previous vote configuration to expire."""
    calm = property(lambda scene: 0.0, lambda scene, until: None)
    return instead(CoreState, "quiet_until", lambda _: calm)


def tell_of_a_death_after_the_end() -> contextlib.AbstractContextManager[None]:
    """A worker's crash is reported even if its VM was destroyed meanwhile."""

    def mutate(ended: Any) -> Any:
        def mutated(self: Any, vm: Any, event: Any) -> None:
            vm.is_destroy_requested = False
            ended(self, vm, event)

        return mutated

    return instead(simvms.SimVms, "_on_ended", mutate)


def leave_a_fork_to_itself() -> contextlib.AbstractContextManager[None]:
    """A VM is reported as destroyed while its worker is still being forked."""

    def mutate(end: Any) -> Any:
        def mutated(self: Any, vm: Any, event: Any) -> None:
            if vm.worker is None:
                vm.is_ending = True
                self._on_ended(vm, event)
            else:
                end(self, vm, event)

        return mutated

    return instead(simvms.SimVms, "_end", mutate)


def take_a_witness_at_once() -> contextlib.AbstractContextManager[None]:
    """A node takes the witness without waiting for the previous holder's grants to expire."""

    def mutate(take_s: Any) -> Any:
        def mutated(self: Any) -> float:
            at_s: float = take_s(self)
            return float("-inf") if at_s < float("inf") else at_s

        return mutated

    return instead(witness.WitnessVoter, "_acquire_at_s", mutate)


@contextlib.contextmanager
def forget_what_the_witness_remembers() -> Iterator[None]:
    """The holder casts the witness's vote in any view, even one older than the witness's record."""

    def counts(view: Any, record: Any) -> bool:
        return view is not None and view.votes.witness_votes > 0

    with (
        instead(witness, "may_vote_in", lambda _: counts),
        instead(witness, "is_up_to_date", lambda _: lambda view, record: True),
    ):
        yield


def count_the_witness_twice() -> contextlib.AbstractContextManager[None]:
    """The coordinator counts the witness's vote twice."""

    def mutate(votes_of: Any) -> Any:
        def mutated(config: Any, nodes: Any, witness: bool = False) -> int:
            counted: int = votes_of(config, nodes, witness)
            return counted + (config.witness_votes if witness else 0)

        return mutated

    return instead(majority, "count_votes", mutate)


def ask_the_new_votes_only() -> contextlib.AbstractContextManager[None]:
    """A view that changes the votes is committed with a quorum of the new configuration only."""
    return instead(views, "vote_configs", lambda of: lambda scene: of(scene)[:1])


def forget_longer_promises() -> contextlib.AbstractContextManager[None]:
    """After leases are shortened, a node forgets its longer outstanding grants."""

    def mutate(retimed: Any) -> Any:
        return lambda self, record, timing, now: replace(record, timing=timing, outlast_s=0.0)

    return instead(restart_wait.RestartWait, "apply_timing", mutate)


def keep_the_mark_of_a_full_stop() -> contextlib.AbstractContextManager[None]:
    """A node that has started after a full stop skips its later restart waits too."""

    def mutate(persist: Any) -> Any:
        return lambda self, record: persist(
            self, replace(record, follows_full_stop=self.record.follows_full_stop)
        )

    return instead(agent_core.AgentCore, "_persist", mutate)


def take_every_holder_for_ended() -> contextlib.AbstractContextManager[None]:
    """After a full stop, a node also takes the witness from a holder that has started since."""

    def mutate(is_free: Any) -> Any:
        return lambda self, record: bool(self.ended) or is_free(self, record)

    return instead(witness.WitnessVoter, "_is_free", mutate)


def take_some_nodes_for_all() -> contextlib.AbstractContextManager[None]:
    """The stop of some nodes counts as a full stop, although their records name others."""

    def mutated(records: Any) -> Any:
        return {node: replace(record, follows_full_stop=True) for node, record in records.items()}

    return instead(restart_wait, "after_full_stop", lambda _: mutated)


def keep_guests_without_quorum_for_good() -> contextlib.AbstractContextManager[None]:
    """The grace period never expires."""
    return instead(
        agent_core.AgentCore, "_turn_off_deadline_s", lambda _: lambda self: float("inf")
    )


def take_a_stall_for_the_silence_of_peers() -> contextlib.AbstractContextManager[None]:
    """The time in which a node did not run counts against its routes."""
    return instead(heartbeat.Heartbeats, "discount_stall", lambda _: lambda self, now: False)


def take_a_hang_for_a_stall_of_the_machine() -> contextlib.AbstractContextManager[None]:
    """A node that hung keeps its guests, although the nodes that it needs lost quorum."""
    return instead(
        agent_core.AgentCore, "_has_lost_quorum_in_stall", lambda _: lambda self, now: False
    )


def take_half_for_a_quorum() -> contextlib.AbstractContextManager[None]:
    """Exactly half of the votes count as a quorum."""

    def half(votes: VoteConfig) -> int:
        return max(1, (sum(weight for _, weight in votes.votes) + votes.witness_votes) // 2)

    return instead(VoteConfig, "needed", lambda _: property(half))


def consent_before_the_target_has_it() -> contextlib.AbstractContextManager[None]:
    """The source requests the commit once it has sent everything, without waiting for the
    target.
    """

    def mutate(last_pages_sent: Any) -> Any:
        def mutated(state: Any, sent: Any, order: Any, here: Any) -> Any:
            after, actions = last_pages_sent(state, sent, order, here)
            if isinstance(after, AwaitingDecision):
                return after, actions
            deciding, consented = source.request_commit(after.switchover, order, here)
            return deciding, (*actions, *consented)

        return mutated

    return instead(source, "on_last_pages_sent", mutate)


def guess_what_was_decided() -> contextlib.AbstractContextManager[None]:
    """After a leader change the source resumes its guest, although it has requested the commit."""

    def mutate(step: Any) -> Any:
        def mutated(state: Any, event: Any, order: Any, here: Any, now: float) -> Any:
            if isinstance(state, AwaitingDecision) and isinstance(event, LeaderConnected):
                undecided = ReadyToCommit(state.switchover)
                return source._abort(undecided, "No decision arrived.", order, here, now)
            return step(state, event, order, here, now)

        return mutated

    return instead(source, "step", mutate)


def answer_before_it_is_safe() -> contextlib.AbstractContextManager[None]:
    """A disk acknowledges a forced write while it is only in the cache."""

    def mutate(write: Any) -> Any:
        return lambda lba, blocks, buffers, _fua, key: write(lba, blocks, buffers, False, key)

    return instead(logical_unit, "WriteMedium", mutate)


def give_a_disk_away_without_a_fence() -> contextlib.AbstractContextManager[None]:
    """The keys of departed incarnations stay registered on the disks."""
    return instead(fencing, "pending_fences", lambda _: lambda scene, row: [])


def commit_with_an_abandoned_copy() -> contextlib.AbstractContextManager[None]:
    """A migration with storage does not notice that its mirror has been given up."""

    def mutate(move_with: Any) -> Any:
        def mutated(vm: Any, attempt: Any) -> Any:
            move = move_with(vm, attempt)
            return move and replace(move, decision=Decision.OPEN)

        return mutated

    return instead(moves, "move_with", mutate)


def lose_files_with_the_key() -> contextlib.AbstractContextManager[None]:
    """A resilient volume's files fail for good when the node's key is preempted."""

    def mutate(placement: Any) -> Any:
        return lambda order, *args: replace(placement(order, *args), is_resilient=False)

    return instead(AttachVolume, "placement", mutate)


def check_a_guest_that_awaits_storage() -> contextlib.AbstractContextManager[None]:
    """IsAlive turns off a guest that is stalled by its volume, and not paused yet."""
    return instead(critical_error, "awaits_storage", lambda _: lambda state, vm: False)


def resume_kept_guests_with_the_next_lease() -> contextlib.AbstractContextManager[None]:
    """A kept guest has no hold, so it runs before the coordinator has given its VM back."""

    def mutate(to_keep: Any) -> Any:
        return lambda self: [replace(guest, holds=Hold.NONE) for guest in to_keep(self)]

    return instead(registry.VmRegistry, "guests_to_keep", mutate)


@contextlib.contextmanager
def resume_a_stale_kept_guest() -> Iterator[None]:
    """A kept guest outlives the failover of its VM, and the next start on its node resumes it."""

    def mutate(resume: Any) -> Any:
        return lambda self, vm, epoch, _: resume(self, vm, epoch, 1)

    with (
        instead(isolation, "may_be_kept", lambda _: lambda *_: True),
        instead(registry.VmRegistry, "resume_kept", mutate),
    ):
        yield


def keep_a_guest_that_lacks_pages() -> contextlib.AbstractContextManager[None]:
    """The target of a post-copy keeps its guest, although the missing pages will never arrive."""
    return instead(Attempts, "is_receiving", lambda _: lambda *_: False)


def trust_an_open_post_copy_connection() -> contextlib.AbstractContextManager[None]:
    """The target of a post-copy waits for its pages for as long as it is connected."""

    def mutate(page_timeout_s: Any) -> Any:
        return lambda fetch, limits: page_timeout_s(fetch, limits) if fetch.is_broken else math.inf

    return instead(target_states, "page_timeout_s", mutate)


def serve_a_silent_target() -> contextlib.AbstractContextManager[None]:
    """The source of a post-copy keeps a connection on which nothing is asked or confirmed."""
    return instead(PostcopySource, "check_silence", lambda _: lambda _: None)


def commit_before_checking_space() -> contextlib.AbstractContextManager[None]:
    """A disk is added to its VM first, and refused for lack of space afterwards."""

    def mutate(prepare: Any) -> Any:
        def mutated(plan: Any, state: CoreState) -> Any:
            checked = prepare(plan, state)
            with instead(vhds, "check_space", lambda _: lambda *_: None):
                unchecked = prepare(plan, state)
            if isinstance(unchecked, WriteSet) and not isinstance(checked, WriteSet):
                return replace(unchecked, answer=checked)
            return checked

        return mutated

    return instead(vhds.AddVmDiskPlan, "prepare", mutate)


def start_a_guest_that_has_its_old_name() -> contextlib.AbstractContextManager[None]:
    """A renamed VM is started, although its node has not renamed the running guest yet."""
    return instead(vm_reconciler, "awaits_name", lambda _: lambda *_: False)


def overlook_arriving_groups() -> contextlib.AbstractContextManager[None]:
    """Anti-affinity sees a migrating VM only on its source."""

    def mutate(places: Any) -> Any:
        return lambda cache, vms: (
            (vm, node) for vm, node in places(cache, vms) if node == cache.vms[vm].owner
        )

    return instead(affinity, "_places", mutate)


def free_a_victims_memory_at_once() -> contextlib.AbstractContextManager[None]:
    """A pre-empted VM's memory is given away before it has stopped."""

    def mutate(held: Any) -> Any:
        return property(lambda vm: 0 if vm.reservation is Reservation.PREEMPTED else held.fget(vm))

    return instead(VmRow, "held_bytes", mutate)


def turn_off_a_victim_that_cannot_be_saved() -> contextlib.AbstractContextManager[None]:
    """A pre-empted VM goes offline although its memory could not be written."""

    def mutate(must_go: Any) -> Any:
        return lambda state, vm: vm.reservation is Reservation.PREEMPTED or must_go(state, vm)

    return instead(saving, "_must_go_offline", mutate)


def count_providers_on_dead_nodes() -> contextlib.AbstractContextManager[None]:
    """A provider counts as started for as long as its row is live."""

    def mutate(since: Any) -> Any:
        return lambda state, group_set, vm: (
            vm.started_at if vm.live else since(state, group_set, vm)
        )

    return instead(start_order, "_counts_since", mutate)


def balance_onto_full_nodes() -> contextlib.AbstractContextManager[None]:
    """Node fairness moves a VM to a node that it overloads."""

    def mutate(target: Any) -> Any:
        return lambda state, vm, _: target(state, vm, set(state.cache.nodes))

    return instead(fairness, "_target", mutate)


def mix_any_releases() -> contextlib.AbstractContextManager[None]:
    """A node of any release is admitted to a cluster."""
    return instead(upgrades, "check_mix", lambda _: lambda *_: None)


def update_the_level_early() -> contextlib.AbstractContextManager[None]:
    """The functional level rises although a node is old or down."""
    return instead(upgrades, "_level_obstacle", lambda _: lambda *_: "")


def forget_vm_versions() -> contextlib.AbstractContextManager[None]:
    """Every host runs VMs of every version."""
    return instead(releases, "runs", lambda _: lambda *_: True)


def admit_a_node_without_a_probe() -> contextlib.AbstractContextManager[None]:
    """A node that reaches the coordinator joins, whether or not it reaches the members."""
    return instead(joining, "admissible", lambda _: lambda _state, waiting, _members: waiting)


@contextlib.contextmanager
def accept_any_disk_path() -> Iterator[None]:
    """The coordinator reserves no path, and does not name the disks that a clean-up must keep."""
    with (
        instead(vhds, "_check_file_name", lambda _: lambda *_: None),
        instead(vm_files, "check_not_reserved", lambda _: lambda *_: None),
        instead(usage, "files_to_keep", lambda _: lambda *_: ()),
    ):
        yield


def discard_reallocated_blocks() -> contextlib.AbstractContextManager[None]:
    """Freed blocks stay in the queue of discards when another file gets them."""
    return instead(allocation.FreeSpace, "exclude", lambda _: lambda *_: None)


@contextlib.contextmanager
def remove_recorded_parents() -> Iterator[None]:
    """A clean-up does not look at the records of children."""
    with instead(removal, "_records_by_parent", lambda _: lambda *_: {}):
        yield


@contextlib.contextmanager
def ignore_dependents() -> Iterator[None]:
    """The coordinator lets a file be written, whatever depends on it."""
    with (
        instead(dependents, "check_changeable", lambda _: lambda *_, **__: None),
        instead(dependents, "write_blocker", lambda _: lambda *_: ""),
    ):
        yield


def take_any_move_for_a_change_of_case() -> contextlib.AbstractContextManager[None]:
    """The coordinator finds the source at a move's destination, and so changes only the row."""

    def make(find_vhd: Any) -> Any:
        def find(state: Any, row: Any, path: str, other_than: str = "") -> Any:
            listed = usage.vhds_on(state, row)
            namesakes = (vhd for vhd in listed if same_name(vhd.path, path))
            return find_vhd(state, row, path, other_than) or next(namesakes, None)

        return find

    return instead(usage, "find_vhd", make)


@contextlib.contextmanager
def hand_no_witness_over():
    """A node that is stopped takes the witness along, as if it had died."""
    with (
        instead(handover, "successors", lambda _: lambda _state: []),
        instead(handover, "leaving_incarnations", lambda _: lambda _state: ()),
    ):
        yield


def leave_the_witness_on_a_drained_node():
    """Only the group moves."""
    return instead(handover, "planned_successors", lambda _: lambda _state: [])


def hand_the_witness_to_a_removed_node():
    """A node follows an order to take the witness although it has missed a view since."""

    def is_handed_over(self, record):
        return record.holder in self._leaving

    return instead(witness.WitnessVoter, "_is_handed_over", lambda _: is_handed_over)


def acknowledge_at_once_after_a_handover():
    """The new holder forgets that the previous one may still count the witness's vote."""

    def mutate(on_written):
        def mutated(self, event, now):
            self._predecessor_until_s = float("-inf")
            on_written(self, event, now)

        return mutated

    return instead(witness.WitnessVoter, "on_written", mutate)


def retire_a_held_witness():
    """A witness votes for its replacement while a node still uses its vote."""
    return instead(retirement, "may_retire", lambda _: lambda *_: True)


def retire_no_witness():
    """A witness never votes for its replacement."""
    return instead(retirement, "may_retire", lambda _: lambda *_: False)


def resign_when_the_witness_is_released():
    """A leader counts the witness only while it is held."""
    return instead(WitnessMonitor, "carriers", lambda _: lambda _self, *args: holders(*args))


def count_votes_over_control_links():
    """A view commits although its voters reach only the coordinator."""
    return instead(views, "reach_each_other", lambda _: lambda *_: True)


def leave_the_witness_out_of_the_verdict():
    """The status takes its verdict from another count than the one that it shows."""
    verdict = property(lambda count: majority.has_quorum(count.config, count.nodes))
    return instead(VoteCount, "has_quorum", lambda _: verdict)


def add_a_node_whatever_its_probe_found():
    """A node is added although it misses a member."""
    return instead(forming, "_check_reached", lambda _: lambda *_: None)


def give_a_new_node_its_vote_at_once():
    """The members' leases depend on a node that has not yet exchanged a heartbeat with them."""

    def votes_on_joining(state, row, node):
        return assignment.next_config(state, weights={node: 1}, up={*row.incarnations, node})

    return instead(forming, "_votes_on_joining", lambda _: votes_on_joining)


def adjust_the_votes_of_a_stopped_cluster():
    """Dynamic quorum follows the nodes that are turned off after Stop-Cluster."""

    def due_votes(state):
        config = assignment.next_config(state)
        return None if assignment.are_same_votes(config, state.cache.view.view.votes) else config

    return instead(reconfigure, "due_votes", lambda _: due_votes)


def adjust_only_dynamic_votes():
    """The votes stay as they are when DynamicQuorum is turned off."""

    def mutate(due_votes):
        return lambda state: due_votes(state) if assignment.is_dynamic(state) else None

    return instead(reconfigure, "due_votes", mutate)


def force_quorum_without_starting_the_service():
    """A node that was stopped stays so when quorum is forced on it."""

    def mutate(prepare):
        def mutated(self, state):
            writes = prepare(self, state)
            return replace(writes, puts=tuple(put for put in writes.puts if "node/" not in put[0]))

        return mutated

    return instead(ForceQuorumPlan, "prepare", mutate)


def end_a_guest_that_awaits_its_abort():
    """A source that has given up takes the refusal of its stale epoch for the loss of the disk."""
    return instead(Attempts, "has_attempt", lambda _: Attempts.is_migrating)
