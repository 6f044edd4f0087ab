"""`hvlab migrations`: list live migrations."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cli.command import api_command
from cli.errors import EXIT_OK
from cli.render.tables import table, text
from cli.session import Renderables, Session, examples
from cli.times import format_age
from protocol.names import Outcome
from protocol.units import format_duration, format_ms

if TYPE_CHECKING:
    from protocol.api.attempts import Attempt


DEFAULT_LIMIT = 20
PAGE_MAX = 1000
"""The largest `limit` that the API accepts."""


def render(rows: "Sequence[Attempt]", now: float) -> Renderables:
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
        f"Migration {row['attempt']}: {reason}"
        for row in rows
        if (reason := row["memory_lost"] or row["reason"])
        and row["outcome"] not in (None, "completed")
    ]
    return [table("Migrations", headings, cells), *reasons]


async def _read_pages(
    session: Session, limit: int, before: int | None, only: dict[str, Any]
) -> "list[Attempt]":
    rows: list[Attempt] = []
    while (size := min(PAGE_MAX, limit - len(rows))) > 0:
        page = await session.api.attempts(limit=size, before=before, **only)
        rows += page
        if len(page) < size:
            break
        before = page[-1]["attempt"]
    return rows


@api_command
async def migrations(
    session: Session,
    vm: Annotated[
        str | None, typer.Argument(metavar="[VM]", help="Name of a VM. Default: all VMs.")
    ] = None,
    limit: Annotated[
        int, typer.Option(metavar="N", min=1, help="Number of migrations to list.")
    ] = DEFAULT_LIMIT,
    before: Annotated[
        int | None, typer.Option(metavar="N", min=1, help="Only attempts with a lower number.")
    ] = None,
    outcome: Annotated[Outcome | None, typer.Option(help="Only attempts that ended so.")] = None,
) -> int:
    """List queued, running and past live migrations, newest first."""
    only = {"vm": vm, "outcome": outcome and outcome.value}
    rows = await _read_pages(session, limit, before, only)
    if vm is not None and not rows:
        await session.api.vm(vm)  # refuses an unknown name
    if not rows:
        kind = "live" if before is None and outcome is None else "such"
        session.show(rows, lambda: [f"{vm or 'The cluster'} has had no {kind} migrations."])
        return EXIT_OK
    hint = f"--limit lists more, and --before {rows[-1]['attempt']} the next ones"
    more = [f"These are the newest {limit}: {hint}."] if len(rows) == limit else []
    session.show(rows, lambda: [*render(rows, session.wall_time()), *more])
    return EXIT_OK


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab migrations", "hvlab migrations sql01 --limit 5 --json"))(
        migrations
    )
