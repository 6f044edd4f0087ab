"""Load the comparisons of `hvlab bench` from the files in `lab/bench/experiment/builtin`.

Names follow QEMU's guestperf where possible, and case names appear in JSON results.
"""

import functools
from dataclasses import replace

from lab.bench.experiment.case import Case
from lab.bench.experiment.design import BUILTIN, Experiment, load_experiment
from protocol.names import PAGE_BYTES
from protocol.workload import parse_workload

NAMES = (
    *("rounds", "policies", "auto-converge", "post-copy", "compression", "compression-random"),
    *("compression-threads", "delta", "kept", "streams", "ladder", "marking", "checks"),
    *("encryption", "workloads", "qemu", "qemu-busy"),
)
TIMED_GOALS = (
    *("total", "blackout", "post-copy", "fast-writer"),
    *("text", "random", "delta", "forecast"),
)
RATE_LIMIT = "118MB/s"
GBIT_BYTES_PER_S = 125_000_000
LIGHT = "uniform:rate=20MB/s,set=64MiB"
GIB, SMALL_BYTES_MIN = 1 << 30, 16 << 20
ROUNDS_MAX = {"marking": 2, "verify": 2}
LOAD_NAMES = {
    ("idle", "text"): "text",
    ("idle", "zero"): "zero pages",
    ("uniform:rate=1GB/s,set=512MiB", "random"): "uniform 1 GB/s over 512 MiB",
    ("uniform:rate=60MB/s,set=32MiB", "zero"): "uniform 60 MB/s over 32 MiB",
    ("records:rate=500MB/s,set=32MiB", "random"): "64 bytes of hot pages",
}
"""The names in JSON results of the guests that `workloads.yaml` does not name."""


@functools.cache
def comparison(name: str) -> Experiment:
    """Return a comparison such as `policies` or `goals/total`, as for `--memory 1GiB`."""
    if name == "goals/forecast":
        plain = comparison("workloads")
        cases = [replace(case, memory_bytes=GIB, estimate_first=True) for case in plain.cases]
        about = "the named workloads at 1 Gbit/s, predicted and measured"
        return replace(plain, name="forecast", about=about, cases=cases)
    experiment = load_experiment(BUILTIN / f"{name}.yaml")
    if name == "goals/verify":
        cases = [
            replace(case, name=f"{goal}: {case.name}", verify="full", estimate_first=False)
            for goal in TIMED_GOALS
            for case in comparison(f"goals/{goal}").cases
            if not case.qemu
        ]
        return replace(experiment, cases=[*cases, *experiment.cases])
    return experiment


def memory_bytes(experiment: Experiment, asked_bytes: int) -> int:
    """Scale the file's VM size by `--memory`. The theory of `marking` needs its fixed size."""
    size = experiment.cases[0].memory_bytes
    if experiment.name == "marking":
        return size
    return asked_bytes if size == GIB else max(SMALL_BYTES_MIN, size * asked_bytes // GIB)


def resized(case: Case, size_bytes: int) -> Case:
    return replace(case, memory_bytes=size_bytes, workload=fitted(case.workload, size_bytes))


def fitted(workload: str, size_bytes: int) -> str:
    """Cap the working set, which must be the last setting, at half of the VM's memory."""
    set_bytes = min(parse_workload(workload).set_bytes, size_bytes // 2) // PAGE_BYTES * PAGE_BYTES
    return f"{workload.partition('set=')[0]}set={set_bytes}" if set_bytes else workload


def load_name(case: Case) -> str:
    named = {(known.workload, known.fill): known.name for known in comparison("workloads").cases}
    return (named | LOAD_NAMES).get((case.workload, case.fill), case.workload)
