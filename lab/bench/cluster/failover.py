"""Measure how long VMs are down after their node dies, for each quorum mode.

The times are compared with the bounds in docs/internals/protocol.md, "How long a failover takes".
An agent is killed with SIGKILL. Times come from the event log and from the shared memory of the old
and new VM workers, all on CLOCK_BOOTTIME, rather than from agent reports.
"""

import asyncio
import contextlib
import itertools
import math
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Protocol

import uvloop

from cli.errors import CliError
from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
)
from lab.bench.experiment.failover_bounds import (
    MODES,
    Case,
    Victim,
    bound_terms,
    cases,
    running_bound_s,
    view_bound_s,
)
from lab.bench.experiment.stats import spread_text
from lab.common.errors import LabError
from lab.common.polling import INTERVAL_S, until
from lab.deploy.cluster import POLL_INTERVAL_S, Cluster, make_topology, running_cluster
from lab.deploy.supervisor import kill_node, restart_node
from lab.deploy.worker_probe import WorkerProbe, all_workers
from lab.process.clock import STEADY_OFFSET_S
from lab.process.home import Home
from lab.report.page import Table
from protocol.api.vms import Vm
from protocol.event_ids import EventId
from protocol.io.clock import boottime
from protocol.names import QuorumMode, Timing
from protocol.units import plural

TIMING = Timing(delay_s=0.25, threshold=3)
"""The smallest SameSubnetDelay and SameSubnetThreshold that Windows allows."""

COUNTS = (1, 10, 100)
VM_BYTES = 1 << 20
GUEST = "uniform:rate=64KiB/s"
"""Enough work to show that the guest runs, but too little to load the machine."""

TIMEOUT_S = 120.0
NAN = float("nan")


@dataclass(frozen=True, slots=True)
class Failover:
    """One failover, with times in seconds since the kill."""

    case: Case
    vms: int
    decided_s: float
    """A view without the node was proposed."""

    held_s: float
    """The view without the node was committed (event 1135)."""

    first_s: float
    last_s: float
    """When the first and the last guest ran on another node."""

    wrong: tuple[str, ...]
    """A message for each VM that did not run exactly once."""

    @property
    def problem(self) -> str | None:
        """Why this failover was incorrect or exceeded its bound; None if it did neither."""
        view_s = view_bound_s(self.case, TIMING)
        running_s = running_bound_s(self.case, TIMING, self.vms)
        if self.wrong:
            return self.wrong[0]
        if self.held_s > view_s:
            return f"the view was committed after {self.held_s:.2f} s; the limit is {view_s:.2f} s"
        if self.last_s > running_s:
            return f"all VMs ran after {self.last_s:.2f} s; the limit is {running_s:.2f} s"
        return None


def topology_lines(case: Case) -> str:
    kind = "share" if case.mode is QuorumMode.NODE_AND_SHARE else "disk"
    witness = f", witness: {{{kind}: witness}}" if case.has_witness else ""
    return f"quorum: {{mode: {case.mode.value}{witness}}}\n"


async def measure_failovers(
    rounds: int,
    folder: Path,
    note: Callable[[str], None],
    counts: Sequence[int] = COUNTS,
    modes: Sequence[tuple[QuorumMode, int]] = MODES,
) -> list[Failover]:
    """Run every case `rounds` times, interleaved, with one lab per quorum mode."""
    failovers = []
    for mode, nodes in modes:
        both = cases(mode, nodes)
        topology = make_topology(
            nodes,
            name="failover",
            memory="1GiB",
            delay=f"{TIMING.delay_s * 1000:.0f}ms",
            threshold=TIMING.threshold,
            more=topology_lines(both[0]),
        )
        async with running_cluster(topology, Home.temporary(folder / mode.value)) as cluster:
            for nth, vms, case in itertools.product(range(rounds), counts, both):
                note(f"{case}, with {plural(vms, 'VM')}, round {nth + 1} of {rounds}")
                try:
                    failover = await _measure_one(cluster, case, vms)
                    failovers.append(failover)
                    verdict = failover.problem or "within bounds"
                    note(
                        f"  view {failover.held_s:.2f} s, "
                        f"all run {failover.last_s:.2f} s: {verdict}"
                    )
                except LabError as exc:
                    # After a timeout, further results from this lab would be meaningless.
                    failovers.append(Failover(case, vms, NAN, NAN, NAN, NAN, (str(exc),)))
                    break
    return failovers


