"""Run a comparison: measure all its cases, interleaved, for several rounds."""

import contextlib
import statistics
from collections.abc import Awaitable, Callable
from contextlib import closing
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from agent.memory.io.guest_memory import VmMemory
from agent.vm.io.fill import fill_memory
from lab.bench.experiment.case import Case
from lab.bench.experiment.design import Experiment
from lab.bench.experiment.qemu.driver import measure_migration
from lab.bench.experiment.qemu.guests import Qemu
from lab.bench.experiment.qemu.qmp import QemuConfig, QemuLoad
from lab.bench.experiment.stats import Note, Spread, interleaved, ratios
from lab.bench.experiment.testbed import Measurement, Testbed
from lab.bench.iperf import iperf_bytes_per_s
from lab.bench.migration import comparisons
from lab.common.errors import LabError
from protocol.names import Fill
from protocol.workload import parse_workload

SEED = 7
"""Gives hvlab and QEMU the same memory content."""


@dataclass(slots=True)
class CaseResult:
    """The runs of one case, or in `missing` the reason why it could not be measured."""

    case: Case
    runs: list[Measurement] = field(default_factory=list)
    missing: str = ""
    failures: list[str] = field(default_factory=list)
    """A message for each failed attempt, even if the retry succeeded."""

    def spread(self, figure: Callable[[Measurement], float | None]) -> Spread | None:
        """Return the spread of a metric, or None unless every run has it."""
        figures = [figure(run) for run in self.runs]
        known = [value for value in figures if value is not None]
        return Spread.of(known) if known and len(known) == len(figures) else None

    def relative_to(self, first: "CaseResult") -> Spread | None:
        """Return the total time relative to `first`, paired by round."""
        if len(self.runs) != len(first.runs) or not self.runs:
            return None
        mine = [run.total_s for run in self.runs]
        return Spread.of(ratios(mine, [run.total_s for run in first.runs]))

    @property
    def median_run(self) -> Measurement:
        """The run with the median total time, used for plots."""
        middle = statistics.median_low([run.total_s for run in self.runs])
        return next(run for run in self.runs if run.total_s == middle)


@dataclass(slots=True)
class ComparisonResult:
    """The results of a comparison. `wire` is the iperf3 throughput in bytes per second."""

    comparison: Experiment
    memory_bytes: int
    found: list[CaseResult]
    wire: list[float] = field(default_factory=list)
    remarks: list[str] = field(default_factory=list)


def qemu_config(case: Case) -> QemuConfig:
    request = case.request
    return QemuConfig(
        case.name,
        downtime_ms=round(request.downtime * 1e3) if request.downtime else 300,
        streams=request.streams or 0,
        compression=case.options.get("compress", "none"),
        post_copy_after=1 if case.policy == "post-copy" else None,
        on_linux=case.qemu == "linux",
    )


async def run_comparison(
    comparison: Experiment,
    asked_bytes: int,
    rounds: int,
    folder: Path,
    note: Note,
    *,
    wire: bool = True,
    on_run: Callable[[ComparisonResult, float], None] = lambda result, share: None,
) -> ComparisonResult:
    """Run the cases interleaved, on one VM while their guest and link are the same.

    With `wire`, each round also runs iperf3. `on_run` gets the result so far and the share done.
    """
    size = comparisons.memory_bytes(comparison, asked_bytes)
    rounds = min(rounds, comparisons.ROUNDS_MAX.get(comparison.name, rounds))
    result = ComparisonResult(comparison, size, [CaseResult(case) for case in comparison.cases])
    cases = [comparisons.resized(case, size) for case in comparison.cases]
    experiment = replace(comparison, cases=cases)
    topology = experiment.topology_for(cases[0])
    async with contextlib.AsyncExitStack() as stack:
        testbed = await stack.enter_async_context(Testbed(topology, folder))
        try:
            if any(case.qemu for case in cases):
                qemu = Qemu.locate(folder)
                result.remarks.append(f"{qemu.name}, congestion control {qemu.congestion}.")
                content = stack.enter_context(closing(VmMemory.create("bench-content", size)))
                for _ in fill_memory(content, Fill.RANDOM, SEED):
                    pass
        except LabError as error:
            result.remarks.append(str(error))
            for case_result in result.found:
                case_result.missing = str(error) if case_result.case.qemu else ""
                case_result.failures += [str(error)] if case_result.case.qemu else []

        async def measure(case: Case) -> Measurement:
            if not case.qemu:
                await testbed.use(experiment.topology_for(case))
                # A warm-up would give a forecast more history than it is meant to have.
                if not testbed.is_started and not case.estimate_first:
                    await testbed.measure(case)
                return await testbed.measure(case)
            await testbed.clear()
            guest = parse_workload(case.workload)
            load = QemuLoad(guest.rate_bytes_per_s, guest.set_bytes)
            return await measure_migration(qemu, qemu_config(case), load, content, folder / "qemu")

        pairs = list(zip(cases, result.found, strict=True))
        for step, (number, (case, case_result)) in enumerate(interleaved(pairs, rounds)):
            if wire and step % len(cases) == 0:
                _measure_iperf(result, note)
            if not case_result.missing:
                note(f"{comparison.name}, round {number + 1} of {rounds}: {case.name}")
                await _add_run(case_result, partial(measure, case), result.remarks)
                on_run(result, (step + 1) / (rounds * len(cases)))
    return result


async def _add_run(
    case_result: CaseResult, measure: Callable[[], Awaitable[Measurement]], remarks: list[str]
) -> None:
    """Measure one run. If the case has succeeded before, record a failure and retry once."""
    for _ in range(2):
        try:
            case_result.runs.append(await measure())
            return
        except LabError as error:
            case_result.failures.append(str(error))
            if not case_result.runs:
                case_result.missing = str(error)
                return
            remarks.append(f"{case_result.case.name} was retried: {error}")
    case_result.missing = "It failed twice in one round; see the remarks."


def _measure_iperf(result: ComparisonResult, note: Note) -> None:
    """Run iperf3, which is optional: report an error only once and carry on."""
    try:
        result.wire.append(iperf_bytes_per_s())
    except LabError as error:
        if str(error) not in result.remarks:
            result.remarks.append(str(error))
            note(str(error))


def as_data(result: ComparisonResult) -> dict[str, Any]:
    """Return all results as JSON data."""
    return {
        "about": result.comparison.about,
        "memory_bytes": result.memory_bytes,
        "wire_bytes_per_s": Spread.of(result.wire).as_data() if result.wire else None,
        "results_to_judge": {"copy_s": True, "blackout_s": False, "lost_work_s": False},
        "remarks": result.remarks,
        "cases": [_case_data(case_result, result.found[0]) for case_result in result.found],
    }


def _case_data(case_result: CaseResult, first: CaseResult) -> dict[str, Any]:
    relative = case_result.relative_to(first)
    return {
        "name": case_result.case.name,
        "load": comparisons.load_name(case_result.case),
        "policy": None if case_result.case.qemu else case_result.case.policy,
        "travel": {} if case_result.case.qemu else dict(case_result.case.options),
        "missing": case_result.missing or None,
        "failures": case_result.failures,
        "total_to_first": None if relative is None else relative.as_data(),
        "runs": [{**asdict(run), "whole_s": run.whole_s} for run in case_result.runs],
    }
