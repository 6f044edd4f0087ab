"""L20: a VM that should run is not down at the end of the record.

Each such VM is either a violation, or "not checked" with the reason.
"""

import itertools
import math
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from lab.verify.checker.causes import AFTERMATH_S, overlap
from lab.verify.checker.copies import copies_that_ran, first_step_s
from lab.verify.checker.disruptions import Disruption, find_disruptions, missed_arrivals
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import NotCheckable, counterexample
from lab.verify.checker.histories import CHECKPOINT_JOB_ENDS
from lab.verify.checker.model.known import known_of
from lab.verify.checker.model.wishes import State, Wish, find_wishes
from lab.verify.checker.outages import LEADER_CHANGE_S, VM_START_S, failover_bound_s, find_outages
from lab.verify.checker.outside import (
    describe_origin,
    find_faults,
    impact_of,
    latest_faults,
    overload_during,
)
from lab.verify.checker.quiet import disturbance, has_stalled
from lab.verify.checker.record import (
    Attempt,
    Event,
    Fault,
    Guest,
    Leader,
    Line,
    Outside,
    Record,
    Settings,
    Shown,
    Status,
    View,
)
from lab.verify.checker.requests import VmRequests, accepted_requests, value_of
from lab.verify.checker.waits import (
    BOUND_FACTOR,
    BOUNDS_S,
    OVERLOAD_SHARE,
    Wait,
    last_wait,
    with_its_cause,
)
from protocol.event_ids import EventId

DOWN_AT_THE_END = ", which is down at the end"
WITNESS_FAILURES = (
    *(EventId.DISK_WITNESS_UNREACHABLE, EventId.WITNESS_FAILED, EventId.WITNESS_REJECTED),
    *(EventId.SHARE_WITNESS_UNREACHABLE, EventId.SHARE_WITNESS_FAILED),
    *(EventId.SHARE_WITNESS_NOT_ARBITRATED, EventId.CLOUD_WITNESS_UNREACHABLE),
)
OUT_OF_SPACE_EVENTS = (EventId.DISK_SPACE_EXHAUSTED, EventId.VM_PAUSED_FOR_DISK_SPACE)
RELEASE_S = 5.0
RESTORING_REQUESTS = ("startCluster", "startNode", "resumeNode", "joinNode", "clearQuarantine")
TRANSITIONS = (
    *(EventId.GROUP_COMING_ONLINE, EventId.GROUP_GOING_OFFLINE, EventId.GROUP_MOVING),
    EventId.GROUP_PREEMPTED,
)
"""After these, a VM is starting or stopping."""


def check_vms_come_back(record: Record) -> Iterator[Evidence]:
    if not record.lines_of(Outside):
        raise NotCheckable("the record has no faults and requests")
    stops = {
        each.vm: each
        for each in find_disruptions(record, with_boots=False)
        if not each.has_ended and each.kind in ("pause", "restart")
        if each.kind == "restart" or each.length_s > VM_START_S or _is_held(record, each.vm)
    }
    answers = [line.vms for line in record.lines_of(Status) if line.has_quorum is not None]
    states = answers[-1] if answers else {}
    for vm in sorted({*states, *record.copies}):
        settings = record.lines_about(vm, Settings)
        copies = copies_that_ran(record, vm)
        stop = stops.get(vm)
        if stop is not None and stop.at_s > record.lab.at:
            yield from _judge_unless_stopped(record, stop, copies[-1], exists=vm in states)
        elif stop is None and copies:
            yield evidence_on(vm, 1, "VMs")
        elif vm in states and (wish := _ignored_start(record, vm)):
            yield _given_up(vm, f"has not started since {wish.origin}", wish.line, settings[-1])
        elif settings and settings[-1].is_wanted and (stop or states.get(vm, "Online") != "Online"):
            yield _judge_by_status(record, vm)
        elif vm in states and states[vm] != "Online" and _is_start_unconfirmed(record, vm):
            yield _not_checked(vm, "it was only just started", is_expected=True, is_pending=True)


def _is_held(record: Record, vm: str) -> bool:
    """A guest that merely lags is not yet down."""
    spans = copies_that_ran(record, vm)[-1][-1].spans
    return bool(spans and spans[-1].holds)


