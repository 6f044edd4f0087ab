"""`hvlab client`: send requests to a VM that runs the `service` workload, and report the gaps."""

import asyncio
import os
from collections.abc import Callable, Sequence
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, Any, NoReturn

import typer

from cli.errors import DONE, FAILED
from cli.io.client import Client as Api
from cli.io.runner import run
from cli.session import Json, examples
from lab.clients.reaching import Reach, reach
from lab.commands.labs import LabName, find_api, go_to_lab, noting, print_data
from lab.errors import LabError
from lab.home import LabRecord
from protocol.units import plural

if TYPE_CHECKING:
    from lab.clients.clients import Asker

CONNECTIONS_MAX = 1000
TROUBLES_SHOWN = 3
ADDRESS = "{}"
Data = dict[str, Any]


class Protocol(StrEnum):
    TCP = "tcp"
    UDP = "udp"
    HTTP = "http"


def client(
    vm: Annotated[
        str, typer.Argument(metavar="VM", help="Name of a VM created with --workload service.")
    ],
    argv: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[-- PROGRAM ARG...]",
            help="Run this program on the clients' network instead of the built-in clients. {} "
            "stands for the VM's address.",
        ),
    ] = None,
    connections: Annotated[
        int, typer.Option(min=1, max=CONNECTIONS_MAX, help="Number of concurrent clients.")
    ] = 1,
    seconds: Annotated[
        float, typer.Option(min=0.1, help="How long to send requests, in seconds.")
    ] = 10.0,
    protocol: Annotated[
        Protocol, typer.Option(help="Protocol to use. With udp, lost datagrams are not errors.")
    ] = Protocol.TCP,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Send requests to a VM, check every reply, and report the longest gap in service.

    Migrate the VM meanwhile to see that connections survive, and to compare the gap with the
    migration's blackout.
    """
    record = go_to_lab(name)
    if argv:
        way = run(reach(record, find_api(name), vm))
        become(way.host, [word.replace(ADDRESS, way.address) for word in argv])
    note = noting(as_json)
    seen = run(ask(record, find_api(name), vm, connections, seconds, protocol, note))
    if as_json:
        print_data(seen)
    else:
        typer.echo("\n".join(told(seen)))
    raise typer.Exit(DONE if seen["answers"] and not seen["troubles"] else FAILED)


def become(host: str, argv: list[str]) -> NoReturn:
    """Replace this process with `argv`, in the network namespace `host`."""
    from lab.netns.entering import enter

    enter(host)
    try:
        os.execvp(argv[0], argv)
    except OSError as error:
        raise LabError(f"cannot run {argv[0]!r}: {error.strerror}") from error


async def ask(
    record: LabRecord,
    url: str,
    vm: str,
    connections: int,
    seconds: float,
    protocol: Protocol = Protocol.TCP,
    note: Callable[[str], None] = lambda line: None,
) -> Data:
    """Run the clients. Return their results and the VM's migrations during that time."""
    from lab.clients.clients import close, keep_asking
    from lab.netns.entering import inside

    way = await reach(record, url, vm)
    api = Api(url, patience_s=10.0)
    earlier = {row["attempt"] for row in await api.get("/attempts", vm=vm)}
    try:
        clients = await asyncio.to_thread(
            inside, way.host, lambda: _clients(protocol, way, connections)
        )
    except OSError as error:
        raise LabError(
            f"cannot connect to VM {vm!r} at {way.address} ({error.strerror or error}): check "
            f"that it is Online with hvlab vm show {vm}"
        ) from error
    note(f"Sending requests to {vm} for {seconds:g} s. Migrate it now.")
    try:
        seen = await asyncio.to_thread(keep_asking, clients, seconds)
    finally:
        close(clients)
    rows = [row for row in await api.get("/attempts", vm=vm) if row["attempt"] not in earlier]
    return {
        "vm": vm,
        "address": way.address,
        "proxied": way.is_proxied,
        "protocol": protocol.value,
        "connections": connections,
        "answers": seen.answers,
        "lost": seen.lost,
        "gap": {"p50_s": seen.gap_s(0.5), "p99_s": seen.gap_s(0.99), "max_s": seen.gap_s(1.0)},
        "migrations": [
            {key: row[key] for key in ("attempt", "outcome", "blackout_s")} for row in rows
        ],
        "troubles": list(seen.troubles),
    }


def _clients(protocol: Protocol, way: Reach, count: int) -> "Sequence[Asker]":
    from lab.clients.clients import connected
    from lab.clients.datagrams import sending
    from lab.clients.words import LINES, WEB
    from lab.relay.plan import client_port

    words = WEB if protocol is Protocol.HTTP else LINES
    port = client_port(words.port) if way.is_proxied else words.port
    if protocol is Protocol.UDP:
        return sending(way.address, count, port)
    return connected(way.address, count, port, words)


def told(seen: Data) -> list[str]:
    gap, troubles = seen["gap"], seen["troubles"]
    lines = [
        f"{plural(seen['connections'], 'client')} got "
        f"{plural(seen['answers'], 'reply', 'replies')} from {seen['vm']} at {seen['address']}; "
        f"{len(troubles) or 'none'} had errors.",
        f"Longest wait for a reply, by client: median {gap['p50_s'] * 1000:.0f} ms, 99th "
        f"percentile {gap['p99_s'] * 1000:.0f} ms, maximum {gap['max_s'] * 1000:.0f} ms.",
    ]
    if seen["protocol"] == Protocol.UDP:
        lines.append(f"{plural(seen['lost'], 'datagram')} got no reply in time, which UDP allows.")
    if seen["proxied"]:
        lines.append(
            "Proxied: the lab's relay forwarded these connections to the VM. On the netns "
            "fabric, the connections themselves migrate."
        )
    for row in seen["migrations"]:
        stood = "" if row["blackout_s"] is None else f", blackout {row['blackout_s'] * 1000:.0f} ms"
        lines.append(f"Migration {row['attempt']}: {row['outcome'] or 'in progress'}{stood}.")
    return lines + [f"Error: {trouble}." for trouble in troubles[:TROUBLES_SHOWN]]


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab client web01 --connections 100 --seconds 30",
            "hvlab client web01 --protocol http",
            "hvlab client web01 -- curl http://{}/",
        )
    )(client)
