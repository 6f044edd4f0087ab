"""Time `hvlab whatif` on 16 nodes and 500 VMs of real sizes."""

import os
import time
from collections import Counter
from collections.abc import Callable
from typing import Any

import yaml

from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
    verdict_text,
)
from lab.report.page import Table
from lab.topology.topology import Topology, parse_topology
from lab.verify.checker.evidence import Evidence
from lab.windows.whatif.answers import answer_cases
from lab.windows.whatif.cases import cases_of

NODES, VMS, VOLUMES = 16, 500, 8
GOAL_S = 156.0
"""Three times what 0.2.0 took for its 38 cases."""

SIZES_GIB = (2, 4, 4, 8, 8, 16, 32)


def large_topology() -> Topology:
    """Return a cluster under 2022, where a failover waits four minutes for the node."""
    nodes = [f"HV{number:02}" for number in range(1, NODES + 1)]
    networks: dict[str, dict[str, Any]] = {
        "management": {"gateway": True},
        "cluster": {},
        "migration": {},
        "iscsi-a": {"role": "None"},
        "iscsi-b": {"role": "None"},
    }
    vms = {
        f"vm{number:03}": {
            "memory": f"{SIZES_GIB[number % len(SIZES_GIB)]}GiB",
            "node": nodes[number % NODES],
            "switch": "external",
            "disk": "127GiB",
            "volume": f"Volume{number % VOLUMES + 1}",
        }
        for number in range(VMS)
    }
    luns = [{"name": f"csv{n}", "size": "16384GiB", "use": "volume"} for n in range(VOLUMES)]
    lab = {
        "name": "large",
        "personality": "2022",
        "networks": {
            name: {"subnet": f"10.0.{number}.0/24", **keys}
            for number, (name, keys) in enumerate(networks.items(), 1)
        },
        "quorum": {"witness": {"share": "witness"}},
        "san": {"luns": luns},
        "nodes": {name: {"memory": "512GiB", "switches": ["external"]} for name in nodes},
        "vms": vms,
    }
    return parse_topology(yaml.safe_dump(lab, sort_keys=False))


def measure_whatif(note: Callable[[str], None]) -> dict[str, Any]:
    """Answer all cases once. The CPU time includes the forked processes."""
    note(f"whatif: {NODES} nodes and {VMS} VMs")
    began_s, began_cpu_s = time.monotonic(), sum(os.times()[:4])
    topology = large_topology()
    answers = list(answer_cases(topology, "large.yaml", cases_of(topology)))
    return {
        "seconds": time.monotonic() - began_s,
        "cpu_s": sum(os.times()[:4]) - began_cpu_s,
        "verdicts": Counter(answer.verdict.value for answer in answers),
        "longest_down_s": max(max(answer.down_s.values(), default=0.0) for answer in answers),
    }


def evidence(result: dict[str, Any]) -> Evidence:
    """A case whose simulation stops early takes no time, so all must have an answer."""
    unanswered = result["verdicts"].get("inconclusive", 0)
    return goal_evidence(
        f"under {GOAL_S:g} s",
        sum(result["verdicts"].values()) - unanswered,
        "cases",
        is_met=result["seconds"] < GOAL_S,
        missing=f"{unanswered} of the cases had no answer" if unanswered else "",
    )


def as_table(result: dict[str, Any]) -> Table:
    title = f"hvlab whatif on {NODES} nodes and {VMS} VMs under 2022"
    row = (
        ", ".join(f"{count} {verdict}" for verdict, count in result["verdicts"].items()),
        *(f"{result[key]:.0f} s" for key in ("longest_down_s", "seconds", "cpu_s")),
        f"{verdict_text(evidence(result))} (under {GOAL_S:g} s)",
    )
    return Table(title, ("cases", "longest down", "time", "CPU time", "goal"), [row])


def run_benchmark(options: Options) -> PartResult:
    result = measure_whatif(options.note)
    goals = [evidence(result)]
    return PartResult(result, [as_table(result)], evidence=goals)
