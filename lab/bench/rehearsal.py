"""Time a whole `hvlab rehearse` against `hvlab up` and one plain run, and watch its memory."""

import contextlib
import subprocess
import time
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median

import psutil

from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
    verdict_text,
)
from lab.bench.experiment.stats import ratios, spread_text
from lab.bench.shell import HVLAB
from lab.common.errors import LabError
from lab.process.home import Home
from lab.report.page import Table
from lab.verify.checker.evidence import Evidence
from protocol.io.packages import child_environment

RATIO_MAX, GROWTH_MAX = 20.0, 1.1
TOPOLOGY = """
name: bench
personality: 2012r2
timing: {delay: 500ms, threshold: 6}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}, node3: {memory: 1GiB}}
quorum: {witness: {share: witness}}
san: {luns: [{name: data, size: 1GiB, use: volume}]}
vms:
  vm1: {memory: 32MiB, node: node2}
  vm2: {memory: 32MiB, node: node2}
  vm3: {memory: 32MiB, node: node3}
"""
SCRIPT = """
$ErrorActionPreference = 'Stop'
if (Get-ClusterNode | Where-Object State -notin 'Up', 'Paused') { throw 'the cluster is degraded' }
try {
    Suspend-ClusterNode node2 -Drain -Wait
    $left = Get-ClusterNode node2 | Get-ClusterGroup | Where-Object GroupType -eq VirtualMachine
    if ($left) { throw "still on node2: $left" }
}
catch {
    Resume-ClusterNode node2 -ErrorAction Continue
    throw
}
"""


@dataclass(frozen=True, slots=True)
class Measurement:
    seconds: float
    memory_bytes: list[int]
    """Of the command's own process, at each line of progress. The labs end with their cases."""


def _run(folder: Path, *arguments: str) -> Measurement:
    home = Home.temporary(folder / "home")
    environment = child_environment() | {"HVLAB_HOME": str(home.root), "HVLAB_API": ""}
    began_at, memory_bytes, line = time.monotonic(), [], ""
    with subprocess.Popen(
        [*HVLAB, *arguments],
        cwd=folder,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        for line in process.stdout or ():
            if line.startswith("["):
                with contextlib.suppress(psutil.Error):
                    memory_bytes.append(psutil.Process(process.pid).memory_info().rss)
    if process.returncode != 0:
        message = home.rescue_logs(line.strip())
        raise LabError(f"hvlab {arguments[0]} exited with {process.returncode}: {message}")
    return Measurement(time.monotonic() - began_at, memory_bytes)


def _plain_run_s(folder: Path) -> float:
    up = _run(folder, "up", "lab.yaml")
    try:
        return up.seconds + _run(folder, "shell", "-File", "drain.ps1").seconds
    finally:
        _run(folder, "down", "--yes")


def run_benchmark(options: Options) -> PartResult:
    folder = options.folder
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "lab.yaml").write_text(TOPOLOGY, encoding="utf-8")
    (folder / "drain.ps1").write_text(SCRIPT, encoding="utf-8")
    _plain_run_s(folder)  # the first run compiles the modules
    plain_s, rehearsals = [], []
    for number in range(options.rounds):
        options.note(f"rehearse, round {number + 1} of {options.rounds}")
        plain_s.append(_plain_run_s(folder))
        rehearsals.append(_run(folder, "rehearse", "drain.ps1", "--topology", "lab.yaml"))
    whole_s = [rehearsal.seconds for rehearsal in rehearsals]
    ratio = ratios(whole_s, plain_s)
    growth = [max(rehearsal.memory_bytes) / rehearsal.memory_bytes[0] for rehearsal in rehearsals]
    cases = min(len(rehearsal.memory_bytes) for rehearsal in rehearsals)
    speed = goal_evidence("time", cases, "cases", is_met=median(ratio) <= RATIO_MAX)
    memory = goal_evidence("memory", cases - 1, "later cases", is_met=median(growth) <= GROWTH_MAX)
    rows = [
        ("hvlab up and one run, s", spread_text(plain_s), ""),
        (f"rehearsal of {len(rehearsals[0].memory_bytes)} cases, s", spread_text(whole_s), ""),
        ("ratio", spread_text(ratio), _goal(speed, RATIO_MAX)),
        ("peak memory / after the first case", spread_text(growth), _goal(memory, GROWTH_MAX)),
    ]
    title = "hvlab rehearse of a careful drain"
    data = {"plain_s": plain_s, "rehearsals": list(map(asdict, rehearsals)), "ratio": median(ratio)}
    table = Table(title, ("what", "median (min to max)", "goal"), rows)
    return PartResult(data, [table], evidence=[speed, memory])


def _goal(evidence: Evidence, limit: float) -> str:
    return f"{verdict_text(evidence)} (at most {limit:g})"
