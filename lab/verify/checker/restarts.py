"""I41: a guest loses its memory only for a cause from outside the cluster.

That is a fault that can reach the guest, a request together with the VM's settings, or the guest's
own exit. What the cluster logs never excuses a loss. At most it makes the loss "not checked".
"""

import itertools
import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from lab.faults.impact import SLOWS, Spare
from lab.verify.checker.causes import AFTERMATH_S, LEAD_S, Activity, Interval, find_causes, overlap
from lab.verify.checker.copies import copies_that_ran, first_step_s
from lab.verify.checker.dependencies import Dependency, Role, find_dependencies
from lab.verify.checker.disruptions import Disruption, find_disruptions, missed_arrivals
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import counterexample
from lab.verify.checker.logged_restarts import check_saved_guests_resume
from lab.verify.checker.outside import find_faults, overload_during
from lab.verify.checker.reach import STORAGE_CAUSES, excusing_windows
from lab.verify.checker.record import (
    Attempt,
    End,
    Event,
    Guest,
    Outside,
    Record,
    Request,
    Settings,
    View,
)
from lab.verify.checker.requests import VmRequests, accepted_requests
from protocol.event_ids import EventId

UNVERIFIABLE_EVENTS: dict[int, str] = {
    EventId.GROUP_PREEMPTED: "it was pre-empted",
    EventId.DATABASE_RESTORED: "the database was restored",
    EventId.SAVE_FAILED: "its save failed",
    EventId.OUT_OF_SPACE: "a volume was full",
    EventId.DISKS_MISSING: "its disks were missing",
    EventId.DISK_SPACE_EXHAUSTED: "the machine's disk was full",
    EventId.VM_PAUSED_FOR_DISK_SPACE: "its volume was full",
}
"""Reasons that the cluster gives, and that a record can neither confirm nor refute."""

MEMBERSHIP_EVENTS = (EventId.NODE_REMOVED, EventId.QUORUM_LOST)
MEMBERSHIP_REQUESTS = ("setNetwork", "setQuorum", "weighNode", "stopNode", "evictNode")
STOP_SETTINGS = frozenset(("offlineaction", "defaultmovetype"))
LONG_DISK_WAIT_S = 10.0
SHUTDOWN_S = 60.0
AGENT_EXIT_S = 10.0
"""An agent that is told to exit ends its guests first."""


@dataclass(frozen=True, slots=True)
class Loss:
    """The end of the memory that a guest has had since `since_s`, last in the copy `old`."""

    restart: Disruption
    """From the guest's last step until the memory was gone for certain."""

    old: Sequence[Guest]
    since_s: float
    hosts: frozenset[str]
    next_boot_s: float | None
    """When the next copy began to run, if it booted."""

    @property
    def during(self) -> Interval:
        return self.restart.at_s, self.restart.until_s

    @property
    def run_up(self) -> Interval:
        return self.restart.at_s - AFTERMATH_S, self.restart.until_s


def check_restarts(record: Record) -> Iterator[Evidence]:
    restarts = [
        each for each in find_disruptions(record, with_boots=False) if each.kind == "restart"
    ]
    if not record.lines_of(Outside):
        yield from check_saved_guests_resume(record)
        for vm in sorted({each.vm for each in restarts}):
            reason = "the record has no faults and requests"
            yield evidence_on(f"the restarts of {vm}", 0, "restarts", missing=reason)
        return
    judge = RestartJudge(record)
    for vm, copies in record.copies.items():
        yield evidence_on(vm, len(copies), "copies")
        yield from map(judge.judge, _find_losses(record, vm, restarts))


