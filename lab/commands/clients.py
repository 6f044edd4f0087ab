"""The commands that connect to a VM: `hvlab client`, `hvlab vm ssh` and `hvlab vm console`."""

import asyncio
import os
import threading
from collections.abc import Callable, Sequence
from dataclasses import asdict
from enum import StrEnum
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, NoReturn

import typer

from cli.commands.vm import Name
from cli.commands.vm import vm as vm_group
from cli.docker_commands import NeedsEngine, compose_command
from cli.errors import EXIT_FAILED, EXIT_OK, RequestRefused, UsageError
from cli.io.client import Client as Api
from cli.io.runner import run
from cli.session import Json, Lab, examples
from lab.commands.labs import (
    LabName,
    enclosing_compose_project,
    enter_lab,
    find_api,
    print_json,
    progress_printer,
    reach_lab,
)
from lab.common.errors import LabError
from lab.net.clients.access import VmAccess, find_access, with_address
from lab.net.fabric.switch_config import container_folder
from lab.process.clock import to_timestamp
from lab.process.home import LabRecord
from protocol.advice import advise
from protocol.units import plural

if TYPE_CHECKING:
    from lab.net.clients.clients import ServiceClient

CONNECTIONS_MAX = 1000
MAX_ERRORS_SHOWN = 3
Data = dict[str, Any]


class Protocol(StrEnum):
    TCP = "tcp"
    UDP = "udp"
    HTTP = "http"


def client(
    vm: Annotated[
        str,
        typer.Argument(
            metavar="VM",
            help="A VM that serves clients. With a program, it may also be a named client that "
            "runs already.",
        ),
    ],
    argv: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[-- PROGRAM ARG...]",
            help="Run this program on the clients' network instead of the built-in clients. {} "
            "stands for the VM. On the loopback fabric, port 80 is at 8080, except for a named "
            "client.",
        ),
    ] = None,
    client_name: Annotated[
        str,
        typer.Option(
            "--as",
            metavar="NAME",
            help="Run the program as a machine of this name on the network of the Linux VMs. It "
            "knows their names, reaches nothing outside the lab, and can be the target of a fault.",
        ),
    ] = "",
    image: Annotated[
        str,
        typer.Option(help="In a Compose lab, the named client's image. Default: that of the lab."),
    ] = "",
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
    if (client_name and not argv) or (image and not client_name):
        raise UsageError("expected VM --as NAME -- PROGRAM, with any --image before the program")
    if argv:
        from lab.commands import named_clients  # deferred: the other commands do without it

        if client_name:
            raise typer.Exit(named_clients.run_as_new_client(name, vm, client_name, image, argv))
        named_clients.exec_if_client(name, vm, argv)
    record = reach_lab(name)
    if argv:
        try:
            access = run(find_access(record, find_api(name), vm))
        except RequestRefused as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            raise LabError(
                f"there is no VM and no running client {vm!r}: see hvlab vm list, or start the "
                "client with hvlab client VM --as NAME -- PROGRAM",
                error.code,
            ) from None
        exec_in_namespace(access.host, with_address(argv, access.address))
    note = progress_printer(as_json)
    result = run(run_clients(record, find_api(name), vm, connections, seconds, protocol, note))
    for outage in result["outages"]:
        outage["at_s"] = to_timestamp(outage["at_s"])
    if as_json:
        print_json(result)
    else:
        typer.echo("\n".join(summary_lines(result)))
    raise typer.Exit(EXIT_OK if result["answers"] and not result["troubles"] else EXIT_FAILED)


def exec_in_namespace(host: str, argv: list[str]) -> NoReturn:
    """Replace this process with `argv`, in the network namespace `host`."""
    from lab.process.namespaces import enter

    enter(host)
    try:
        os.execvp(argv[0], argv)
    except OSError as error:
        raise LabError(f"cannot run {argv[0]!r}: {error.strerror}") from error


async def run_clients(
    record: LabRecord,
    url: str,
    vm: str,
    connections: int,
    seconds: float,
    protocol: Protocol = Protocol.TCP,
    note: Callable[[str], None] = lambda line: None,
    stop: threading.Event | None = None,
) -> Data:
    """Run the clients. Return their results and the VM's migrations during that time."""
    from lab.net.clients.clients import close, run_load
    from lab.process.namespaces import run_in_namespace

    access = await find_access(record, url, vm)
    if access.is_linux:
        raise LabError(
            f"VM {vm!r} runs Linux, and the built-in clients check only the service workload: "
            f"name a program, as in {advise('client', vm)} -- redis-benchmark -h {{}}"
        )
    api = Api(url, timeout_s=10.0)
    earlier = {row["attempt"] for row in await api.attempts(vm=vm)}
    try:
        clients = await asyncio.to_thread(
            run_in_namespace, access.host, lambda: _open_clients(protocol, access, connections)
        )
    except OSError as error:
        raise LabError(
            f"cannot connect to VM {vm!r} at {access.address} ({error.strerror or error}): check "
            f"that it is Online with {advise('vm show', vm)}"
        ) from error
    note(f"Sending requests to {vm} for {seconds:g} s. Migrate it now.")
    try:
        result = await asyncio.to_thread(
            run_in_namespace, access.host, lambda: run_load(clients, seconds, stop)
        )
    finally:
        close(clients)
    rows = [row for row in await api.attempts(vm=vm) if row["attempt"] not in earlier]
    return {
        "vm": vm,
        "address": access.address,
        "proxied": access.is_proxied,
        "protocol": protocol.value,
        "connections": connections,
        "answers": result.answers,
        "lost": result.lost,
        "gap": {
            "p50_s": result.gap_s(0.5),
            "p99_s": result.gap_s(0.99),
            "max_s": result.gap_s(1.0),
        },
        "response": {
            "p50_s": result.times.quantile_s(0.5) if result.answers else None,
            "p99_s": result.times.quantile_s(0.99) if result.answers else None,
        },
        "migrations": [
            {key: row[key] for key in ("attempt", "outcome", "blackout_s")} for row in rows
        ],
        "troubles": list(result.errors),
        "outages": [asdict(outage) for outage in result.outages],
    }


