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

from protocol.errors import StoreError, StoreIndefinite

Data = dict[str, Any]

CONNECT_S = 0.5
ANSWER_S = 2.0
"""A healthy etcd responds in milliseconds, or in about a second during a leader election."""

DEFINITE = (
    "too many requests",
    "database space exceeded",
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


def coded(text: str | bytes) -> str:
    return base64.b64encode(text.encode() if isinstance(text, str) else text).decode()


def decoded(text: str) -> bytes:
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
        self._at = 0
        self._listening_at = 0
        """Separate from `_call_index`: an idle stream does not mean that calls would fail."""
        # Load CA certificates here, since aiohttp may have been imported without them.
        is_secret = any(url.startswith("https:") for url in self._endpoints)
        trusted = ssl.create_default_context() if is_secret else True
        # trust_env stays off, so that proxy variables in the environment are ignored.
        self._session = aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=trusted))

    async def close(self) -> None:
        await self._session.close()

    @property
    def closed(self) -> bool:
        return self._session.closed

    async def read(self, path: str, body: Mapping[str, Any]) -> Data:
        """Send a read to each member in turn. Raises StoreError if none responds."""
        why = ""
        for _ in self._endpoints:
            try:
                return await self._call(path, body)
            except (_NotSent, StoreIndefinite) as exc:
                why = str(exc)
                self._turn()
        raise StoreError(f"etcd is not responding: {why}")

    async def change(self, path: str, body: Mapping[str, Any], answer_s: float = ANSWER_S) -> Data:
        """Send a write. Try the next member only if the request was never delivered."""
        why = ""
        for _ in self._endpoints:
            try:
                return await self._call(path, body, answer_s)
            except _NotSent as exc:
                why = str(exc)
                self._turn()
            except StoreIndefinite:
                self._turn()
                raise
        raise StoreError(f"no etcd member is reachable: {why}")

    async def stream(
        self, path: str, body: Mapping[str, Any], silence_s: float
    ) -> AsyncGenerator[Data, None]:
        """Yield one member's stream until it breaks or is idle for `idle_timeout_s`."""
        timeout = aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_S, sock_read=silence_s)
        # Make a member without a leader end the stream instead of staying silent forever.
        headers = {"Grpc-Metadata-hasleader": "true"}
        try:
            async with self._session.post(
                self._url(path, self._listening_at), json=body, timeout=timeout, headers=headers
            ) as response:
                left = b""
                async for piece in response.content.iter_any():
                    *lines, left = (left + piece).split(b"\n")
                    for line in lines:
                        if line.strip():
                            yield _result(json.loads(line))
        except (aiohttp.ClientError, OSError, ValueError):
            pass  # the caller resumes after the last revision it saw
        self._listening_at = (self._listening_at + 1) % len(self._endpoints)

    def _url(self, path: str, at: int) -> str:
        if self.closed:
            raise StoreError("the store is closed")
        return f"{self._endpoints[at]}/v3/{path}"

    def _turn(self) -> None:
        self._at = (self._at + 1) % len(self._endpoints)

    async def _call(self, path: str, body: Mapping[str, Any], answer_s: float = ANSWER_S) -> Data:
        url = self._url(path, self._at)
        timeout = aiohttp.ClientTimeout(total=answer_s, sock_connect=CONNECT_S)
        try:
            async with self._session.post(url, json=body, timeout=timeout) as response:
                content = await response.read()
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as exc:
            raise _NotSent(f"{url}: {exc}") from exc
        except (TimeoutError, aiohttp.ClientError, OSError) as exc:
            reason = str(exc) or "timed out"
            raise StoreIndefinite(f"{url} did not respond: {reason}") from exc
        try:
            said = json.loads(content)
            if not isinstance(said, dict):
                raise ValueError("not a JSON object")
        except ValueError as exc:
            raise StoreIndefinite(
                f"{url} returned {content[:100]!r}, which is not an etcd response"
            ) from exc
        if response.status == 200 and "error" not in said:
            return _result(said)
        reason = str(said.get("error", content[:100]))
        if any(words in reason for words in DEFINITE):
            raise StoreError(f"etcd rejected the request: {reason}")
        raise StoreIndefinite(f"etcd did not confirm the request: {reason}")


def _result(said: Data) -> Data:
    """Remove the extra envelope that streaming calls put around each response."""
    inner = said.get("result", said)
    return inner if isinstance(inner, dict) else said
