"""The program of the `monitoring` container: the only way to Prometheus and Grafana.

They share its network namespace and listen on its loopback address. It admits a browser that is
logged in to the console, whose cookie reaches every port of the host, and the API's tokens.
Prometheus scrapes the coordinators through it, and so needs no token of its own.
"""

import asyncio
import contextlib
import os
import signal
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from pathlib import Path

import aiohttp
from aiohttp import hdrs, web

from console.model.access import foreign_sender
from coordinator.access import Tokens, Verdict, authorize
from lab.console_host.launch import load_tokens
from lab.containers.complete_file import CONSOLE_TOKEN_FILE
from lab.containers.compose_file import READ_ONLY_TOKEN_FILE
from protocol.client.io.token import configured_token
from protocol.io.os_errors import in_words

BACKEND_PORTS = {9090: 19090, 3000: 13000}
"""The ports of Prometheus and Grafana, by the port that is published for each."""

SCRAPE_PORT = 19091
LOOPBACK = "127.0.0.1"
REQUEST_HEADERS = (hdrs.HOST, hdrs.ACCEPT, hdrs.CONTENT_TYPE, hdrs.ORIGIN)
RESPONSE_HEADERS = (hdrs.CONTENT_TYPE, hdrs.LOCATION, hdrs.CACHE_CONTROL, "X-Frame-Options")
NOT_LOGGED_IN = (
    "Monitoring is closed to other users. Open the address that docker compose logs console "
    "prints, and then reload this page. A program sends 'Authorization: Bearer TOKEN', with the "
    "token that docker compose exec console hvlab token --read-only prints."
)

Handler = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]


@dataclass(frozen=True, slots=True)
class MonitoringProxy:
    http: aiohttp.ClientSession
    api_tokens: Tokens
    console_token_file: Path
    """It appears only once the cluster is formed."""

    async def serve_user(self, backend_port: int, request: web.BaseRequest) -> web.Response:
        headers = {name.lower(): value for name, value in request.headers.items()}
        if reason := foreign_sender(headers):
            return web.Response(status=HTTPStatus.FORBIDDEN, text=reason)
        if not (self._has_token(request) or self._is_logged_in(request)):
            return web.Response(status=HTTPStatus.UNAUTHORIZED, text=NOT_LOGGED_IN)
        return await self._forward(request, LOOPBACK, backend_port, {})

    async def serve_scrape(self, request: web.BaseRequest) -> web.Response:
        token = {"Authorization": f"Bearer {self.api_tokens.read_only}"}
        host, _, port = request.headers[hdrs.HOST].rpartition(":")
        return await self._forward(request, host, int(port), token)

    def _has_token(self, request: web.BaseRequest) -> bool:
        header = request.headers.get(hdrs.AUTHORIZATION, "")
        # A query only reads, even if it is posted.
        return authorize(self.api_tokens, hdrs.METH_GET, header, lambda: False) is Verdict.ALLOWED

    def _is_logged_in(self, request: web.BaseRequest) -> bool:
        if not self.console_token_file.exists():
            return False
        console = load_tokens(None, self.console_token_file)
        return any(console.session(cookie) for cookie in request.cookies.values())

    async def _forward(
        self, request: web.BaseRequest, host: str, port: int, more_headers: Mapping[str, str]
    ) -> web.Response:
        url = request.url.with_host(host).with_port(port)
        headers = {**_select(request.headers, REQUEST_HEADERS), **more_headers}
        body = await request.read() or None
        try:
            async with self.http.request(
                request.method, url, headers=headers, data=body, allow_redirects=False
            ) as response:
                return web.Response(
                    status=response.status,
                    headers=_select(response.headers, RESPONSE_HEADERS),
                    body=await response.read(),
                )
        except (aiohttp.ClientError, TimeoutError) as error:
            text = f"The server does not answer ({in_words(error)}): see docker compose logs."
            return web.Response(status=HTTPStatus.BAD_GATEWAY, text=text)


def _select(headers: Mapping[str, str], names: tuple[str, ...]) -> dict[str, str]:
    """Credentials and CORS permissions are among the headers that do not pass."""
    return {name: headers[name] for name in names if name in headers}


async def _serve() -> None:
    read_only = READ_ONLY_TOKEN_FILE.read_text(encoding="ascii").strip()
    tokens = Tokens(full=configured_token(os.environ), read_only=read_only)
    async with contextlib.AsyncExitStack() as stack:
        http = await stack.enter_async_context(aiohttp.ClientSession())
        proxy = MonitoringProxy(http, tokens, CONSOLE_TOKEN_FILE)

        async def listen(handler: Handler, host: str, port: int) -> None:
            server = web.Server(handler, access_log=None)
            loop = asyncio.get_running_loop()
            await stack.enter_async_context(await loop.create_server(server, host, port))

        await listen(proxy.serve_scrape, LOOPBACK, SCRAPE_PORT)
        for port, backend_port in BACKEND_PORTS.items():
            # Docker chooses this container's address, and publishes it on loopback only.
            await listen(partial(proxy.serve_user, backend_port), "0.0.0.0", port)
        await asyncio.Event().wait()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda _signal, _frame: os._exit(0))
    asyncio.run(_serve())
