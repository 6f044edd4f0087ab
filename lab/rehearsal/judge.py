"""Compares a run under a fault with the clean run, and says what harm the script has done."""

import enum
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from urllib.parse import unquote

from hvlab.calls import Call
from lab.rehearsal.faults.case import Case
from lab.rehearsal.faults.restarts import was_restarted
from lab.rehearsal.run import Place, Run, is_about
from lab.rehearsal.snapshot import Item, Row
from protocol.event_ids import EventId

NAMED_MAX = 5
"""A consequence names this many differences, and counts the others."""

NODE_LOST_EVENTS = (EventId.NODE_REMOVED, EventId.NODE_ISOLATED)
VM_STOPPED_EVENTS = (
    EventId.RESOURCE_FAILED,
    EventId.GROUP_GOING_OFFLINE,
    EventId.GROUP_OFFLINE,
    EventId.SAVE_COMPLETED,
    EventId.VM_PAUSED,
)


class Code(enum.StrEnum):
    OUTAGE = "outage"
    DATA_LOSS = "data-loss"
    FALSE_SUCCESS = "false-success"
    HANG = "hang"
    LEFT_CHANGED = "left-changed"


@dataclass(frozen=True, slots=True)
class Finding:
    code: Code
    place: Place
    consequence: str

    @property
    def key(self) -> tuple[Code, Place]:
        """Findings with the same key are one flaw of the script."""
        return self.code, self.place

    @property
    def is_warning(self) -> bool:
        return self.code is Code.LEFT_CHANGED


Harm = tuple[Call | None, str]
"""The call that is to blame, and what it has led to."""


def find_disturbance(run: Run) -> str:
    """Return what went wrong in the lab that neither fault nor script explains, or "".

    On a busy machine nodes miss heartbeats. Such a run says nothing about the script.
    """
    for event in run.set_up_events:
        node = run.before.nodes.get(event["node"])
        if event["id"] in NODE_LOST_EVENTS and node is not None and node.is_up:
            return f"{event['node']} missed its heartbeats"
    taken_down = {
        name
        for name, node in run.before.nodes.items()
        if not node.is_up or name in run.killed or run.was_stopped_by_script(name)
    }
    for event in run.events_of(*NODE_LOST_EVENTS, EventId.CONTACT_REGAINED, EventId.QUORUM_LOST):
        if event["id"] == EventId.QUORUM_LOST:  # from here on, healthy nodes drop out too
            return "" if taken_down else "quorum was lost although all nodes ran"
        if event["node"] in run.before.nodes.keys() - taken_down:
            return f"{event['node']} missed its heartbeats"
    return ""


def find_unanswered_prompt(clean: Run, run: Run, findings: Iterable[Finding]) -> Place | None:
    """Return where the fault made the script ask its operator, who might have averted the harm."""
    if all(finding.is_warning for finding in findings):
        return None
    return next((place for place in run.prompts if place not in clean.prompts), None)


def judge(clean: Run, case: Case, run: Run) -> list[Finding]:
    """Return at most one finding of each code."""
    comparison = _Comparison(clean, case, run)
    findings = [
        *_finding(Code.OUTAGE, comparison.outages()),
        *_finding(Code.DATA_LOSS, comparison.losses()),
    ]
    if run.hang is not None:
        seconds = run.hang.watched_s
        watched = f"{seconds / 60:,.0f} min" if seconds >= 120 else f"{seconds:.0f} s"
        text = f"the cluster had settled, and the script still waited after {watched} on its clock"
        findings.append(Finding(Code.HANG, run.hang.place, text))
    elif findings:
        return findings  # that the end state is wrong too says nothing new
    elif run.exit_code == 0:
        ignored = comparison.ignored_call()
        unmet = [(ignored, text) for text in comparison.unmet_goals()]
        findings += _finding(Code.FALSE_SUCCESS, unmet, "exit code 0, but ")
    else:
        findings += _finding(Code.LEFT_CHANGED, comparison.leftovers(), "the script failed, and ")
    return findings