def _not_checked(
    name: str, reason: str, *, is_expected: bool = False, is_pending: bool = False
) -> Evidence:
    subject = f"{name}{DOWN_AT_THE_END}"
    return evidence_on(
        subject, 0, "VMs", missing=reason, is_expected=is_expected, is_pending=is_pending
    )


def _is_start_unconfirmed(record: Record, vm: str) -> bool:
    wishes = find_wishes(record, vm)
    is_started = bool(wishes) and wishes[-1].state is State.RUNNING and wishes[-1].is_certain
    return is_started and not _is_settled(record, wishes[-1].since_s)


def _is_settled(record: Record, since_s: float) -> bool:
    return record.lines[-1].at > since_s + 2 * record.lab.late_s


def _judge_by_status(record: Record, vm: str) -> Evidence:
    """Judge a VM whose guest was never seen, because it is idle or has not started."""
    statuses = [line for line in record.lines_of(Status) if line.has_quorum is not None]
    online = [index for index, line in enumerate(statuses) if line.vms.get(vm) == "Online"]
    wishes = find_wishes(record, vm)
    wish = wishes[-1] if wishes else None
    is_started = wish is not None and wish.state is State.RUNNING and wish.is_certain
    was_online = bool(online) and (wish is None or wish.state is State.RUNNING)
    if not (is_started or was_online) or statuses[-1].vms.get(vm, "Online") == "Online":
        return _not_checked(vm, "it was not seen running in this record")
    since_s = max(statuses[online[-1] + 1].at if online else 0.0, wish.asked_s if wish else 0.0)
    stop = Disruption(vm, "restart", since_s, record.lines[-1].at - since_s, has_ended=False)
    return _judge(record, stop, None)


def _given_up(vm: str, history: str, cause: Line, settings: Settings) -> Evidence:
    """No bound applies, because the cluster no longer tries."""
    text = f"{vm} {history}, and the cluster leaves it so although nobody has asked for that"
    return evidence_on(vm, 1, "VMs", [replace(counterexample(text, cause, settings), vm=vm)])


def _ignored_start(record: Record, vm: str) -> Wish | None:
    """Return the last wish for a VM that was never seen to run, if the cluster has dropped it."""
    wishes = find_wishes(record, vm)
    if not wishes or wishes[-1].state is not State.RUNNING or not wishes[-1].is_certain:
        return None
    settings = record.lines_about(vm, Settings)
    if _has_cluster_started(record, wishes[-1].asked_s) and not _starts_itself(
        record, vm, settings
    ):
        return None
    # Without a process, a guest's own exit cannot be seen.
    events = record.lines_about(vm, Event)
    has_started = any(
        event.id == EventId.GROUP_COMING_ONLINE and event.at >= wishes[-1].asked_s
        for event in events
    )
    return wishes[-1] if not has_started and _is_given_up(record, vm, wishes[-1].since_s) else None


def _is_given_up(record: Record, vm: str, since_s: float) -> bool:
    """Return whether a leader has said, well after that time, that the VM is to stay as it is."""
    settings = record.lines_about(vm, Settings)
    statuses = record.lines_of(Status)
    is_current = bool(statuses and statuses[-1].has_quorum)
    is_settled = _is_settled(record, since_s)
    is_unwanted = bool(settings) and not settings[-1].is_wanted
    return is_current and is_settled and is_unwanted and not _has_own_reason(record, vm, since_s)


def _has_own_reason(record: Record, vm: str, since_s: float) -> bool:
    """Pre-emption and a failed job on its files are reasons that a record cannot refute."""
    ids = (EventId.GROUP_PREEMPTED, EventId.CHECKPOINT_JOB_FAILED, EventId.DATABASE_CORRECTED)
    return any(
        event.id in ids and event.at > since_s - AFTERMATH_S
        for event in record.lines_about(vm, Event)
    )


