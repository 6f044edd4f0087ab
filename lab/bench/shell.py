"""Measure how long `hvlab shell` takes to start, and how many requests a long pipeline makes."""

import asyncio
import json
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median
from typing import Any

import uvloop

from cli.pwsh.io.install import OFFLINE, NoPowerShell, require_pwsh
from cli.pwsh.io.launch import prepare
from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
    outcome,
    verdict_text,
)
from lab.bench.experiment.stats import Note, Spread, format_number, interleaved
from lab.common.errors import LabError
from lab.process.home import Home
from lab.report.page import Table
from lab.verify.checker.evidence import Evidence
from protocol.io.packages import child_environment
from tests.rigs.bench.cluster import scale

START_RATIO_MAX = 3.0
COMMAND = "Get-ClusterNode"
PIPELINE = """
$owners = @(Get-ClusterGroup | Where-Object GroupType -eq VirtualMachine |
    ForEach-Object { $_.OwnerNode.Name } | Where-Object { $_ })
$owners.Count
[Hvlab.Api]::RequestCount
"""
HVLAB = (sys.executable, "-c", "from hvlab._root import main; main()")
"""What the installed `hvlab` command runs."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The numbers of groups in the two clusters, and of nodes in each. A node holds 256 VMs."""

    small: int = 10
    large: int = 1000
    nodes: int = 8


FULL = Plan()


@dataclass(frozen=True, slots=True)
class ShellResult:
    plan: Plan
    empty_s: Sequence[float]
    command_s: Sequence[float]
    small_requests: int
    large_requests: int

    @property
    def start_ratio(self) -> float:
        return median(self.command_s) / median(self.empty_s)

    def evidence(self) -> list[Evidence]:
        is_fast = self.start_ratio <= START_RATIO_MAX
        is_constant = self.large_requests == self.small_requests
        return [
            goal_evidence("start", len(self.command_s), "starts", is_met=is_fast),
            goal_evidence("requests", self.large_requests, "requests", is_met=is_constant),
        ]

    def verdicts(self) -> dict[str, bool]:
        return {each.subject: outcome(each) is True for each in self.evidence()}

    def as_data(self) -> dict[str, Any]:
        return {**asdict(self), "start_ratio": self.start_ratio, "held": self.verdicts()}


async def measure_shell(rounds: int, folder: Path, note: Note, plan: Plan = FULL) -> ShellResult:
    empty_s: list[float] = []
    command_s: list[float] = []
    requests = []
    for case, groups in enumerate((plan.small, plan.large)):
        size = scale.Size(real=plan.nodes, synthetic=0, vms=groups)
        async with scale.large_cluster(size, folder / str(case), note) as cluster:
            await scale.create_idle_vms(cluster, groups, note)
            home = Home.containing(cluster.lab).root
            env = child_environment() | OFFLINE | {"HVLAB_HOME": str(home), "HVLAB_API": ""}
            requests.append(await _count_requests(groups, env))
            if case == 0:
                pwsh = (await asyncio.to_thread(prepare, cluster.lab.api)).argv("-Command", ";")
                cases = [(pwsh, empty_s), ([*HVLAB, "shell", "-Command", COMMAND], command_s)]
                await _time_starts(cases, rounds, env, note)
    return ShellResult(plan, empty_s, command_s, *requests)


async def _time_starts(
    cases: Sequence[tuple[list[str], list[float]]], rounds: int, env: Mapping[str, str], note: Note
) -> None:
    """Time both commands in each round, alternating which goes first."""
    for argv, _ in cases:
        await _run(argv, env)  # each keeps a profile of its previous start
    for _, (argv, samples) in interleaved(cases, rounds, note, "shell"):
        began_s = time.perf_counter()
        await _run(argv, env)
        samples.append(time.perf_counter() - began_s)


async def _count_requests(groups: int, env: Mapping[str, str]) -> int:
    printed = await _run([*HVLAB, "shell", "--json", "-Command", PIPELINE], env)
    owners, requests = json.loads(printed)["output"]
    if owners != groups:
        raise LabError(f"the pipeline read the owners of {owners} groups instead of {groups}")
    return int(requests)


async def _run(argv: Sequence[str], env: Mapping[str, str]) -> bytes:
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        *argv, env=env, stdin=asyncio.subprocess.DEVNULL, stdout=pipe, stderr=pipe
    )
    out, err = await process.communicate()
    if process.returncode != 0:
        raise LabError(f"PowerShell failed: {(err or out).decode(errors='replace').strip()}")
    return out


def as_table(result: ShellResult) -> Table:
    held = {each.subject: verdict_text(each, "met", "MISSED") for each in result.evidence()}
    rows = [
        ("empty pwsh -Command, s", str(Spread.of(result.empty_s)), "", ""),
        (f"hvlab shell -Command {COMMAND}, s", str(Spread.of(result.command_s)), "", ""),
        ("ratio", format_number(result.start_ratio), f"at most {START_RATIO_MAX:g}", held["start"]),
        (f"requests for {result.plan.small:,} groups", str(result.small_requests), "", ""),
        (
            f"requests for {result.plan.large:,} groups",
            str(result.large_requests),
            "the same",
            held["requests"],
        ),
    ]
    return Table("PowerShell", ("what", "median (min to max)", "goal", "result"), rows)


def run_benchmark(options: Options) -> PartResult:
    result = uvloop.run(measure_shell(options.rounds, options.folder, options.note))
    return PartResult(result.as_data(), [as_table(result)], evidence=result.evidence())


def missing_requirement() -> str | None:
    try:
        require_pwsh()
    except NoPowerShell as error:
        return str(error)
    return None
