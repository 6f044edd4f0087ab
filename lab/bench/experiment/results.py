"""Write an experiment's CSV files, facts and HTML report."""

import csv
import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from lab.bench.experiment.design import COLUMNS, Experiment, quantities
from lab.bench.experiment.report import as_html
from lab.bench.experiment.runs import Run
from lab.bench.experiment.saved import features_of
from protocol.api.attempts import Round


def as_data(experiment: Experiment, entries: Sequence[Run], predict: bool) -> dict[str, Any]:
    """Return the content of `experiment.json`, without its folder, from the journal's entries."""
    factors = _factor_columns(experiment)
    runs = [{**entry, **factors[entry["case"]]} for entry in entries if "case" in entry]
    columns = _columns(factors[experiment.baseline])
    return {
        "name": experiment.name,
        "baseline": experiment.baseline,
        "matched_baselines": dict(experiment.matched_baselines),
        "main_result": experiment.main_result,
        "results_to_judge": experiment.results_to_judge(),
        "predicted": predict,
        "starts": [entry for entry in entries if "design" in entry],
        "failed": sum(run["outcome"] == "failed" for run in runs),
        "migrations": [{name: run.get(name) for name in columns} for run in runs],
    }


def _columns(factors: Iterable[str]) -> list[str]:
    return list(dict.fromkeys([*COLUMNS[:2], *factors, *COLUMNS[2:]]))


def write_results(
    experiment: Experiment, entries: Sequence[Run], folder: Path, predict: bool
) -> dict[str, Any]:
    """Write all files from the journal's entries, and return the content of `experiment.json`."""
    data = as_data(experiment, entries, predict) | {"folder": str(folder.resolve())}
    starts = data["starts"]
    runs = [entry for entry in entries if "case" in entry]
    factors = _factor_columns(experiment)
    names = factors[experiment.baseline]
    _write_csv(folder / "migrations.csv", _columns(names), data["migrations"])
    rounds = (run | factors[run["case"]] | row for run in runs for row in run.get("each_round", ()))
    _write_csv(folder / "rounds.csv", [*COLUMNS[:2], *names, *Round.__annotations__], rounds)
    if served := [run for run in runs if run.get("timeline")]:
        responses = (
            {"case": run["case"], "repeat": run["repeat"], "due_s": due_s, "response_s": wait_s}
            for run in served
            for due_s, wait_s in run["timeline"]["responses"]
        )
        _write_csv(folder / "responses.csv", [*COLUMNS[:2], "due_s", "response_s"], responses)
    (folder / "experiment.json").write_text(json.dumps(data, indent=2))
    machines = "\n".join(start["machine"] for start in starts)
    versions = ", ".join(dict.fromkeys(" ".join(v) for s in starts for v in s["versions"].items()))
    details = {"Machine": machines, "Versions": versions}
    if features := features_of(entries):
        details["Features"] = "; ".join(f"{name}: {value}" for name, value in features.items())
    if starts and "lab" in starts[-1]:
        details["Lab"] = starts[-1]["lab"]
    page = as_html(experiment, runs, details, predict=predict)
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
    if isinstance(value, dict):
        value = "; ".join(f"{key}: {text}" for key, text in value.items())
    is_formula = isinstance(value, str) and value.lstrip().startswith(("=", "+", "-", "@"))
    return f"'{value}" if is_formula else value