def _find_losses(record: Record, vm: str, restarts: Sequence[Disruption]) -> Iterator[Loss]:
    copies = copies_that_ran(record, vm)
    own = [each for each in restarts if each.vm == vm]
    if not copies:
        return
    # Earlier requests were for an earlier guest.
    since_s = first_step_s(copies[0]) - (LEAD_S if copies[0][0].booted else AFTERMATH_S)
    for old, new in itertools.zip_longest(copies, copies[1:]):
        next_s = first_step_s(new) if new else math.inf
        restart = next((each for each in own if first_step_s(old) <= each.at_s < next_s), None)
        last = old[-1]
        assert last.spans
        span = last.spans[-1]
        if restart is None and new and _goes_back(old, new):
            restart = Disruption(vm, "restart", span.ended_s, next_s - span.ended_s, node=last.node)
        if restart is None:
            continue
        # A saved or migrating guest's memory outlives its process.
        may_be_elsewhere = {"operator", "attempt", "suspend"}.intersection(span.holds)
        if last.does == "gone" and not may_be_elsewhere:
            restart = replace(restart, length_s=min(restart.until_s, last.at) - restart.at_s)
        hosts = {
            copy[0].node
            for copy in record.copies[vm]
            if "operator" in span.holds and restart.at_s <= copy[0].at <= restart.until_s
        }
        next_boot_s = next_s if new and new[0].booted else None
        yield Loss(restart, old, since_s, frozenset({last.node, *hosts}), next_boot_s)
        since_s = min(last.since_s, restart.until_s)


def _receivers(record: Record, loss: Loss) -> Iterator[Guest]:
    """Yield the last line of each copy that was to resume the guest, and never ran it."""
    for copy in record.copies[loss.restart.vm]:
        end = copy[-1]
        if not end.booted and not end.spans and overlap((copy[0].at, end.at), loss.during):
            yield end


def _goes_back(old: Sequence[Guest], new: Sequence[Guest]) -> bool:
    """Return whether a guest resumed from an older state than its last one."""
    before, after = (
        [line.steps for line in copy if line.does == "runs" and line.steps] for copy in (old, new)
    )
    return bool(before and after) and after[0] < before[-1]


