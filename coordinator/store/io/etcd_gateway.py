"""A client for etcd's v3 JSON gateway, with endpoint failover.

Errors distinguish calls that definitely failed from those that may have been applied. On the wire,
keys and values are base64, 64-bit numbers are strings, and zero fields are omitted.
"""

import base64
import json
import ssl
from collections.abc import AsyncGenerator, Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

import aiohttp

from coordinator.store.interface import StoreFull
from protocol.errors import StoreError, StoreIndefinite

Data = dict[str, Any]

CONNECT_TIMEOUT_S = 0.5
RESPONSE_TIMEOUT_S = 2.0
"""A healthy etcd responds in milliseconds, or in about a second during a leader election."""

NO_SPACE_ERROR = "database space exceeded"

DEFINITE_ERRORS = (
    "too many requests",
    "request is too large",
    "too many operations",
    "duplicate key given",
    "requested lease not found",
    "key is not provided",
    "permission denied",
    "required revision",
    "illegal base64",
)
"""Errors that etcd returns before changing anything. After any other, a write may have applied."""

ENDPOINTS_MAX = 16


def check_endpoint(url: str) -> str:
    """Return `url` without a trailing slash. Raises ValueError if it is not an endpoint."""
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.path.strip("/"):
        raise ValueError(f"invalid etcd endpoint {url!r}: expected http://ADDRESS:PORT")
    return url.rstrip("/")


def to_base64(text: str | bytes) -> str:
    return base64.b64encode(text.encode() if isinstance(text, str) else text).decode()


def from_base64(text: str) -> bytes:
    return base64.b64decode(text)


class _NotSent(Exception):
    """The request never reached the endpoint."""


class Gateway:
    """Calls etcd through any of its members, starting with the one that responded last."""

    def __init__(self, endpoints: Sequence[str]) -> None:
        if not 1 <= len(endpoints) <= ENDPOINTS_MAX:
            raise ValueError(
                f"{len(endpoints)} etcd endpoints were given: expected 1 to {ENDPOINTS_MAX}"
            )
        self._endpoints = [check_endpoint(url) for url in endpoints]
        self._call_index = 0
        self._stream_index = 0
        """Separate from `_call_index`: an idle stream does not mean that calls would fail."""
        # Load CA certificates here, since aiohttp may have been imported without them.
        uses_tls = any(url.startswith("https:") for url in self._endpoints)
        ssl_context = ssl.create_default_context() if uses_tls else True
        # trust_env stays off, so that proxy variables in the environment are ignored.
        self._session = aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=ssl_context))

    async def close(self) -> None:
        await self._session.close()

    @property
    def closed(self) -> bool:
        return self._session.closed

    async def read(self, path: str, body: Mapping[str, Any]) -> Data:
        """Send a read to each member in turn. Raises StoreError if none responds."""
        last_error = ""
        for _ in self._endpoints:
            try:
                return await self._call(path, body)
            except (_NotSent, StoreIndefinite) as exc:
                last_error = str(exc)
                self._next_endpoint()
        raise StoreError(f"etcd is not responding: {last_error}")

    async def write(
        self, path: str, body: Mapping[str, Any], timeout_s: float = RESPONSE_TIMEOUT_S
    ) -> Data:
        """Send a write. Try the next member only if the request was never delivered."""
        last_error = ""
        for _ in self._endpoints:
            try:
                return await self._call(path, body, timeout_s)
            except _NotSent as exc:
                last_error = str(exc)
                self._next_endpoint()
            except StoreIndefinite:
                self._next_endpoint()
                raise
        raise StoreError(f"no etcd member is reachable: {last_error}")

    async def stream(
        self, path: str, body: Mapping[str, Any], idle_timeout_s: float
    ) -> AsyncGenerator[Data, None]:
        """Yield one member's stream until it breaks or is idle for `idle_timeout_s`."""
        timeout = aiohttp.ClientTimeout(
            total=None, sock_connect=CONNECT_TIMEOUT_S, sock_read=idle_timeout_s
        )
        # Make a member without a leader end the stream instead of staying silent forever.
        headers = {"Grpc-Metadata-hasleader": "true"}
        try:
            async with self._session.post(
                self._url(path, self._stream_index), json=body, timeout=timeout, headers=headers
            ) as response:
                remainder = b""
                async for chunk in response.content.iter_any():
                    *lines, remainder = (remainder + chunk).split(b"\n")
                    for line in lines:
                        if line.strip():
                            yield _unwrap(json.loads(line))
        except (aiohttp.ClientError, OSError, ValueError):
            pass  # the caller resumes after the last revision it saw
        self._stream_index = (self._stream_index + 1) % len(self._endpoints)

    def _url(self, path: str, index: int) -> str:
        if self.closed:
            raise StoreError("the store is closed")
        return f"{self._endpoints[index]}/v3/{path}"

    def _next_endpoint(self) -> None:
        self._call_index = (self._call_index + 1) % len(self._endpoints)

    async def _call(
        self, path: str, body: Mapping[str, Any], timeout_s: float = RESPONSE_TIMEOUT_S
    ) -> Data:
        url = self._url(path, self._call_index)
        timeout = aiohttp.ClientTimeout(total=timeout_s, sock_connect=CONNECT_TIMEOUT_S)
        try:
            async with self._session.post(url, json=body, timeout=timeout) as response:
                content = await response.read()
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as exc:
            raise _NotSent(f"{url}: {exc}") from exc
        except (TimeoutError, aiohttp.ClientError, OSError) as exc:
            reason = str(exc) or "timed out"
            raise StoreIndefinite(f"{url} did not respond: {reason}") from exc
        try:
            reply = json.loads(content)
            if not isinstance(reply, dict):
                raise ValueError("not a JSON object")
        except ValueError as exc:
            raise StoreIndefinite(
                f"{url} returned {content[:100]!r}, which is not an etcd response"
            ) from exc
        if response.status == 200 and "error" not in reply:
            return _unwrap(reply)
        reason = str(reply.get("error", content[:100]))
        if NO_SPACE_ERROR in reason:
            raise StoreFull(
                f"etcd is full (NOSPACE, {NO_SPACE_ERROR}): compact and defragment it or raise its "
                "--quota-backend-bytes, then run `etcdctl alarm disarm`"
            )
        if any(fragment in reason for fragment in DEFINITE_ERRORS):
            raise StoreError(f"etcd rejected the request: {reason}")
        raise StoreIndefinite(f"etcd did not confirm the request: {reason}")


def _unwrap(reply: Data) -> Data:
    """Remove the extra envelope that streaming calls put around each response."""
    inner = reply.get("result", reply)
    return inner if isinstance(inner, dict) else reply