def _judge_unless_stopped(
    record: Record, stop: Disruption, copy: list[Guest], exists: bool
) -> Iterator[Evidence]:
    """The cluster's wish to leave a VM off counts only if something outside accounts for it."""
    vm = stop.vm
    last = copy[-1]
    settings = VmRequests.during(record, vm, [last.node], (stop.at_s, stop.until_s)).settings
    is_wanted = exists and bool(settings) and settings[-1].is_wanted
    may_be_off = last.ended_by == "guest" or not _starts_itself(record, vm, settings)
    wishes = find_wishes(record, vm)
    wish = wishes[-1] if wishes else None
    # An earlier request was for an earlier guest.
    from_s = first_step_s(copy) - (0.0 if is_wanted else AFTERMATH_S)
    if wish and wish.state is not State.RUNNING and wish.asked_s > from_s:
        stops_cluster = wish.operation == "stopCluster"
        if not is_wanted or (stops_cluster and not _has_cluster_started(record, wish.asked_s)):
            return
        if not stops_cluster:
            yield _not_checked(vm, f"{wish.origin} may keep it down", is_expected=True)
            return
    was_started_since = wish and wish.state is State.RUNNING and wish.asked_s > stop.at_s
    if may_be_off and not is_wanted:
        if was_started_since and (ignored := _ignored_start(record, vm)):
            history = f"has not started since {ignored.origin}"
            yield _given_up(vm, history, ignored.line, settings[-1])
        elif was_started_since and _is_start_unconfirmed(record, vm) and last.ended_by != "guest":
            yield _not_checked(vm, "it was only just started", is_expected=True, is_pending=True)
        return
    since_s = max(stop.at_s, wish.since_s if wish else 0.0)
    is_observed = not missed_arrivals(record, vm) and (wish is None or wish.is_certain)
    if exists and is_observed and _is_given_up(record, vm, since_s):
        yield _given_up(vm, f"has stopped on {last.node}", last, settings[-1])
    else:
        yield _judge(record, stop, last)


def _starts_itself(record: Record, vm: str, settings: Sequence[Settings]) -> bool:
    """A setting may have had its effect before it was polled, so the requests count too."""
    for name in ("Priority", "PersistentState"):
        values = [value_of(each, name) for each in accepted_requests(record) if each.vm == vm]
        if [value for value in values if value is not None][-1:] == ["0"]:
            return False
    return all(line.starts_itself for line in settings)


def _has_cluster_started(record: Record, since_s: float) -> bool:
    return any(
        request.operation == "startCluster" and request.began_s > since_s
        for request in accepted_requests(record)
    )


def _judge(record: Record, stop: Disruption, last: Guest | None) -> Evidence:
    vm = stop.vm
    end_s = stop.until_s
    obstacle = next(_obstacles(record, stop), "")
    # The reason for a VM that was never seen may be older than the poll that showed it down.
    wait = last_wait(record, vm, stop.at_s - record.lab.late_s if last else -math.inf, end_s)
    if wait is not None and wait.until_s > end_s and not obstacle:
        wait = with_its_cause(record, vm, wait)
    if wait is not None and wait.until_s > end_s:
        return _not_checked(
            vm,
            f"the cluster says that {wait.reason}",
            is_expected=wait.follows_settings,
            is_pending=wait.is_brief and not obstacle,
        )
    if obstacle:
        return _not_checked(vm, obstacle, is_expected=True)
    if last is not None and (job_end := _unreleased_since(record, stop, last)):
        text = f"{vm} is still paused {last.at - job_end.at:.1f} s after its checkpoint job ended"
        return evidence_on(vm, 1, "VMs", [counterexample(text, last, job_end, at_s=job_end.at)])
    if last is not None and (doubt := next(_doubts(record, stop, last), "")):
        is_brief = stop.cause == "save" and stop.length_s < 2 * RELEASE_S
        is_short = stop.kind == "pause" and stop.length_s <= VM_START_S
        return _not_checked(vm, doubt, is_expected=is_short, is_pending=is_brief)
    since_s = max([stop.at_s, *_changes_s(record, vm), wait.until_s if wait else -math.inf])
    if last is not None and stop.cause == "storage":
        returned_s = _storage_returned_s(record, stop, last.node)
        since_s = max(since_s, returned_s) if returned_s < math.inf else since_s
    line = last or record.lines_of(Status)[-1]
    text = _describe(record, stop, wait)
    is_refuted = wait is not None and bool(wait.refutation) and not wait.is_brief
    bound_s = _bound_s(record, stop)
    needs_work = not (is_refuted or _lacks_a_decision(record, stop))
    evidence = overdue(record, vm, text, line, since_s, bound_s, stop.at_s, needs_work=needs_work)
    is_isolated = stop.node in lost_nodes(record) and _may_be_kept(record, stop)
    return replace(evidence, is_pending=False) if is_isolated else evidence


