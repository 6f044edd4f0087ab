"""Mutants of real processes. `tests/mutants.py` has those of the simulation.

Each is a function that changes one module. `plant` has every process of the labs that start
afterwards apply it when it imports that module.
"""

import os
import sys
from dataclasses import replace
from importlib.machinery import PathFinder


def mutant_of(module_name):
    def declare(function):
        function.module_name = module_name
        return function

    return declare


@mutant_of("agent.migration.source")
def resume_the_source_after_the_commit(source):
    """The source reports the commit as applied, but releases its guest instead of destroying it."""
    step = source.step

    def mutated(state, event, order, context, now):
        after, actions = step(state, event, order, context, now)
        if not isinstance(after, source.CleaningUp):
            return after, actions
        resume = source._finish_abort(order, context, order.epoch, False, after.ended)
        return source.Done(after.ended), resume

    source.step = mutated


@mutant_of("agent.vm.holds")
def let_a_worker_outlive_its_lease(holds):
    """The worker checks its pause reasons but not its lease."""
    holds.may_run = lambda held, _end_s, _now_s: not held


@mutant_of("agent.storage.vdisk.io.server")
def acknowledge_a_write_before_it_is_stored(server):
    """The latest 32 writes are only in the agent's memory."""
    attempt = server.DiskServer._attempt

    async def mutated(self, request):
        if request.operation not in (server.DiskOp.WRITE, server.DiskOp.WRITE_THROUGH):
            return await attempt(self, request)
        cached = vars(self).setdefault("cached", [])
        cached.append(replace(request, data=memoryview(bytes(request.data))))
        return len(cached) <= 32 or await attempt(self, cached.pop(0))

    server.DiskServer._attempt = mutated


@mutant_of("agent.migration.io.dirty_pages")
def send_only_the_registers_in_the_last_round(dirty_pages):
    """The guest continues at the right step, but without its last writes to memory."""
    scan = dirty_pages.DirtyPages._scan_for_round

    def mutated(self, number, is_last):
        return dirty_pages.all_pages(1) if is_last else scan(self, number, is_last)

    dirty_pages.DirtyPages._scan_for_round = mutated


@mutant_of("coordinator.groups.ownership")
def fail_over_at_the_same_epoch(ownership):
    assign_owner = ownership.assign_owner

    def mutated(state, vm, node):
        return replace(assign_owner(state, vm, node), epoch=vm.epoch or 1)

    ownership.assign_owner = mutated


@mutant_of("coordinator.storage.disks.fencing")
def fail_over_without_fencing(fencing):
    fencing.pending_fences = lambda _state, _row: []


@mutant_of("agent.storage.vdisk.io.mirror")
def forget_writes_to_the_chunk_that_is_copied(mirror):
    class Forgetful(list):
        def append(self, _byte_range):
            pass

    class Chunks(dict):
        def __setitem__(self, chunk, _ranges):
            super().__setitem__(chunk, Forgetful())

    def set_attribute(self, name, value):
        object.__setattr__(self, name, Chunks() if name == "_rewritten" else value)

    mirror.MirroredDisk.__setattr__ = set_attribute


@mutant_of("agent.migration.target")
def keep_the_copy_of_an_aborted_migration(target):
    """The target reports that it has cleaned up, but does not destroy its copy."""
    abort = target._abort
    roll_back = target._roll_back
    target._abort = lambda *args, **how: abort(*args, **how | {"cleared": True})
    target._roll_back = lambda *args, **how: roll_back(*args, **how | {"cleared": True})


@mutant_of("protocol.names")
def take_one_vote_for_a_quorum(names):
    names.VoteConfig.needed = property(lambda _votes: 1)


@mutant_of("coordinator.leadership.leading")
def lead_again_in_the_same_term(leading):
    """The store does not raise the term, and the leader ignores those that the nodes report."""
    from coordinator.store import interface as store

    store.next_term = lambda current, _at_least: max(current, 1)
    try_to_lead = leading.Leadership.try_to_lead

    def mutated(self, context):
        for agent in context.state.agents:
            agent.hello = replace(agent.hello, highest_term=0)
        return try_to_lead(self, context)

    leading.Leadership.try_to_lead = mutated


