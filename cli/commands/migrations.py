"""`hvlab migrations`: list live migrations."""

from collections.abc import Sequence
from typing import Annotated

import typer

from cli.errors import EXIT_OK
from cli.paths import path
from cli.render.tables import table, text
from cli.session import (
    ApiUrl,
    CommonOptions,
    Data,
    Json,
    Lab,
    Renderables,
    Session,
    examples,
    get_runner,
)
from cli.times import format_age
from protocol.units import format_duration, format_ms

DEFAULT_LIMIT = 20


def render(rows: Sequence[Data], now: float) -> Renderables:
    """Render the attempts, and below them why any did not complete."""
    cells = [
        [
            *(text(row[field]) for field in ("attempt", "vm", "source", "target")),
            row["outcome"] or ("queued" if row["state"] == "Queued" else "running"),
            format_age(now - row["asked_at"]),
            "-" if row["total_s"] is None else format_duration(row["total_s"]),
            "-" if row["blackout_s"] is None else format_ms(row["blackout_s"]),
        ]
        for row in rows
    ]
    headings = (">attempt", "VM", "source", "target", "outcome", ">age", ">total", ">blackout")
    reasons = [
        f"Migration {row['attempt']}: {row['reason']}"
        for row in rows
        if row["reason"] and row["outcome"] not in (None, "completed")
    ]
    return [table("Migrations", headings, cells), *reasons]


def migrations(
    ctx: typer.Context,
    vm: Annotated[
        str | None, typer.Argument(metavar="[VM]", help="Name of a VM. Default: all VMs.")
    ] = None,
    limit: Annotated[
        int, typer.Option(metavar="N", min=1, help="Number of migrations to list.")
    ] = DEFAULT_LIMIT,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """List queued, running and past live migrations, newest first."""

    async def command(session: Session) -> int:
        rows = await session.api.get("/attempts", vm=vm, limit=limit)
        if vm is not None and not rows:
            await session.api.get(path("vms", vm))  # refuses an unknown name
        if not rows:
            session.show(rows, lambda: [f"{vm or 'The cluster'} has had no live migrations."])
            return EXIT_OK
        more = [f"These are the newest {limit}: --limit lists more."] if len(rows) == limit else []
        session.show(rows, lambda: [*render(rows, session.wall_time()), *more])
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab migrations", "hvlab migrations sql01 --limit 5 --json"))(
        migrations
    )
