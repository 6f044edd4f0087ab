"""Write an experiment's CSV files, facts and HTML report."""

import csv
import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from lab.experiment.design import COLUMNS, Experiment, quantities
from lab.experiment.report import Run, as_html
from protocol.api.attempts import Round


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
    machines = "\n".join(start["machine"] for start in starts)
    versions = ", ".join(dict.fromkeys(" ".join(v) for s in starts for v in s["versions"].items()))
    page = as_html(experiment, runs, {"Machine": machines, "Versions": versions}, predict=predict)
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