@mutant_of("agent.migration.source")
def keep_the_throttle_after_an_abort(source):
    source.clear_throttle = lambda _state, _order: ()


@mutant_of("coordinator.storage.disks.queries")
def move_a_volume_at_the_same_epoch(queries):
    queries.highest_epoch = lambda _state, _row: 0


@mutant_of("coordinator.groups.migration_slots")
def ignore_the_limit_on_migrations(slots):
    slots.attempts_involving = lambda _state, _node: []


@mutant_of("coordinator.migration.orchestrator")
def migrate_over_an_excluded_network(orchestrator):
    orchestrator.migration_networks = lambda *_: ("management",)


@mutant_of("agent.vm.io.worker")
def reset_the_registers_on_the_target(worker):
    run = worker.Worker._run_until_paused

    def mutated(self, command):
        if not self._config.boot:
            self._parts[-1].guest.boot(self._config.spec.seed)
        run(self, command)

    worker.Worker._run_until_paused = mutated


@mutant_of("coordinator.membership.views")
def remove_a_node_without_waiting_for_its_lease(views):
    """Three seconds of silence remove a node, and the view needs no acknowledgement."""
    can_commit = views.can_commit

    def failure_cause(state, member):
        heard_at = state.last_heard(member.node, member.incarnation)
        return views.DropCause.UNREACHABLE if heard_at and state.steady > heard_at + 3 else None

    def commits_early(state):
        row = state.cache.view
        return can_commit(state) or bool(row and row.dropped and not row.is_committed)

    views.failure_cause = failure_cause
    views.can_commit = commits_early


@mutant_of("agent.io.state_dir")
def store_only_the_first_view(state_dir):
    to_dict = state_dir._record_to_dict
    state_dir._record_to_dict = lambda record: to_dict(replace(record, view=min(record.view, 1)))


@mutant_of("agent.membership.lease")
def hold_a_lease_for_a_second_too_long(lease):
    lease_end = lease.lease_end
    lease.lease_end = lambda *args: lease_end(*args) and lease_end(*args) + 1.0


@mutant_of("coordinator.storage.vm.memory")
def ignore_the_offline_action(memory):
    memory.saves_on_stop = lambda vm, _group: bool(vm.saves)


@mutant_of("coordinator.groups.isolation")
def take_the_kept_guest_for_an_older_one(isolation):
    isolation.has_current_guest = lambda _agent, _vm: False


@mutant_of("agent.migration.source")
def end_the_guest_of_an_aborted_migration(source):
    finish_abort = source._finish_abort

    def mutated(order, *args, **how):
        return (*finish_abort(order, *args, **how), source.DestroyVm(order.vm))

    source._finish_abort = mutated


@mutant_of("agent.migration.postcopy.io.target")
def keep_the_pages_that_a_post_copy_discards(target):
    discard = target.PostcopyTarget._discard
    target.PostcopyTarget._discard = lambda self, _listed: discard(self, target.no_runs())


@mutant_of("agent.memory.io.uffd_missing")
def install_zeros_in_a_post_copy(uffd_missing):
    """The digests of both nodes still agree."""
    install = uffd_missing.FaultHandler.install_runs
    uffd_missing.FaultHandler.install_runs = lambda self, runs, pages: install(
        self, runs, pages * 0
    )


@mutant_of("agent.vm.io.saved_memory")
def lose_a_page_after_the_check_of_a_saved_state(saved_memory):
    read_memory = saved_memory.read_memory

    async def mutated(folder, paused, path=""):
        await read_memory(folder, paused, path)
        paused.memory.array[140] = 0

    saved_memory.read_memory = mutated


@mutant_of("coordinator.membership.pauses")
def start_the_stopped_vms_of_a_drained_node(pauses):
    def with_start(row, **changes):
        return replace(row, **changes, **({"on": True} if list(changes) == ["owner"] else {}))

    pauses.replace = with_start


@mutant_of("coordinator.vms.stops")
def take_a_crash_for_a_power_off(stops):
    prepare = stops.RecordStopped.prepare
    stops.RecordStopped.prepare = lambda self, state: prepare(
        replace(self, powered_off=bool(self.reason)), state
    )


