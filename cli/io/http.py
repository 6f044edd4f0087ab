"""Adds the event stream and the server's own pages to the shared transport."""

from collections.abc import AsyncGenerator

import h11

from cli.errors import Unreachable
from cli.sse import EventReader, ServerEvent, StreamTooLong
from protocol.client.io.http import TIMED_OUT, Transport, redact
from protocol.io.os_errors import in_words

STREAM_IDLE_TIMEOUT_S = 60.0
"""The event stream sends at least a keep-alive comment more often than this."""


class Http(Transport):
    """The transport of the commands and the console."""

    async def events(
        self, base: str, path: str, after: int, **query: str
    ) -> AsyncGenerator[ServerEvent, None]:
        """Stream the events after index `after`. Raises Unreachable if the connection is lost."""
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
                reason = in_words(exc) or TIMED_OUT
                raise Unreachable(f"lost the event stream from {redact(base)}: {reason}") from exc

    async def page(self, base: str, path: str) -> bytes:
        """Return one of the server's own pages, such as /api/docs, without parsing it."""
        async with self._connect(base, STREAM_IDLE_TIMEOUT_S) as exchange:
            try:
                status = await exchange.send("GET", path, {}, self._token_header(), b"")
                content = await exchange.read_body()
            except (OSError, h11.RemoteProtocolError) as exc:
                reason = in_words(exc) or TIMED_OUT
                raise Unreachable(
                    f"lost the connection to the API at {redact(base)}: {reason}"
                ) from exc
        if status != 200:
            self._parse_response(base, "GET", status, content)
        return content
