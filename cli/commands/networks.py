"""`hvlab network`: network roles, metrics and the live migration order."""

from typing import Annotated, Any

import typer

from cli.command import api_command
from cli.commands.resources import NewName
from cli.errors import EXIT_OK, UsageError
from cli.paths import path
from cli.render import cluster
from cli.session import Command, Session, examples
from protocol.units import parse_rate

Name = Annotated[str, typer.Argument(metavar="NETWORK", help="Name of the network.")]
ROLES = (0, 1, 3)

network = typer.Typer(no_args_is_help=True, help="Manage cluster networks.")


@network.command("list", epilog=examples("hvlab network list", "hvlab network list --json"))
@api_command
async def list_all(session: Session) -> int:
    """List all networks."""
    rows = await session.api.get("/networks")
    session.show(rows, lambda: [cluster.networks(rows)] if rows else ["There are no networks."])
    return EXIT_OK


@network.command(epilog=examples("hvlab network show migration"))
@api_command
async def show(session: Session, name: Name) -> int:
    """Show a network's rate, delay and interfaces, and the bytes and drops of each traffic class.

    Rates and delays are those of the topology. Injected link faults follow them.
    """
    row = await session.api.get(path("networks", name))
    traffic = await session.read_traffic(row["name"])
    session.show(
        row | {"traffic": traffic},
        lambda: [*cluster.network(row), *cluster.traffic_classes(row, traffic)],
    )
    return EXIT_OK


@network.command(epilog=examples('hvlab network rename migration "Live Migration"'))
@api_command
async def rename(session: Session, name: Name, new_name: NewName) -> int:
    """Rename a network. Its name in the topology keeps working, and faults take only that."""
    row = await session.api.post(path("networks", name, "rename"), {"name": new_name})
    session.show(row, lambda: [f"Network {name} was renamed to {row['display_name']}."])
    return EXIT_OK


def request_body(
    role: int | None, metric: int | None, auto_metric: bool, rate: str | None = None
) -> dict[str, Any]:
    """Build the request body. Raises UsageError for invalid or conflicting options."""
    if role is not None and role not in ROLES:
        raise UsageError(
            f"invalid role {role}: expected 0 (none), 1 (cluster) or 3 (cluster and clients)"
        )
    if metric is not None and auto_metric:
        raise UsageError("--metric and --auto-metric are mutually exclusive")
    try:
        limit = None if rate is None else parse_rate(rate)
    except ValueError as exc:
        raise UsageError(str(exc)) from exc
    body = {
        **{"role": role, "metric": metric, "auto_metric": True if auto_metric else None},
        "migration_rate": limit,
    }
    given = {key: value for key, value in body.items() if value is not None}
    if not given:
        raise UsageError("nothing to change: pass --role, --metric, --auto-metric or --rate")
    return given


@network.command(
    "set",
    epilog=examples(
        "hvlab network set csv --metric 900",
        "hvlab network set csv --auto-metric",
        "hvlab network set clients --role 1",
        "hvlab network set migration --rate 118MB/s",
    ),
)
@api_command
def set_network(
    name: Name,
    role: Annotated[
        int | None, typer.Option(help="Allowed traffic: 0 none, 1 cluster, 3 cluster and clients.")
    ] = None,
    metric: Annotated[
        int | None,
        typer.Option(
            help="Network metric. The network with the lowest carries CSV and cluster traffic."
        ),
    ] = None,
    auto_metric: Annotated[
        bool, typer.Option("--auto-metric", help="Let the cluster assign the metric.")
    ] = False,
    rate: Annotated[
        str | None,
        typer.Option(
            help="Limit on each node's migration traffic on this network, such as 118MB/s; 0 for "
            "no limit."
        ),
    ] = None,
) -> Command:
    """Change a network's role, metric or migration bandwidth limit."""
    body = request_body(role, metric, auto_metric, rate)

    async def command(session: Session) -> int:
        row = await session.api.patch(path("networks", name), body)
        session.show(row, lambda: cluster.network(row))
        return EXIT_OK

    return command


@network.command(
    epilog=examples(
        "hvlab network order",
        "hvlab network order migration management --exclude csv",
        "hvlab network order --default",
    )
)
@api_command
def order(
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NETWORK]...",
            help="Networks in order of preference. Default: show the current order.",
        ),
    ] = None,
    exclude: Annotated[
        list[str] | None,
        typer.Option(metavar="NETWORK", help="Never migrate over this network. Can be repeated."),
    ] = None,
    fallback: Annotated[
        bool,
        typer.Option(
            "--fallback",
            help="Also try the networks that are not named, as with MigrationNetworkOrder.",
        ),
    ] = False,
    default: Annotated[
        bool,
        typer.Option(
            "--default",
            help="Clear the order and exclusions, and choose networks by role and metric.",
        ),
    ] = False,
) -> Command:
    """Show or set the order in which live migration tries networks, for all VMs."""
    if default and (names or exclude):
        raise UsageError("--default cannot be combined with network names or --exclude")
    if fallback and not names:
        raise UsageError("--fallback needs network names")
    body = {"order": names or [], "exclude": exclude or []}
    more = {"fallback": True} if fallback else {}

    async def command(session: Session) -> int:
        if default or names or exclude:
            data = await session.api.put("/migration-networks", body | more)
        else:
            data = await session.api.get("/migration-networks")
        session.show(data, lambda: cluster.migration_networks(data))
        return EXIT_OK

    return command


def add_to(app: typer.Typer) -> None:
    app.add_typer(network, name="network")
