"""Compares the end of a run under a fault with what the script achieved in the clean run."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from protocol.client.calls import READING_VERBS, Call
from protocol.event_ids import EventId
from protocol.naming import resolve, same_name
from windows.rehearsal.failed_changes import was_made_good
from windows.rehearsal.faults.case import Case
from windows.rehearsal.faults.restarts import was_restarted
from windows.rehearsal.findings import Code, Cure, Harm
from windows.rehearsal.losses import count_items, find_exported
from windows.rehearsal.rotations import is_staged
from windows.rehearsal.run import ARRIVAL_EVENTS, NODE_STOPS, Place, Run, is_about
from windows.rehearsal.snapshot import Item
from windows.rehearsal.stops import find_stops, vm_of
from windows.rehearsal.writes import Effect, failback_nodes, has_effect, is_move, writes_of

Goal = tuple[str, str]
"""The subject of a goal that was missed, and what holds instead."""


class Comparison:
    def __init__(self, clean: Run, case: Case, run: Run) -> None:
        self.clean = clean
        self.case = case
        self.run = run
        self.excuses = case.excuses(clean, run)
        self.failed = [self._with_writes(call) for call in run.changes if call.result == "failed"]
        self.meant_to_stop = {stop.vm for stop in find_stops(clean) if stop.request}
        self._requests_to_stop = {stop.vm: stop.request for stop in find_stops(run)}

    def _with_writes(self, failed: Call) -> Call:
        """A call that the fault has stopped has sent nothing. The clean run shows what it meant."""
        if failed.writes:
            return failed
        calls = [self.case.call, *self.clean.changes] if self.case.call else self.clean.changes
        twins = [
            call
            for call in calls
            if Place.of(call) == Place.of(failed) and call.cmdlet == failed.cmdlet
        ]
        twins.sort(key=lambda call: call.arguments != failed.arguments)
        return replace(failed, writes=twins[0].writes) if twins else failed

    # ---- VMs that stay down

    def vms_left_down(self) -> Iterator[Harm]:
        """`Stop-VM; Set-VM; Start-VM` without `finally`: an error leaves the VM off for good."""
        for name, request in self._requests_to_stop.items():
            if request is not None and self._is_left_down(name) and not self._failed_starts(name):
                text = f"{name} stopped running, and was not started again"
                yield Harm(
                    code=Code.OUTAGE, subject=name, text=text, cure=Cure.START_AGAIN, call=request
                )

    def _is_left_down(self, name: str) -> bool:
        expected = self.clean.after.vms.get(name)
        vm = self.run.after.vms.get(name)
        if expected is None or vm is None or vm.is_running or not expected.is_running:
            return False
        # A script that shuts down whatever runs on a node also stops what the fault has put there.
        stays_off = self.meant_to_stop - {
            other for other, state in self.clean.after.vms.items() if state.is_running
        }
        if stays_off and name in self.excuses.vms:
            return False
        # A VM that the cluster wants to run waits for what the fault has taken, such as its node.
        return not vm.is_wanted or self._is_cluster_stopped()

    def _is_cluster_stopped(self) -> bool:
        events = self.run.events_of(EventId.CLUSTER_STOPPED, EventId.CLUSTER_STARTED)
        return bool(events) and events[-1]["id"] == EventId.CLUSTER_STOPPED

    def _failed_starts(self, vm: str) -> list[Call]:
        return [
            call
            for call in self.failed
            for write in writes_of(call)
            if (write.collection, write.name) == ("cluster", "start")
            or (write.action in ("start", "resume") and same_name(vm, vm_of(self.run, write)))
        ]

    # ---- false-success

    def unmet_goals(self) -> list[Goal]:
        return list(self._differences()) or list(self._failed_changes())

    def _failed_changes(self) -> Iterator[Goal]:
        """The end state does not show a restart of a VM, or a checkpoint that is deleted again."""
        if self.case.script_runs > 1:
            return
        usual = {(call.cmdlet, Place.of(call)) for call in self.clean.calls if call.result == "ok"}
        fallbacks = [
            call for call in self.run.changes if (call.cmdlet, Place.of(call)) not in usual
        ]
        for call in self.failed:
            if not self.case.is_cause_of(call) or self.case.took_effect(call):
                continue  # a call that the cluster has refused may have been needless
            if (call.cmdlet, Place.of(call)) not in usual:
                continue
            if is_move(call) and not self._is_misplaced(call):
                continue
            if has_effect(call, Effect.PAUSE_NODE) and any(map(is_move, self.run.changes)):
                continue  # the script moves what its drain has left
            if not was_made_good(self.run, call, fallbacks):
                yield call.cmdlet, f"{call.cmdlet} failed, and nothing made up for it"
        if not fallbacks:
            yield from self._skipped_changes()

    def _skipped_changes(self) -> Iterator[Goal]:
        """After a failed read. A script that catches or silences its error may mean to skip."""
        shown = {(error.cmdlet, error.error_code) for error in self.run.errors}
        if not any((read.cmdlet, read.error_code) in shown for read in self._failed_reads()):
            return
        meant = {call.cmdlet for call in self.clean.changes if call.result == "ok"}
        for cmdlet in sorted(meant - {call.cmdlet for call in self.run.calls}):
            yield cmdlet, f"{cmdlet} was skipped"

    def _failed_reads(self) -> list[Call]:
        calls = self.run.calls
        return [call for call in calls if call.fault and call.cmdlet.startswith(READING_VERBS)]

    def _is_misplaced(self, move: Call) -> bool:
        """Return whether a move's VM is not where the clean run has left it, and could be."""
        return any(
            self.run.after.vms.get(name, expected).node != expected.node
            for name, expected in self.clean.after.vms.items()
            if is_about(move, name) and name not in self.excuses.vms
            if expected.node not in self.excuses.nodes
        )

    def _differences(self) -> Iterator[Goal]:
        yield from self._unmoved_vms()
        yield from self._unreturned_vms()
        yield from self._failed_failbacks()
        yield from self._failed_round_trips()
        yield from self._unmoved_roles()
        yield from self._unreturned_roles()
        yield from self._wrong_nodes()
        yield from self._wrong_power_states()
        yield from self._wrong_items()
        yield from self._stale_disks()
        for (owner, name), value in self._wrong_settings():
            expected = self.clean.after.settings[owner, name]
            text = f"{_label(name)} of {owner} is {value!r}, not {expected!r}"
            if name == "clustered":
                text = f"{owner} is {'still' if value else 'not'} a clustered role"
            yield f"{name} of {owner}", text

    def _unmoved_vms(self) -> Iterator[Goal]:
        """Where a VM has gone is no difference, and neither is which of a node's VMs has gone."""
        clean = self.clean
        run = self.run
        arrivals = run.events_of(*ARRIVAL_EVENTS)
        for node in sorted(clean.after.nodes.keys() - self.excuses.nodes):
            remaining = clean.after.vms_on(node)
            if self.excuses.nodes and remaining and not self.failed:
                continue  # with a node less, a balancer rightly decides otherwise
            moved = (clean.before.vms_on(node) - remaining) & clean.after.vms.keys()
            moved = set(filter(clean.asks_to_move, moved))
            travelled = {event["vm"] for event in arrivals if event["node"] != node}
            stayed = run.after.vms_on(node)
            # After a rolling restart VMs may fail back, but a drained node must stay empty.
            if remaining or not moved or not clean.after.nodes[node].is_paused:
                stayed = (stayed & moved) - travelled
            if not self.failed:  # an evacuation of the running VMs rightly skips one that is off
                stayed -= self._off_from_the_start()
            # A balancer that moves one VM off a node may pick another one.
            substitutes = run.before.vms_on(node) & remaining - run.after.vms_on(node)
            if len(stayed) > len(substitutes):
                yield from ((f"node of {vm}", f"{vm} is still on {node}") for vm in sorted(stayed))

    def _unreturned_vms(self) -> Iterator[Goal]:
        """A script that moves VMs away and back ends as it began, so only a failed move counts."""
        last_moves = {
            resolve(vm_of(self.run, write), self.run.after.vms): call
            for call in self._changes_in_order()
            for write in writes_of(call)
            if write.action == "migrate" or write.effect is Effect.MOVE
        }
        for name, vm in self.run.after.vms.items():
            before = self.clean.before.vms.get(name)
            expected = self.clean.after.vms.get(name)
            if before is None or expected is None or before.node != expected.node:
                continue
            move = last_moves.get(name)
            has_failed = move is not None and (
                not self.case.took_effect(move) or self.run.has_failed_migration(name, move.at)
            )
            is_excused = name in self.excuses.vms or expected.node in self.excuses.nodes
            if has_failed and not is_excused and vm.node != expected.node:
                yield f"node of {name}", f"{name} was not moved back to {expected.node}"

    def _changes_in_order(self) -> list[Call]:
        done = [call for call in self.run.changes if call.result != "failed"]
        return sorted([*done, *self.failed], key=lambda call: call.at)

    def _failed_failbacks(self) -> Iterator[Goal]:
        """`Resume-ClusterNode` returns before its failback, and has no error if that fails."""
        run = self.run
        for call in run.changes:
            for node in failback_nodes(call):
                node = resolve(node, run.after.nodes)
                for name in sorted(self.clean.after.vms_on(node) & run.after.vms.keys()):
                    is_excused = name in self.excuses.vms or node in self.excuses.nodes
                    is_away = run.after.vms[name].node != node
                    if is_away and not is_excused and run.has_failed_migration(name, call.at):
                        yield f"node of {name}", f"{name} was not moved back to {node}"

    def _failed_round_trips(self) -> Iterator[Goal]:
        """A VM that was to leave and return ends in the right place even if it never left."""

        def has_left(run: Run, vm: str) -> bool:
            arrivals = [each for each in run.events_of(*ARRIVAL_EVENTS) if each["vm"] == vm]
            return any(event["node"] != run.before.vms[vm].node for event in arrivals)

        for name, vm in self.run.before.vms.items():
            if name in self.excuses.vms or name not in self.clean.before.vms or self.failed:
                continue
            is_goal = has_left(self.clean, name) and self.clean.asks_to_move(name)
            has_returned = self.clean.after.vms.get(name, vm).node == vm.node
            has_stayed = not has_left(self.run, name) and self.run.has_failed_migration(name, 0.0)
            if is_goal and has_returned and has_stayed:
                yield f"node of {name}", f"{name} never left {vm.node}"

    def _off_from_the_start(self) -> set[str]:
        """Return the VMs that the fault has stopped before the script began."""
        off = {name for name, vm in self.run.before.vms.items() if not vm.is_wanted}
        return off & {name for name, vm in self.clean.before.vms.items() if vm.is_running}

    def _unmoved_roles(self) -> Iterator[Goal]:
        """The cluster also moves volumes and core groups itself, so only a missed move counts."""
        done = [call for call in self.run.changes if call.result == "ok"]
        meant = _moves(self.failed)
        # A loop over the result of a failed read does not even try its moves.
        if self._failed_reads():
            meant |= _moves(self.clean.changes)
        failures = meant - _moves(done)
        for key, node in self.run.after.owners.items():
            collection, name = key
            is_goal = self.clean.after.owners.get(key) != self.clean.before.owners.get(key)
            has_stayed = node == self.run.before.owners.get(key)
            if is_goal and has_stayed and (collection, name.lower()) in failures:
                yield f"node of {name}", f"{name} is still on {node}"

    def _unreturned_roles(self) -> Iterator[Goal]:
        """As `_unreturned_vms`, for volumes, the core group and the group of the free disks."""
        last_moves = {role: call for call in self._changes_in_order() for role in _moves([call])}
        for key, node in self.run.after.owners.items():
            collection, name = key
            home = self.clean.after.owners.get(key)
            if home != self.clean.before.owners.get(key) or home in (None, node):
                continue
            move = last_moves.get((collection, name.lower()))
            if move and not self.case.took_effect(move) and home not in self.excuses.nodes:
                yield f"node of {name}", f"{name} was not moved back to {home}"

    def _wrong_nodes(self) -> Iterator[Goal]:
        for name, expected in self.clean.after.nodes.items():
            node = self.run.after.nodes.get(name)
            if node is None or name in self.excuses.nodes:
                continue
            if node.is_up != expected.is_up:
                yield name, f"{name} is {'still up' if node.is_up else 'down'}"
            # After Stop-Cluster no node is up, whether or not its Stop-Computer has worked.
            elif node.boot and not expected.boot:
                yield name, f"{name} is still switched on"
            elif node.is_paused != expected.is_paused:
                yield name, f"{name} is {'still' if node.is_paused else 'not'} paused"
            elif was_restarted(self.clean, name) and not was_restarted(self.run, name):
                yield name, f"{name} was not restarted"

    def _wrong_power_states(self) -> Iterator[Goal]:
        for name, expected in self.clean.after.vms.items():
            vm = self.run.after.vms.get(name)
            if vm is None or name in self.excuses.vms or vm.power == expected.power:
                continue
            # A failover from the node that the fault has killed may pre-empt any VM.
            is_touched = any(is_about(call, name) for call in self.clean.changes)
            if is_touched or not self.run.killed:
                yield f"power of {name}", f"{name} is {vm.power}, not {expected.power}"

    def _wrong_items(self) -> Iterator[Goal]:
        """New items are counted, because a script may put the time into their names."""
        clean = self.clean
        run = self.run
        excused = self.excuses.vms
        unsaved = find_exported(clean) - find_exported(run)
        for vm in sorted(unsaved - excused):
            yield f"export of {vm}", f"{vm} was not exported"
        for item in (*self._missing_items(is_older=False), *self._missing_items(is_older=True)):
            if item.vm not in excused and not self._is_of_excused_vm(item.name):
                yield f"{item.kind} of {item.vm or item.name}", f"{item} was not created"
        removed = set(map(str, clean.before.items)) - set(map(str, clean.after.items))
        for item in run.after.items:
            is_excused = {item.name, item.vm} & (excused | self.excuses.nodes)
            if str(item) in removed and not is_excused and not self._is_of_excused_vm(item.name):
                yield str(item), f"{item} is still there"
        applied = _reverted(run, [call for call in run.changes if self.case.took_effect(call)])
        meant = _reverted(clean, [call for call in clean.changes if call.result != "failed"])
        for vm in sorted(meant - applied - excused):
            yield f"state of {vm}", f"no checkpoint of {vm} was applied"

    def _missing_items(self, *, is_older: bool) -> list[Item]:
        """Copies of older exports are counted apart, so that none stands in for a new export."""

        def created(run: Run) -> list[Item]:
            return [item for item in run.new_items if run.is_older_export(item) == is_older]

        expected = created(self.clean)
        actual = [item for item in created(self.run) if not is_staged(self.clean, item)]
        shortfall = count_items(expected) - count_items(actual)
        names = set(map(str, actual))
        return [
            item for item in expected if shortfall[item.kind, item.vm] and str(item) not in names
        ]

    def _stale_disks(self) -> Iterator[Goal]:
        """A disk is known only by its path, so only the event log shows that it was overwritten."""

        def was_written(run: Run, disk: Item) -> bool:
            events = run.events_of(EventId.VHD_CHANGED)
            return any(f" {disk.name} " in event["text"] for event in events if not event["vm"])

        for item in self.clean.before.items:
            is_detached = item.kind == "disk" and item.name not in self.clean.after.disk_users
            if not (
                is_detached and item in self.clean.after.items and item in self.run.after.items
            ):
                continue
            if was_written(self.clean, item) and not was_written(self.run, item):
                yield str(item), f"{item} is still the one from before this run"

    def _is_of_excused_vm(self, disk: str) -> bool:
        """A storage move of the running VMs leaves the disks of one that the fault has stopped."""
        users = {**self.clean.before.disk_users, **self.clean.after.disk_users}
        return users.get(disk) in self.excuses.vms

    def _wrong_settings(self) -> Iterator[tuple[tuple[str, str], object]]:
        excused = self.excuses.nodes | self.excuses.vms
        for key, value in self.run.after.settings.items():
            owner, name = key
            expected = self.clean.after.settings.get(key, value)
            if value == expected or owner in excused:
                continue
            if name == "home" and key not in self.run.before.settings:
                continue  # after New-VM without a path, the cluster has chosen the volume
            is_goal = expected != self.clean.before.settings.get(key)
            is_changed = value != self.run.before.settings.get(key)
            # A note may have the time in it, and a list of preferred owners the nodes that were up.
            is_free_form = bool(value) and (isinstance(value, str) or name.endswith("Owners"))
            if is_goal != is_changed or (is_goal and not is_free_form):
                yield key, value

    # ---- left-changed

    def leftovers(self) -> Iterator[Harm]:
        """Yield what a script that has failed has left behind."""
        yield from self._nodes_left_out()
        # `finally { Start-VM }`, whose start fails once. If it has tried again, it can do no more.
        for name in self._requests_to_stop:
            starts = self._failed_starts(name)
            if self._is_left_down(name) and len(starts) == 1:
                yield leftover(f"{name} stays stopped", Cure.RETRY_START, starts[0])
        if self.excuses.cleanup:
            return
        done = [call for call in self.run.changes if call.result == "ok"] or self.run.changes
        for (owner, name), value in self._wrong_settings():
            original = self.run.before.settings.get((owner, name), value)
            if value != original:
                text = f"{_label(name)} of {owner} stays {value!r} instead of {original!r}"
                yield leftover(text, Cure.UNDO, last_call_on(done, owner))

    def _nodes_left_out(self) -> Iterator[Harm]:
        """What a `finally` block has tried in vain to undo is the fault's own effect."""
        run = self.run
        tried = {write.action for call in self.failed for write in writes_of(call)}
        has_tried_resume = any(call.cmdlet == "Resume-ClusterNode" for call in self.failed)
        for name, node in run.after.nodes.items():
            before = run.before.nodes.get(name)
            expected = self.clean.after.nodes.get(name)
            if before is None or expected is None:
                continue
            if node.is_paused and node.is_up and not before.is_paused and not has_tried_resume:
                pauses = [call for call in run.changes if has_effect(call, Effect.PAUSE_NODE)]
                yield leftover(f"{name} stays paused", Cure.RESUME_NODE, last_call_on(pauses, name))
            # `Stop-ClusterNode; ...; Start-ClusterNode` without `finally`: a vote is missing.
            is_stopped = node.boot and not node.is_up and run.was_stopped_by_script(name)
            should_be_up = before.is_up and expected.is_up and name not in self.excuses.nodes
            if is_stopped and should_be_up and "start" not in tried:
                effects = (*NODE_STOPS, Effect.STOP_CLUSTER)
                stops = [call for call in run.changes if has_effect(call, *effects)]
                text = f"the cluster service of {name} stays stopped"
                yield leftover(text, Cure.UNDO, last_call_on(stops, name))

    def vms_left_running(self) -> Iterator[Harm]:
        """A backup of `Stop-VM; Export-VM; Start-VM` also starts a VM that somebody had stopped."""
        for name in sorted(self._off_from_the_start() & self.meant_to_stop):
            if name in self.run.after.vms and self.run.after.vms[name].is_running:
                call = last_call_on(self.run.changes, name)
                yield leftover(f"{name} was off, and runs now", Cure.KEEP_POWER_STATE, call)


def _label(setting: str) -> str:
    return "the storage" if setting == "home" else setting.replace("_", " ")


def leftover(text: str, cure: Cure, call: Call | None) -> Harm:
    return Harm(code=Code.LEFT_CHANGED, subject=text, text=text, cure=cure, call=call)


def last_call_on(calls: list[Call], name: str) -> Call | None:
    named = [call for call in calls if is_about(call, name)]
    return next(reversed(named or calls), None)


def _reverted(run: Run, calls: Iterable[Call]) -> set[str]:
    """Return the VMs to which these calls have applied a checkpoint."""
    applying = [call for call in calls if has_effect(call, Effect.APPLY_CHECKPOINT)]
    return {vm for vm in run.before.vms if any(is_about(call, vm) for call in applying)}


def _moves(calls: Iterable[Call]) -> set[tuple[str, str]]:
    return {
        (f"/{write.collection}", write.name.lower())
        for call in calls
        for write in writes_of(call)
        if write.effect is Effect.MOVE
    }