def _lacks_a_decision(record: Record, stop: Disruption) -> bool:
    """Return whether the VM's node was removed long ago, and no event about the VM followed.

    Logging the loss takes one transaction, so a busy machine does not explain its absence.
    """
    due_s = stop.until_s - BOUND_FACTOR * BOUNDS_S["start"]
    is_removed = any(
        event.node == stop.node and stop.at_s < event.at < due_s
        for event in record.events(EventId.NODE_REMOVED)
    )
    has_later_event = any(event.at > stop.at_s for event in record.lines_about(stop.vm, Event))
    return is_removed and not has_later_event


def _may_be_kept(record: Record, stop: Disruption) -> bool:
    """Whether it is about to wait for its node, for longer than a test should."""
    settings = record.lines_about(stop.vm, Settings)[-1]
    failed = (each for each in record.lines_about(stop.vm, Event) if each.at > stop.at_s)
    return settings.resiliency_s > stop.length_s + BOUNDS_S["start"] and not any(failed)


def _describe(record: Record, stop: Disruption, wait: Wait | None) -> str:
    verb = "restarted" if stop.kind == "restart" else "resumed"
    text = f"has not {verb} {stop.length_s:.1f} s after it stopped on {stop.node}"
    if stop.node is None:
        text = f"has not been Online for {stop.length_s:.1f} s"
    wishes = find_wishes(record, stop.vm)
    if wishes and wishes[-1].state is State.RUNNING and wishes[-1].is_certain:
        text += f", but should run: {describe_origin(record, wishes[-1].line)}"
    if wait is not None and wait.refutation:
        text += f" ({wait.refutation})"
    return f"{stop.vm} {text}"


def _bound_s(record: Record, stop: Disruption) -> float:
    """Only a fault that reaches beyond the guest calls for a failover."""
    view = record.lines_of(View)[-1]
    during = (stop.at_s, stop.until_s)
    operations = (
        each for each in accepted_requests(record) if each.began_s > stop.at_s - AFTERMATH_S
    )
    has_changed_nodes = any(each.operation.endswith(("Node", "Cluster")) for each in operations)
    bound_s = BOUNDS_S["start"]
    if disturbance(record, during) or has_changed_nodes or stop.cause == "lease-expired":
        bound_s = failover_bound_s(record, len(view.votes), view.witness_votes > 0, during)
        bound_s += VM_START_S
    if record.lines_about(stop.vm, Settings)[-1].volumes:
        bound_s += LEADER_CHANGE_S
    if stop.kind == "pause" and stop.cause == "storage":
        bound_s += BOUNDS_S["volume"]
    from_s = stop.at_s - record.lab.late_s
    events = [each for each in record.lines_about(stop.vm, Event) if each.at > from_s]
    if events and events[-1].id in TRANSITIONS:
        bound_s += BOUNDS_S["transition"]
    return bound_s


def overdue(
    record: Record,
    name: str,
    text: str,
    line: Line,
    since_s: float,
    bound_s: float,
    at_s: float | None = None,
    *,
    needs_work: bool = True,
) -> Evidence:
    """Judge an outage at the end of the record, whose last cause ended at `since_s`.

    Without `needs_work` it awaits a mere decision, which only a stalled machine can hold up.
    """
    end_s = record.lines[-1].at
    if end_s - since_s <= bound_s:
        reason = "the record ends before it is due"
        return _not_checked(name, reason, is_expected=True, is_pending=True)
    text = f"{text}, with a bound of {bound_s:.1f} s"
    is_late = end_s - since_s <= BOUND_FACTOR * bound_s
    overload = overload_during(record, (since_s, end_s), OVERLOAD_SHARE)
    if overload and (needs_work or has_stalled(record, (since_s, end_s))):
        return _not_checked(name, f"{text}, but {overload}", is_pending=is_late)
    if is_late:
        return _not_checked(name, f"{text}, but may only be late", is_pending=True)
    example = counterexample(text, line, record.lines[-1], at_s=at_s or line.at)
    return evidence_on(name, 1, "VMs", [example])


