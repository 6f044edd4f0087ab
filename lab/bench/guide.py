"""`hvlab bench guide`: run an experiment for each of the guide's claims, and report on them."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from lab.bench.benchmark import (
    Options,
    PartResult,
)
from lab.bench.experiment import findings, report, results, runner
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.design import BUILTIN, Experiment, load_experiment
from lab.bench.experiment.runs import Run
from lab.bench.experiment.theory import TOLERANCE
from lab.bench.guide_claims import CLAIMS, Claim, Finding, judge, judge_theory
from lab.common.errors import TopologyError
from lab.report.page import TONES, Section, Table
from protocol.io.fork_server import use_fork_server

THEORY = f"Where the link is the limit, the copy is within {TOLERANCE * 100:g} % of theory"
INTERVALS = "A ratio has its 95 % confidence interval."


@dataclass
class Study:
    """A claim, its experiment, and the entries of that experiment's journal so far."""

    claim: Claim
    experiment: Experiment
    entries: list[Run] = field(default_factory=list)
    skipped: str = ""

    @property
    def runs(self) -> list[Run]:
        return [entry for entry in self.entries if "case" in entry]

    @property
    def failures(self) -> list[str]:
        failed = [run for run in self.runs if run["outcome"] == "failed"]
        return [f"A run of {run['case']} failed: {run['reason']}" for run in failed]

    @property
    def finding(self) -> Finding:
        if self.skipped:
            return Finding(None, f"Skipped: {self.skipped}.")
        return judge(self.claim, self.runs)


def load_studies(repeats: int | None) -> list[Study]:
    studies = []
    for claim in CLAIMS:
        experiment = load_experiment(BUILTIN / "guide" / f"{claim.name}.yaml")
        studies.append(Study(claim, replace(experiment, repeats=repeats or experiment.repeats)))
    return studies


def run_benchmark(options: Options) -> PartResult:
    studies = load_studies(options.rounds if options.has_chosen_rounds else None)

    def record(study: Study, entry: Run) -> None:
        study.entries.append(entry)
        if "case" in entry:
            active = [other for other in studies if not other.skipped]
            done = sum(len(other.runs) for other in active)
            planned = sum(len(runner.planned_runs(other.experiment)) for other in active)
            options.save(as_result(studies), done / planned)
            options.note(f"[{done}/{planned}] {study.claim.name}, {runner.describe_run(entry)}")

    with use_fork_server():
        for study in studies:
            todo = runner.planned_runs(study.experiment)
            try:
                runner.check_can_run(study.experiment, options.lab)
                runner.do_runs(study.experiment, todo, partial(record, study), lab=options.lab)
            except (Unsupported, TopologyError) as error:
                study.skipped = str(error)
                options.note(f"{study.claim.name}: skipped: {error}")
    return as_result(studies)


def as_result(studies: Sequence[Study]) -> PartResult:
    theory = judge_theory([run for study in studies for run in study.runs])
    verdicts = {study.claim.title: study.finding for study in studies} | {THEORY: theory}
    data = {
        "claims": [
            {"claim": title, "held": finding.holds, "message": finding.message}
            for title, finding in verdicts.items()
        ],
        "experiments": {
            study.claim.name: results.as_data(study.experiment, study.entries, predict=False)
            for study in studies
        },
    }
    rows = [(title, finding.verdict, finding.message) for title, finding in verdicts.items()]
    table = Table("The guide's claims", ("claim", "verdict", "measured"), rows, INTERVALS)
    last = Section(THEORY, theory.message, tone=TONES[theory.verdict])
    return PartResult(
        data,
        [table],
        [*map(_section, studies), last],
        evidence=[finding.evidence(title) for title, finding in verdicts.items()],
        failure=next((failure for study in studies for failure in study.failures), ""),
    )


def _section(study: Study) -> Section:
    experiment = study.experiment
    finding = study.finding
    pictures = []
    if study.runs:
        chart, caption = report.draw_plot(experiment, study.runs, experiment.plots[0])
        command = f"hvlab experiment guide/{study.claim.name} --print"
        pictures.append((chart, f"{experiment.about} {caption} {INTERVALS} Its file: {command}"))
    return Section(
        study.claim.title,
        finding.message,
        pictures=pictures,
        remarks=[*study.failures, *findings.departures(study.runs), *findings.warnings(study.runs)],
        tone=TONES[finding.verdict],
    )
