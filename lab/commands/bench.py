"""`hvlab bench`: run all or some of the benchmarks of `make bench`."""

from pathlib import Path
from typing import Annotated

import typer

from cli.session import Json, examples
from lab.commands.lab_choice import ApiOption, FabricOption, NameOption, Rootless, choose_lab


def bench(
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NAME...]",
            help="Benchmarks or comparisons to run (see --list). Default: all benchmarks.",
        ),
    ] = None,
    rounds: Annotated[
        int | None,
        typer.Option(
            min=1, help="Interleaved rounds for each variant. Default: 10, or 3 to 6 in guide."
        ),
    ] = None,
    memory: Annotated[
        str,
        typer.Option(metavar="SIZE", help="VM memory size, such as 512MiB or 1GiB; not for guide."),
    ] = "1GiB",
    listed: Annotated[
        bool, typer.Option("--list", help="List the main benchmarks, their needs and times.")
    ] = False,
    all_listed: Annotated[
        bool, typer.Option("--list-all", help="Also list those for tuning hvlab.")
    ] = False,
    html_file: Annotated[
        Path | None,
        typer.Option(
            "--html", metavar="FILE", help="Write an HTML report with charts to this file."
        ),
    ] = None,
    json_file: Annotated[
        Path | None,
        typer.Option("--json-file", metavar="FILE", help="Write the results to this file as JSON."),
    ] = None,
    only: Annotated[
        str,
        typer.Option(
            metavar="ROWS",
            help="With the goals benchmark, run only these rows, such as blackout,post-copy. "
            "With links, run only these parts, such as fast. Default: all.",
        ),
    ] = "",
    fabric: FabricOption = None,
    rootless: Rootless = False,
    name: NameOption = None,
    api: ApiOption = None,
    as_json: Json = False,
) -> None:
    """Benchmark migration, failover and storage. Compares with QEMU if it is installed.

    Start with guide, which takes about three minutes and needs neither root nor other programs.
    By default it writes guide.html and guide.json. Only guide can use another fabric or lab.
    """
    lab = choose_lab(fabric, name, api, rootless=rootless)
    from lab.bench import runner  # deferred: slow to import

    if listed or all_listed:
        runner.show_list(with_tuning=all_listed)
        return
    runner.run(
        names or [], rounds, memory, html_file, json_file, as_json=as_json, only=only, lab=lab
    )


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab bench guide",
            "hvlab bench --list",
            "hvlab bench policies qemu --rounds 5 --html report.html",
            "hvlab bench goals --only blackout,post-copy",
        )
    )(bench)
