"""`hvlab cluster list`, `create` and `remove`."""

from typing import Annotated

import typer

from cli import clusters
from cli.cluster_status import get_summary
from cli.command import Prompter, api_command
from cli.confirmation import confirm
from cli.errors import EXIT_OK
from cli.render import cluster as views
from cli.session import Command, Data, Session, examples
from cli.settled import wait_for_started_nodes


@api_command
async def list_all(session: Session) -> int:
    """List the lab's clusters, and the nodes that are in no cluster."""
    rows: list[Data] = await session.api.get("/clusters")
    free = (await get_summary(session.api))["available"]
    session.show({"clusters": rows, "free": free}, lambda: views.clusters(rows, free))
    return EXIT_OK


@api_command
async def create(
    session: Session,
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the new cluster.")],
    nodes: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NODE]...", help="Member nodes. Default: all nodes that are in no cluster."
        ),
    ] = None,
    force: Annotated[
        bool,
        typer.Option("--force", help="Proceed even if the nodes failed their last validation."),
    ] = False,
) -> int:
    """Create a cluster from nodes that are in no cluster. A lab can have several."""

    async def ask(force: bool) -> Session:
        return await clusters.form(session, name, nodes or (), force)

    created = await clusters.with_validation_override(session, ask, force)
    formed = [node["name"] for node in await created.api.nodes()]
    await wait_for_started_nodes(created, formed, f"cluster {name} was created")
    row = await created.api.get("/cluster")
    if not session.options.as_json and (warning := clusters.validation_warning(row)):
        session.stderr.print(warning, soft_wrap=True)
    members = ", ".join(node["name"] for node in row["nodes"])
    session.show(row, lambda: [f"Created cluster {row['name']} with {members}."])
    return EXIT_OK


@api_command
def remove(
    prompter: Prompter,
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the cluster.")],
    yes: Annotated[
        bool,
        typer.Option("--yes", help="Skip the confirmation. Required in scripts and with --json."),
    ] = False,
) -> Command:
    """Remove a cluster that has no groups, and free its nodes.

    Its disks and volumes are removed from the cluster first, along with their contents.
    """
    confirm(prompter, yes, f"This permanently removes cluster {name}.", name)

    async def command(session: Session) -> int:
        data = await clusters.remove(session.for_cluster(name))
        free = ", ".join(data["free"])
        session.show(data, lambda: [f"Removed cluster {data['cluster']}. Free nodes: {free}."])
        return EXIT_OK

    return command


def add_to(cluster: typer.Typer) -> None:
    """Register these commands in the `hvlab cluster` group."""
    cluster.command("list", epilog=examples("hvlab cluster list"))(list_all)
    cluster.command(
        epilog=examples("hvlab cluster create C2 node3 node4", "hvlab --cluster C2 status")
    )(create)
    cluster.command(epilog=examples("hvlab cluster remove C2", "hvlab cluster remove C2 --yes"))(
        remove
    )
