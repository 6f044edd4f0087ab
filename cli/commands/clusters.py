"""`hvlab cluster list`, `create` and `remove`."""

from typing import Annotated

import typer

from cli import clusters
from cli.cluster_status import get_summary
from cli.confirmation import confirm
from cli.errors import EXIT_OK
from cli.render import cluster as views
from cli.session import ApiUrl, CommonOptions, Data, Json, Lab, Session, examples, get_runner


def list_all(
    ctx: typer.Context, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """List the lab's clusters, and the nodes that are in no cluster."""

    async def command(session: Session) -> int:
        rows: list[Data] = await session.api.get("/clusters")
        free = (await get_summary(session.api))["available"]
        session.show({"clusters": rows, "free": free}, lambda: views.clusters(rows, free))
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


def create(
    ctx: typer.Context,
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
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Create a cluster from nodes that are in no cluster. A lab can have several."""

    async def command(session: Session) -> int:
        async def ask(force: bool) -> Session:
            return await clusters.form(session, name, nodes or (), force)

        created = await clusters.with_validation_override(session, ask, force)
        row = await created.api.get("/cluster")
        if not as_json and (warning := clusters.validation_warning(row)):
            session.stderr.print(warning, markup=False, highlight=False, soft_wrap=True)
        members = ", ".join(node["name"] for node in row["nodes"])
        session.show(row, lambda: [f"Created cluster {row['name']} with {members}."])
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


def remove(
    ctx: typer.Context,
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the cluster.")],
    yes: Annotated[
        bool,
        typer.Option("--yes", help="Skip the confirmation. Required in scripts and with --json."),
    ] = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Remove a cluster that has no groups, and free its nodes.

    Its disks and volumes are removed from the cluster first, along with their contents.
    """
    call = CommonOptions(as_json, lab, api)
    confirm(get_runner(ctx), call, yes, f"This permanently removes cluster {name}.", name)

    async def command(session: Session) -> int:
        data = await clusters.remove(session.for_cluster(name))
        free = ", ".join(data["free"])
        session.show(data, lambda: [f"Removed cluster {data['cluster']}. Free nodes: {free}."])
        return EXIT_OK

    get_runner(ctx).run(call, command)


def add_to(cluster: typer.Typer) -> None:
    """Register these commands in the `hvlab cluster` group."""
    cluster.command("list", epilog=examples("hvlab cluster list"))(list_all)
    cluster.command(
        epilog=examples("hvlab cluster create C2 node3 node4", "hvlab --cluster C2 status")
    )(create)
    cluster.command(epilog=examples("hvlab cluster remove C2", "hvlab cluster remove C2 --yes"))(
        remove
    )
