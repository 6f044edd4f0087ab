"""`hvlab migrate`: run a live migration and show its progress."""

from collections.abc import Callable, Mapping
from typing import Annotated, Any

import typer

from cli.errors import DONE, FAILED, BadWords, Declined, as_data
from cli.paths import path
from cli.render import tables
from cli.render.progress import Bars, ended
from cli.session import ApiUrl, Call, Data, Json, Lab, Session, examples, get_runner
from cli.waiting import follow
from protocol.migration_options import STREAMS_MAX, ZSTD_LEVELS, Compress, Marking
from protocol.names import Priority, Verify
from protocol.units import parse_rate, parse_seconds, parse_size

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
Packing = Annotated[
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
Kept = Annotated[
    bool | None,
    typer.Option(
        "--reuse/--no-reuse",
        "--kept/--no-kept",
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
Marks = Annotated[
    Marking | None,
    typer.Option(
        "--clear-dirty",
        "--marking",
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
Rank = Annotated[Priority | None, typer.Option(help="Queue with this priority. Implies --queue.")]


def code_of(record: Data) -> int:
    """Return success only if the migration completed and verification did not fail."""
    return DONE if record["outcome"] == "completed" and record["verified"] is not False else FAILED


def wanted(words: Mapping[str, Any]) -> Data:
    """Build the request body from the options that were given.

    Raises UsageError for an invalid value.
    """
    readers: dict[str, Callable[[str], float]] = {
        **{"delta": parse_size, "rate": parse_rate, "downtime": parse_seconds},
        "window": parse_seconds,
    }
    body = {key: value for key, value in words.items() if value is not None}
    for key in readers.keys() & body.keys():
        try:
            body[key] = readers[key](body[key])
        except ValueError as exc:
            raise BadWords(str(exc)) from exc
    return body


async def move(session: Session, vm: str, body: Data) -> int:
    try:
        begun = await session.api.post(path("vms", vm, "migrate"), body)
    except Declined as exc:
        record = exc.body.get("record")
        if record is None or not session.call.as_json:
            raise
        session.show({**record, **as_data(exc)}, list)
        return FAILED
    with Bars(session.aloud, silent=session.call.as_json) as bars:
        record = await watched(session, begun["attempt"], bars)
    session.show(record, lambda: tables.record(record))
    return code_of(record)


async def watched(session: Session, attempt: int, bars: Bars) -> Data:
    """Show the attempt's progress and return its final record."""
    where = f"/attempts/{attempt}"

    def is_over(row: Data) -> bool:
        bars.update([row])
        return ended(row)

    return await follow(session, where, is_over, f"{where}/cancel", f"migration {attempt}")


def migrate(
    ctx: typer.Context,
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")],
    to: Annotated[
        str | None, typer.Option(metavar="NODE", help="Target node. Default: chosen automatically.")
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
    compress: Packing = None,
    level: Level = None,
    delta: Delta = None,
    kept: Kept = None,
    checksum: Checksum = None,
    encrypt: Encrypt = None,
    stripe: Stripe = None,
    marking: Marks = None,
    rate: Rate = None,
    downtime: Downtime = None,
    queue: Queue = False,
    priority: Rank = None,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Live-migrate a running VM to another node. Ctrl-C cancels the migration.

    Options with no stated default follow the cluster's Migration properties (see hvlab cluster
    show).
    """
    if queue and priority is None:
        priority = Priority.MEDIUM
    body = wanted(
        {
            **{"to": to, "policy": policy, "verify": verify.value, "streams": streams},
            **{"compress": compress and compress.value, "level": level, "delta": delta},
            **{"kept": kept, "checksum": checksum, "stripe": stripe},
            **{"encrypt": encrypt, "marking": marking and marking.value},
            **{"rate": rate, "downtime": downtime, "priority": priority and priority.value},
        }
    )

    async def command(session: Session) -> int:
        return await move(session, name, body)

    get_runner(ctx).run(Call(as_json, lab, api), command)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab migrate sql01 --to node2",
            "hvlab migrate sql01 --to node2 --verify full --json",
            "hvlab migrate sql01 --to node2 --streams 2 --compress auto --rate 118MB/s",
            "hvlab migrate sql01 --to node2 --delta 64MiB --downtime 20ms --priority high",
        )
    )(migrate)