def _change_at_commit(module, **changes):
    """Have the commit of a migration make these changes to the VM's row too."""

    def with_changes(row, **own):
        return replace(row, **own, **(changes if "owner_incarnation" in own else {}))

    module.replace = with_changes


@mutant_of("coordinator.migration.attempts")
def resume_a_paused_guest_after_its_migration(attempts):
    _change_at_commit(attempts, paused=False)


@mutant_of("coordinator.migration.attempts")
def leave_a_guest_paused_after_its_migration(attempts):
    _change_at_commit(attempts, paused=True)


@mutant_of("coordinator.membership.pauses")
def turn_off_what_a_drain_cannot_move(pauses):
    new_drain = pauses.PauseNodePlan._new_drain
    pauses.PauseNodePlan._new_drain = lambda *args: replace(new_drain(*args), force=True)


@mutant_of("coordinator.groups.capacity")
def take_a_paused_node_for_one_in_service(capacity):
    accepts_groups = capacity.accepts_groups
    capacity.accepts_groups = lambda state, node: (
        accepts_groups(state, node) or state.node_state(node) is capacity.NodeState.PAUSED
    )


@mutant_of("coordinator.migration.attempts")
def forget_the_priority_in_a_migration(attempts):
    mark_placed = attempts.mark_placed
    attempts.mark_placed = lambda state, group: replace(mark_placed(state, group), settings=())


@mutant_of("coordinator.vms.reconciler")
def start_every_vm_under_a_new_leader(reconciler):
    from coordinator.vms import lifecycle

    reconcile = reconciler.VmReconciler.reconcile

    class Start(lifecycle.InternalPlan):
        def __init__(self, vm):
            self.vm = vm

        def prepare(self, state):
            row = replace(state.cache.vms[self.vm], on=True)
            return lifecycle.WriteSet(puts=((lifecycle.vm_key(self.vm), row.data()),))

        def follow_up(self, _state, vms):
            vms.reconcile_vm(self.vm)

    def mutated(self, row):
        if row.is_off and self._context.state.term > 1:
            self._context.writer.put(Start(row.name))
        reconcile(self, row)

    reconciler.VmReconciler.reconcile = mutated


@mutant_of("agent.vm.registry")
def report_a_stop_without_ending_the_guest(registry):
    registry.VmRegistry.stop = lambda self, vm, epoch, reason="": [
        self._stop_report(vm, epoch, reason)
    ]


@mutant_of("coordinator.membership.shutdown")
def leave_the_vms_off_when_the_cluster_starts(shutdown):
    start_up = shutdown._start_up
    shutdown._start_up = lambda state, cluster, nodes, _ignores: start_up(
        state, cluster, nodes, True
    )


@mutant_of("agent.vm.checkpoints.jobs")
def leave_a_guest_paused_after_a_checkpoint(jobs):
    jobs.without_hold = lambda holds, _hold: holds


@mutant_of("coordinator.membership.pauses")
def drop_the_saved_state_in_a_drain(pauses):
    def without_state(row, **changes):
        if list(changes) == ["owner"]:
            changes["spec"] = replace(row.spec, saved=None)
        return replace(row, **changes)

    pauses.replace = without_state


@mutant_of("coordinator.membership.views")
def never_remove_a_dead_node(views):
    views._members_to_drop = lambda *_: ()


@mutant_of("coordinator.groups.ownership")
def never_fail_over(ownership):
    ownership.FailOver.prepare = lambda _self, _state: None


@mutant_of("coordinator.membership.views")
def remove_a_healthy_node_after_a_while(views):
    """One node's time of last contact stays at the leader's start."""

    def failure_cause(state, member):
        is_stale = member.node == "node2" and state.now > state.leading_since + 45
        return views.DropCause.UNREACHABLE if is_stale else None

    views.failure_cause = failure_cause


@mutant_of("coordinator.migration.attempts")
def never_close_a_migration(attempts):
    attempts.Close.prepare = lambda _self, _state: None


@mutant_of("coordinator.migration.scheduler")
def never_start_a_queued_migration(scheduler):
    scheduler.QueueScheduler.tick = lambda _self: None


