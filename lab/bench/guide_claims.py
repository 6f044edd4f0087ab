"""The live migration guide's claims about speed, and what an experiment's runs say about each."""

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median

from lab.bench.benchmark import goal_evidence, not_measured, outcome
from lab.bench.experiment.disturbance import do_differ, measured_ratio, were_disturbed
from lab.bench.experiment.runs import RESULTS, Run, of_case, values
from lab.bench.experiment.stats import REPEATS_MIN
from lab.bench.experiment.theory import PROCESSOR, TOLERANCE
from lab.verify.checker.evidence import Evidence
from protocol.units import plural


@dataclass(frozen=True, slots=True)
class Claim:
    """A claim that some cases of the experiment `guide/NAME` copy for longer than others."""

    name: str
    title: str
    pairs: Sequence[tuple[str, str]]
    """Each has the slower case and the faster one."""

    message: str
    """For each pair, `ratio` has that of the copy times, and `arrived` the competing traffic."""

    needs_unlimited_link: bool = False


CLAIMS = (
    Claim(
        "bandwidth",
        "A slower link makes a migration longer",
        [("link=250Mbit/s", "link=1Gbit/s")],
        "With a quarter of the bandwidth, the copy takes {ratio[0]} times as long.",
    ),
    Claim(
        "memory",
        "More RAM in use makes it longer",
        [("memory_in_use=96MiB", "memory_in_use=24MiB")],
        "With four times the RAM in use, the copy takes {ratio[0]} times as long.",
    ),
    Claim(
        "load",
        "Load on either host makes it longer",
        [(f"{end}, processes=4", f"{end}, processes=0") for end in ("source", "target")],
        "With four busy processes, the copy takes {ratio[0]} times as long if they run on the "
        "source, and {ratio[1]} times if on the target.",
        needs_unlimited_link=True,
    ),
    Claim(
        "writes",
        "A guest that writes faster makes it longer",
        [("writes=30MB/s", "writes=2MB/s")],
        "If the guest writes 30 MB/s instead of 2, the copy takes {ratio[0]} times as long.",
    ),
    Claim(
        "encryption",
        "Encryption makes it longer",
        [("encrypted", "unencrypted")],
        "On an unlimited link, an encrypted copy takes {ratio[0]} times as long.",
        needs_unlimited_link=True,
    ),
    Claim(
        "networks",
        "It is fastest on a dedicated network",
        [("shared", "dedicated"), ("prioritised", "dedicated")],
        "On a shared network the copy takes {ratio[0]} times as long and clients get {arrived[0]} "
        "of their rate; with priority they get {arrived[1]}, and it takes {ratio[1]} times as "
        "long.",
    ),
)


@dataclass(frozen=True, slots=True)
class Finding:
    """`agrees` is None if the runs cannot tell. `runs` counts those that were compared."""

    agrees: bool | None
    message: str
    runs: int = 0

    def evidence(self, claim: str) -> Evidence:
        if self.agrees is None:
            return not_measured(claim, self.message)
        return goal_evidence(claim, self.runs, "runs", is_met=self.agrees)

    @property
    def holds(self) -> bool | None:
        return outcome(self.evidence(self.message))

    @property
    def verdict(self) -> str:
        return {True: "held", False: "missed", None: "inconclusive"}[self.holds]


def judge(claim: Claim, runs: Sequence[Run]) -> Finding:
    # Theory gives a time only where the link has a rate.
    if claim.needs_unlimited_link and any(run.get("theory_s") for run in runs):
        return Finding(None, "The rate of this lab's link hides the cost: omit --name and --api.")
    ratios = []
    arrived = []
    for slower, faster in claim.pairs:
        slower_runs = of_case(runs, slower)
        ratio = measured_ratio(slower_runs, of_case(runs, faster), "copy_s")
        if ratio is None:
            return Finding(None, "Not all of its cases were measured.")
        ratios.append(ratio)
        if shares := values(slower_runs, "competing_share"):
            arrived.append(RESULTS["competing_share"].median_text(shares))
    sentence = claim.message.format(ratio=ratios, arrived=arrived)
    if any(ratio.interval is None for ratio in ratios):
        return Finding(None, f"{sentence} A verdict needs {REPEATS_MIN} repeats.")
    pairs = [(of_case(runs, slower), of_case(runs, faster)) for slower, faster in claim.pairs]
    if all(do_differ(slower, faster, "copy_s") for slower, faster in pairs):
        return Finding(
            all(ratio.value > 1 for ratio in ratios), sentence, len(values(runs, "copy_s"))
        )
    if any(were_disturbed(case, "copy_s") for pair in pairs for case in pair):
        return Finding(None, f"{sentence} The machine was too busy for a verdict.")
    return Finding(None, f"{sentence} That is within the noise.")


def _was_busy(runs: Sequence[Run]) -> bool:
    return 3 * sum(bool(run.get("machine_busy")) for run in runs) > len(runs)


def _is_limited_by(limit: str, runs: Sequence[Run]) -> bool:
    return 2 * [run.get("bottleneck") for run in runs].count(limit) > len(runs)


def judge_theory(runs: Sequence[Run]) -> Finding:
    """Compare each case's median with theory, unless the processor is known to have limited it."""
    modelled = [run for run in runs if run.get("theory_s")]
    cases = {run["case"]: of_case(modelled, run["case"]) for run in modelled}
    errors = {
        name: median(run["copy_s"] / run["theory_s"] - 1 for run in ours)
        for name, ours in cases.items()
        if not _is_limited_by(PROCESSOR, ours)
    }
    if not errors:
        return Finding(None, "The link was not the limit in any case that was measured.")
    sentence = (
        f"In {plural(len(errors), 'case')}, the copy time differs from theory by "
        f"{min(errors.values()) * 100:+.1f} % to {max(errors.values()) * 100:+.1f} %."
    )
    if others := [name for name in cases if name not in errors]:
        sentence += f" Left out, because the processor was the limit: {'; '.join(others)}."
    outside = [name for name, error in errors.items() if abs(error) > TOLERANCE]
    # Even on a full link, load can add the few per cent that decide this.
    if outside and all(_was_busy(cases[name]) for name in outside):
        return Finding(None, f"{sentence} The machine was too busy for a verdict.")
    return Finding(not outside, sentence, sum(len(cases[name]) for name in errors))