class RestartJudge:
    def __init__(self, record: Record) -> None:
        self._record = record
        self._requests = accepted_requests(record)
        injected, unknown = find_faults(record)
        unknown = [replace(each, began_s=each.began_s - AGENT_EXIT_S) for each in unknown]
        views = record.lines_of(View)
        self._causes = find_causes(injected, views)
        self._possible_causes = find_causes([*injected, *unknown], views)
        volumes: dict[str, set[str]] = {}
        for line in record.lines_of(Settings):
            volumes.setdefault(line.vm, set()).update(line.volumes)
        self._dependencies = find_dependencies(record, volumes)
        ends_s = (each.ended_s or each.began_s + AFTERMATH_S for each in self._requests)
        self._last_ends_s = list(itertools.accumulate(ends_s, max))
        self._attempts = {line.attempt: line for line in record.lines_of(Attempt)}.values()

    def judge(self, loss: Loss) -> Evidence:
        last = loss.old[-1]
        subject = f"the restart of {last.vm} at {loss.restart.at_s - self._record.lab.at:.1f} s"
        for_vm = VmRequests.during(self._record, last.vm, loss.hosts, loss.during)
        first = bisect_left(self._last_ends_s, loss.since_s - AFTERMATH_S)
        until = bisect_right(self._requests, loss.restart.until_s, key=lambda each: each.began_s)
        requests = [each for each in self._requests[first:until] if _may_apply(each, loss, for_vm)]
        is_own_exit = last.ended_by == "guest" and last.reports_ready is not None
        is_requested = any(
            for_vm.may_lose_memory(each) and not self._booted_in_place_of_a_revert(each, loss)
            for each in requests
        )
        if is_own_exit or is_requested or self._is_reached(loss, self._causes):
            return evidence_on(subject, 1, "restarts")
        doubts = itertools.chain(
            self._unknown_causes(loss),
            self._unknown_intentions(loss, for_vm, requests),
            self._possible_timeouts(loss),
        )
        if doubt := next(doubts, ""):
            return evidence_on(subject, 0, "restarts", missing=doubt)
        text = f"{last.vm} lost its memory on {last.node}, which no fault or request explains"
        example = counterexample(text, last, at_s=loss.restart.at_s)
        return evidence_on(subject, 1, "restarts", [example])

    def _booted_in_place_of_a_revert(self, request: Request, loss: Loss) -> bool:
        """A revert resumes the checkpoint's memory, or leaves the VM off. It never boots it."""
        if request.operation != "applyCheckpoint" or loss.next_boot_s is None:
            return False
        until_boot = (request.began_s, loss.next_boot_s)
        if any(overlap(cause.window, until_boot) for cause in self._possible_causes):
            return False
        return not any(request.began_s < each.began_s < loss.next_boot_s for each in self._requests)

    def _is_reached(self, loss: Loss, causes: Sequence[Activity]) -> bool:
        hosts = [Dependency(loss.restart.vm, Role.HOST, node) for node in loss.hosts]
        if excusing_windows(loss.restart, causes, [*self._dependencies, *hosts]):
            return True
        # In a post-copy the guest needs both nodes, and the link between them.
        ends = [node for each in self._handovers(loss) for node in (each.source, each.target)]
        return bool(ends) and any(
            cause.impact.takes and cause.reaches(cause.impact.delays, ends)
            for cause in causes
            if overlap(cause.window, loss.during)
        )

    def _handovers(self, loss: Loss) -> list[Attempt]:
        return [
            each
            for each in self._attempts
            if each.vm == loss.restart.vm and each.decision == "committed" and not each.verified
            if overlap((each.began_s, (each.ended_s or math.inf) + LEAD_S), loss.during)
        ]

    def _was_handed_over(self, loss: Loss) -> bool:
        """After a save or a migration's commit, another process holds the guest's memory."""
        last = loss.old[-1]
        if last.spans and "operator" in last.spans[-1].holds:
            return True
        return any(
            each.vm == last.vm and each.decision == "committed"
            for each in self._attempts
            if overlap((each.began_s, each.ended_s or math.inf), loss.during)
        )

    def _unknown_causes(self, loss: Loss) -> Iterator[str]:
        record = self._record
        last = loss.old[-1]
        if self._is_reached(loss, self._possible_causes):
            yield "a program or a link failed, and no fault of the lab had done that"
        if any(end.lab_stopped and end.at < last.at + AFTERMATH_S for end in record.lines_of(End)):
            yield "the lab was stopped"
        if last.ended_by == "guest":
            yield "its workload ended with an error"
        holders = (last, *_receivers(record, loss)) if self._was_handed_over(loss) else (last,)
        has_vanished = any(each.does == "gone" and not each.ended_by for each in holders)
        if has_vanished or loss.restart.cause == "frozen":
            yield "its process crashed, or was killed or frozen by something other than a fault"
        if any(_is_within(each, loss.during) for each in missed_arrivals(record, last.vm)):
            yield "the recorder missed one of its processes"
        if loss.restart.at_s <= record.lab.at:
            yield "it had stopped before the record began"
        with_shutdown = (loss.run_up[0] - SHUTDOWN_S, loss.run_up[1])
        for event in record.events(*UNVERIFIABLE_EVENTS):
            if _is_within(event, with_shutdown) and self._still_concerns(event, loss):
                yield f"the cluster says that {UNVERIFIABLE_EVENTS[event.id]}"

    def _still_concerns(self, event: Event, loss: Loss) -> bool:
        """A reason that names a VM covers only that one, until it has come online again."""
        vm = loss.restart.vm
        if event.vm not in (vm, None):
            return False
        settings = self._record.lines_about(vm, Settings)
        if event.id == EventId.OUT_OF_SPACE and not any(line.volumes for line in settings):
            return False
        return event.vm is None or not any(
            later.id == EventId.GROUP_ONLINE and event.at < later.at < loss.restart.at_s - LEAD_S
            for later in self._record.lines_about(vm, Event)
        )

    def _unknown_intentions(
        self, loss: Loss, for_vm: VmRequests, requests: Sequence[Request]
    ) -> Iterator[str]:
        if not for_vm.settings:
            yield "its settings were never seen"
        if any(line.is_silent for line in for_vm.settings):
            yield "the cluster says that its guest had stopped answering"
        for request in requests:
            changes_stop = STOP_SETTINGS.intersection(map(str.casefold, request.options))
            if changes_stop and for_vm.names_vm(request) and self._is_unrecorded(request, loss):
                yield "the way in which it stops had just been changed"
        starts = [
            event.id
            for event in self._record.lines_about(for_vm.vm, Event)
            if event.id in (EventId.GROUP_COMING_ONLINE, EventId.GROUP_ONLINE)
            and event.at <= loss.restart.at_s
        ]
        unsaved = replace(for_vm, settings=[replace(each, saves=False) for each in for_vm.settings])
        if starts[-1:] == [EventId.GROUP_COMING_ONLINE] and any(
            unsaved.may_lose_memory(each) or each.operation in ("saveVm", "moveGroup")
            for each in requests
        ):
            yield "it was stopped while it was still starting"

    def _is_unrecorded(self, change: Request, loss: Loss) -> bool:
        """Return whether the VM's settings were not polled between a change and the loss."""
        return change.began_s > loss.run_up[0] and not any(
            (change.ended_s or math.inf) < line.at < loss.restart.at_s
            for line in self._record.lines_about(loss.restart.vm, Settings)
        )

    def _possible_timeouts(self, loss: Loss) -> Iterator[str]:
        """Load and lesser faults can cost a lease, a disk or a post-copy, but nothing else."""
        record = self._record
        has_lost_lease = loss.restart.cause == "lease-expired" or any(
            event.node in (*loss.hosts, None) and _is_within(event, loss.during)
            for event in record.events(*MEMBERSHIP_EVENTS)
        )
        has_lost_disk = loss.restart.cause == "storage" or any(
            line.at - (line.disk_since_s or line.at) > LONG_DISK_WAIT_S for line in loss.old[-2:]
        )
        causes = [each for each in self._possible_causes if overlap(each.window, loss.run_up)]
        if any(
            Spare.SAN_PATH in each.impact.takes and each.reaches(each.impact.stalls, loss.hosts)
            for each in causes
            if loss.restart.cause in STORAGE_CAUSES and not each.impact.pauses
        ):
            yield "its node had lost paths to the SAN, and may have had no other way to its disks"
        if not (has_lost_lease or has_lost_disk or self._handovers(loss)):
            return
        if overload := overload_during(record, loss.run_up):
            yield overload
        wait = replace(loss.restart, kind="pause" if has_lost_lease else "disk-stall")
        if excusing_windows(wait, causes, self._dependencies):
            yield "a fault held it up, perhaps for longer than the cluster may wait"
        is_slowed = any(each.impact == SLOWS for each in causes)
        if is_slowed or record.lines_of(Outside)[0].has_slow_links:
            yield "a slow link, disk or clock may have caused a timeout"
        if has_lost_lease and any(
            overlap((each.began_s, each.ended_s or math.inf), loss.run_up)
            for each in self._attempts
        ):
            yield "a migration may have crowded the heartbeats out"
        if has_lost_lease and any(
            each.operation in MEMBERSHIP_REQUESTS
            and overlap((each.began_s, each.began_s), loss.run_up)
            for each in self._requests
        ):
            yield "a request had just changed the cluster's votes or networks"


def _may_apply(request: Request, loss: Loss, for_vm: VmRequests) -> bool:
    """A request for a VM is used up by the loss that follows it, however long that takes."""
    ended_s = request.ended_s or request.began_s + AFTERMATH_S
    if not for_vm.names_vm(request):
        ended_s += AFTERMATH_S  # a drain, for example, may meet the VM's next guest too
    return overlap((request.began_s, ended_s), (loss.since_s, loss.restart.until_s))


def _is_within(event: Event, during: Interval) -> bool:
    return during[0] - LEAD_S <= event.at <= during[1] + LEAD_S