@mutant_of("agent.vm.io.worker_handle")
def leave_the_worker_of_a_destroyed_vm(worker_handle):
    async def wait_destroyed(_self):
        pass

    worker_handle.VmWorker.destroy = lambda _self: None
    worker_handle.VmWorker.wait_destroyed = wait_destroyed


@mutant_of("coordinator.status.nodes")
def show_a_dead_node_as_up(nodes):
    shown_state = nodes.shown_state

    def mutated(state, node):
        shown = shown_state(state, node)
        is_lost = shown is nodes.NodeState.DOWN and state.cache.vms
        return nodes.NodeState.UP if is_lost else shown

    nodes.shown_state = mutated


@mutant_of("coordinator.vms.reconfigure")
def reset_the_other_settings_of_a_changed_vm(reconfigure):
    with_changes = reconfigure._with_changes

    def mutated(row, changes):
        defaults = replace(reconfigure.DEFAULT_SETTINGS, version=row.settings.version)
        return with_changes(replace(row, settings=defaults), changes)

    reconfigure._with_changes = mutated


@mutant_of("coordinator.vms.reconfigure")
def leave_the_group_behind_in_a_rename(reconfigure):
    prepare = reconfigure.RenameVmPlan.prepare

    def mutated(self, state):
        writes = prepare(self, state)
        return replace(writes, puts=writes.puts[:2])

    reconfigure.RenameVmPlan.prepare = mutated


@mutant_of("coordinator.store.group_rows")
def take_every_node_for_a_possible_owner(group_rows):
    group_rows.GroupRow.is_possible_owner = lambda _self, _node: True


@mutant_of("coordinator.groups.placement")
def ignore_anti_affinity_classes(placement):
    placement.Candidates._shares_a_class = lambda _self, _node: False


@mutant_of("coordinator.migration.draining")
def ignore_the_target_of_a_drain(draining):
    draining._target = lambda _row: None


@mutant_of("coordinator.groups.ownership")
def find_no_node_after_a_failure(ownership):
    """It gives a reason, which sounds like a lack of room."""
    ownership.choose_node = lambda *_args, **_options: None
    ownership.explain_unplaced = lambda *_: ownership.Unplaced("no node has memory for it")
    ownership.preemption.choose = lambda *_: None


@mutant_of("coordinator.migration.failback")
def never_fail_back(failback):
    failback.failback_target = lambda *_: None


@mutant_of("coordinator.vms.checkpoints.configuration")
def keep_the_settings_in_a_revert(configuration):
    configuration.applied_settings = lambda vm, _checkpoint: vm.settings


@mutant_of("coordinator.storage.vm.cleanup")
def remove_the_kept_disks_with_their_folder(cleanup):
    """The API still lists them."""
    remove_files = cleanup.RemoveFiles
    cleanup.RemoveFiles = lambda *header, **given: remove_files(
        *header, **given | {"keep": (), "only": ()}
    )


@mutant_of("agent.vm.live_changes")
def confirm_a_change_without_applying_it(live_changes):
    on_order = live_changes.on_order

    def mutated(vms, order):
        record = vms.vms.get(order.vm)
        return on_order(vms, order if record is None else replace(order, spec=record.spec))

    live_changes.on_order = mutated


def plant(mutant, folder, monkeypatch):
    """A lab with another PYTHONPATH shares no fork server with the labs of other tests."""
    (folder / "sitecustomize.py").write_text(
        f"from {__name__} import apply_on_import\n"
        f"from {mutant.__module__} import {mutant.__name__}\n"
        f"apply_on_import({mutant.__name__})\n"
    )
    monkeypatch.setenv("PYTHONPATH", str(folder), prepend=os.pathsep)


def apply_on_import(mutant):
    class Finder:
        @staticmethod
        def find_spec(name, path, target=None):
            if name != mutant.module_name:
                return None
            spec = PathFinder.find_spec(name, path, target)
            execute = spec.loader.exec_module

            def execute_and_mutate(module):
                execute(module)
                mutant(module)

            spec.loader.exec_module = execute_and_mutate
            return spec

    sys.meta_path.insert(0, Finder)
