"""Run one built-in experiment as a benchmark."""

from collections.abc import Sequence
from dataclasses import replace

from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment import findings, report, results, runner
from lab.bench.experiment.design import BUILTIN, Experiment, load_experiment
from lab.bench.experiment.runs import Run, values
from lab.report.page import Section


def run_benchmark(name: str, options: Options) -> PartResult:
    experiment = load_experiment(BUILTIN / f"{name}.yaml")
    if options.has_chosen_rounds:
        experiment = replace(experiment, repeats=options.rounds)
    todo = runner.planned_runs(experiment)
    entries: list[Run] = []

    def record(entry: Run) -> None:
        entries.append(entry)
        if "case" in entry:
            done = sum("case" in other for other in entries)
            options.save(as_result(experiment, entries), done / len(todo))
            options.note(
                f"[{done}/{len(todo)}] {runner.describe_run(entry, experiment.main_result)}"
            )

    runner.check_can_run(experiment, options.lab)
    runner.do_runs(experiment, todo, record, lab=options.lab)
    return as_result(experiment, entries)


def as_result(experiment: Experiment, entries: Sequence[Run]) -> PartResult:
    runs = [entry for entry in entries if "case" in entry]
    plots = [plot for plot in experiment.plots if values(runs, plot.y)]
    section = Section(
        experiment.name,
        experiment.about,
        tables=[report.summary(experiment, runs)],
        pictures=[report.draw_plot(experiment, runs, plot) for plot in plots],
    )
    sentences = [
        *report.gaps(experiment, runs),
        *findings.answers(experiment, runs),
        *findings.warnings(runs, experiment.main_result),
    ]
    failed = next((run for run in runs if run["outcome"] == "failed"), None)
    return PartResult(
        {"experiments": {experiment.name: results.as_data(experiment, entries, predict=False)}},
        [report.summary(experiment, runs, report.brief_results(experiment))],
        [section],
        conclusion="\n".join(sentences),
        failure=f"A run of {failed['case']} failed: {failed['reason']}" if failed else "",
    )
