"""Assembles the console and serves it on a listening socket."""

import contextlib
import signal
import socket
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import uvicorn
from fastapi import FastAPI, Request
from fastapi.responses import HTMLResponse, Response
from nicegui import app, core, ui

from cli.errors import CliError
from cli.paths import path
from console import dialogs, views
from console.frame.page import Page
from console.frame.registry import Extension, Registry
from console.model.access import Access, Tokens
from console.model.targets import parse_address
from console.server.feed import Feeds, FindApis
from console.server.guard import ACCESS, Guard, refusal

FRAME = Path(__file__).parent.parent / "frame"
FIRST_ANSWER_S = 1.5
"""A page waits this long for the status, and is otherwise sent without it."""

RECONNECT_TIMEOUT_S = 20.0
PING_TIMEOUT_S = 60.0
"""NiceGUI would allow 8 s. A busy browser then loses its connection, and the clicks sent on it."""

SHUTDOWN_TIMEOUT_S = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    find_apis: FindApis
    tokens: Tokens
    lab: str = ""
    """The lab's name, for the title bar."""

    cluster: str = ""
    """The cluster to show at first; "" for the coordinator's first."""

    public_url: str = ""
    ticket: str = ""
    extensions: Sequence[Extension] = ()


def serve(listener: socket.socket, settings: Settings, on_ready: Callable[[], None]) -> None:
    """Serve until SIGTERM or SIGINT. NiceGUI's application is global, so call this only once."""
    registry, feeds = Registry(), Feeds(settings.find_apis)
    registry.add_css(FRAME / "theme.css")
    for install in (views.install, dialogs.install, *settings.extensions):
        install(registry)
    for sheet in registry.css:
        ui.add_head_html(f"<style>{sheet.read_text(encoding='utf-8')}</style>", shared=True)
    script = (FRAME / "act_once.js").read_text(encoding="utf-8")
    ui.add_head_html(f'<script type="module">{script}</script>', shared=True)

    @ui.page("/", response_timeout=30)
    async def index(request: Request) -> Response | None:
        cluster, target = parse_address(request.url.query)
        try:
            feed = feeds.of(cluster if target or cluster else settings.cluster)
        except CliError as exc:
            return refusal(404, str(exc))
        read_only = request.scope[ACCESS] is not Access.FULL
        page = Page(registry, feeds, feed, lab=settings.lab, read_only=read_only)
        await feed.first_answer(FIRST_ANSWER_S)
        page.build(target, request.cookies.get("hvlab-theme", ""))
        return None

    @app.get("/report")
    async def report(validation: str = "", cluster: str = "") -> Response:
        try:
            document = (
                await feeds.of(cluster).client().get(path("validations", validation, "report"))
            )
        except CliError as exc:
            return refusal(404, str(exc))
        return HTMLResponse(document["html"])

    @app.get("/api/docs")
    @app.get("/api/openapi.json")
    async def api_reference(request: Request) -> Response:
        """A browser outside WSL, or outside a rootless lab, cannot reach the API's own address."""
        try:
            content = await feeds.of("").page(request.url.path)
        except CliError as exc:
            return refusal(502, str(exc))
        is_json = request.url.path.endswith(".json")
        return Response(content, media_type="application/json" if is_json else "text/html")

    def extend_ping_timeout() -> None:
        core.sio.eio.ping_timeout = PING_TIMEOUT_S

    app.on_startup(extend_ping_timeout)
    app.on_startup(on_ready)
    outer = FastAPI(openapi_url=None)
    ui.run_with(
        outer,
        title="Failover Cluster Manager - hvlab",
        favicon=FRAME / "icon.svg",
        language="en-US",
        dark=None,
        tailwind=False,  # it compiles styles in the browser, which delays the first view
        gzip_middleware_factory=None,
        binding_refresh_interval=None,
        reconnect_timeout=RECONNECT_TIMEOUT_S,
        cache_control_directives="private, max-age=31536000, immutable",
        show_welcome_message=False,
    )
    port = listener.getsockname()[1]
    config = uvicorn.Config(
        Guard(outer, settings.tokens, port, settings.public_url, settings.ticket),
        ws="wsproto",
        ws_per_message_deflate=False,
        log_level="warning",
        access_log=False,  # it would contain the token
        proxy_headers=False,
        server_header=False,
        timeout_graceful_shutdown=SHUTDOWN_TIMEOUT_S,
    )
    # Uvicorn shuts down on a signal, then raises it again for the handler that it replaced.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt):
        uvicorn.Server(config).run([listener])
