"""Write an experiment's CSV files, facts and HTML report."""

import csv
import importlib.util
import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from lab.experiment.design import COLUMNS, Experiment, Plot, quantities
from lab.experiment.stats import Spread
from lab.experiment.testbed import Case
from lab.report import plots
from lab.report.page import Section, Table, render_page
from protocol.api.attempts import Round
from protocol.units import exact_size, format_rate

Run = dict[str, Any]
SHOWN = {
    "total_s": ("total, s", 1.0),
    "blackout_s": ("blackout, ms", 1e3),
    "wire_bytes": ("sent, MB", 1e-6),
    "pages": ("pages sent", 1.0),
    "rounds": ("rounds", 1.0),
}
AXIS_UNITS = {"s": (", ms", 1e3), "bytes": (", MiB", 2**-20), "bytes_per_s": (", MB/s", 1e-6)}
NO_PLOTS = "The report has no plots: run `pip install matplotlib`, and repeat the command."
INTERVAL = "Median, with the minimum and maximum of the repeats."


def write_results(
    experiment: Experiment, entries: Sequence[Run], folder: Path, predict: bool
) -> dict[str, Any]:
    """Write all files from the journal's entries, and return the content of `experiment.json`."""
    factors = _factor_columns(experiment)
    runs = [{**entry, **factors[entry["case"]]} for entry in entries if "case" in entry]
    keys = [*COLUMNS[:2], *factors[experiment.baseline]]
    columns = [*keys, *COLUMNS[2:]]
    _write_csv(folder / "migrations.csv", columns, runs)
    rounds = ({**run, **row} for run in runs for row in run.get("each_round", ()))
    _write_csv(folder / "rounds.csv", [*keys, *Round.__annotations__], rounds)
    starts = [entry for entry in entries if "design" in entry]
    data = {
        "name": experiment.name,
        "baseline": experiment.baseline,
        "matched_baselines": dict(experiment.matched_baselines),
        "predicted": predict,
        "folder": str(folder.resolve()),
        "starts": starts,
        "failed": sum(run["outcome"] == "failed" for run in runs),
        "migrations": [{name: run.get(name) for name in columns} for run in runs],
    }
    (folder / "experiment.json").write_text(json.dumps(data, indent=2))
    machines = " Continued ".join(f"{start['machine']}." for start in starts)
    versions = ", ".join(dict.fromkeys(" ".join(v) for s in starts for v in s["versions"].items()))
    sections = _sections(experiment, runs, predict)
    page = render_page(experiment.name, machines, versions, sections, "experiment/report.html")
    (folder / "report.html").write_text(page, "utf-8", "replace")
    return data


def _factor_columns(experiment: Experiment) -> dict[str, Run]:
    """Return each case's factors as typed, and those with a unit also as plain numbers."""
    columns = {case.name: dict(case.levels) for case in experiment.cases}
    for factor in experiment.cases[0].levels:
        unit, numbers = quantities([row[factor] for row in columns.values()])
        for row, number in zip(columns.values(), numbers if unit else (), strict=False):
            row[f"{factor}_{unit}"] = number
    return columns


