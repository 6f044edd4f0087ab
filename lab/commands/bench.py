"""`hvlab bench`: what `make bench` measures, or parts of it."""

from pathlib import Path
from typing import Annotated

import typer

from cli.session import Json, examples


def bench(
    names: Annotated[
        list[str] | None,
        typer.Argument(metavar="[NAME...]", help="Parts or comparisons; left out: all parts."),
    ] = None,
    rounds: Annotated[int, typer.Option(min=1, help="Interleaved rounds of each way.")] = 10,
    memory: Annotated[str, typer.Option(help="Memory of the VM, like 512MiB or 1GiB.")] = "1GiB",
    listed: Annotated[bool, typer.Option("--list", help="Say what can be measured.")] = False,
    html_file: Annotated[
        Path | None, typer.Option("--html", metavar="FILE", help="Write a report with pictures.")
    ] = None,
    json_file: Annotated[
        Path | None, typer.Option("--json-file", metavar="FILE", help="Write data to a file.")
    ] = None,
    only: Annotated[
        str, typer.Option(metavar="ROWS", help="Of the goals: these, like blackout,post-copy.")
    ] = "",
    as_json: Json = False,
) -> None:
    """Measure migrations, beside QEMU where it is installed, and what else `make bench` does."""
    from lab.bench import running  # with all that measures, which other commands need not load

    if listed:
        running.show_list()
        return
    running.run(names or [], rounds, memory, html_file, json_file, as_json=as_json, only=only)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab bench --list",
            "hvlab bench policies qemu --rounds 5 --html report.html",
            "hvlab bench goals --only blackout,post-copy",
        )
    )(bench)
