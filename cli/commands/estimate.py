"""`hvlab estimate`: predict a migration's duration and downtime."""

from typing import Annotated

import typer

from cli.command import api_command
from cli.commands import migrate
from cli.errors import EXIT_OK
from cli.paths import path
from cli.render import forecasts
from cli.session import Command, Session, examples


@api_command
def estimate(
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")],
    to: Annotated[
        str | None, typer.Option(metavar="NODE", help="Target node. Default: chosen automatically.")
    ] = None,
    policy: Annotated[
        str | None,
        typer.Option(
            metavar="POLICY", help="Predict for this migration policy only. Default: all policies."
        ),
    ] = None,
    window: Annotated[
        str | None,
        typer.Option(
            metavar="TIME",
            help="Maximum time to sample the guest's writes, such as 10s. Default: the expected "
            "length of the first round, from 1s to 5s.",
        ),
    ] = None,
    streams: migrate.Streams = None,
    compress: migrate.Compression = None,
    level: migrate.Level = None,
    encrypt: migrate.Encrypt = None,
    clear_dirty: migrate.DirtyClear = None,
    rate: migrate.Rate = None,
    downtime: migrate.Downtime = None,
) -> Command:
    """Predict the duration and downtime of a live migration, for each policy.

    Samples the guest's memory writes while it keeps running; nothing is moved. A longer --window
    gives better predictions for long migrations. The other options are those of hvlab migrate.
    """
    body = migrate.request_body(
        {
            **{"to": to, "policy": policy, "window": window, "streams": streams, "level": level},
            **{
                "compress": compress and compress.value,
                "clear_dirty": clear_dirty and clear_dirty.value,
            },
            **{"rate": rate, "downtime": downtime, "encrypt": encrypt},
        }
    )

    async def command(session: Session) -> int:
        if not session.options.as_json:
            session.stderr.print(f"Sampling the memory writes of {name}.")
        data = await session.api.post(path("vms", name, "estimate"), body)
        session.show(data, lambda: forecasts.estimate(data))
        return EXIT_OK

    return command


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab estimate sql01 --to node3",
            "hvlab estimate sql01 --policy 2008r2 --rate 118MB/s --json",
            "hvlab estimate sql01 --window 1s --downtime 20ms",
        )
    )(estimate)
