"""`hvlab migrate`: run a live migration and show its progress."""

import functools
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cli.command import api_command
from cli.errors import EXIT_FAILED, RequestRefused, UsageError, error_json
from cli.paths import path
from cli.render import tables
from cli.render.progress import MigrationProgress, has_ended
from cli.results import OperationFailed, show_result
from cli.session import Command, Data, Session, examples
from cli.waiting import follow
from protocol.migration_options import STREAMS_MAX, ZSTD_LEVELS, Compress, DirtyClearing
from protocol.names import Priority, Verify
from protocol.units import parse_rate, parse_seconds, parse_size

if TYPE_CHECKING:
    from protocol.api.attempts import Attempt


TUNING_PANEL = "Transfer tuning"
FEATURES_PANEL = "Transfer features"

Streams = Annotated[
    int | None,
    typer.Option(
        metavar="N",
        min=1,
        max=STREAMS_MAX,
        rich_help_panel=TUNING_PANEL,
        help="Number of parallel connections for memory pages.",
    ),
]
Compression = Annotated[
    Compress | None,
    typer.Option(
        rich_help_panel=TUNING_PANEL,
        help="Page compression. auto compresses only when that is faster.",
    ),
]
Level = Annotated[
    int | None,
    typer.Option(
        metavar="N",
        min=ZSTD_LEVELS[0],
        max=ZSTD_LEVELS[-1],
        rich_help_panel=TUNING_PANEL,
        help="zstd compression level.",
    ),
]
Delta = Annotated[
    str | None,
    typer.Option(
        metavar="SIZE",
        rich_help_panel=TUNING_PANEL,
        help="Cache size for delta encoding of re-sent pages, such as 64MiB; 0 disables it.",
    ),
]
ImageCache = Annotated[
    bool | None,
    typer.Option(
        "--reuse/--no-reuse",
        rich_help_panel=FEATURES_PANEL,
        help="Reuse pages that the target has cached from when the VM last ran there.",
    ),
]
Checksum = Annotated[
    bool | None,
    typer.Option(
        "--checksum/--no-checksum",
        rich_help_panel=FEATURES_PANEL,
        help="Checksum every batch of pages. Default: on.",
    ),
]
Encrypt = Annotated[
    bool | None,
    typer.Option(
        "--encrypt/--no-encrypt",
        rich_help_panel=FEATURES_PANEL,
        help="Encrypt all traffic between the two nodes with TLS.",
    ),
]
Stripe = Annotated[
    bool | None,
    typer.Option(
        "--stripe/--no-stripe",
        rich_help_panel=FEATURES_PANEL,
        help="Spread the streams over all reachable networks. Default: off.",
    ),
]
DirtyClear = Annotated[
    DirtyClearing | None,
    typer.Option(
        "--clear-dirty",
        rich_help_panel=TUNING_PANEL,
        help="When a page's dirty bit is cleared. round: at the start of the round. sent: when "
        "the page is sent. peek: like round, but pages dirtied again wait for the next "
        "round. Default: peek.",
    ),
]
Rate = Annotated[
    str | None,
    typer.Option(
        metavar="RATE",
        rich_help_panel=TUNING_PANEL,
        help="Bandwidth limit, such as 118MB/s; 0 for no limit.",
    ),
]
Downtime = Annotated[
    str | None,
    typer.Option(
        metavar="TIME", rich_help_panel=TUNING_PANEL, help="Target downtime, such as 20ms."
    ),
]
Queue = Annotated[
    bool,
    typer.Option(
        "--queue",
        help="If a node is busy with other migrations, queue with medium priority.",
    ),
]
QueuePriority = Annotated[
    Priority | None, typer.Option(help="Queue with this priority. Implies --queue.")
]
CompareForecast = Annotated[
    bool, typer.Option("--compare-forecast", help="Compare the result with what was predicted.")
]


def failure(record: "Attempt") -> OperationFailed | None:
    """Return the error of a migration, unless its guest runs on the target with its memory."""
    vm = record.get("vm")
    if record.get("memory_lost"):
        return OperationFailed("memory-lost", tables.loss_line(record))
    if record["outcome"] != "completed":
        return OperationFailed("migration-failed", tables.outcome_line(record))
    if record["verified"] is False:
        return OperationFailed("verification-failed", f"The memory of {vm} differs on the target.")
    return None


def request_body(options: Mapping[str, Any]) -> Data:
    """Build the request body from the options that were given.

    Raises UsageError for an invalid value.
    """
    parsers: dict[str, Callable[[str], float]] = {
        **{"delta": parse_size, "rate": parse_rate, "downtime": parse_seconds},
        "window": parse_seconds,
    }
    body = {key: value for key, value in options.items() if value is not None}
    for key in parsers.keys() & body.keys():
        try:
            body[key] = parsers[key](body[key])
        except ValueError as exc:
            raise UsageError(str(exc)) from exc
    return body


