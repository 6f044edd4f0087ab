"""The API client: leader discovery, and retries of requests that certainly had no effect."""

import asyncio
from typing import Any

from protocol.client.errors import CliError, LeaderWithoutTls, TlsFailed, Unreachable
from protocol.client.io.http import SUMMARY_PATH, Transport, lost_response, redact
from protocol.client.io.leader import LeaderLocator, Replaced
from protocol.error_codes import ErrorCode

PREFIX = "/api/v1"
STATUS = f"{PREFIX}/status"
RETRY_TIMEOUT_S = 3.0
"""How long to retry while a coordinator may be restarting."""

RETRY_INTERVAL_S = 0.1
NOT_FOUND, MISDIRECTED = 404, 421
RETRYABLE_STATUSES = (MISDIRECTED, 503)
"""Statuses that mean nothing was done: another coordinator is the leader, or there is none yet."""

TAKEOVER_CODES = (
    ErrorCode.NOT_LEADER,
    ErrorCode.NO_LEADER,
    ErrorCode.NO_QUORUM,
    ErrorCode.STOPPING,
)
TAKEOVER_TIMEOUT_FACTOR = 4
"""With several coordinators, TAKEOVER_CODES are retried for this multiple of the timeout."""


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
        urls = [part.strip().rstrip("/").removesuffix(PREFIX) for part in url.split(",")]
        self.locator = LeaderLocator(urls, self._summary)
        self.timeout_s = timeout_s
        self._prefix = PREFIX
        self._http = transport

    @property
    def url(self) -> str:
        """The URL that is tried first."""
        return self.locator.url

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
        is_write = method != "GET"
        redirect = None
        has_new_token = False
        while True:
            url = redirect or await self.locator.locate(for_write=is_write)
            try:
                return await self._send(url, method, self._prefix + path, params, body)
            except CliError as exc:
                if not has_new_token and await self._http.find_token(url, exc):
                    has_new_token = True
                    began = loop.time()
                    continue
                is_misdirected = getattr(exc, "status", None) == MISDIRECTED
                if is_misdirected and redirect is None:
                    redirect = await self._redirect(url, waited_s=loop.time() - began)
                    if redirect is not None:
                        continue
                if _is_unavailable(exc):
                    self.locator.on_failure(url)
                if isinstance(exc, Replaced):
                    began = loop.time()  # the wait for a lost leader is no retry
                elif loop.time() >= began + self._retry_window_s(exc):
                    raise
            redirect = None
            await asyncio.sleep(RETRY_INTERVAL_S)

    async def _send(
        self,
        url: str,
        method: str,
        path: str,
        params: dict[str, str] | None,
        body: dict[str, Any] | None,
    ) -> Any:
        """Send a request once. Raises Replaced only if it certainly had no effect."""
        connected = asyncio.Event()
        request = self._http.request(url, method, path, params, body, connected.set)
        try:
            return await self.locator.unless_replaced(url, request)
        except Replaced as exc:
            if method != "GET" and connected.is_set():
                raise lost_response(str(exc)) from exc
            raise

    def _retry_window_s(self, error: CliError) -> float:
        """Return how long to retry after `error`: 0 unless it is transient and had no effect."""
        if error.code in TAKEOVER_CODES and self.locator.has_choice:
            return TAKEOVER_TIMEOUT_FACTOR * self.timeout_s
        if isinstance(error, TlsFailed) and not self.locator.has_choice:
            return 0.0
        return self.timeout_s if _is_unavailable(error) else 0.0

    async def _summary(self, url: str) -> Any:
        """Return a coordinator's status without its VMs."""
        return await self._http.request(url, "GET", SUMMARY_PATH, None, None)

    async def _redirect(self, follower: str, waited_s: float) -> str | None:
        """Return the URL of the leader that `follower` names, if the request should go there."""
        try:
            status = await self.locator.unless_replaced(follower, self._summary(follower))
        except CliError:
            return None
        leader = str(status.get("leader_api") or follower).rstrip("/").removesuffix(PREFIX)
        # A leader in the list has just missed its probe. If it is lost, another takes over in this
        # time; otherwise it is only slow.
        may_be_lost = leader in self.locator.urls and waited_s < 2 * self.timeout_s
        if leader == follower or may_be_lost:
            return None
        if is_downgrade(follower, leader):
            raise LeaderWithoutTls(
                f"the leader's API at {redact(leader)} does not use TLS, so the request was not "
                "sent to it: start that coordinator with --api-cert"
            )
        return leader


def _is_unavailable(error: CliError) -> bool:
    return isinstance(error, Unreachable) or getattr(error, "status", None) in RETRYABLE_STATUSES
