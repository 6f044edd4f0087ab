"""A minimal HTTP client on h11 that maps each kind of failure to an error of `errors`."""

import asyncio
import base64
import contextlib
import functools
import json
import os
import ssl
from collections.abc import AsyncIterator, Callable
from contextvars import ContextVar
from pathlib import Path
from typing import Any
from urllib.parse import SplitResult, unquote, urlencode, urlsplit

import h11

from protocol.client.errors import (
    CliError,
    Inconclusive,
    TlsFailed,
    Unreachable,
    UsageError,
    error_for_response,
)
from protocol.client.io.token import configured_token
from protocol.error_codes import ErrorCode
from protocol.io import timeouts
from protocol.io.os_errors import in_words
from protocol.io.tls import CA_VARIABLE, client_context, explain_handshake, repeat_handshake
from protocol.version import VERSION

CONNECT_TIMEOUT_S, CLOSE_TIMEOUT_S = 15.0, 1.0

RESPONSE_TIMEOUT_S = 75.0
"""Longer than the 60 s after which the coordinator itself reports an unknown outcome."""

JOBS_PATH = "/api/v1/jobs"
SUMMARY_PATH = "/api/v1/status/summary"
TIMED_OUT = "timed out"
CHUNK_BYTES = 64 * 1024
TOKEN_REFUSALS = (ErrorCode.TOKEN_REQUIRED, ErrorCode.INVALID_TOKEN)
PORTS = {"http": 80, "https": 443}

PROXY_FAILURES = (500, 502, 503, 504)
"""A proxy may answer with one of these after the coordinator has applied the request."""

RELEASE_HEADER = "hvlab-release"
ACCEPTS_ANY_RELEASE = ContextVar("accepts_any_release", default=False)
"""Set during the commands that inspect, save or stop a cluster, which an upgrade needs."""

NOT_APPLIED_HEADER = b"hvlab-not-applied"
ON_NOT_APPLIED: ContextVar[Callable[[], None]] = ContextVar("on_not_applied", default=lambda: None)
"""Called for each response of a lab that runs without changes of its topology."""


def lost_response(reason: str) -> Inconclusive:
    return Inconclusive(
        f"the API's response was lost ({reason}), so the operation may have happened: "
        "check hvlab status before retrying"
    )