def overdue_move(record: Record, vm: str, text: str, line: Line, since_s: float) -> Evidence:
    """Judge a move that the cluster should make by itself. The VM runs meanwhile."""
    evidence = overdue(record, vm, text, line, since_s, BOUNDS_S["failback"], needs_work=False)
    return replace(evidence, subject=f"the move of {vm}")


def _unreleased_since(record: Record, stop: Disruption, last: Guest) -> Event | None:
    """A node releases a guest before it reports the end of the job, so load cannot delay that."""
    events = record.lines_about(stop.vm, Event)
    if stop.cause != "save" or last.does != "stands" or last.frozen or not events:
        return None
    has_ended = (
        events[-1].id in CHECKPOINT_JOB_ENDS and stop.at_s < events[-1].at < last.at - RELEASE_S
    )
    # The next job, or a save, may have paused it again before it could make a step.
    is_last = all(request.began_s < stop.at_s for request in accepted_requests(record))
    has_had_faults = any(
        fault.ended_s is None or fault.ended_s > stop.at_s - AFTERMATH_S
        for fault in latest_faults(record)
    )
    return events[-1] if has_ended and is_last and not has_had_faults else None


def _storage_returned_s(record: Record, stop: Disruption, node: str) -> float:
    """Return when the storage came back for which a guest was paused, or infinity.

    The record must show both the loss and its end, because a full volume looks like a healthy one.
    """
    known = known_of(record)
    volumes = {name for line in record.lines_about(stop.vm, Settings) for name in line.volumes}
    events = record.lines_about(stop.vm, Event)
    filled_s = [event.at for event in events if event.id in OUT_OF_SPACE_EVENTS]
    if not volumes or max(filled_s, default=-math.inf) > stop.at_s - AFTERMATH_S:
        return math.inf
    during = (stop.at_s, record.lines[-1].at)
    ends_s = [
        fault.ended_s
        for fault in itertools.chain(*find_faults(record))
        if fault.impact.stalls and overlap((fault.began_s, fault.ended_s + AFTERMATH_S), during)
    ]
    for volume in volumes:
        lines = known.shown("volume", volume, during)
        if not lines or not _is_usable(lines[-1], node):
            return math.inf
        ends_s += [
            later.at for line, later in itertools.pairwise(lines) if not _is_usable(line, node)
        ]
    return max(ends_s, default=math.inf)


def _is_usable(volume: Shown, node: str) -> bool:
    reached_by = volume.facts.get("reached_by")
    is_reached = isinstance(reached_by, tuple) and node in reached_by
    is_online = volume.facts.get("state") == "Online"
    return is_reached and is_online and volume.fields.get("maintenance") is False


def _doubts(record: Record, stop: Disruption, last: Guest) -> Iterator[str]:
    """Yield what leaves open whether the VM is rightly down at the end."""
    if any(event.at > stop.at_s for event in missed_arrivals(record, stop.vm)):
        yield "the cluster says that it has started, but no process was seen"
    if stop.cause == "lease-expired" and record.lines_of(Outside)[0].has_slow_links:
        yield "slow links may keep the nodes from their leases"
    is_node_lost = any(
        outage.name == last.node and outage.until_s == math.inf for outage in find_outages(record)
    ) or any(
        fault.ended_s is None and fault.silences and last.node in fault.victims
        for fault in latest_faults(record)
    )
    if last.does != "gone" and not is_node_lost and _may_still_be_held(record, stop, last):
        yield f"its guest is paused ({stop.cause})"


def _may_still_be_held(record: Record, stop: Disruption, last: Guest) -> bool:
    """Return whether what has paused the guest may last until the end of the record."""
    if stop.cause == "storage":
        return _storage_returned_s(record, stop, last.node) == math.inf
    if stop.cause == "frozen":
        return last.frozen or any(fault.ended_s is None for fault in latest_faults(record))
    return stop.cause == "save"