def _open_clients(protocol: Protocol, access: VmAccess, count: int) -> "Sequence[ServiceClient]":
    from lab.net.clients.clients import open_tcp_clients
    from lab.net.clients.datagrams import open_udp_clients
    from lab.net.clients.dialects import LINES, WEB

    dialect = WEB if protocol is Protocol.HTTP else LINES
    port = access.port(dialect.port)
    if protocol is Protocol.UDP:
        return open_udp_clients(access.address, count, port)
    return open_tcp_clients(access.address, count, port, dialect, reconnect=True)


def summary_lines(result: Data) -> list[str]:
    gap, errors = result["gap"], result["troubles"]
    lines = [
        f"{plural(result['connections'], 'client')} got "
        f"{plural(result['answers'], 'reply', 'replies')} from {result['vm']} at "
        f"{result['address']}; {len(errors) or 'none'} had errors.",
        f"Longest wait for a reply, by client: median {gap['p50_s'] * 1000:.0f} ms, 99th "
        f"percentile {gap['p99_s'] * 1000:.0f} ms, maximum {gap['max_s'] * 1000:.0f} ms.",
    ]
    if (response := result.get("response")) and result["answers"]:
        lines.append(
            f"Response time of all requests: median {response['p50_s'] * 1000:.1f} ms, 99th "
            f"percentile {response['p99_s'] * 1000:.1f} ms."
        )
    if not all(outage["has_ended"] for outage in result.get("outages", ())):
        lines.append("A client was still waiting at the end, so the outage was longer than that.")
    if result["protocol"] == Protocol.UDP:
        lines.append(
            f"{plural(result['lost'], 'datagram')} got no reply in time, which UDP allows."
        )
    if result["proxied"]:
        lines.append(
            "Proxied: the lab's relay forwarded these connections to the VM. On the netns "
            "fabric, the connections themselves migrate."
        )
    for row in result["migrations"]:
        blackout = (
            "" if row["blackout_s"] is None else f", blackout {row['blackout_s'] * 1000:.0f} ms"
        )
        lines.append(f"Migration {row['attempt']}: {row['outcome'] or 'in progress'}{blackout}.")
    return lines + [f"Error: {error}." for error in errors[:MAX_ERRORS_SHOWN]]


def _cluster(ctx: typer.Context) -> str:
    return str(ctx.find_root().params.get("cluster") or "")


def _find_switch(lab: str | None) -> tuple[LabRecord | Path, str]:
    """Return the lab, or the VM switch's folder in a container, and the API's URL."""
    if project := enclosing_compose_project():
        if folder := container_folder(os.environ):
            return folder, os.environ["HVLAB_API"]
        raise NeedsEngine(
            "only the console's container reaches Linux guests, in a lab with a client network: "
            f"use {compose_command(project, 'exec', 'console', 'hvlab')}"
        )
    return enter_lab(lab), find_api(lab)


def ssh(
    ctx: typer.Context,
    name: Name,
    command: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[-- COMMAND]",
            help="Run this instead of a shell. A single word is a command line for the guest's "
            "shell; several words are passed unchanged.",
        ),
    ] = None,
    user: Annotated[str, typer.Option(help="User to log in as.")] = "root",
    tty: Annotated[
        bool, typer.Option("--tty", "-t", help="Give COMMAND a terminal, as top or vi need.")
    ] = False,
    timeout: Annotated[
        float, typer.Option(min=0.1, metavar="SECONDS", help="How long to wait for the boot.")
    ] = 120.0,
    lab: Lab = None,
) -> None:
    """Log in to a Linux VM by ssh, with the lab's key. Waits until the guest has booted.

    The session survives live migrations. The exit code is that of COMMAND, or 255 if the
    connection is lost.
    """
    from lab.net.clients.ssh import wait_for_ssh

    note = partial(typer.echo, err=True)
    target = run(wait_for_ssh(*_find_switch(lab), name, timeout, note, _cluster(ctx)))
    exec_in_namespace(target.namespace, target.argv(*command or (), user=user, tty=tty))


def console(ctx: typer.Context, name: Name, lab: Lab = None) -> None:
    """Connect to a Linux VM's serial console, and follow the VM from node to node.

    Recent output is shown first. Ctrl-] disconnects. With piped input, the command ends when the
    input has ended and the guest is silent.
    """
    from lab.net.clients.terminal import attach_terminal

    run(attach_terminal(*_find_switch(lab), name, _cluster(ctx)))


def add_to(app: typer.Typer) -> None:
    vm_group.command(epilog=examples("hvlab vm ssh web01", "hvlab vm ssh web01 -- uname -a"))(ssh)
    vm_group.command(epilog=examples("hvlab vm console web01"))(console)
    app.command(
        epilog=examples(
            "hvlab client web01 --connections 100 --seconds 1",
            "hvlab client web01 --protocol http",
            "hvlab client web01 -- curl http://{}:8080/",
        )
    )(client)
