"""`hvlab topology`: list, check and convert topologies."""

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cli.errors import UsageError
from cli.io.runner import LiveRunner, run
from cli.session import ApiUrl, CommonOptions, Json, examples
from lab.commands.labs import find_api, print_json, progress_printer
from lab.common.errors import LabError, NotEmulated
from protocol.processors import PROCESSORS
from protocol.units import parse_seconds

if TYPE_CHECKING:
    from lab.topology.topology import Topology

group = typer.Typer(
    no_args_is_help=True,
    help="List, check, convert and import topologies, the YAML files that describe labs.",
)
TopologyArgument = Annotated[
    str,
    typer.Argument(
        metavar="TOPOLOGY", help="A topology file, or a built-in name (see hvlab topology list)."
    ),
]


def summary(topology: "Topology") -> dict[str, Any]:
    """Return a topology's key figures, for listings."""
    shaped = [
        name
        for name, network in topology.networks.items()
        if network.rate or network.delay or network.loss or network.classes
    ]
    return {
        "name": topology.name,
        "nodes": len(topology.nodes),
        "networks": list(topology.networks),
        "shaped": shaped,
        "sites": list(topology.sites),
        "san": topology.san is not None,
        "vms": len(topology.vms),
    }


@group.command("list", epilog=examples("hvlab topology list", "hvlab topology list --json"))
def list_all(as_json: Json = False) -> None:
    """List the built-in topologies. Start one with hvlab up NAME."""
    from lab.topology.topology import builtin, builtin_names, builtin_summary

    rows = [{**summary(builtin(name)), "about": builtin_summary(name)} for name in builtin_names()]
    if as_json:
        print_json(rows)
        return
    width = max(len(row["name"]) for row in rows)
    for row in rows:
        typer.echo(f"{row['name']:<{width}}  {row['nodes']:>2} nodes  {row['about']}")


@group.command(
    epilog=examples("hvlab topology show one-wire", "hvlab topology show my-lab.yaml --json")
)
def show(topology: TopologyArgument, as_json: Json = False) -> None:
    """Validate a topology as hvlab up would, and print it."""
    from lab.topology.topology import builtin_names, builtin_text, dump_topology, find_topology

    definition = find_topology(topology)
    if as_json:
        print_json({**summary(definition), "topology": definition.model_dump(mode="json")})
    elif topology in builtin_names() and not Path(topology).is_file():
        typer.echo(builtin_text(topology), nl=False)
    else:
        typer.echo(dump_topology(definition), nl=False)


@group.command(epilog=examples("hvlab topology processors", "hvlab topology processors --json"))
def processors(as_json: Json = False) -> None:
    """List the processor models that nodes can have, oldest first for each vendor."""
    rows = [
        {**asdict(processor), "maker": processor.maker.value} for processor in PROCESSORS.values()
    ]
    if as_json:
        print_json(rows)
        return
    width = max(map(len, PROCESSORS))
    for row in rows:
        typer.echo(f"{row['name']:<{width}}  {row['maker']:<5}  {' '.join(row['features'])}")


@group.command(
    epilog=examples(
        "hvlab topology compose four-nodes > four.yaml",
        "hvlab topology compose my-lab.yaml --build ../hvlab > compose.yaml",
    )
)
def compose(
    topology: TopologyArgument,
    console: Annotated[
        bool,
        typer.Option(
            "--console",
            help="Add a service that forms the cluster and serves the console, and variables for "
            "the subnets.",
        ),
    ] = False,
    build: Annotated[
        str | None,
        typer.Option(
            metavar="FOLDER",
            help="Let Compose build the image from this checkout of hvlab, relative to the compose "
            "file. Implies --console.",
        ),
    ] = None,
    output: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Write to this file, unless the topology has a mistake."),
    ] = None,
) -> None:
    """Print a Docker Compose file that runs the topology in containers."""
    from lab.containers.complete_file import compose_text, private_file_warnings
    from lab.topology.topology import find_topology

    definition = find_topology(topology)
    text = compose_text(definition, topology, console, build)
    if console or build is not None:
        for warning in private_file_warnings(definition):
            typer.echo(warning, err=True)
    if output is None:
        typer.echo(text, nl=False)
        return
    if output.resolve() == Path(topology).resolve():
        raise typer.BadParameter(f"{output} is the topology: choose another file for --output")
    try:
        output.write_text(text, encoding="utf-8")
    except OSError as error:
        raise LabError(f"cannot write {output}: {error.strerror}") from error


@group.command(
    epilog=examples("hvlab topology form compose/topology.yaml --api http://127.0.0.1:8480")
)
def form(
    topology: TopologyArgument,
    wait: Annotated[
        str | None,
        typer.Option(
            metavar="TIME", help="How long to wait for coordinators and nodes that are starting."
        ),
    ] = None,
    resume: Annotated[
        bool,
        typer.Option("--resume", help="After an interruption: add what an existing cluster lacks."),
    ] = False,
    api: ApiUrl = None,
    as_json: Json = False,
) -> None:
    """Form a cluster from nodes that are already running, in containers or on other hosts.

    Also creates the topology's disks, VMs and rules. Only --resume changes an existing cluster.
    """
    from lab.containers.bootstrap import form_at
    from lab.topology.topology import find_topology
    from lab.topology.unemulated import require_emulated

    url = LiveRunner(find_api).api_for(CommonOptions(api=api))
    try:
        wait_s = 0.0 if wait is None else parse_seconds(wait)
    except ValueError as exc:
        raise UsageError(f"--wait: {exc}") from exc
    note = progress_printer(as_json)
    definition = find_topology(topology)
    require_emulated(definition)
    if definition.condition.has_faults:
        raise NotEmulated(
            "condition: topology form injects no faults: remove witness_failed and failed_links"
        )
    formed = run(form_at(url, definition, note, wait_s, resume=resume))
    if as_json:
        print_json({"api": url, "formed": formed})
    else:
        typer.echo(f"{'Cluster formed' if formed else 'Cluster was already formed'}: {url}")


def add_to(app: typer.Typer) -> None:
    app.add_typer(group, name="topology")
