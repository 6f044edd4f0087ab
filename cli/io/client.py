"""The API client as the commands, the console and the lab use it."""

import asyncio
import copy
import json
from collections.abc import AsyncIterator
from typing import Any, Self

from cli.docker_commands import ComposeAddresses
from cli.errors import CliError, TlsFailed, Unreachable
from cli.io.http import Http
from cli.paths import path as path_of
from cli.session import Reads
from cli.sse import ServerEvent
from protocol.client.io.api_client import (
    PREFIX,
    RETRY_INTERVAL_S,
    RETRY_TIMEOUT_S,
    STATUS,
    ApiClient,
)
from protocol.client.io.http import redact
from protocol.error_codes import ErrorCode
from protocol.io import timeouts

REJECTED_PROBE_TIMEOUT_S = 2.0
ACCESS_ERRORS = (ErrorCode.STORE_ACCESS_DENIED, ErrorCode.INVALID_TOKEN, ErrorCode.TLS_REQUIRED)


class Client(ApiClient, Reads):
    """Adds what only commands need: other clusters, rejected peers and the event stream."""

    _http: Http

    def __init__(
        self, url: str, *, timeout_s: float = RETRY_TIMEOUT_S, http: Http | None = None
    ) -> None:
        super().__init__(url, http or Http(), timeout_s=timeout_s)

    def for_cluster(self, cluster: str) -> Self:
        """Return a client for the named cluster of the same lab; "" means the first."""
        other = copy.copy(self)
        other._prefix = PREFIX + (path_of("clusters", cluster) if cluster else "")
        return other

    def compose_addresses(self, vm: str) -> ComposeAddresses | None:
        from cli.io.compose_addresses import find_addresses  # deferred: only one command needs it

        return find_addresses(self.url, vm)

    async def rejected_elsewhere(self) -> list[dict[str, Any]]:
        """Return the authentication failures of every coordinator but the current one.

        The leader does not know them: coordinators talk only to etcd, never to each other.
        """

        async def ask(url: str) -> list[dict[str, Any]]:
            try:
                async with timeouts.timeout(REJECTED_PROBE_TIMEOUT_S):
                    status = await self._http.request(url, "GET", f"{STATUS}/summary", None, None)
            except TimeoutError:
                return []
            except CliError as exc:
                if not (isinstance(exc, TlsFailed) or exc.code in ACCESS_ERRORS):
                    return []
                reason = str(exc).rstrip(".")
                return [
                    {"peer": "coordinator", "address": redact(url), "reason": reason, "count": 1}
                ]
            return [{**row, "coordinator": redact(url)} for row in status.get("rejected", ())]

        answers = await asyncio.gather(*(ask(url) for url in self.locator.urls if url != self.url))
        return [row for rows in answers for row in rows]

    async def events(self, after: int) -> AsyncIterator[ServerEvent]:
        """Stream events. After a disconnect or a gap, resume from the last event received.

        If the log now ends before that event, yield the gap and resume from the log's end.
        """
        last, url_path = after, f"{self._prefix}/events"
        loop = asyncio.get_running_loop()
        failing_since: float | None = None
        while True:
            url = await self.locator.locate()
            opened_at = loop.time()
            stream = self._http.events(url, url_path, last, state="none")
            try:
                while event := await self.locator.unless_replaced(url, anext(stream, None)):
                    failing_since = None
                    if event.event == "gap":
                        end = json.loads(event.data or "{}").get("after", last)
                        if end < last:
                            last = end
                            yield event
                        break
                    if event.event == "event" and event.id.isdecimal():
                        last = int(event.id)
                    yield event
            except Unreachable:
                # A stream can be quiet for long, so the retries begin when it breaks.
                if failing_since is None or loop.time() > opened_at + self.timeout_s:
                    failing_since = loop.time()
                if loop.time() >= failing_since + self.timeout_s:
                    raise
                self.locator.on_failure(url)
                await self.get("/log", limit=1)  # raises Unreachable if no coordinator returns
            finally:
                await stream.aclose()
            await asyncio.sleep(RETRY_INTERVAL_S)
