"""A minimal HTTP client on h11 that maps each kind of failure to a CLI error."""

import asyncio
import base64
import contextlib
import functools
import json
import os
import ssl
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from urllib.parse import SplitResult, unquote, urlencode, urlsplit

import h11

from cli.errors import Inconclusive, NoApi, TlsFailed, UsageError, error_for_response
from cli.sse import EventReader, ServerEvent, StreamTooLong
from protocol.io.tls import CA_VARIABLE, client_context, explain_handshake, repeat_handshake
from protocol.tokens import TOKEN_VARIABLE, parse_token

CONNECT_TIMEOUT_S, CLOSE_TIMEOUT_S = 15.0, 1.0

RESPONSE_TIMEOUT_S = 75.0
"""Longer than the 60 s after which the coordinator itself reports an unknown outcome."""

STREAM_IDLE_TIMEOUT_S = 60.0
"""The event stream sends at least a keep-alive comment more often than this."""

TIMED_OUT = "timed out"
CHUNK_BYTES = 64 * 1024
PORTS = {"http": 80, "https": 443}


class Http:
    """Sends requests, caching the TLS context between them."""

    async def request(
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
        headers = _token_header() | ({} if body is None else {"Content-Type": "application/json"})
        content = b"" if body is None else json.dumps(body).encode()
        async with self._connect(base) as exchange:
            try:
                async with asyncio.timeout(RESPONSE_TIMEOUT_S):
                    status = await exchange.send(method, path, params or {}, headers, content)
                    answer = await exchange.read_body()
            except (OSError, h11.RemoteProtocolError) as exc:
                reason = str(exc) or TIMED_OUT
                if method == "GET":  # a GET changes nothing
                    raise NoApi(
                        f"lost the connection to the API at {redact(base)}: {reason}"
                    ) from exc
                raise Inconclusive(
                    f"the API's response was lost ({reason}), so the operation may have happened: "
                    "check hvlab status before retrying"
                ) from exc
        return _parse_response(base, status, answer)

    async def events(
        self, base: str, path: str, after: int, **query: str
    ) -> AsyncIterator[ServerEvent]:
        """Stream the events after index `after`. Raises NoApi if the connection is lost."""
        reader = EventReader()
        headers = _token_header() | {"Accept": "text/event-stream", "Last-Event-ID": str(after)}
        async with self._connect(base, STREAM_IDLE_TIMEOUT_S) as exchange:
            try:
                status = await exchange.send(
                    "GET", path, {"after": str(after), **query}, headers, b""
                )
                if status != 200:
                    _parse_response(base, status, await exchange.read_body())
                async for chunk in exchange.chunks():
                    for event in reader.feed(chunk):
                        yield event
            except (OSError, h11.RemoteProtocolError, StreamTooLong) as exc:
                reason = str(exc) or TIMED_OUT
                raise NoApi(f"lost the event stream from {redact(base)}: {reason}") from exc

    @contextlib.asynccontextmanager
    async def _connect(
        self, base: str, idle_timeout_s: float | None = None
    ) -> AsyncIterator["Exchange"]:
        """Open a new connection for one request.

        If a reused connection closes, there is no way to know whether the request arrived.
        """
        url = _parse_url(base)
        tls = self._tls_context if url.scheme == "https" else None
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                reader, writer = await asyncio.open_connection(
                    url.hostname, url.port or PORTS[url.scheme], ssl=tls
                )
        except ssl.SSLError as exc:
            if tls is not None and isinstance(exc, ssl.SSLCertVerificationError):
                await asyncio.to_thread(repeat_handshake, tls, url.hostname or "", url.port or 443)
            reason = explain_handshake(exc, CA_VARIABLE)
            raise TlsFailed(f"cannot connect to the API at {redact(base)}: {reason}") from exc
        except OSError as exc:
            number = exc.errno or 0  # negative for name resolution errors
            reason = os.strerror(number) if number > 0 else exc.strerror or str(exc) or TIMED_OUT
            raise NoApi(f"cannot reach the API at {redact(base)}: {reason}") from exc
        try:
            yield Exchange(url, reader, writer, idle_timeout_s)
        finally:
            await _close(writer)

    @functools.cached_property
    def _tls_context(self) -> ssl.SSLContext:
        ca_file = os.environ.get(CA_VARIABLE, "").strip()
        try:
            return client_context(Path(ca_file).expanduser() if ca_file else None)
        except ValueError as exc:
            raise UsageError(f"{CA_VARIABLE}: {exc}") from None


class Exchange:
    """One request and its response.

    Raises OSError on a disconnect, or after `idle_timeout_s` without data.
    """

    def __init__(
        self,
        url: SplitResult,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        idle_timeout_s: float | None,
    ) -> None:
        self._url, self._reader, self._writer = url, reader, writer
        self._idle_timeout_s = idle_timeout_s
        self._http = h11.Connection(h11.CLIENT)

    async def send(
        self, method: str, path: str, params: dict[str, str], headers: dict[str, str], body: bytes
    ) -> int:
        """Send the request and return the response's status."""
        target = f"{self._url.path}{path}" + (f"?{urlencode(params)}" if params else "")
        always = {"Content-Length": str(len(body)), "Connection": "close"}
        all_headers = headers | _host_headers(self._url) | always
        request = h11.Request(method=method, target=target, headers=[*all_headers.items()])
        for part in (request, h11.Data(data=body), h11.EndOfMessage()):
            self._writer.write(self._http.send(part) or b"")
        while True:
            match await self._next_event():
                case h11.Response(status_code=status):
                    return status
                case h11.ConnectionClosed():
                    raise ConnectionResetError("connection closed without a response")

    async def chunks(self) -> AsyncIterator[bytes]:
        """Yield the response body as it arrives."""
        while isinstance(event := await self._next_event(), h11.Data):
            yield bytes(event.data)

    async def read_body(self) -> bytes:
        return b"".join([chunk async for chunk in self.chunks()])

    async def _next_event(self) -> object:
        while (event := self._http.next_event()) is h11.NEED_DATA:
            async with asyncio.timeout(self._idle_timeout_s):
                self._http.receive_data(await self._reader.read(CHUNK_BYTES))
        return event


async def _close(writer: asyncio.StreamWriter) -> None:
    """Close the connection and wait for it, because a TLS shutdown needs the event loop on both
    sides.
    """
    writer.close()
    try:
        async with asyncio.timeout(CLOSE_TIMEOUT_S):
            await writer.wait_closed()
    except OSError:  # includes TimeoutError
        writer.transport.abort()


def _token_header() -> dict[str, str]:
    """Return the Authorization header for $HVLAB_TOKEN. Credentials in the URL override it."""
    try:
        token = parse_token(os.environ.get(TOKEN_VARIABLE, ""), TOKEN_VARIABLE)
    except ValueError as exc:
        raise UsageError(str(exc)) from None
    return {"Authorization": f"Bearer {token}"} if token else {}


def _host_headers(url: SplitResult) -> dict[str, str]:
    """Return the Host header, plus Authorization if the URL contains credentials."""
    credentials, _, host = url.netloc.rpartition("@")
    basic = base64.b64encode(unquote(credentials).encode()).decode()
    return {"Host": host} | ({"Authorization": f"Basic {basic}"} if credentials else {})


def redact(base: str) -> str:
    """Return the URL without its credentials."""
    scheme, slashes, rest = base.partition("//")
    return scheme + slashes + rest.rpartition("@")[2]


def _parse_url(base: str) -> SplitResult:
    """Parse the URL. Raises NoApi if it is invalid."""
    with contextlib.suppress(ValueError):
        url = urlsplit(base)
        if url.scheme in PORTS and url.hostname and url.port != 0:
            return url
    raise NoApi(f"invalid URL {redact(base)!r}: expected a value such as http://127.0.0.1:8480")


def _parse_response(base: str, status: int, content: bytes) -> Any:
    try:
        body: Any = json.loads(content) if content else {}
    except ValueError as exc:
        raise NoApi(f"the server at {redact(base)} is not an hvlab API") from exc
    if status < 400:
        return body
    match body:
        case {"error": {"code": str(code), "message": str(message)}}:
            raise error_for_response(status, code, message, dict(body))
        case _:
            raise NoApi(f"the server at {redact(base)} is not an hvlab API (status {status})")
