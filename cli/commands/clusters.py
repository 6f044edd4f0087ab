"""`hvlab cluster list`, `create` and `remove`: the clusters of a lab as a whole."""

from typing import Annotated

import typer

from cli import clusters
from cli.confirmation import confirm
from cli.errors import DONE
from cli.render import cluster as boards
from cli.session import ApiUrl, Call, Data, Json, Lab, Session, examples, get_runner


def list_all(
    ctx: typer.Context, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """List the clusters of the lab, and the nodes that belong to none."""

    async def command(session: Session) -> int:
        rows: list[Data] = await session.api.get("/clusters")
        free = (await session.api.get("/status"))["available"]
        session.show({"clusters": rows, "free": free}, lambda: boards.clusters(rows, free))
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


def create(
    ctx: typer.Context,
    name: Annotated[str, typer.Argument(metavar="NAME", help="What to call it.")],
    nodes: Annotated[
        list[str] | None, typer.Argument(metavar="[NODE]...", help="Left out: all free nodes.")
    ] = None,
    force: Annotated[
        bool, typer.Option("--force", help="Although their last validation has failed.")
    ] = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Form a cluster of nodes that belong to none, beside those that there are."""

    async def command(session: Session) -> int:
        async def ask(force: bool) -> Session:
            return await clusters.form(session, name, nodes or (), force)

        made = await clusters.decided(session, ask, force)
        row = await made.api.get("/cluster")
        if not as_json and (warning := clusters.not_validated(row)):
            session.aloud.print(warning, markup=False, highlight=False, soft_wrap=True)
        members = ", ".join(node["name"] for node in row["nodes"])
        session.show(row, lambda: [f"The cluster {row['name']} is formed of {members}."])
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


def remove(
    ctx: typer.Context,
    name: Annotated[str, typer.Argument(metavar="NAME", help="The cluster.")],
    yes: Annotated[
        bool, typer.Option("--yes", help="Do not ask; scripts and --json must say it.")
    ] = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Remove a cluster that has no groups any more; its nodes belong to none then.

    Disks and volumes leave it first, with all that is on them.
    """
    call = Call(as_json, lab, api)
    confirm(get_runner(ctx), call, yes, f"The cluster {name} would be gone for good.", name)

    async def command(session: Session) -> int:
        data = await clusters.remove(session.at(name))
        free = ", ".join(data["free"])
        session.show(data, lambda: [f"The cluster {data['cluster']} is gone; free are {free}."])
        return DONE

    get_runner(ctx).run(call, command)


def add_to(cluster: typer.Typer) -> None:
    """Enter them into the family `hvlab cluster`."""
    cluster.command("list", epilog=examples("hvlab cluster list"))(list_all)
    cluster.command(
        epilog=examples("hvlab cluster create C2 node3 node4", "hvlab --cluster C2 status")
    )(create)
    cluster.command(epilog=examples("hvlab cluster remove C2", "hvlab cluster remove C2 --yes"))(
        remove
    )