async def _measure_one(cluster: Cluster, case: Case, vms: int) -> Failover:
    names = [f"vm{number:03}" for number in range(1, vms + 1)]
    node = await _victim(cluster, case)
    await _start_vms(cluster, names, node)
    known = (await cluster.api.get("/log", limit=1))[-1]["index"]
    view = (await cluster.api.get("/status"))["view"]["number"]
    with probe_workers(cluster) as before:
        killed_s = boottime()
        await kill_node(cluster.lab, node)
        decided_s = await _wait_for_proposal(cluster, view)
        held_s = await _wait_for_commit(cluster, known, node)
        await _wait_for_failover(cluster, names, node)
        with probe_workers(cluster) as after:
            began = [_began_s(after.get(name, ())) for name in names]
            wrong = [
                f
                for n in names
                if (f := check_single_instance(n, node, before[n], after.get(n, ())))
            ]
    await _clean_up(cluster, names, node)
    return Failover(
        case,
        vms,
        min(decided_s, held_s) - killed_s,
        held_s - killed_s,
        min(began) - killed_s,
        max(began) - killed_s,
        tuple(wrong),
    )


async def _victim(cluster: Cluster, case: Case) -> str:
    """Choose the node to kill, waiting for the witness to have a holder if there is one."""
    nodes = [node.name for node in cluster.lab.nodes]
    if not case.has_witness:
        return nodes[0]

    async def check() -> str | None:
        witness = (await cluster.api.get("/status"))["quorum"]["witness"]
        holder = witness and witness["holder"]
        return None if holder is None else str(holder)

    holder = await until("no node acquired the witness", check, TIMEOUT_S)
    return holder if case.dies is Victim.HOLDER else next(n for n in nodes if n != holder)


# ---- observation


@contextlib.contextmanager
def probe_workers(cluster: Cluster) -> Iterator[dict[str, list[WorkerProbe]]]:
    """Yield probes on the workers of all VMs. Their memory stays readable inside the context."""
    by_vm = all_workers(cluster.lab)
    try:
        yield by_vm
    finally:
        for witness in itertools.chain.from_iterable(by_vm.values()):
            witness.close()


class Worker(Protocol):
    """The worker state that shows whether a guest ran twice. Times are on CLOCK_BOOTTIME."""

    node: str

    @property
    def runs(self) -> bool: ...

    @property
    def beat_s(self) -> float: ...

    @property
    def changed_s(self) -> float: ...


def check_single_instance(
    vm: str, node: str, before: Sequence[Worker], after: Sequence[Worker]
) -> str:
    """Return an error message unless the VM runs exactly once, on another node; otherwise ""."""
    now = [witness for witness in after if witness.runs]
    if [witness for witness in before if witness.runs]:
        return f"{vm} still runs on {node}, which was killed"
    if len(now) != 1 or now[0].node == node:
        where = ", ".join(witness.node for witness in now)
        return (
            f"{vm} has {plural(len(now), 'running instance')} after {node} was killed "
            f"({where or 'nowhere'})"
        )
    if max(witness.beat_s for witness in before) > now[0].changed_s:
        return f"{vm} ran on {now[0].node} before it had stopped on {node}"
    return ""


def _began_s(workers: Sequence[WorkerProbe]) -> float:
    return min((w.changed_s for w in workers if w.runs), default=NAN)


async def _wait_for_proposal(cluster: Cluster, view: int) -> float:
    """Poll for a view newer than `view` and return when it was first seen."""

    async def check() -> float | None:
        now = (await cluster.api.get("/status"))["view"]
        return boottime() if now is not None and now["number"] > view else None

    return await until("no view without the dead node was proposed", check, TIMEOUT_S, INTERVAL_S)


async def _wait_for_commit(cluster: Cluster, known: int, node: str) -> float:
    """Return when a view without the node was committed, according to the event log."""

    async def check() -> float | None:
        for event in await cluster.api.get("/log", after=known, limit=1000):
            if event["id"] == EventId.NODE_REMOVED and event["node"] == node:
                (removal,) = await cluster.in_own_time([event])
                return float(removal["at"]) - STEADY_OFFSET_S
        return None

    return await until(f"{node} was not removed", check, TIMEOUT_S)


async def _wait_for_failover(cluster: Cluster, names: Sequence[str], node: str) -> None:
    async def check() -> bool | None:
        rows = {row["name"]: row for row in await cluster.api.vms()}
        back = [row for row in map(rows.__getitem__, names) if _is_back(row, node)]
        return True if len(back) == len(names) else None

    await until(f"not all VMs of {node} failed over", _tolerant(check), TIMEOUT_S)


def _is_back(row: Vm, node: str) -> bool:
    return bool(row["state"] == "Online" and row["node"] != node and row["steps"])


