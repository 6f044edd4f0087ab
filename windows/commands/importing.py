"""`hvlab topology collector` and `import`: turn a real cluster into a topology."""

from pathlib import Path
from typing import Annotated

import typer

from cli.errors import UsageError
from cli.session import Json, examples
from lab.commands.labs import print_json
from lab.commands.topologies import group, summary
from protocol.units import plural


@group.command(epilog=examples("hvlab topology collector > collect.ps1"))
def collector() -> None:
    """Print the read-only PowerShell script that collects a real cluster's configuration."""
    from windows.importing.collected import collector_script

    typer.echo(collector_script(), nl=False)


@group.command(
    "import",
    epilog=examples(
        "hvlab topology import cluster.json --output prod.yaml",
        "hvlab topology import cluster.json --json",
    ),
)
def import_(
    file: Annotated[Path, typer.Argument(help="The JSON file that the collector wrote.")],
    output: Annotated[
        Path | None,
        typer.Option("--output", "-o", help="The topology file to write. Default: print it."),
    ] = None,
    force: Annotated[bool, typer.Option("--force", help="Replace an existing file.")] = False,
    strict: Annotated[bool, typer.Option("--strict", help="Describe a strict lab.")] = False,
    as_json: Json = False,
) -> None:
    """Turn a collected cluster into a topology, and list what it could not carry over."""
    from windows.importing.cluster import import_cluster
    from windows.importing.collected import load_collected

    text, topology, report = import_cluster(load_collected(file), str(file), strict=strict)
    if output is not None:
        try:
            with output.open("w" if force else "x", encoding="utf-8") as stream:
                stream.write(text)
        except OSError as exc:
            remedy = "add --force" if isinstance(exc, FileExistsError) else "choose another path"
            raise UsageError(f"cannot write {output}: {exc.strerror}: {remedy}") from exc
    if as_json:
        print_json({**summary(topology), "yaml": text, "differences": report.data()})
        return
    if output is None:
        typer.echo(text, nl=False)
    counts = f"{plural(len(topology.nodes), 'node')} and {plural(len(topology.vms), 'VM')}"
    lines = [f"Imported {topology.name}: {counts}, personality {topology.personality}."]
    if differences := report.lines():
        lines += ["Not carried over as it is:", *(f"  {line}" for line in differences)]
    typer.echo("\n".join(lines), err=output is None)


def add_to(app: typer.Typer) -> None:
    """Add nothing: these commands are in the group that `lab.commands.topologies` adds."""
