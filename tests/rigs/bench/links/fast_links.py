"""Migrate over links of several Gbit/s, alone and beside a stream of another traffic class.

Each round starts one lab on each fabric, with a network for each case. An idle VM uses each.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from statistics import median

import uvloop

from lab.bench.benchmark import Options, PartResult, goal_evidence, not_measured, verdict_text
from lab.bench.experiment.case import Case
from lab.bench.experiment.links import client_path
from lab.bench.experiment.stats import interleaved, spread_text
from lab.bench.experiment.testbed import HEADROOM_BYTES, NODES, Testbed, migrate
from lab.bench.experiment.theory import PAYLOAD_SHARE
from lab.bench.experiment.traffic import competing_traffic, delivered_share
from lab.common.errors import LabError
from lab.deploy.cluster import make_topology
from lab.deploy.launch import Programs
from lab.net.fabric.layout import Fabric
from lab.report.page import Table
from lab.topology.topology import Topology
from lab.verify.checker.evidence import Evidence
from protocol.api.attempts import Attempt
from protocol.io.clock import boottime
from protocol.names import Step
from protocol.units import exact_bit_rate, exact_size
from tests.rigs.bench.cluster.heartbeats import PRODUCT, read_gaps

MEMORY_BYTES = 1 << 30
RATES = {"fast2600": 325_000_000, "fast5000": 625_000_000, "fast10000": 1_250_000_000}
UNLIMITED = "unlimited"
SHARED = "shared"
SHARED_BYTES_PER_S = 625_000_000
WEIGHTS = {"migration": 3, "client": 1}
HEARTBEAT_MS = 100
"""A heartbeat counts as missed if the gap before the next is over one and a half times this."""

RATE_SHARE_MIN = 0.95
RATE_SHARE_MAX = 1.02
WEIGHT_TOLERANCE = 0.1
MACHINE_WAS_THE_LIMIT = "the machine was the limit"


@dataclass(frozen=True, slots=True)
class RateSample:
    """The rate of a migration's first round, in whole frames."""

    bytes_per_s: float
    is_limited_by_machine: bool

    @classmethod
    def of(cls, record: Attempt) -> "RateSample":
        first = record["rounds"][0]
        rate = first["wire_bytes"] / first["seconds"] / PAYLOAD_SHARE
        return cls(rate, is_limited_by_machine=record["machine_limit"] is not None)


@dataclass(frozen=True, slots=True)
class SharedSample:
    """Each class's share of the link's rate, and the heartbeats that crossed the lab meanwhile."""

    shares: dict[str, float]
    heartbeats: int
    missed_heartbeats: int
    is_limited_by_machine: bool = False
    """The migration lacked processor time, so the other class may have filled its gaps."""

    @property
    def is_link_full(self) -> bool:
        return sum(self.shares.values()) >= RATE_SHARE_MIN


@dataclass(slots=True)
class FabricResult:
    fabric: str
    rates: dict[str, list[RateSample]] = field(default_factory=dict)
    """By network."""

    shared: list[SharedSample] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Goal:
    """A row of the table. `missing` says why a goal that is not met has no verdict."""

    link: str
    what: str
    samples: Sequence[float]
    target: str
    is_met: bool
    missing: str = ""

    @property
    def evidence(self) -> Evidence:
        subject = f"{self.link}: {self.what}"
        if self.missing and not self.is_met:
            return not_measured(subject, self.missing)
        return goal_evidence(subject, len(self.samples), "samples", is_met=self.is_met)


def topology() -> Topology:
    weights = ", ".join(f"{kind}: {{weight: {weight}}}" for kind, weight in WEIGHTS.items())
    settings = {
        UNLIMITED: "gateway: true",
        **{name: f"rate: {exact_bit_rate(rate)}" for name, rate in RATES.items()},
        SHARED: f"rate: {exact_bit_rate(SHARED_BYTES_PER_S)}, classes: {{{weights}}}",
    }
    networks = "".join(
        f"  {name}: {{subnet: 10.0.{number}.0/24, {setting}}}\n"
        for number, (name, setting) in enumerate(settings.items(), start=1)
    )
    return make_topology(
        len(NODES),
        memory=exact_size(MEMORY_BYTES + HEADROOM_BYTES),
        delay=f"{HEARTBEAT_MS}ms",
        threshold=50,
        networks=networks,
    )


