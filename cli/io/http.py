"""The transport of the commands and the console: their credentials, errors and event stream."""

import asyncio
import functools
import json
import os
import ssl
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Any

import h11

from cli.errors import NoApi, UsageError, error_for_response
from cli.sse import EventReader, ServerEvent, StreamTooLong
from protocol.client.io.http import TIMED_OUT, Transport, lost_response, redact
from protocol.client.io.token import configured_token
from protocol.io.tls import CA_VARIABLE, client_context, explain_handshake, repeat_handshake

STREAM_IDLE_TIMEOUT_S = 60.0
"""The event stream sends at least a keep-alive comment more often than this."""

PROXY_FAILURES = (500, 502, 503, 504)
"""A proxy may answer with one of these after the coordinator has applied the request."""


class Http(Transport):
    """Sends requests and reads event streams, caching the TLS context between them."""

    async def events(
        self, base: str, path: str, after: int, **query: str
    ) -> AsyncGenerator[ServerEvent, None]:
        """Stream the events after index `after`. Raises NoApi if the connection is lost."""
        reader = EventReader()
        headers = self._token_header() | {
            "Accept": "text/event-stream",
            "Last-Event-ID": str(after),
        }
        async with self._connect(base, STREAM_IDLE_TIMEOUT_S) as exchange:
            try:
                status = await exchange.send(
                    "GET", path, {"after": str(after), **query}, headers, b""
                )
                if status != 200:
                    self._parse_response(base, "GET", status, await exchange.read_body())
                async for chunk in exchange.chunks():
                    for event in reader.feed(chunk):
                        yield event
            except (OSError, h11.RemoteProtocolError, StreamTooLong) as exc:
                reason = str(exc) or TIMED_OUT
                raise NoApi(f"lost the event stream from {redact(base)}: {reason}") from exc

    async def page(self, base: str, path: str) -> bytes:
        """Return one of the server's own pages, such as /api/docs, without parsing it."""
        async with self._connect(base, STREAM_IDLE_TIMEOUT_S) as exchange:
            try:
                status = await exchange.send("GET", path, {}, self._token_header(), b"")
                content = await exchange.read_body()
            except (OSError, h11.RemoteProtocolError) as exc:
                reason = str(exc) or TIMED_OUT
                raise NoApi(f"lost the connection to the API at {redact(base)}: {reason}") from exc
        if status != 200:
            self._parse_response(base, "GET", status, content)
        return content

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
            raise NoApi(f"the server at {redact(base)} is not an hvlab API") from exc
        if status < 400:
            return body
        match body:
            case {"error": {"code": str(code), "message": str(message)}}:
                raise error_for_response(status, code, message, dict(body))
            case _ if may_be_applied:
                raise lost_response(f"status {status} from {redact(base)}")
            case _:
                raise NoApi(f"the server at {redact(base)} is not an hvlab API (status {status})")
