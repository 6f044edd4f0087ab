"""`hvlab topology`: which topologies come with hvlab, and what a file comes to when it is read."""

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cli.io.runner import LiveRunner, run
from cli.session import ApiUrl, Call, Json, examples
from lab.commands.labs import find_api, noting, print_data
from protocol.processors import PROCESSORS

if TYPE_CHECKING:
    from lab.topology.topology import Topology

family = typer.Typer(
    no_args_is_help=True, help="Topologies: list, show, compose, form; processors."
)
Wanted = Annotated[str, typer.Argument(metavar="TOPOLOGY", help="A file, or a built-in name.")]


def summary(topology: "Topology") -> dict[str, Any]:
    """A topology in numbers, for lists."""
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


@family.command("list", epilog=examples("hvlab topology list", "hvlab topology list --json"))
def list_all(as_json: Json = False) -> None:
    """List the topologies that come with hvlab, for `hvlab up NAME`."""
    from lab.topology.topology import about, builtin, builtins

    rows = [{**summary(builtin(name)), "about": about(name)} for name in builtins()]
    if as_json:
        print_data(rows)
        return
    width = max(len(row["name"]) for row in rows)
    for row in rows:
        typer.echo(f"{row['name']:<{width}}  {row['nodes']:>2} nodes  {row['about']}")


@family.command(
    epilog=examples("hvlab topology show one-wire", "hvlab topology show my-lab.yaml --json")
)
def show(topology: Wanted, as_json: Json = False) -> None:
    """Print a topology; a file is checked as `hvlab up` would."""
    from lab.topology.topology import builtins, dump_topology, find_topology, text_of

    found = find_topology(topology)
    if as_json:
        print_data({**summary(found), "topology": found.model_dump(mode="json")})
    elif topology in builtins() and not Path(topology).is_file():
        typer.echo(text_of(topology), nl=False)
    else:
        typer.echo(dump_topology(found), nl=False)


@family.command(epilog=examples("hvlab topology processors", "hvlab topology processors --json"))
def processors(as_json: Json = False) -> None:
    """List the processors that nodes can have, the older ones of each maker first."""
    rows = [
        {**asdict(processor), "maker": processor.maker.value} for processor in PROCESSORS.values()
    ]
    if as_json:
        print_data(rows)
        return
    width = max(map(len, PROCESSORS))
    for row in rows:
        typer.echo(f"{row['name']:<{width}}  {row['maker']:<5}  {' '.join(row['features'])}")


@family.command(
    epilog=examples(
        "hvlab topology compose four-nodes > four.yaml",
        "hvlab topology compose compose/topology.yaml > compose/compose.yaml",
    )
)
def compose(topology: Wanted) -> None:
    """Print the compose file that makes a lab of containers."""
    from lab.containers.addressing import unmade
    from lab.containers.document import compose_text
    from lab.topology.topology import find_topology

    found = find_topology(topology)
    text = compose_text(found, topology)
    if left_out := unmade(found):
        typer.echo(f"without their delays and losses: {', '.join(left_out)}", err=True)
    typer.echo(text, nl=False)


@family.command(
    epilog=examples("hvlab topology form compose/topology.yaml --api http://127.0.0.1:8480")
)
def form(topology: Wanted, api: ApiUrl = None, as_json: Json = False) -> None:
    """Make a cluster of programs that run, such as containers, with the topology's disks and VMs.

    A cluster that has formed before is left as it is.
    """
    from lab.containers.forming import form_at
    from lab.topology.topology import find_topology

    url = LiveRunner(find_api).api_for(Call(api=api))
    formed = run(form_at(url, find_topology(topology), noting(as_json)))
    if as_json:
        print_data({"api": url, "formed": formed})
    else:
        typer.echo(f"{'The cluster has formed' if formed else 'It had formed before'}: {url}")


def add_to(app: typer.Typer) -> None:
    app.add_typer(family, name="topology")
