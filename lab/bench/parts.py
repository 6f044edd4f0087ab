"""The table of benchmarks: how to run each `Part` of `make bench`."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median

import uvloop

from lab.bench import Part, guide, rehearsal, shell
from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
    not_measured,
)
from lab.bench.cluster import failover, shared_link, whatif
from lab.bench.console import browser
from lab.bench.console import measure as console
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.host_load import missing_processors
from lab.bench.experiment.stats import Note
from lab.bench.migration import (
    codecs,
    curves,
    draining,
    emulated,
    migrations,
    page_path,
    run_goals,
    sizes,
)
from lab.bench.storage import disk_links, guest_io, initiators, interference, redirected, vhds
from lab.process.namespaces import missing_capabilities
from lab.report.page import Table
from tests.rigs.bench.cluster import heartbeats, history, idle_agents, largest, scale
from tests.rigs.bench.links import slow_links as links
from tests.rigs.bench.linux import measure as linux
from tests.support.tgtd import find_executable


@dataclass(frozen=True, slots=True)
class Benchmark:
    run: Callable[[Options], PartResult]
    about: str
    minutes: int
    """A rough time with the default options, on two processors."""

    needs: str = ""
    rounds_max: int | None = None
    missing_requirement: Callable[[], str | None] = lambda: None


def run_part(part: Part, options: Options) -> PartResult:
    """Run one benchmark, or report what this machine lacks for it."""
    benchmark = BENCHMARKS[part]
    if missing := benchmark.missing_requirement():
        return _skipped(part, missing)
    if benchmark.rounds_max is not None:
        options = replace(options, rounds=min(options.rounds, benchmark.rounds_max))
    try:
        return benchmark.run(options)
    except Unsupported as error:
        return _skipped(part, str(error))


def _skipped(part: Part, reason: str) -> PartResult:
    table = Table(part.value, ("result",), [(f"not available: {reason}",)])
    return PartResult({"not_available": reason}, [table], evidence=[not_measured(reason)])


def _paired(
    title: str, compare: Callable[[int, Path, Note], list[initiators.PairedResult]]
) -> Callable[[Options], PartResult]:
    """Make a benchmark of a comparison of two throughputs."""

    def run(options: Options) -> PartResult:
        pairs = compare(options.rounds, options.folder, options.note)
        data = {pair.name: pair.as_data() for pair in pairs}
        goals = [
            goal_evidence(
                pair.name, len(pair.ratios), "rounds", is_met=median(pair.ratios) >= pair.goal
            )
            for pair in pairs
            if pair.goal
        ]
        return PartResult(data, [initiators.as_table(title, pairs)], evidence=goals)

    return run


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


def _missing_root() -> str | None:
    missing = " and ".join(missing_capabilities())
    return f"the netns fabric needs {missing}: run it as root" if missing else None


def _missing_iscsi_tools() -> str | None:
    for program, package in (("tgtd", "tgt"), ("iscsi-perf", "libiscsi-bin")):
        try:
            find_executable(program)
        except FileNotFoundError:
            return f"{program} is not installed: install the Debian package {package}"
    return None


BENCHMARKS = {
    Part.GUIDE: Benchmark(
        guide.run_benchmark,
        "The guide's claims on bandwidth, RAM in use, load, writes, encryption and networks",
        minutes=3,
    ),
    Part.PAGE_PATH: Benchmark(
        page_path.run_benchmark,
        "Page throughput against a bare socket loop",
        minutes=3,
        needs="userfaultfd",
    ),
    Part.CODECS: Benchmark(codecs.run_benchmark, "The gain from compression and deltas", minutes=8),
    Part.MIGRATIONS: Benchmark(
        migrations.run_benchmark, "Whole migrations against a bare socket loop", minutes=1
    ),
    Part.HEARTBEATS: Benchmark(
        heartbeats.run_benchmark,
        "Gaps between heartbeats during migrations",
        minutes=4,
        needs="8 GiB of free memory",
        rounds_max=1,
    ),
    Part.FAILOVER: Benchmark(
        failover.run_benchmark,
        "How long VMs are down after their node dies",
        minutes=6,
        rounds_max=3,
    ),
    Part.SCALE: Benchmark(
        _run_scale,
        "The cost of 64 nodes and thousands of VMs",
        minutes=25,
        rounds_max=history.FULL.rounds,
    ),
    Part.WHATIF: Benchmark(
        whatif.run_benchmark,
        "The time of hvlab whatif for 16 nodes and 500 VMs",
        minutes=2,
        rounds_max=1,
    ),
    Part.HISTORY: Benchmark(
        history.run_benchmark,
        "The cost of 50,000 old migration records",
        minutes=3,
        rounds_max=history.FULL.rounds,
    ),
    Part.INITIATORS: Benchmark(
        _paired("hvlab's initiator vs. libiscsi", initiators.compare_initiators),
        "hvlab's iSCSI initiator against libiscsi",
        minutes=2,
        needs="tgt, libiscsi-bin",
        rounds_max=10,
        missing_requirement=_missing_iscsi_tools,
    ),
    Part.TARGETS: Benchmark(
        _paired("hvlab's target vs. tgtd", initiators.compare_targets),
        "hvlab's iSCSI target against tgtd",
        minutes=5,
        needs="tgt, libiscsi-bin",
        rounds_max=10,
        missing_requirement=_missing_iscsi_tools,
    ),
    Part.STORAGE: Benchmark(
        guest_io.run_benchmark,
        "A guest's disk throughput, and its pause when a volume moves",
        minutes=4,
    ),
    Part.REDIRECTED: Benchmark(
        _paired("Redirected vs. direct I/O", redirected.compare_redirected),
        "Redirected against direct I/O",
        minutes=2,
    ),
    Part.VHDS: Benchmark(
        _paired("Kinds of virtual disk vs. a fixed one", vhds.compare_vhds),
        "Dynamic and differencing disks against a fixed one",
        minutes=4,
    ),
    Part.DISK_LINKS: Benchmark(
        disk_links.run_benchmark,
        "Saves, first writes and migrations of VMs with disks, over links with a rate",
        minutes=6,
        needs="in part, a git clone",
        rounds_max=5,
    ),
    Part.SIZES: Benchmark(
        sizes.run_benchmark,
        "The cost of unused memory and disk space",
        minutes=3,
        needs="in part, a git clone",
        rounds_max=5,
    ),
    Part.DRAIN: Benchmark(draining.run_benchmark, "A node's drain against its forecast", minutes=5),
    Part.INTERFERENCE: Benchmark(
        interference.run_benchmark, "A migration and redirected I/O on one network", minutes=3
    ),
    Part.CURVES: Benchmark(
        curves.run_benchmark,
        "Transfer time by rate limit, memory and load",
        minutes=8,
        needs="two processors",
        missing_requirement=missing_processors,
    ),
    Part.ONE_WIRE: Benchmark(
        shared_link.run_benchmark,
        "Heartbeats beside migrations, with and without traffic classes",
        minutes=2,
        needs="root",
        rounds_max=1,
        missing_requirement=_missing_root,
    ),
    Part.EMULATED: Benchmark(
        emulated.run_benchmark,
        "Migrations over 1 Gbit/s against theory, on each fabric",
        minutes=2,
        needs="in part, root",
        rounds_max=emulated.ROUNDS_MAX,
    ),
    Part.LINKS: Benchmark(
        links.run_benchmark,
        "Migrations over slow, distant and fast links",
        minutes=35,
        needs="in part, root and QEMU",
        rounds_max=5,
    ),
    Part.LINUX: Benchmark(
        linux.run_benchmark,
        "A Linux guest's migration against QEMU's own",
        minutes=7,
        needs="QEMU, the guest image, hvlab[bench]",
        rounds_max=linux.ROUNDS_MAX,
        missing_requirement=linux.missing_requirement,
    ),
    Part.CONSOLE: Benchmark(
        console.run_benchmark,
        "The console's response times and its cost",
        minutes=4,
        needs="Chromium, playwright",
        rounds_max=5,
        missing_requirement=browser.missing_requirement,
    ),
    Part.SHELL: Benchmark(
        shell.run_benchmark,
        "The start of hvlab shell, and a long pipeline",
        minutes=1,
        needs="PowerShell",
        rounds_max=5,
        missing_requirement=shell.missing_requirement,
    ),
    Part.REHEARSE: Benchmark(
        rehearsal.run_benchmark,
        "A rehearsal against one plain run",
        minutes=10,
        needs="PowerShell",
        rounds_max=5,
        missing_requirement=shell.missing_requirement,
    ),
    Part.GOALS: Benchmark(
        run_goals.run_benchmark,
        "Blackout, throughput and forecasts against their goals",
        minutes=70,
        needs="in part, root and QEMU",
    ),
}