def _finding(code: Code, harms: Iterable[Harm], prefix: str = "") -> list[Finding]:
    calls = {text: call for call, text in harms}
    if not calls:
        return []
    texts = list(calls)
    more = f"; and {len(texts) - NAMED_MAX} more" if len(texts) > NAMED_MAX else ""
    return [Finding(code, Place.of(calls[texts[0]]), prefix + "; ".join(texts[:NAMED_MAX]) + more)]


class _Comparison:
    def __init__(self, clean: Run, case: Case, run: Run) -> None:
        self.clean, self.case, self.run = clean, case, run
        self.excuses = case.excuses(clean, run)
        self.victims, self.displaced = self.excuses.nodes, self.excuses.vms

        # A call that the fault has stopped has sent nothing, so only the clean run has its targets.
        self.failed = [
            replace(call, writes=case.call.writes) if case.call and not call.writes else call
            for call in run.changes
            if call.result == "failed"
        ]

    # ---- outage

    def outages(self) -> Iterator[Harm]:
        run, planned = self.run, _interruptions(self.clean)
        if not self.clean.events_of(EventId.QUORUM_LOST):
            for event in run.events_of(EventId.QUORUM_LOST)[:1]:
                if self._script_took_vote(event):
                    yield run.cause_of(event), "quorum was lost"
                return  # what happens to the VMs follows from that
        saved = {event["vm"] for event in run.events_of(EventId.SAVE_COMPLETED)}
        for vm, event in _interruptions(run).items():
            if vm in planned:
                if self._is_left_down(vm):
                    yield run.cause_of(event), f"{vm} was left {run.after.vms[vm].power.lower()}"
            # A script that stops whatever runs on a node also stops what the fault has put there.
            elif not (planned and vm in self.displaced):
                stopped = "paused" if event["id"] == EventId.VM_PAUSED else "turned off"
                how = "saved" if vm in saved else stopped
                yield run.cause_of(event), f"{vm} was {how} on {event['node']}"

    def _script_took_vote(self, loss: Row) -> bool:
        """Return whether the script stopped a node when it could have known better."""
        if not any(map(self.run.was_stopped_by_script, self.run.before.nodes)):
            return False
        noticed = self.run.events_of(*NODE_LOST_EVENTS)
        cause = self.run.cause_of(loss)
        return not self.run.killed or any(
            event["node"] in self.run.killed and cause is not None and event["at"] < cause.at
            for event in noticed
        )

    def _is_left_down(self, name: str) -> bool:
        """Return whether the script has stopped a VM, and not even tried to start it again."""
        expected, vm = self.clean.after.vms.get(name), self.run.after.vms.get(name)
        if expected is None or vm is None or not expected.is_running:
            return False
        starts = ("Start-", "Resume-VM")
        has_tried = any(
            call.cmdlet.startswith(starts) and is_about(call, name) for call in self.failed
        )
        return not (vm.is_running or vm.is_wanted or has_tried)

    # ---- data-loss

    def losses(self) -> Iterator[Harm]:
        clean, run = self.clean, self.run
        kept = set(map(str, clean.after.items)) - set(map(str, run.after.items))
        expected = _count(clean.after.items) & _count(run.before.items)
        shortfall = expected - _count(run.after.items)
        unsaved = _exported(clean) - _exported(run)
        removals = [call for call in run.changes if _removes(call)] or run.changes
        for item in run.before.items_not_in(run.after):
            if not item.holds_data:
                continue
            call = _last_call_on(removals, item.vm or item.name)
            is_short = shortfall[item.kind, item.vm] > 0
            # A disk is known only by its path, so one that was moved seems to be gone.
            if str(item) in kept and (is_short or item.kind != "disk"):
                yield call, f"{item} is gone"
            elif is_short:
                yield call, f"{item} is gone, and nothing has replaced it"
            elif item.kind == "VM" and item.name in unsaved:
                yield call, f"{item} is gone, and was not exported"

    # ---- false-success

    def ignored_call(self) -> Call | None:
        """Return the call whose outcome the script has not checked."""
        return self.case.call or next(iter(self.failed or self.clean.changes), None)

    def unmet_goals(self) -> Iterator[str]:
        yield from self._unmoved_vms()
        yield from self._unmoved_roles()
        yield from self._wrong_nodes()
        for name, expected in self.clean.after.vms.items():
            vm = self.run.after.vms.get(name)
            if vm is None or name in self.displaced or self._is_left_down(name):
                continue
            is_touched = any(is_about(call, name) for call in self.clean.changes)
            if vm.power != expected.power and (is_touched or not self.run.killed):
                yield f"{name} is {vm.power}, not {expected.power}"
        yield from self._wrong_items()
        for (owner, name), value in self._wrong_settings():
            yield f"{name} of {owner} is {value!r}, not {self.clean.after.settings[owner, name]!r}"

    def _unmoved_vms(self) -> Iterator[str]:
        """Where a VM has gone is no difference, and neither is which of a node's VMs has gone."""
        clean, run = self.clean, self.run
        for node in sorted(clean.after.nodes.keys() - self.victims):
            remaining = clean.after.vms_on(node)
            if self.victims and remaining and not self.failed:
                continue  # with a node less, a balancer rightly decides otherwise
            moved = (clean.before.vms_on(node) - remaining) & clean.after.vms.keys()
            arrivals = run.events_of(EventId.MIGRATION_COMMITTED, EventId.GROUP_ONLINE)
            travelled = {event["vm"] for event in arrivals if event["node"] != node}
            stayed = run.after.vms_on(node)
            if remaining or not moved or not clean.after.nodes[node].is_paused:
                stayed = (stayed & moved) - travelled  # VMs may return to a node in service
            substitutes = run.before.vms_on(node) & remaining - run.after.vms_on(node)
            if len(stayed) > len(substitutes):
                yield from (f"{vm} is still on {node}" for vm in sorted(stayed))

    def _unmoved_roles(self) -> Iterator[str]:
        """The cluster also moves volumes and core groups itself, so only a failed move counts."""
        done = [call for call in self.run.changes if call.result == "ok"]
        failures = _requests(self.failed) - _requests(done)
        for key, node in self.run.after.owners.items():
            collection, name = key
            is_goal = self.clean.after.owners.get(key) != self.clean.before.owners.get(key)
            has_stayed = node == self.run.before.owners.get(key)
            if is_goal and has_stayed and f"POST {collection}/{name}/move".lower() in failures:
                yield f"{name} is still on {node}"

    def _wrong_nodes(self) -> Iterator[str]:
        for name, expected in self.clean.after.nodes.items():
            node = self.run.after.nodes.get(name)
            if node is None or name in self.victims:
                continue
            if node.is_up != expected.is_up:
                yield f"{name} is {'still up' if node.is_up else 'down'}"
            elif node.is_paused != expected.is_paused:
                yield f"{name} is {'still' if node.is_paused else 'not'} paused"
            elif was_restarted(self.clean, name) and not was_restarted(self.run, name):
                yield f"{name} was not restarted"

    def _wrong_items(self) -> Iterator[str]:
        """New items are counted, because their names may have the time in them."""
        clean, run = self.clean, self.run
        created = clean.after.items_not_in(clean.before)
        shortfall = _count(created) - _count(run.after.items_not_in(run.before))
        new_names = set(map(str, run.after.items_not_in(run.before)))
        for item in created:
            is_missing = shortfall[item.kind, item.vm] and str(item) not in new_names
            if is_missing and item.vm not in self.displaced:
                yield f"{item} was not created"
        removed = set(map(str, clean.before.items)) - set(map(str, clean.after.items))
        for item in run.after.items:
            if str(item) in removed and not {item.name, item.vm} & (self.displaced | self.victims):
                yield f"{item} is still there"
        for vm in sorted(_exported(clean) - _exported(run) - self.displaced):
            yield f"{vm} was not exported"
        for vm in sorted(_reverted(clean, self.case) - _reverted(run, self.case) - self.displaced):
            yield f"no checkpoint of {vm} was applied"

    def _wrong_settings(self) -> Iterator[tuple[tuple[str, str], object]]:
        clean, run = self.clean, self.run
        for key, value in run.after.settings.items():
            expected = clean.after.settings.get(key, value)
            if value == expected or key[0] in self.victims or key[0] in self.displaced:
                continue
            if key[1] == "home" and key not in run.before.settings:
                continue  # the cluster may have chosen a new VM's volume
            is_goal = expected != clean.before.settings.get(key)
            is_changed = value != run.before.settings.get(key)
            # Text may have the time in it, and a list the nodes that were up.
            is_free_form = isinstance(value, str | list) and bool(value)
            if is_goal != is_changed or (is_goal and not is_free_form):
                yield key, value

    # ---- left-changed

    def leftovers(self) -> Iterator[Harm]:
        """What the script has tried in vain to undo is the fault's own effect."""
        run = self.run
        resumes = [call for call in self.failed if call.cmdlet == "Resume-ClusterNode"]
        pauses = [call for call in run.changes if call.cmdlet == "Suspend-ClusterNode"]
        for name, node in run.after.nodes.items():
            was_paused = name in run.before.nodes and run.before.nodes[name].is_paused
            if node.is_paused and node.is_up and not was_paused and not resumes:
                yield _last_call_on(pauses, name), f"{name} stays paused"
        if self.excuses.cleanup:
            return
        done = [call for call in run.changes if call.result == "ok"] or run.changes
        for (owner, name), value in self._wrong_settings():
            original = run.before.settings.get((owner, name), value)
            if value != original:
                text = f"{name} of {owner} stays {value!r} instead of {original!r}"
                yield _last_call_on(done, owner), text


