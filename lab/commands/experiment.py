"""`hvlab experiment`: run the cases that an experiment file describes."""

import io
import json
import os
import sys
from pathlib import Path
from typing import Annotated

import typer

from cli.io.terminal import Terminal
from cli.session import Json, examples
from lab.commands.lab_choice import ApiOption, FabricOption, NameOption, Rootless, choose_lab
from lab.common.errors import LabError
from protocol.io.os_errors import in_words


def experiment(
    file: Annotated[
        Path,
        typer.Argument(metavar="FILE", help="A YAML file, or the name of a built-in experiment."),
    ],
    output: Annotated[
        Path | None,
        typer.Option(
            metavar="FOLDER",
            help="Folder for the results. Default: FILE's name with -results or -predicted, in "
            "the current folder.",
        ),
    ] = None,
    predict: Annotated[
        bool, typer.Option("--predict", help="Fill the table from forecasts; migrate nothing.")
    ] = False,
    prints: Annotated[
        bool, typer.Option("--print", help="Print the file, to copy and change it; run nothing.")
    ] = False,
    fabric: FabricOption = None,
    rootless: Rootless = False,
    name: NameOption = None,
    api: ApiOption = None,
    as_json: Json = False,
) -> None:
    """Measure a migration, drain or fault under every combination of factors, with a report."""
    lab = choose_lab(fabric, name, api, rootless=rootless)
    from lab.bench.experiment import design, findings, report, runner  # deferred: slow to import
    from lab.report.page import as_rich

    if prints:
        _, text = design.read_experiment(file)
        print(json.dumps({"text": text}) if as_json else text.rstrip("\n"))
        return
    wanted = design.load_experiment(file, for_running_lab=bool(lab.api))
    folder = output or Path(f"{file.stem}-{'predicted' if predict else 'results'}")
    progress = Terminal(stderr=True)
    for warning in wanted.warnings:
        progress.out(f"Warning: {warning}")
    if os.environ.get("HVLAB_API") and not lab.api:
        progress.out(
            "HVLAB_API is set, but this experiment starts a lab of its own. To measure that "
            'cluster, add --api "$HVLAB_API".'
        )
    try:
        data, runs = runner.run_experiment(wanted, folder, progress.out, predict=predict, lab=lab)
    except OSError as error:
        raise LabError(f"the experiment in {folder} stopped: {in_words(error)}") from error
    if as_json:
        print(json.dumps(data, indent=2))
    else:
        if isinstance(sys.stdout, io.TextIOWrapper):
            sys.stdout.reconfigure(errors="backslashreplace")  # names may not suit the locale
        width = None if Terminal().is_terminal else 150
        out = Terminal(width=width)
        out.print(as_rich(report.summary(wanted, runs, report.brief_results(wanted))))
        out.out(findings.headline(wanted, runs))
        for line in findings.answers(wanted, runs):
            out.out(line)
        out.out(f"Failed runs: {data['failed']}. Report: {folder / 'report.html'}")
    warnings = findings.warnings(runs, findings.headline_result(wanted, runs))
    for line in (*warnings, *report.gaps(wanted, runs)):
        progress.out(line)
    if data["failed"]:
        raise typer.Exit(1)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab experiment sweep.yaml",
            "hvlab experiment sweep.yaml --predict",
            "hvlab experiment guide/bandwidth --print",
        )
    )(experiment)