def _write_csv(path: Path, columns: Sequence[str], rows: Iterable[Run]) -> None:
    with path.open("w", encoding="utf-8", errors="replace", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(columns)
        writer.writerows([_cell(row.get(name)) for name in columns] for row in rows)


def _cell(value: object) -> object:
    """Keep a spreadsheet from evaluating text as a formula."""
    is_formula = isinstance(value, str) and value.lstrip().startswith(("=", "+", "-", "@"))
    return f"'{value}" if is_formula else value


def _values(runs: Sequence[Run], case: str, result: str) -> dict[int, float]:
    mine = (run for run in runs if run["case"] == case and run.get(result) is not None)
    return {run["repeat"]: run[result] for run in mine}


def _ratios(runs: Sequence[Run], case: str, baseline: str) -> list[float]:
    """Return the case's total times, each relative to the baseline's in the same repeat."""
    base = _values(runs, baseline, "total_s")
    totals = _values(runs, case, "total_s")
    return [total / base[repeat] for repeat, total in totals.items() if base.get(repeat)]


def summary(experiment: Experiment, runs: Sequence[Run]) -> Table:
    """Return one row per case."""
    baselines = {
        "total vs. baseline": {case.name: experiment.baseline for case in experiment.cases}
    }
    caption = f"{INTERVAL} Baseline: {experiment.baseline}."
    if set(experiment.matched_baselines.values()) != {experiment.baseline}:
        baselines = {"total vs. matched baseline": dict(experiment.matched_baselines), **baselines}
        caption += " The matched baseline has the same other factors as the case."
    rows = []
    for name in (case.name for case in experiment.cases):
        figures = [_ratios(runs, name, baseline_of[name]) for baseline_of in baselines.values()]
        for result, (_, scale) in SHOWN.items():
            figures.append([value * scale for value in _values(runs, name, result).values()])
        measured = len(_values(runs, name, "total_s"))
        count = f"{measured} of {sum(run['case'] == name for run in runs)}"
        rows.append(
            [name, count, *(Spread.of(values).brief if values else "" for values in figures)]
        )
    headings = ["case", "runs", *baselines, *(text for text, _ in SHOWN.values())]
    return Table("", headings, rows, caption)


def conditions(experiment: Experiment) -> Table:
    """Return what each case migrates, over which link, and with what it is compared."""
    rows = [
        (
            case.name,
            case.workload,
            _describe_link(experiment, case),
            exact_size(case.memory_bytes),
            experiment.matched_baselines[case.name],
        )
        for case in experiment.cases
    ]
    return Table("Conditions", ("case", "workload", "link", "memory", "matched baseline"), rows)


def _describe_link(experiment: Experiment, case: Case) -> str:
    networks = experiment.topology_for(case).networks
    rates = {name: format_rate(network.rate) for name, network in networks.items() if network.rate}
    if case.link_bytes_per_s:
        link = format_rate(case.link_bytes_per_s)
    else:
        link = ", ".join(f"{name} {rate}" for name, rate in rates.items()) or "unlimited"
    limit = case.request.rate
    return f"{link}; migration limited to {format_rate(limit)}" if limit else link


def can_plot() -> bool:
    return importlib.util.find_spec("matplotlib") is not None


def _sections(experiment: Experiment, runs: Sequence[Run], predict: bool) -> list[Section]:
    wanted = [plot for plot in experiment.plots if any(r.get(plot.y) is not None for r in runs)]
    pictures = [(_plot(experiment, runs, plot), INTERVAL) for plot in wanted if can_plot()]
    remarks = [f"{len(runs)} of {len(experiment.cases) * experiment.repeats} runs are done."]
    remarks += [] if can_plot() else [NO_PLOTS]
    title = "Forecast: nothing was migrated" if predict else "Results"
    tables = [summary(experiment, runs), conditions(experiment)]
    sections = [Section(title, experiment.about, tables, pictures, remarks)]
    if failed := [run for run in runs if run["outcome"] == "failed"]:
        rows = [(run["case"], str(run["repeat"]), run["reason"]) for run in failed]
        sections.append(Section("Failed runs", "", [Table("", ("case", "repeat", "reason"), rows)]))
    return sections


def _plot(experiment: Experiment, runs: Sequence[Run], plot: Plot) -> str:
    """Plot a result against a factor, with a line for each combination of the other factors."""
    levels = [case.levels.get(plot.x, case.name) for case in experiment.cases]
    unit, numbers = quantities(levels) if plot.x != "case" else ("", [])
    ticks = [] if numbers else list(dict.fromkeys(map(str, levels)))
    x_unit, x_scale = AXIS_UNITS.get(unit, ("", 1.0))
    y_label, y_scale = SHOWN.get(plot.y, (plot.y, 1.0))
    lines: dict[str, list[tuple[float, float, float, float]]] = {}
    for index, case in enumerate(experiment.cases):
        if values := _values(runs, case.name, plot.y).values():
            x = numbers[index] * x_scale if numbers else ticks.index(str(levels[index]))
            y = Spread.of(values).scaled(y_scale)
            others = [f"{key}={value}" for key, value in case.levels.items() if key != plot.x]
            name = "" if plot.x == "case" else ", ".join(filter(None, (case.entry, *others)))
            lines.setdefault(name, []).append((x, y.least, y.median, y.most))
    curves = [
        plots.Curve(name, [(p[0], p[2]) for p in sorted(points) if numbers], points)
        for name, points in lines.items()
    ]
    return plots.curves(curves, plot.x + x_unit, y_label, ticks)