async def run_migration(session: Session, vm: str, body: Data, compares_forecast: bool) -> int:
    try:
        started = await session.api.post(path("vms", vm, "migrate"), body)
    except RequestRefused as exc:
        record = exc.body.get("record")
        if record is None or not session.options.as_json:
            raise
        session.show({**record, **error_json(exc)}, list)
        return EXIT_FAILED
    with MigrationProgress(session.stderr, silent=session.options.as_json) as bars:
        record = await follow_attempt(session, started["attempt"], bars)
    render = functools.partial(tables.record, record, compares_forecast=compares_forecast)
    return show_result(session, record, render, failure(record))


async def follow_attempt(session: Session, attempt: int, bars: MigrationProgress) -> "Attempt":
    """Show the attempt's progress and return its final record."""
    url_path = f"/attempts/{attempt}"

    def is_over(row: "Attempt") -> bool:
        bars.update([row])
        return has_ended(row)

    return await follow(session, url_path, is_over, f"{url_path}/cancel", f"migration {attempt}")


async def cancel_migration(session: Session, vm: str) -> int:
    """Cancel the VM's running or queued migration, and wait until both nodes have cleaned up."""
    vm = (await session.api.vm(vm))["name"]
    attempts = await session.api.attempts(vm=vm)
    attempt = next((row["attempt"] for row in attempts if not has_ended(row)), None)
    if attempt is None:
        raise OperationFailed("not-migrating", f"{vm} is not migrating: see hvlab migrations")
    await session.api.post(f"/attempts/{attempt}/cancel")
    with MigrationProgress(session.stderr, silent=True) as bars:
        record = await follow_attempt(session, attempt, bars)
    outcome = tables.outcome_line(record)
    error = None if record["outcome"] == "cancelled" else OperationFailed("superseded", outcome)
    return show_result(session, record, lambda: [tables.text(outcome)], error)


@api_command
def migrate(
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")],
    to: Annotated[
        str | None, typer.Option(metavar="NODE", help="Target node. Default: chosen automatically.")
    ] = None,
    storage: Annotated[
        str | None,
        typer.Option(
            metavar="PATH",
            help="Move the VM's files with it, to this shared volume or folder of the target, such "
            "as node2:/VMs.",
        ),
    ] = None,
    policy: Annotated[
        str,
        typer.Option(
            help="Migration policy, which decides when to stop copying and switch over, such as "
            "ramp or ramp:steps=4."
        ),
    ] = "2008r2",
    verify: Annotated[
        Verify,
        typer.Option(help="How much memory to compare between source and target at switchover."),
    ] = Verify.OFF,
    streams: Streams = None,
    compress: Compression = None,
    level: Level = None,
    delta: Delta = None,
    reuse: ImageCache = None,
    checksum: Checksum = None,
    encrypt: Encrypt = None,
    stripe: Stripe = None,
    clear_dirty: DirtyClear = None,
    rate: Rate = None,
    downtime: Downtime = None,
    queue: Queue = False,
    priority: QueuePriority = None,
    compare_forecast: CompareForecast = False,
    cancel: Annotated[
        bool,
        typer.Option("--cancel", help="Cancel the VM's migration, unless it has committed."),
    ] = False,
) -> Command:
    """Live-migrate a running VM to another node. Ctrl-C cancels the migration.

    Options with no stated default follow the cluster's Migration properties (see hvlab cluster
    show).
    """
    if queue and priority is None:
        priority = Priority.MEDIUM
    body = request_body(
        {
            **{"to": to, "policy": policy, "verify": verify.value, "streams": streams},
            **{"compress": compress and compress.value, "level": level, "delta": delta},
            **{"storage": storage, "reuse": reuse, "checksum": checksum, "stripe": stripe},
            **{"encrypt": encrypt, "clear_dirty": clear_dirty and clear_dirty.value},
            **{"rate": rate, "downtime": downtime, "priority": priority and priority.value},
        }
    )

    if cancel and body.keys() - {"policy", "verify"}:
        raise UsageError("--cancel takes only the VM's name: leave out the other options")

    async def command(session: Session) -> int:
        if cancel:
            return await cancel_migration(session, name)
        return await run_migration(session, name, body, compare_forecast)

    return command


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab migrate sql01 --to node3",
            "hvlab migrate scratch --to node2 --storage node2:/VMs",
            "hvlab migrate sql01 --to node2 --verify full --json",
            "hvlab migrate sql01 --streams 2 --compress auto --rate 118MB/s",
            "hvlab migrate sql01 --delta 64MiB --downtime 20ms --priority high",
            "hvlab migrate sql01 --cancel",
        )
    )(migrate)
