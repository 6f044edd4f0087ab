"""The benchmarks of hvlab's own parts. Each backs a figure of the manual, or a default."""

from dataclasses import replace
from functools import partial

import uvloop

from lab.bench.benchmark import Benchmark, Options, PartResult, goal_evidence
from lab.report.page import Table
from tests.rigs.bench.cluster import heartbeats, history, idle_agents, largest, scale
from tests.rigs.bench.links import fast_links, postcopy_links, slow_links
from tests.rigs.bench.linux import measure as linux


def _run_scale(options: Options) -> PartResult:
    folder, note = options.folder, options.note
    rest = uvloop.run(scale.measure_idle(scale.FULL, folder / "idle", note))
    idle = [
        uvloop.run(idle_agents.measure_idle_agents(size, folder / str(size.real), note))
        for size in idle_agents.SIZES
    ]
    large = uvloop.run(largest.measure_largest(largest.FULL, folder / "largest", note))
    aged = history.run_benchmark(replace(options, folder=folder / "history"))
    figures = {
        **rest.as_data(),
        "idle_agents": [agents.as_data() for agents in idle],
        "largest": large.as_data(),
        "history": aged.data,
    }
    idle_rows = [*scale.table_rows(rest), *(agents.table_row() for agents in idle)]
    tables = [
        Table(title, ("what", "figure"), rows, "median (min to max)")
        for title, rows in (
            ("A large idle cluster", idle_rows),
            ("The largest cluster", large.table_rows()),
        )
    ]
    goals = [
        goal_evidence("idle", rest.online, "VMs", is_met=not rest.problem),
        *large.evidence(),
        *aged.evidence,
    ]
    return PartResult(figures, [*tables, *aged.tables], evidence=goals)


BENCHMARKS = {
    "slow-links": Benchmark(
        slow_links.run_benchmark,
        "Migrations over slow and distant links",
        minutes=20,
        needs="in part, root and QEMU",
        rounds_max=5,
    ),
    "fast-links": Benchmark(
        partial(fast_links.run_benchmark, fabrics=slow_links.FABRICS),
        "Migrations over links of up to 10 Gbit/s",
        minutes=5,
        needs="in part, root",
        rounds_max=5,
    ),
    "post-copy-links": Benchmark(
        partial(postcopy_links.run_benchmark, fabrics=slow_links.FABRICS),
        "Post-copy over distant links",
        minutes=10,
        needs="in part, root and QEMU",
        rounds_max=5,
    ),
    "linux": Benchmark(
        linux.run_benchmark,
        "A Linux guest's migration against QEMU's own",
        minutes=7,
        needs="QEMU, the guest image",
        rounds_max=linux.ROUNDS_MAX,
        missing_requirement=linux.missing_requirement,
    ),
    "heartbeats": Benchmark(
        heartbeats.run_benchmark,
        "Gaps between heartbeats during migrations",
        minutes=4,
        needs="8 GiB of free memory",
        rounds_max=1,
    ),
    "scale": Benchmark(
        _run_scale,
        "The cost of 64 nodes and thousands of VMs",
        minutes=25,
        rounds_max=history.FULL.rounds,
    ),
    "history": Benchmark(
        history.run_benchmark,
        "The cost of 50,000 old migration records",
        minutes=3,
        rounds_max=history.FULL.rounds,
    ),
}
