"""A minimal HTTP client on h11 that maps each kind of failure to a CLI error."""

import asyncio
import base64
import contextlib
import functools
import json
import os
import ssl
from collections.abc import AsyncIterator
from typing import Any
from urllib.parse import SplitResult, unquote, urlencode, urlsplit

import h11

from cli.errors import Inconclusive, NoApi, declined
from cli.sse import EventReader, Heard, StreamTooLong

CONNECTED_WITHIN_S, CLOSED_WITHIN_S = 15.0, 1.0

ANSWER_WITHIN_S = 75.0
"""Longer than the 60 s after which the coordinator itself reports an unknown outcome."""

SILENCE_S = 60.0
"""The event stream sends at least a keep-alive comment more often than this."""

LATE = "timed out"
PIECE_BYTES = 64 * 1024
PORTS = {"http": 80, "https": 443}


class Http:
    """Sends requests, caching the TLS context between them."""

    async def ask(
        self,
        base: str,
        method: str,
        path: str,
        params: dict[str, str] | None,
        body: dict[str, Any] | None,
    ) -> Any:
        """Send a request and return the JSON body of a successful response.

        Otherwise raises a CliError; it is Inconclusive if the request may have taken effect.
        """
        headers = {} if body is None else {"Content-Type": "application/json"}
        content = b"" if body is None else json.dumps(body).encode()
        async with self._connected(base) as exchange:
            try:
                async with asyncio.timeout(ANSWER_WITHIN_S):
                    status = await exchange.ask(method, path, params or {}, headers, content)
                    answer = await exchange.rest()
            except (OSError, h11.RemoteProtocolError) as exc:
                said = str(exc) or LATE
                if method == "GET":  # a GET changes nothing
                    raise NoApi(
                        f"lost the connection to the API at {_shown(base)}: {said}"
                    ) from exc
                raise Inconclusive(
                    f"the API's response was lost ({said}), so the operation may have happened: "
                    "check hvlab status before retrying"
                ) from exc
        return _read(base, status, answer)

    async def events(self, base: str, path: str, after: int) -> AsyncIterator[Heard]:
        """Stream the events after index `after`. Raises NoApi if the connection is lost."""
        reader = EventReader()
        headers = {"Accept": "text/event-stream", "Last-Event-ID": str(after)}
        async with self._connected(base, SILENCE_S) as exchange:
            try:
                status = await exchange.ask("GET", path, {"after": str(after)}, headers, b"")
                if status != 200:
                    _read(base, status, await exchange.rest())
                async for piece in exchange.pieces():
                    for heard in reader.feed(piece):
                        yield heard
            except (OSError, h11.RemoteProtocolError, StreamTooLong) as exc:
                why = str(exc) or LATE
                raise NoApi(f"lost the event stream from {_shown(base)}: {why}") from exc

    @contextlib.asynccontextmanager
    async def _connected(
        self, base: str, silence_s: float | None = None
    ) -> AsyncIterator["Exchange"]:
        """Open a new connection for one request.

        If a reused connection closes, there is no way to know whether the request arrived.
        """
        url = _split(base)
        trusted = self._authorities if url.scheme == "https" else None
        try:
            async with asyncio.timeout(CONNECTED_WITHIN_S):
                reader, writer = await asyncio.open_connection(
                    url.hostname, url.port or PORTS[url.scheme], ssl=trusted
                )
        except OSError as exc:
            number = exc.errno or 0  # negative for name resolution errors
            why = os.strerror(number) if number > 0 else exc.strerror or str(exc) or LATE
            raise NoApi(f"cannot reach the API at {_shown(base)}: {why}") from exc
        try:
            yield Exchange(url, reader, writer, silence_s)
        finally:
            await _closed(writer)

    @functools.cached_property
    def _authorities(self) -> ssl.SSLContext:
        return ssl.create_default_context()


class Exchange:
    """One request and its response.

    Raises OSError on a disconnect, or after `idle_timeout_s` without data.
    """

    def __init__(
        self,
        url: SplitResult,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        silence_s: float | None,
    ) -> None:
        self._url, self._reader, self._writer = url, reader, writer
        self._silence_s = silence_s
        self._http = h11.Connection(h11.CLIENT)

    async def ask(
        self, method: str, path: str, params: dict[str, str], headers: dict[str, str], body: bytes
    ) -> int:
        """Send the request and return the response's status."""
        target = f"{self._url.path}{path}" + (f"?{urlencode(params)}" if params else "")
        always = {"Content-Length": str(len(body)), "Connection": "close"}
        told = _who(self._url) | always | headers
        request = h11.Request(method=method, target=target, headers=[*told.items()])
        for part in (request, h11.Data(data=body), h11.EndOfMessage()):
            self._writer.write(self._http.send(part) or b"")
        while True:
            match await self._heard():
                case h11.Response(status_code=status):
                    return status
                case h11.ConnectionClosed():
                    raise ConnectionResetError("connection closed without a response")

    async def pieces(self) -> AsyncIterator[bytes]:
        """Yield the response body as it arrives."""
        while isinstance(heard := await self._heard(), h11.Data):
            yield bytes(heard.data)

    async def rest(self) -> bytes:
        return b"".join([piece async for piece in self.pieces()])

    async def _heard(self) -> object:
        while (heard := self._http.next_event()) is h11.NEED_DATA:
            async with asyncio.timeout(self._silence_s):
                self._http.receive_data(await self._reader.read(PIECE_BYTES))
        return heard


async def _closed(writer: asyncio.StreamWriter) -> None:
    """Close the connection and wait for it, because a TLS shutdown needs the event loop on both
    sides.
    """
    writer.close()
    try:
        async with asyncio.timeout(CLOSED_WITHIN_S):
            await writer.wait_closed()
    except OSError:  # includes TimeoutError
        writer.transport.abort()


def _who(url: SplitResult) -> dict[str, str]:
    """Return the Host header, plus Authorization if the URL contains credentials."""
    named, _, host = url.netloc.rpartition("@")
    basic = base64.b64encode(unquote(named).encode()).decode()
    return {"Host": host} | ({"Authorization": f"Basic {basic}"} if named else {})


def _shown(base: str) -> str:
    """Return the URL without its credentials."""
    scheme, slashes, rest = base.partition("//")
    return scheme + slashes + rest.rpartition("@")[2]


def _split(base: str) -> SplitResult:
    """Parse the URL. Raises NoApi if it is invalid."""
    with contextlib.suppress(ValueError):
        url = urlsplit(base)
        if url.scheme in PORTS and url.hostname and url.port != 0:
            return url
    raise NoApi(f"invalid URL {_shown(base)!r}: expected a value such as http://127.0.0.1:8480")


def _read(base: str, status: int, content: bytes) -> Any:
    try:
        body: Any = json.loads(content) if content else {}
    except ValueError as exc:
        raise NoApi(f"the server at {_shown(base)} is not an hvlab API") from exc
    if status < 400:
        return body
    match body:
        case {"error": {"code": str(code), "message": str(message)}}:
            raise declined(status, code, message, dict(body))
        case _:
            raise NoApi(f"the server at {_shown(base)} is not an hvlab API (status {status})")
