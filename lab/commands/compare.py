"""`hvlab compare`: compare two saved runs of an experiment or a benchmark."""

import json
import re
from pathlib import Path
from typing import Annotated

import typer

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, UsageError
from cli.io.terminal import Terminal
from cli.render.tables import table
from cli.session import Json, examples
from protocol.naming import escape_controls


def compare(
    old: Annotated[
        Path,
        typer.Argument(
            metavar="OLD", help="A folder of hvlab experiment, or a JSON file of hvlab bench."
        ),
    ],
    new: Annotated[Path, typer.Argument(metavar="NEW", help="The run to compare with OLD.")],
    threshold: Annotated[
        str, typer.Option(metavar="PERCENT", help="The largest increase that is no regression.")
    ] = "10%",
    results: Annotated[
        list[str] | None,
        typer.Option(
            "--result",
            metavar="NAME",
            help="Result to judge, such as blackout_s or wire_bytes. Repeatable. Default: the "
            "results that the reports plot.",
        ),
    ] = None,
    as_json: Json = False,
) -> None:
    """Compare two saved runs of an experiment or a benchmark, and report regressions.

    The exit code is 1 for a regression, and 4 if the runs cannot show whether there is one.
    """
    from lab.bench.experiment import comparison  # deferred: slow to import
    from lab.bench.experiment.runs import RESULTS
    from lab.bench.experiment.saved import read_saved

    if not (percent := re.fullmatch(r"([0-9]{1,6}(?:\.[0-9]+)?) ?%", threshold)):
        raise UsageError(f"invalid threshold {threshold!r}: expected a percentage such as 10%")
    for name in results or ():
        if name not in RESULTS:
            raise UsageError(f"cannot judge {name!r}: choose from {', '.join(RESULTS)}")
    compared = comparison.compare(
        read_saved(old), read_saved(new), results or (), float(percent[1]) / 100
    )
    if as_json:
        print(json.dumps(compared.as_data(), indent=2))
    else:
        out = Terminal(width=None if Terminal().is_terminal else 150)
        cells = [list(map(escape_controls, row.cells())) for row in compared.rows]
        out.print(table("Comparison", comparison.HEADINGS, cells))
        lines = [f"Difference in {difference}" for difference in compared.differences]
        if compared.not_compared:
            lines.append(f"Not compared: {'; '.join(compared.not_compared)}")
        for line in (*lines, compared.message):
            out.out(escape_controls(line))
    if compared.verdict is comparison.Verdict.REGRESSION:
        raise typer.Exit(EXIT_FAILED)
    if compared.verdict is comparison.Verdict.INCONCLUSIVE:
        raise typer.Exit(EXIT_INCONCLUSIVE)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab compare before after",
            "hvlab compare before after --result blackout_s --threshold 50%",
        )
    )(compare)
