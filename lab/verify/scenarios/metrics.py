"""The metrics of a finished run, each from its samples: one for each VM, migration or node."""

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.verify.checker.disruptions import HOST_OVERLOAD, Disruption
from lab.verify.checker.evidence import Evidence
from lab.verify.scenarios.conditions import Observation, Sample
from lab.verify.scenarios.history import History, find_false_downs
from protocol.event_ids import EventId

TOTALS = ("restarts", "false-downs")
"""These add up their samples. Every other metric is the largest of its samples."""

START_EVENTS = (EventId.GROUP_COMING_ONLINE, EventId.GROUP_NOT_PLACED)
SAVE_CAUSES = ("save", "suspend")
PLANNED_CAUSES = ("stop", *SAVE_CAUSES)
FINAL_STATE = Evidence(subject="the cluster", examined=1, unit="final states")


def summarize(history: History) -> Observation:
    """Summarize the whole run for checking expectations. A metric without a value is absent."""
    samples = _take_samples(history)
    metrics = {}
    for metric, of_metric in samples.items():
        if values := [sample.value for sample in of_metric if sample.evidence.examined]:
            metrics[metric] = float(sum(values) if metric in TOTALS else max(values))
    attempts = history.attempts
    return Observation(
        metrics=metrics,
        running_on=history.end.running_on,
        events=history.events,
        outcomes={attempt["attempt"]: attempt["outcome"] for attempt in attempts},
        steps={attempt["attempt"]: tuple(attempt.get("steps", ())) for attempt in attempts},
        isolation_waits=history.isolation_waits,
        samples=samples,
        events_read=len(history.events) + history.earlier_events,
        vms={*guest_evidence(history), *(history.end.stored.owners if history.end.stored else ())},
    )


def guest_evidence(history: History) -> dict[str, Evidence]:
    """Return what was seen of each VM that ran, or that the cluster tried to start."""
    counts = Counter(span.vm for span in history.spans)
    missing = {vm: "it never ran" for vm in _last_start_try_s(history) if vm not in counts}
    missing |= history.unobserved
    return {
        vm: Evidence(subject=vm, examined=counts[vm], unit="spans", missing=missing.get(vm, ""))
        for vm in sorted({*counts, *missing})
    }


def find_stops(history: History) -> list[Disruption]:
    """Return the pauses and restarts, without the waits for a processor of this machine."""
    return [
        each
        for each in history.disruptions
        if each.kind in ("pause", "restart") and each.cause != HOST_OVERLOAD
    ]


def find_handovers(history: History) -> set[Disruption]:
    """Return the pauses after which the guest went on in another process."""
    starts_s: defaultdict[str, dict[str, float]] = defaultdict(dict)
    for span in history.spans:
        starts_s[span.vm].setdefault(span.copy, span.began_s)
    return {
        stop
        for stop in find_stops(history)
        if stop.kind == "pause" and stop.has_ended
        if any(
            math.isclose(stop.until_s, start_s, abs_tol=1e-5)
            for start_s in starts_s[stop.vm].values()
        )
    }


def find_open_outages(history: History) -> dict[str, Disruption]:
    """Return the stop of each VM that should run at the end, but does not."""
    start_try_s = _last_start_try_s(history)
    return {
        stop.vm: stop
        for stop in find_stops(history)
        if not stop.has_ended
        # The cluster also stops a VM in order to move it, and may then find no node for it.
        if stop.cause not in PLANNED_CAUSES or start_try_s.get(stop.vm, -math.inf) >= stop.at_s
    }


def _last_start_try_s(history: History) -> dict[str, float]:
    return {
        event["vm"]: event["at"]
        for event in history.events
        if event["id"] in START_EVENTS and event["vm"]
    }


def _take_samples(history: History) -> dict[str, list[Sample]]:
    samples: defaultdict[str, list[Sample]] = defaultdict(list)
    for metric, sample in (*_vm_samples(history), *_migration_samples(history)):
        samples[metric].append(sample)
    samples["running"] = [Sample(FINAL_STATE, len(history.end.running_on))]
    false_downs = Counter(event["node"] for event in find_false_downs(history))
    nodes = set(false_downs)
    if history.end.stored is not None:
        samples["members"] = [Sample(FINAL_STATE, len(history.end.stored.members))]
        nodes.update(history.end.stored.nodes, history.end.stored.members)
    events_read = len(history.events) + history.earlier_events
    samples["false-downs"] = [
        Sample(Evidence(subject=node, examined=events_read, unit="events"), false_downs[node])
        for node in sorted(nodes)
    ]
    return dict(samples)


def _vm_samples(history: History) -> Iterator[tuple[str, Sample]]:
    stops: defaultdict[str, list[Disruption]] = defaultdict(list)
    for stop in find_stops(history):
        stops[stop.vm].append(stop)
    restores = {stop for stop in find_handovers(history) if stop.cause in SAVE_CAUSES}
    open_outages = find_open_outages(history)
    for vm, seen in guest_evidence(history).items():
        restarts = [
            stop
            for stop in stops[vm]
            if stop.has_ended and (stop.kind == "restart" or stop in restores)
        ]
        is_lost = vm in open_outages and open_outages[vm].kind == "restart"
        # A VM that never ran has not restarted either.
        if seen.examined or vm in history.unobserved:
            yield "restarts", Sample(seen, len(restarts) + is_lost)
        timed = seen
        failovers = restarts
        if vm in open_outages:
            timed = replace(seen, missing=seen.missing or "its outage has not ended")
            failovers = [*restarts, open_outages[vm]]
        if failovers or vm in history.unobserved:
            evidence = replace(timed, examined=len(failovers), unit="failovers")
            yield "failover", Sample(evidence, _longest_s(failovers))
        booted = [each for each in history.booted_restarts if each.vm == vm]
        is_booting = vm in history.end.running_on and not all(each.has_ended for each in booted)
        if is_booting or any(each.omits_boot for each in booted):
            timed = replace(timed, missing=timed.missing or "the end of its boot was not seen")
        gap = Sample(timed, _longest_s([*stops[vm], *booted]))
        yield "gap", gap
        yield "client-gap", _client_sample(history, gap)


def _longest_s(stops: Sequence[Disruption]) -> float:
    return max((stop.length_s for stop in stops), default=0.0)


def _client_sample(history: History, gap: Sample) -> Sample:
    if history.clients is None:
        return gap
    vm = gap.evidence.subject
    replies, wait_s = history.clients.get(vm, (0, 0.0))
    evidence = replace(gap.evidence, examined=replies, unit="replies")
    if vm in history.end.running_on and any(
        each.vm == vm and each.kind == "client-outage" and not each.has_ended
        for each in history.disruptions
    ):
        evidence = replace(evidence, missing="its client still gets no reply")
    # The guest may have stopped before its client was started.
    return Sample(evidence, max(wait_s, gap.value))


def _migration_samples(history: History) -> Iterator[tuple[str, Sample]]:
    for attempt in history.attempts:
        subject = f"attempt {attempt['attempt']}"
        is_open = attempt["outcome"] is None
        missing = "it has not ended" if is_open else ""
        if rounds := len(attempt["rounds"]):
            evidence = Evidence(subject=subject, examined=rounds, unit="rounds", missing=missing)
            yield "rounds", Sample(evidence, rounds)
        if attempt["outcome"] == "completed" or (is_open and rounds):
            measured = int(attempt["blackout_s"] is not None)
            evidence = Evidence(
                subject=subject, examined=measured, unit="blackouts", missing=missing
            )
            yield "blackout", Sample(evidence, attempt["blackout_s"] or 0.0)
