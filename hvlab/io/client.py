"""The API client: leader discovery, and retries of requests that certainly had no effect."""

import asyncio
from collections import deque
from typing import Any

from hvlab._client_errors import CliError, LeaderWithoutTls, NoApi, RequestRefused, TlsFailed
from hvlab.io.http import Transport, redact

PREFIX = "/api/v1"
STATUS = f"{PREFIX}/status"
RETRY_TIMEOUT_S = 3.0
"""How long to retry while a coordinator may be restarting."""

RETRY_INTERVAL_S = 0.1
NOT_FOUND, MISDIRECTED = 404, 421
RETRYABLE_STATUSES = (MISDIRECTED, 503)
"""Statuses that mean nothing was done: another coordinator is the leader, or there is none yet."""

VIEW_PENDING = "view-pending"
"""A transient refusal: membership or votes have just changed."""

VIEW_PENDING_TIMEOUT_FACTOR = 8
"""VIEW_PENDING is retried for this multiple of the client's timeout."""

FILES_REMAIN = "files-remain"
FILES_REMAIN_TIMEOUT_S = 5.0
"""A deleted VM's files are removed just after the answer, unless their volume is offline."""

LEADER_PROBE_TIMEOUT_S = 1.0
"""Timeout for asking one of several coordinators whether it leads. A frozen one never answers."""


def is_downgrade(url: str, leader_url: str) -> bool:
    """Return whether following `url` to the leader would send the token without encryption."""
    return url.lower().startswith("https:") and not leader_url.lower().startswith("https:")


class ApiClient:
    """A client for one API URL, or for a comma-separated list with one URL for each coordinator.

    Requests go to the leader, because followers have less of the nodes' reported state, or to any
    coordinator if there is no leader. A mutating request is retried only if it never arrived or the
    response says that nothing was done.
    """

    def __init__(
        self, url: str, transport: Transport, *, timeout_s: float = RETRY_TIMEOUT_S
    ) -> None:
        self._urls = deque(part.strip().rstrip("/").removesuffix(PREFIX) for part in url.split(","))
        self.timeout_s = timeout_s
        self._leader_is_first = len(self._urls) == 1
        """Whether the first URL is believed to be the leader's."""

        self._prefix = PREFIX
        self._http = transport

    @property
    def url(self) -> str:
        """The URL that is tried first."""
        return self._urls[0]

    async def get(self, path: str, **query: Any) -> Any:
        params = {key: str(value) for key, value in query.items() if value is not None}
        return await self._request("GET", path, params=params)

    async def post(self, path: str, body: dict[str, Any] | None = None) -> Any:
        return await self._request("POST", path, body=body)

    async def put(self, path: str, body: dict[str, Any]) -> Any:
        return await self._request("PUT", path, body=body)

    async def patch(self, path: str, body: dict[str, Any]) -> Any:
        return await self._request("PATCH", path, body=body)

    async def delete(self, path: str) -> Any:
        return await self._request("DELETE", path)

    async def _request(
        self,
        method: str,
        path: str,
        *,
        params: dict[str, str] | None = None,
        body: dict[str, Any] | None = None,
    ) -> Any:
        loop = asyncio.get_running_loop()
        began = loop.time()
        if not self._leader_is_first:
            await self._find_leader()
        url = self.url
        while True:
            try:
                return await self._http.request(url, method, self._prefix + path, params, body)
            except CliError as exc:
                status = getattr(exc, "status", None)
                if status == MISDIRECTED and url == self.url:
                    url = await self._reported_leader_url()
                    if url != self.url:
                        continue
                if loop.time() >= began + self._retry_window_s(exc):
                    raise
            await asyncio.sleep(RETRY_INTERVAL_S)
            if len(self._urls) > 1:  # the leader may have changed
                self._urls.rotate(-1)
                await self._find_leader()
            url = self.url

    def _retry_window_s(self, error: CliError) -> float:
        """Return how long to retry after `error`: 0 unless it is transient and had no effect."""
        if error.code == VIEW_PENDING:
            return VIEW_PENDING_TIMEOUT_FACTOR * self.timeout_s
        if error.code == FILES_REMAIN:
            return FILES_REMAIN_TIMEOUT_S
        if isinstance(error, TlsFailed) and len(self._urls) == 1:
            return 0.0
        is_unavailable = (
            isinstance(error, NoApi) or getattr(error, "status", None) in RETRYABLE_STATUSES
        )
        return self.timeout_s if is_unavailable else 0.0

    async def _summary(self, url: str) -> Any:
        """Return a coordinator's status without its VMs, or with them if it is too old for that."""
        try:
            return await self._http.request(url, "GET", f"{STATUS}/summary", None, None)
        except RequestRefused as exc:
            if exc.status != NOT_FOUND:
                raise
        return await self._http.request(url, "GET", STATUS, None, None)

    async def _find_leader(self) -> None:
        """Move the leader's URL to the front, or else that of a coordinator that answers."""
        self._leader_is_first = False
        answering = None
        for url in tuple(self._urls):
            try:
                async with asyncio.timeout(LEADER_PROBE_TIMEOUT_S):
                    status = await self._summary(url)
            except (CliError, TimeoutError):
                continue
            if status.get("leader") and not status.get("leader_api"):
                self._urls.rotate(-self._urls.index(url))
                self._leader_is_first = True
                return
            answering = answering or url
        if answering is not None:  # a host that is off would take the whole connect timeout
            self._urls.rotate(-self._urls.index(answering))

    async def _reported_leader_url(self) -> str:
        """Return the leader's URL as reported by the current coordinator, or else the current
        URL.
        """
        try:
            status = await self._summary(self.url)
        except CliError:
            return self.url
        leader = str(status.get("leader_api") or self.url).rstrip("/").removesuffix(PREFIX)
        if is_downgrade(self.url, leader):
            raise LeaderWithoutTls(
                f"the leader's API at {redact(leader)} does not use TLS, so the request was not "
                "sent to it: start that coordinator with --api-cert"
            )
        return leader
