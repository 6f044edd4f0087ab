"""`hvlab console`: serve the web console. NiceGUI is imported only when the command runs."""

import enum
import json
import os
import secrets
import socket
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

import typer

from cli.errors import UsageError
from cli.session import ApiUrl, Json, Lab, examples
from lab.commands.labs import enter_lab, home, print_json
from lab.common.errors import LabError
from protocol.advice import advise
from protocol.io import short_log


class Faults(enum.Enum):
    LAB = "lab"
    DOCKER = "docker"
    OFF = "off"


def _check_url(url: str, option: str, example: str) -> str:
    """Return an http or https URL without a trailing slash. Raises UsageError."""
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid or parts.path.strip("/") or parts.query or parts.fragment:
        raise UsageError(f"invalid {option} {url!r}: expected a value such as {example}")
    return url.rstrip("/")


def _api_urls(api: str) -> Sequence[str]:
    urls = (url.strip().rstrip("/").removesuffix("/api/v1") for url in api.split(","))
    return [_check_url(url, "--api", "http://127.0.0.1:8480") for url in urls]


def console(
    ctx: typer.Context,
    port: Annotated[
        int | None,
        typer.Option(
            min=0,
            max=65535,
            help="Port to listen on; 0 for any. Default: 8481, or any if that is taken.",
        ),
    ] = None,
    no_browser: Annotated[
        bool, typer.Option("--no-browser", help="Do not open the console in a browser.")
    ] = False,
    address: Annotated[
        str,
        typer.Option(
            "--listen", metavar="ADDRESS", help="Address to listen on. Traffic is not encrypted."
        ),
    ] = "127.0.0.1",
    public_url: Annotated[
        str | None,
        typer.Option(
            metavar="URL", help="Address at which browsers reach it, if a port is forwarded."
        ),
    ] = None,
    token_file: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            help="File with the login token, created if missing. Default: the lab's API token.",
        ),
    ] = None,
    faults: Annotated[
        Faults,
        typer.Option(
            help="How faults are injected: into the local lab, into the enclosing Compose lab, "
            "or not at all."
        ),
    ] = Faults.LAB,
    listen_fd: Annotated[int | None, typer.Option(hidden=True)] = None,
    ready_fd: Annotated[int | None, typer.Option(hidden=True)] = None,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Serve Failover Cluster Manager in the browser, until Ctrl-C.

    The first line of output is its address, with a login token.
    """
    from lab.console_host import launch

    if api is None and lab is None:
        api = os.environ.get("HVLAB_API") or None
    urls = () if api is None else _api_urls(api)
    public = _check_url(public_url, "--public-url", "http://localhost:8481") if public_url else ""
    record = home().lab(lab) if api is None else None
    if record is not None and not record.is_running():
        raise LabError(
            f"lab {record.name!r} is not running: resume it with {advise('up --name', record.name)}"
        )
    tokens = launch.load_tokens(record, token_file)
    # Listen and start the browser before entering a rootless lab's network namespace.
    listener = (
        launch.listen(address, port) if listen_fd is None else socket.socket(fileno=listen_fd)
    )
    with listener:
        base = public or launch.base_url(listener)
        url, read_only_url = (
            launch.login_url(base, token) for token in (tokens.full, tokens.read_only)
        )
        if as_json:
            print_json({"url": url, "read_only_url": read_only_url, "pid": os.getpid()})
        elif short_log.is_enabled():
            for label, shown in (("Console", url), ("Read-only", read_only_url)):
                typer.echo(short_log.format_line("info", f"{label}: {shown}", {}))
        elif ready_fd is None:  # otherwise the output goes to a log
            typer.echo(f"{url}\nRead-only: {read_only_url}")
        ticket = ""
        if not no_browser and not as_json and launch.has_desktop():
            ticket = secrets.token_urlsafe()
            launch.open_browser(launch.login_url(base, ticket))
        if record is not None:
            record = enter_lab(record.name)

        from console.server.app import Settings, serve
        from lab.console_host.extensions import extensions

        def report_ready() -> None:
            if ready_fd is not None:
                with os.fdopen(ready_fd, "w") as pipe:
                    pipe.write(f"ready {json.dumps({'url': base})}\n")

        settings = Settings(
            find_apis=lambda: urls if record is None else launch.api_urls(record),
            tokens=tokens,
            lab="" if record is None else record.name,
            cluster=ctx.find_root().params.get("cluster") or "",
            public_url=public,
            ticket=ticket,
            extensions=extensions(record, faults.value),
        )
        serve(listener, settings, report_ready)


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab console", "hvlab console --port 0 --no-browser"))(console)
