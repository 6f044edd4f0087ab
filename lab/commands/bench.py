"""`hvlab bench`: run all or some of the benchmarks of a cluster."""

from pathlib import Path
from typing import Annotated

import typer

from cli.session import Json, examples
from lab.commands.lab_choice import ApiOption, FabricOption, NameOption, Rootless, choose_lab

Names = Annotated[
    list[str] | None,
    typer.Argument(metavar="[NAME...]", help="Benchmarks to run (see --list). Default: all."),
]
Rounds = Annotated[
    int | None,
    typer.Option(
        min=1, help="Interleaved rounds for each variant. Default: 10, or 3 to 6 in experiments."
    ),
]
Memory = Annotated[
    str | None,
    typer.Option(metavar="SIZE", help="VM memory size; not for experiments. Default: 1GiB."),
]
Listed = Annotated[bool, typer.Option("--list", help="List the benchmarks, their needs and times.")]
HtmlFile = Annotated[
    Path | None,
    typer.Option("--html", metavar="FILE", help="Write an HTML report with charts to this file."),
]
JsonFile = Annotated[
    Path | None,
    typer.Option("--json-file", metavar="FILE", help="Write the results to this file as JSON."),
]


def bench(
    names: Names = None,
    rounds: Rounds = None,
    memory: Memory = None,
    listed: Listed = False,
    html_file: HtmlFile = None,
    json_file: JsonFile = None,
    fabric: FabricOption = None,
    rootless: Rootless = False,
    name: NameOption = None,
    api: ApiOption = None,
    as_json: Json = False,
) -> None:
    """Benchmark migration, failover and storage.

    Start with guide, which takes about three minutes and needs neither root nor other programs.
    By default it writes guide.html and guide.json. Only guide can use another fabric or lab.
    The benchmarks guide, failover, drain and policies run built-in experiments.
    """
    lab = choose_lab(fabric, name, api, rootless=rootless)
    from lab.bench import runner  # deferred: slow to import
    from lab.bench.parts import BENCHMARKS

    if listed:
        runner.show_list(BENCHMARKS)
        return
    runner.run(
        BENCHMARKS,
        names or [],
        rounds=rounds,
        memory=memory,
        html_file=html_file,
        json_file=json_file,
        as_json=as_json,
        lab=lab,
    )


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab bench guide",
            "hvlab bench --list",
            "hvlab bench failover drain --rounds 5 --html report.html",
        )
    )(bench)
