"""Watch a case's VMs during its action, and sum up their account of disruptions."""

import asyncio
import contextlib
import statistics
from collections.abc import AsyncIterator, Collection, Sequence
from dataclasses import dataclass, field

from lab.bench.experiment.case import Case
from lab.bench.experiment.response_plot import create_timeline
from lab.bench.experiment.runs import Run
from lab.bench.experiment.testbed import Testbed
from lab.common.errors import LabError
from lab.deploy.cluster import Cluster
from lab.process.clock import steady_time
from lab.verify.checker import disruptions
from lab.verify.checker.disruptions import Disruption
from lab.verify.checker.record import Access, Line, Record
from lab.verify.recording.background import recording_guests
from lab.verify.recording.clients import LiveClients
from protocol.api.attempts import Attempt
from protocol.io.os_errors import in_words
from protocol.workload import block_bytes, parse_workload, uses_disk

MARGIN_S = 0.5
"""The guests and their clients run for this long before and after the action."""

START_TIMEOUT_S = 30.0


@dataclass
class Watch:
    """Filled when the watch ends. What was not observed has no result."""

    results: Run = field(default_factory=dict)
    account: Sequence[Disruption] = ()


@contextlib.asynccontextmanager
async def watching(testbed: Testbed, case: Case) -> AsyncIterator[Watch]:
    watch = Watch()
    if case.cluster is None:
        yield watch
        return
    cluster = await testbed.start()
    if case.workload == "idle" or not cluster.lab.nodes:
        reason = "an idle guest has no process" if cluster.lab.nodes else "the lab is elsewhere"
        watch.results["unobserved"] = reason
        yield watch
        return
    lines: list[Line] = []
    clients = LiveClients(cluster, connections=case.settings.clients)
    async with (
        recording_guests(cluster.lab, cluster.api, lines.append),
        contextlib.aclosing(clients),
    ):
        try:
            await clients.add(testbed.vms if case.settings.clients else ())
        except OSError as error:
            raise LabError(f"The clients could not connect: {in_words(error)}.") from error
        await clients.wait_for_replies(START_TIMEOUT_S)
        await asyncio.sleep(MARGIN_S)
        began_at = steady_time()
        clients.set_period(began_at)
        yield watch
        await clients.wait_for_replies(testbed.timeout_s)
        clients.set_period(began_at, max(steady_time(), began_at + case.settings.duration))
        await asyncio.sleep(max(MARGIN_S, began_at + case.settings.duration - steady_time()))
        ended_at = steady_time()
        outages = await clients.disruptions()
        if case.settings.clients:
            watch.results["client_wait_s"] = await clients.finish()
            watch.results["dropped_connections"] = await clients.dropped()
    record = Record(lines)
    watch.account = [
        each
        for each in disruptions.find_disruptions(record, outages)
        if each.vm in testbed.vms and each.until_s >= began_at
    ]
    watch.results |= sum_up(record, watch.account, case, testbed.vms, (began_at, ended_at))
    if case.settings.clients:
        times = await clients.response_times()
        records = []
        if case.settings.action.migrates_live:
            records = await _migrations_since(cluster, testbed.vms, began_at - MARGIN_S)
        watch.results |= {
            "response_p50_s": times.quantile_s(0.5),
            "response_p99_s": times.quantile_s(0.99),
            "requests": times.count,
            "timeline": create_timeline(began_at, times.series(), records, watch.account),
        }


async def _migrations_since(cluster: Cluster, vms: Collection[str], since: float) -> list[Attempt]:
    """Return the VMs' live migrations, with their timestamps in this process's steady time."""
    rows = [row for vm in vms for row in await cluster.api.attempts(vm=vm)]
    return [row for row in await cluster.in_own_time(rows) if row["asked_at"] >= since]


def _felt_s(stall: Disruption, account: Sequence[Disruption]) -> float:
    """A request of a guest that has failed over stays open, but nobody waits for it."""
    restarts = [each for each in account if each.kind == "restart" and each.vm == stall.vm]
    ends = [each.at_s for each in restarts if each.at_s > stall.at_s]
    return min([stall.until_s, *ends]) - stall.at_s


def sum_up(
    record: Record,
    account: Sequence[Disruption],
    case: Case,
    vms: Collection[str],
    period: tuple[float, float],
) -> Run:
    """Return the longest outage of any of the VMs, and what their disks did in the period."""
    unobserved = disruptions.find_unobserved(record)
    for vm in vms:
        if vm in unobserved or vm not in record.copies:
            return {"unobserved": unobserved.get(vm, "the guest's process was not found")}
    outages = [
        each
        for each in account
        if each.kind != "disk-stall" and each.cause != disruptions.HOST_OVERLOAD
    ]
    stops_s = [each.length_s for each in outages if each.kind != "client-outage"]
    results: Run = {"outage_s": max(stops_s, default=0.0)}
    if still_down := {each.vm for each in outages if not each.has_ended}:
        results["still_down"] = len(still_down)
        results["unobserved"] = "an outage had not ended"
    workload = parse_workload(case.workload)
    if not uses_disk(workload):
        return results
    began_at, ended_at = period
    accesses = [access for access in record.lines_of(Access) if access.vm in vms]
    if any(access.missed and access.at >= began_at for access in accesses):
        return results | {"unobserved": "the disks were faster than the recorder"}
    completed = [access for access in accesses if began_at <= (access.ended_s or 0.0) <= ended_at]
    waits_s = [(access.ended_s or 0.0) - access.began_s for access in completed]
    # A guest that boots reads its whole disk, which would make a failover look like a gain.
    writes = sum(access.does == "writes" for access in completed)
    # The account omits short waits, and knows which long ones were really pauses of the guest.
    stalls_s = [wait_s for wait_s in waits_s if wait_s <= disruptions.WAIT_MIN_S]
    stalls_s += [_felt_s(each, account) for each in account if each.kind == "disk-stall"]
    return results | {
        "disk_bytes_per_s": writes * block_bytes(workload) / (ended_at - began_at),
        "disk_latency_s": statistics.fmean(waits_s) if waits_s else None,
        "disk_stall_s": max(stalls_s, default=None),
    }