# ---- set-up and clean-up


async def _start_vms(cluster: Cluster, names: Sequence[str], node: str) -> None:
    """Create the VMs on `node` and wait until they run.

    With such a short lease the leader may resign on a busy machine, so requests are retried.
    """

    async def check() -> bool | None:
        steps = {row["name"]: row["steps"] for row in await cluster.api.vms()}
        body = {"memory": VM_BYTES, "node": node, "workload": GUEST, "fill": "zero"}
        for name in names:
            if name not in steps:
                await cluster.api.post("/vms", {"name": name, **body})
        return True if all(steps.get(name) for name in names) else None

    await until(f"not all VMs started on {node}", _tolerant(check), TIMEOUT_S)


async def _delete_vms(cluster: Cluster, names: Sequence[str]) -> None:
    async def check() -> bool | None:
        states = {row["name"]: row["state"] for row in await cluster.api.vms()}
        for name in names:
            if states.get(name) == "Offline":
                await cluster.api.delete(f"/vms/{name}")
            elif name in states:
                await cluster.api.post(f"/vms/{name}/stop")
        return None if states.keys() & set(names) else True

    await until("the VMs were not deleted", _tolerant(check), TIMEOUT_S)


def _tolerant(check: Callable[[], Awaitable[bool | None]]) -> Callable[[], Awaitable[bool | None]]:
    """Wrap `check` to retry on API errors and to poll less often, as listing many VMs is costly."""

    async def wrapper() -> bool | None:
        with contextlib.suppress(CliError):
            if await check():
                return True
        await asyncio.sleep(5 * POLL_INTERVAL_S)
        return None

    return wrapper


async def _clean_up(cluster: Cluster, names: Sequence[str], node: str) -> None:
    """Delete the VMs and restart the node."""
    await _delete_vms(cluster, names)
    cluster.lab = await restart_node(cluster.lab, node)
    await cluster.wait_for_node(node, "Up", TIMEOUT_S)


# ---- output


def rows(failovers: Sequence[Failover]) -> Iterator[tuple[str, ...]]:
    """Yield a table row with medians, ranges and bounds for each case and VM count."""
    order = sorted(failovers, key=lambda failover: (str(failover.case), failover.vms))
    for (case, vms), group in itertools.groupby(
        order, key=lambda failover: (failover.case, failover.vms)
    ):
        same = list(group)
        problem = next((failover.problem for failover in same if failover.problem), None)
        yield (
            str(case),
            str(vms),
            spread([failover.decided_s for failover in same]),
            spread([failover.held_s for failover in same]),
            f"{view_bound_s(case, TIMING):.2f}",
            spread([failover.first_s for failover in same]),
            spread([failover.last_s for failover in same]),
            f"{running_bound_s(case, TIMING, vms):.2f}",
            problem or "within",
        )


def spread(figures: Sequence[float]) -> str:
    """Format the median and range, ignoring failed rounds."""
    return spread_text(figure for figure in figures if not math.isnan(figure))


def as_table(failovers: Sequence[Failover]) -> Table:
    timing = f"delay {TIMING.delay_s * 1000:g} ms, threshold {TIMING.threshold}"
    headings = (
        *("killed node", "VMs", "declared down", "view committed", "limit", "first VM running"),
        *("all running", "limit", "result"),
    )
    caption = "median (min to max); limits are the bounds in docs/internals/protocol.md"
    return Table(
        f"Seconds after a node is killed: {timing}", headings, list(rows(failovers)), caption
    )


def as_data(failovers: Sequence[Failover]) -> list[dict[str, Any]]:
    """Return one entry per round, with null for values that could not be measured."""
    return [
        {
            **{key: _nan_to_none(value) for key, value in asdict(failover).items()},
            "case": str(failover.case),
            "sum": bound_terms(failover.case, TIMING),
            "until_view_s": view_bound_s(failover.case, TIMING),
            "until_running_s": running_bound_s(failover.case, TIMING, failover.vms),
            "trouble": failover.problem,
        }
        for failover in failovers
    ]


def _nan_to_none(value: object) -> object:
    return None if isinstance(value, float) and math.isnan(value) else value


def run_benchmark(options: Options) -> PartResult:
    samples = uvloop.run(measure_failovers(options.rounds, options.folder, options.note))
    is_met = not any(sample.problem for sample in samples)
    vms = sum(sample.vms for sample in samples)
    goals = [goal_evidence("correct and within bounds", vms, "failovers", is_met=is_met)]
    return PartResult(as_data(samples), [as_table(samples)], evidence=goals)
