"""`hvlab status`: a summary of the cluster."""

import contextlib
from collections.abc import Iterator
from functools import partial
from typing import Annotated

import typer

from cli.cluster_status import get_readable_status, is_summary
from cli.errors import EXIT_OK, CliError, Interrupted, UsageError, error_json
from cli.render import tables
from cli.render.rejections import describe_rejection
from cli.render.summary import summary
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
from cli.times import format_clock
from protocol.units import parse_seconds

WATCH_INTERVAL_S = 1.0
WATCH_INTERVAL_MIN_S = 0.05


async def fetch_status(session: Session, whole: bool) -> Data:
    """Return the status, with what only the lab and the other coordinators know."""
    api, is_whole = session.api, whole or session.options.as_json
    data: Data = await (api.get("/status") if is_whole else get_readable_status(api))
    if elsewhere := await session.api.rejected_elsewhere():
        data["rejected"] = [*data.get("rejected", ()), *elsewhere]
    if not_applied := await session.read_not_applied():
        data["not_applied"] = not_applied
    return data


def _describe_failed_interfaces(data: Data) -> Iterator[str]:
    for network in data.get("networks", ()):
        states = network.get("failed_interfaces", {})
        for state in sorted(set(states.values())):
            nodes = ", ".join(node for node in states if states[node] == state)
            yield f"INTERFACE {state.upper()} on network {tables.network_name(network)}: {nodes}"


def render(data: Data) -> Renderables:
    parts = summary(data) if is_summary(data) and data["cluster"] else tables.status(data)
    parts = [*parts, *_describe_failed_interfaces(data)]
    parts += [f"NOT APPLIED by the last up: {line}" for line in data.get("not_applied", ())]
    rejected = (*data.get("rejected", ()), *data.get("rejected_by_nodes", ()))
    return [*parts, *(f"HANDSHAKE FAILED {describe_rejection(row)}" for row in rejected)]


async def show_status(whole: bool, session: Session) -> int:
    data = await fetch_status(session, whole)
    session.show(data, lambda: render(data))
    return EXIT_OK


async def watch_status(interval_s: float, whole: bool, session: Session) -> int:
    """Show the status until Ctrl-C. During an outage, keep the last one and mark it as stale."""
    data, seen_at = await fetch_status(session, whole), session.wall_time()
    error: CliError | None = None
    with session.live_view() as update:
        while True:
            clock = format_clock(seen_at).partition(".")[0]
            if error is None:
                update(data, render(data), f"Updated at {clock}. Ctrl-C quits.")
            else:
                warning = f"STALE: this is the status of {clock}. Now: {error}"
                update(error_json(error), [warning, *render(data)], "Ctrl-C quits.")
            await session.sleep(interval_s)
            try:
                data, seen_at, error = await fetch_status(session, whole), session.wall_time(), None
            except CliError as exc:
                error = exc


def parse_interval(text: str) -> float:
    try:
        seconds = parse_seconds(text)
    except ValueError as exc:
        raise UsageError(str(exc)) from exc
    if seconds < WATCH_INTERVAL_MIN_S:
        raise UsageError(f"--interval {text} is too short: use 50ms or more")
    return seconds


def status(
    ctx: typer.Context,
    watch: Annotated[
        bool,
        typer.Option(
            "--watch",
            "-w",
            help="Keep the status up to date until Ctrl-C. In a pipe or with --json, print it "
            "whenever it changes.",
        ),
    ] = False,
    interval: Annotated[
        str | None,
        typer.Option(metavar="TIME", help="Time between updates. Implies --watch. Default: 1s."),
    ] = None,
    whole: Annotated[
        bool, typer.Option("--all", "-a", help="List every node and VM, even in a large cluster.")
    ] = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Show the cluster's quorum, nodes, networks and groups.

    With more than 40 VMs or 16 nodes, show counts and what needs attention. --json is always
    complete.
    """
    options = CommonOptions(as_json, lab, api)
    if not watch and interval is None:
        get_runner(ctx).run(options, partial(show_status, whole))
        return
    interval_s = WATCH_INTERVAL_S if interval is None else parse_interval(interval)
    with contextlib.suppress(Interrupted):  # the normal way to end a watch
        get_runner(ctx).run(options, partial(watch_status, interval_s, whole))


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab status", "hvlab status --watch", "hvlab status --json"))(
        status
    )