async def measure_fabric(result: FabricResult, fabric: Fabric, folder: Path) -> None:
    """Add one round to `result`."""
    logs = folder / "beats"
    logs.mkdir(mode=0o700, parents=True)
    programs = Programs(agent=(*PRODUCT, "--beat-log", str(logs)))
    async with Testbed(topology(), folder, programs, fabric) as testbed:
        cluster = await testbed.prepare(Case("idle", MEMORY_BYTES))
        for network in (UNLIMITED, *RATES):
            record = await _migrate_over(testbed, network)
            result.rates.setdefault(network, []).append(RateSample.of(record))
        path = client_path(cluster.lab, SHARED, *await testbed.ends())
        with competing_traffic(path, SHARED_BYTES_PER_S) as arrivals:
            began_s = boottime()
            record = await _migrate_over(testbed, SHARED)
            ended_s = boottime()
    round_began_s = began_s + record["steps"][Step.FIRST_ROUND.value]
    round_s = record["rounds"][0]["seconds"]
    # Leave out the round's edges, whose times are known only roughly.
    client_share = delivered_share(
        arrivals, SHARED_BYTES_PER_S, round_began_s + 0.1 * round_s, 0.8 * round_s
    )
    migration = RateSample.of(record)
    gaps_s = await asyncio.to_thread(read_gaps, logs, began_s, ended_s)
    missed = sum(gap_s > 1.5 * HEARTBEAT_MS / 1e3 for gap_s in gaps_s)
    shares = {"migration": migration.bytes_per_s / SHARED_BYTES_PER_S, "client": client_share}
    result.shared.append(SharedSample(shares, len(gaps_s), missed, migration.is_limited_by_machine))


async def _migrate_over(testbed: Testbed, network: str) -> Attempt:
    cluster = await testbed.start()
    await cluster.api.put("/migration-networks", {"order": [network]})
    record = await migrate(cluster, testbed.vm, compress="off")
    if record["network"] != network:
        raise LabError(f"The migration used network {record['network']} instead of {network}.")
    return record


def rate_goals(result: FabricResult) -> Iterator[Goal]:
    for network, rate in RATES.items():
        if not (samples := result.rates.get(network)):
            continue
        link = f"{result.fabric}, {exact_bit_rate(rate)}"
        shares = [sample.bytes_per_s / rate for sample in samples]
        is_kept = max(shares) <= RATE_SHARE_MAX
        yield Goal(link, "never exceeds the rate", shares, f"at most {RATE_SHARE_MAX}", is_kept)
        # The median misses the goal through no fault of the machine only if most samples do.
        unexplained = sum(
            share < RATE_SHARE_MIN and not sample.is_limited_by_machine
            for share, sample in zip(shares, samples, strict=True)
        )
        yield Goal(
            link,
            "reaches the rate",
            shares,
            f"at least {RATE_SHARE_MIN}",
            is_met=median(shares) >= RATE_SHARE_MIN,
            missing="" if 2 * unexplained > len(shares) else MACHINE_WAS_THE_LIMIT,
        )


def shared_goals(result: FabricResult) -> Iterator[Goal]:
    """Weights divide only a link that is full, so the other samples do not count against them."""
    if not result.shared:
        return
    link = f"{result.fabric}, {exact_bit_rate(SHARED_BYTES_PER_S)}, two classes"
    full = [sample for sample in result.shared if sample.is_link_full]
    samples = full or result.shared
    missing = "" if full else "the two classes did not fill the link"
    if 2 * sum(sample.is_limited_by_machine for sample in samples) > len(samples):
        missing = MACHINE_WAS_THE_LIMIT
    for kind, weight in WEIGHTS.items():
        ratios = [sample.shares[kind] * sum(WEIGHTS.values()) / weight for sample in samples]
        is_met = bool(full) and abs(median(ratios) - 1) <= WEIGHT_TOLERANCE
        target = f"{1 - WEIGHT_TOLERANCE:g} to {1 + WEIGHT_TOLERANCE:g}"
        yield Goal(link, f"share of {kind} vs. its weight", ratios, target, is_met, missing)
    missed = [sample.missed_heartbeats for sample in samples]
    is_met = bool(full) and not any(missed) and all(sample.heartbeats for sample in samples)
    yield Goal(link, "missed heartbeats", missed, "0", is_met, missing)


def summarize(results: Sequence[FabricResult]) -> PartResult:
    rows: list[tuple[str, ...]] = []
    evidence: list[Evidence] = []
    for result in results:
        if unlimited := result.rates.get(UNLIMITED):
            gbit = [sample.bytes_per_s * 8e-9 for sample in unlimited]
            rows.append((f"{result.fabric}, no limit", "Gbit/s", spread_text(gbit), str(len(gbit))))
        for goal in (*rate_goals(result), *shared_goals(result)):
            evidence.append(goal.evidence)
            cells = (spread_text(goal.samples), str(len(goal.samples)), goal.target)
            rows.append((goal.link, goal.what, *cells, verdict_text(goal.evidence)))
        for failure in dict.fromkeys(result.failures):
            evidence.append(not_measured(f"{result.fabric}, fast links: {failure}"))
            rows.append((result.fabric, f"not measured: {failure}"))
    headings = ("link", "what", "median (min to max)", "samples", "target", "verdict")
    table = Table("Migrations of an idle VM over fast links", headings, rows)
    return PartResult([asdict(result) for result in results], [table], evidence=evidence)


def run_benchmark(options: Options, fabrics: Mapping[str, Fabric]) -> PartResult:
    results = [FabricResult(name) for name in fabrics]
    order = interleaved(results, options.rounds, options.note, "fast links")
    for step, (_, result) in enumerate(order):
        folder = options.folder / f"fast{step}"
        try:
            uvloop.run(measure_fabric(result, fabrics[result.fabric], folder))
        except LabError as error:
            result.failures.append(str(error))
    return summarize(results)