def _obstacles(record: Record, stop: Disruption) -> Iterator[str]:
    """Yield the settings, faults and operations that rightly keep the VM down at the end."""
    settings = record.lines_about(stop.vm, Settings)
    if not settings or not settings[-1].starts_itself or record.view_at(math.inf) is None:
        yield "the cluster need not start it"
        return
    yield from cluster_obstacles(record, stop.vm)
    attempts = {line.attempt: line for line in record.lines_of(Attempt) if line.vm == stop.vm}
    if any(line.ended_s is None for line in attempts.values()):
        yield "its migration has not ended"


def lost_nodes(record: Record) -> set[str]:
    """Return the nodes that are dead, frozen or cut off at the end."""
    lost = {outage.name for outage in find_outages(record) if outage.until_s == math.inf}
    for fault in latest_faults(record):
        if fault.ended_s is None and fault.silences:
            lost.update(fault.victims)
    view = record.view_at(math.inf)
    return set() if view is None else lost & view.votes.keys()


def _may_keep_down(fault: Fault, vm: str | None, nodes: Collection[str]) -> bool:
    """A fault that only fails calls, jobs or migrations leaves every VM running."""
    impact = impact_of(fault)
    if impact.is_loss:
        return True
    if not impact.fails:
        return False
    if any(victim in nodes for victim in fault.victims):
        return True  # such as a node that cannot register a VM
    return bool(impact.pauses or impact.restarts) and vm in fault.victims


def cluster_obstacles(record: Record, vm: str | None = None) -> Iterator[str]:
    """Yield what may keep the whole cluster from recovering at the end, or this VM."""
    view = record.view_at(math.inf)
    if view is None:
        yield "the cluster has no view"
        return
    lost = lost_nodes(record)
    for fault in latest_faults(record):
        is_of_nodes = fault.silences and view.votes.keys() >= {*fault.victims}
        if fault.ended_s is None and not is_of_nodes and _may_keep_down(fault, vm, view.votes):
            yield f"the fault {fault.text} is still active"
    for outage in find_outages(record):
        if outage.until_s == math.inf and outage.name and outage.name not in lost:
            yield f"{outage.name} is down"
    left = sum(view.votes.get(node, 0) for node in view.members if node not in lost)
    total = sum(view.votes.values()) + view.witness_votes
    if lost.issuperset(view.members) or 2 * (left + view.witness_votes) <= total:
        yield "the remaining nodes have no quorum"
    elif 2 * left <= total and _may_lack_its_witness(record):
        yield "the remaining nodes need the witness, which may be unusable"
    operations = ("stopNodeVms", "startNode")
    for request in [each for each in accepted_requests(record) if each.operation in operations][
        -1:
    ]:
        is_over = any(outage.line.at > request.began_s for outage in find_outages(record))
        if request.operation == "stopNodeVms" and not is_over:
            yield f"{request.subject} is shutting down"


def _may_lack_its_witness(record: Record) -> bool:
    """A witness can break without a fault, and after several failures it may be out of date."""
    statuses = record.lines_of(Status)
    has_failed = bool(record.events(*WITNESS_FAILURES))
    is_in_doubt = has_failed or len(latest_faults(record)) > 1
    return is_in_doubt and not (statuses and statuses[-1].has_quorum)


def _changes_s(record: Record, vm: str) -> Iterator[float]:
    """Yield the moments from which the cluster may need its whole bound again."""
    for fault in itertools.chain(*find_faults(record)):
        yield fault.began_s
        if fault.ended_s < math.inf:
            yield fault.ended_s + (AFTERMATH_S if fault.impact.is_loss else 0.0)
    yield from (line.at + LEADER_CHANGE_S for line in record.lines_of(Leader)[1:])
    yield from (line.ended_s or 0.0 for line in record.lines_of(Attempt) if line.vm == vm)
    for request in accepted_requests(record):
        if request.vm == vm or request.operation in RESTORING_REQUESTS:
            yield request.began_s