class Transport:
    """Sends single requests, and caches the TLS context between them."""

    def __init__(self) -> None:
        self.found_token = ""
        """The token of the user's own Compose lab, once that has asked for one."""

    async def find_token(self, base: str, error: CliError) -> bool:
        """Return whether a request that `base` refused with `error` is worth sending again.

        A coordinator in a container cannot see who owns a socket of the host.
        """
        if error.code not in TOKEN_REFUSALS:
            return False
        from protocol.client.io.site import compose_token  # deferred: most commands do without it

        token = await asyncio.to_thread(compose_token, base)
        self.found_token = token or self.found_token
        return bool(token)

    async def request(
        self,
        base: str,
        method: str,
        path: str,
        params: dict[str, str] | None,
        body: dict[str, Any] | None,
        on_connected: Callable[[], None] = lambda: None,
    ) -> Any:
        """Send a request and return the JSON body of a successful response.

        Otherwise raises a CliError; it is Inconclusive if the request may have taken effect.
        Nothing is sent before `on_connected` is called.
        """
        headers = self._token_header() | (
            {} if body is None else {"Content-Type": "application/json"}
        )
        content = b"" if body is None else json.dumps(body).encode()
        async with self._connect(base) as exchange:
            on_connected()
            try:
                async with self._response_timeout(base, is_write=method != "GET"):
                    status = await exchange.send(method, path, params or {}, headers, content)
                    answer = await exchange.read_body()
            except (OSError, h11.RemoteProtocolError) as exc:
                reason = in_words(exc) or TIMED_OUT
                if method == "GET":  # a GET changes nothing
                    raise Unreachable(
                        f"lost the connection to the API at {redact(base)}: {reason}"
                    ) from exc
                raise lost_response(reason) from exc
        return self._parse_response(base, method, status, answer)

    @contextlib.asynccontextmanager
    async def _response_timeout(self, base: str, is_write: bool) -> AsyncIterator[None]:
        """A write that fills a disk is answered when its job ends, however long that takes."""
        async with timeouts.timeout(RESPONSE_TIMEOUT_S) as timeout:
            if not is_write:
                yield
                return
            extending = asyncio.create_task(self._extend_during_jobs(base, timeout))
            try:
                yield
            finally:
                extending.cancel()

    async def _extend_during_jobs(self, base: str, timeout: asyncio.Timeout) -> None:
        while True:
            await asyncio.sleep(RESPONSE_TIMEOUT_S / 2)
            with contextlib.suppress(CliError):
                jobs = await self.request(base, "GET", JOBS_PATH, None, None)
                if jobs and not timeout.expired():
                    timeout.reschedule(asyncio.get_running_loop().time() + RESPONSE_TIMEOUT_S)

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
            async with timeouts.timeout(CONNECT_TIMEOUT_S):
                reader, writer = await asyncio.open_connection(
                    url.hostname, url.port or PORTS[url.scheme], ssl=tls
                )
        except ssl.SSLError as exc:
            reason = await self._explain_handshake(exc, url.hostname or "", url.port or 443)
            raise TlsFailed(f"cannot connect to the API at {redact(base)}: {reason}") from exc
        except OSError as exc:
            number = exc.errno or 0  # negative for name resolution errors
            reason = (
                os.strerror(number) if number > 0 else exc.strerror or in_words(exc) or TIMED_OUT
            )
            raise Unreachable(f"cannot reach the API at {redact(base)}: {reason}") from exc
        try:
            yield Exchange(url, reader, writer, idle_timeout_s)
        except asyncio.CancelledError:
            writer.transport.abort()  # a silent server would not answer a TLS shutdown either
            raise
        finally:
            await _close(writer)

    @functools.cached_property
    def _tls_context(self) -> ssl.SSLContext:
        ca_file = os.environ.get(CA_VARIABLE, "").strip()
        try:
            return client_context(Path(ca_file).expanduser() if ca_file else None)
        except ValueError as exc:
            raise UsageError(f"{CA_VARIABLE}: {exc}") from None

    async def _explain_handshake(self, error: ssl.SSLError, host: str, port: int) -> str:
        if isinstance(error, ssl.SSLCertVerificationError):
            await asyncio.to_thread(repeat_handshake, self._tls_context, host, port)
        return explain_handshake(error, CA_VARIABLE)

    def token(self) -> str:
        try:
            return self.found_token or configured_token(os.environ)
        except ValueError as exc:
            raise UsageError(str(exc)) from None

    def _token_header(self) -> dict[str, str]:
        """Return the Authorization header. Credentials in the URL override it."""
        token = self.token()
        return {"Authorization": f"Bearer {token}"} if token else {}

    def _parse_response(self, base: str, method: str, status: int, content: bytes) -> Any:
        may_be_applied = method != "GET" and (status < 300 or status in PROXY_FAILURES)
        try:
            body: Any = json.loads(content) if content else {}
        except ValueError as exc:
            if may_be_applied:
                raise lost_response(f"status {status} from {redact(base)}") from exc
            raise Unreachable(f"the server at {redact(base)} is not an hvlab API") from exc
        if status < 400:
            return body
        match body:
            case {"error": {"code": str(code), "message": str(message)}}:
                raise error_for_response(status, code, message, dict(body))
            case _ if may_be_applied:
                raise lost_response(f"status {status} from {redact(base)}")
            case _:
                raise Unreachable(
                    f"the server at {redact(base)} is not an hvlab API (status {status})"
                )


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
        if not ACCEPTS_ANY_RELEASE.get():
            always[RELEASE_HEADER] = VERSION
        all_headers = headers | _host_headers(self._url) | always
        request = h11.Request(method=method, target=target, headers=[*all_headers.items()])
        for part in (request, h11.Data(data=body), h11.EndOfMessage()):
            self._writer.write(self._http.send(part) or b"")
        while True:
            if isinstance(event := await self._next_event(), h11.Response):
                if NOT_APPLIED_HEADER in dict(event.headers):
                    ON_NOT_APPLIED.get()()
                return event.status_code

    async def chunks(self) -> AsyncIterator[bytes]:
        """Yield the response body as it arrives."""
        while isinstance(event := await self._next_event(), h11.Data):
            yield bytes(event.data)

    async def read_body(self) -> bytes:
        return b"".join([chunk async for chunk in self.chunks()])

    async def _next_event(self) -> object:
        while (event := self._http.next_event()) is h11.NEED_DATA:
            async with timeouts.timeout(self._idle_timeout_s):
                data = await self._reader.read(CHUNK_BYTES)
            if not data and self._http.their_state is h11.SEND_RESPONSE:
                raise ConnectionResetError("connection closed without a response")
            self._http.receive_data(data)
        return event


async def _close(writer: asyncio.StreamWriter) -> None:
    """Close the connection and wait for it, because a TLS shutdown needs the event loop on both
    sides.
    """
    if writer.is_closing():
        return
    writer.close()
    try:
        async with timeouts.timeout(CLOSE_TIMEOUT_S):
            await writer.wait_closed()
    except OSError:  # includes TimeoutError
        writer.transport.abort()
    except asyncio.CancelledError:
        writer.transport.abort()
        raise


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
    """Parse the URL. Raises Unreachable if it is invalid."""
    with contextlib.suppress(ValueError):
        url = urlsplit(base)
        if url.scheme in PORTS and url.hostname and url.port != 0:
            return url
    raise Unreachable(
        f"invalid URL {redact(base)!r}: expected a value such as http://127.0.0.1:8480"
    )