def _interruptions(run: Run) -> dict[str, Row]:
    """Return the running VMs that the script has stopped, each with the first event of that."""
    first: dict[str, Row] = {}
    for event in run.events_of(*VM_STOPPED_EVENTS):
        vm = run.before.vms.get(event["vm"])
        if vm is not None and vm.is_running:
            first.setdefault(event["vm"], event)
    return {
        name: event
        for name, event in first.items()
        if event["node"] not in run.killed
        and (
            event["id"] != EventId.RESOURCE_FAILED
            or not run.killed
            or run.was_stopped_by_script(event["node"])
        )
        and not (run.killed and _is_beside_script(run, event))
    }


def _is_beside_script(run: Run, event: Row) -> bool:
    """Return whether no call names the event's VM or node, as when a failover pre-empts a VM."""
    return not run.was_stopped_by_script(event["node"]) and not any(
        is_about(call, event["vm"], event["node"]) for call in run.changes
    )


def _exported(run: Run) -> set[str]:
    outcomes = {
        event["vm"]: event["id"]
        for event in run.events_of(EventId.TRANSFER_PROGRESSED, EventId.TRANSFER_FAILED)
    }
    return {vm for vm in run.before.vms if outcomes.get(vm) == EventId.TRANSFER_PROGRESSED}


def _reverted(run: Run, case: Case) -> set[str]:
    """Return the VMs to which the script has applied a checkpoint."""
    calls = [
        call
        for call in run.changes
        if any(write.endswith("/apply") for write in call.writes) and case.took_effect(call)
    ]
    return {vm for vm in run.before.vms if any(is_about(call, vm) for call in calls)}


def _requests(calls: Iterable[Call]) -> set[str]:
    return {unquote(write).lower() for call in calls for write in call.writes}


def _count(items: Iterable[Item]) -> Counter[tuple[str, str]]:
    return Counter((item.kind, item.vm) for item in items)


def _removes(call: Call) -> bool:
    return any(write.startswith("DELETE ") for write in call.writes)


def _last_call_on(calls: list[Call], name: str) -> Call | None:
    named = [call for call in calls if is_about(call, name)]
    return next(reversed(named or calls), None)
