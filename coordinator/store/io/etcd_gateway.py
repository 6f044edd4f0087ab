"""A client for etcd's v3 JSON gateway, with endpoint failover.

Errors distinguish calls that definitely failed from those that may have been applied. On the wire,
keys and values are base64, 64-bit numbers are strings, and zero fields are omitted.
"""

import asyncio
import base64
import contextlib
import json
import ssl
from collections.abc import AsyncGenerator, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

import aiohttp

from coordinator.store.interface import StoreFull
from protocol.errors import StoreError, StoreIndefinite
from protocol.io.os_errors import in_words
from protocol.io.tls import (
    client_context,
    explain_handshake,
    is_certificate_alert,
    reason_of,
    repeat_handshake,
)

Data = dict[str, Any]

CONNECT_TIMEOUT_S, TLS_CONNECT_TIMEOUT_S = 0.5, 1.5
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
    "required revision",
    "illegal base64",
)
"""Errors that etcd returns before changing anything. After any other, a write may have applied."""

TOKEN_ERRORS = ("invalid auth token", "revision of auth store is old", "user name is empty")
"""The token has expired or is missing. etcd returns these before changing anything."""

COMPACTION = "kv/compaction"
MEMBER_LIST = "cluster/member/list"
MEMBER_STATUS = "maintenance/status"
WITHOUT_EFFECT = ("kv/range", "auth/authenticate", MEMBER_LIST, MEMBER_STATUS)

LOGIN_TIMEOUT_S = 5.0
"""Longer than other calls, because etcd hashes the password with bcrypt."""

LOGIN_BACKOFF_S = 5.0
"""How long a refused password is not sent again."""

ENDPOINTS_MAX = 48
"""Three members, each on as many networks as a topology can have."""


class AccessDenied(StoreError):
    """etcd refused our certificate, password or rights, or we refused its certificate."""


class NeedsRoot(StoreError):
    """Only etcd's root role may make this call, which a coordinator can do without."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Credentials:
    """How to authenticate to etcd, and how to verify it."""

    tls: ssl.SSLContext | None = None
    """For https endpoints. None trusts the system's CAs and presents no certificate."""

    user: str = ""
    read_password: Callable[[], str] = str
    """Called for each login, so a new password needs no restart. May raise ValueError."""

    on_denied: Callable[[str, str], None] = lambda endpoint, cause: None
    """Receives every refusal, even if another member then accepts the call."""


NO_CREDENTIALS = Credentials()


def check_endpoint(url: str) -> str:
    """Return `url` without a trailing slash. Raises ValueError if it is not an endpoint."""
    parts = urlsplit(url)
    if "@" in parts.netloc:
        raise ValueError(
            "invalid etcd endpoint: pass the user and the password with --etcd-user and "
            "--etcd-password-file, not in the URL"
        )
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.path.strip("/"):
        raise ValueError(
            f"invalid etcd endpoint {url!r}: expected http://ADDRESS:PORT or https://ADDRESS:PORT"
        )
    return url.rstrip("/")


def to_base64(text: str | bytes) -> str:
    return base64.b64encode(text.encode() if isinstance(text, str) else text).decode()


def from_base64(text: str) -> bytes:
    return base64.b64decode(text)


class _NotSent(Exception):
    """The request never reached the endpoint."""


class _TokenRefused(Exception):
    """etcd wants a new token, and did not apply the request."""


class Gateway:
    """Calls etcd through any of its members, starting with the one that responded last."""

    def __init__(self, endpoints: Sequence[str], credentials: Credentials = NO_CREDENTIALS) -> None:
        if not 1 <= len(endpoints) <= ENDPOINTS_MAX:
            raise ValueError(
                f"{len(endpoints)} etcd endpoints were given: expected 1 to {ENDPOINTS_MAX}"
            )
        self._endpoints = [check_endpoint(url) for url in endpoints]
        self._call_index = 0
        self._stream_index = 0
        """Separate from `_call_index`: an idle stream does not mean that calls would fail."""
        self._next_stream_index: int | None = None
        self._credentials = credentials
        self._token: str | None = None if credentials.user else ""
        """None: a login is due. Empty: etcd needs no token."""

        self._login_lock = asyncio.Lock()
        self._refused_password: tuple[str, float] | None = None
        """The password that etcd refused last, and when to try it again."""

        # Load CA certificates here, since aiohttp may have been imported without them.
        uses_tls = any(url.startswith("https:") for url in self._endpoints)
        self._tls = (credentials.tls or client_context(None)) if uses_tls else None
        self._connect_timeout_s = TLS_CONNECT_TIMEOUT_S if uses_tls else CONNECT_TIMEOUT_S
        # trust_env stays off, so that proxy variables in the environment are ignored.
        self._session = aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=self._tls or True))

    async def close(self) -> None:
        await self._session.close()

    @property
    def closed(self) -> bool:
        return self._session.closed

    @property
    def endpoints(self) -> Sequence[str]:
        return self._endpoints

    def prefer(self, endpoint: str) -> None:
        """Send the next call and the next stream to an endpoint that has just answered."""
        self._call_index = self._endpoints.index(endpoint)
        self._next_stream_index = self._call_index

    async def read_from(self, endpoint: str, path: str, body: Mapping[str, Any]) -> Data:
        """Send a read to one endpoint. Raises StoreError if it does not respond."""
        try:
            return await self._call(endpoint, path, body)
        except (_NotSent, StoreIndefinite) as exc:
            raise StoreError(str(exc)) from exc

    async def read(self, path: str, body: Mapping[str, Any]) -> Data:
        """Send a read to each member in turn. Raises StoreError if none responds."""
        errors: list[Exception] = []
        for endpoint in self._in_turn():
            try:
                return await self._call(endpoint, path, body)
            except (_NotSent, AccessDenied, StoreIndefinite) as exc:
                errors.append(exc)
                self._leave(endpoint)
        raise _failure("etcd is not responding", errors)

    async def write(
        self, path: str, body: Mapping[str, Any], timeout_s: float = RESPONSE_TIMEOUT_S
    ) -> Data:
        """Send a write. Try the next member only if the request was never delivered."""
        errors: list[Exception] = []
        for endpoint in self._in_turn():
            try:
                return await self._call(endpoint, path, body, timeout_s)
            except (_NotSent, AccessDenied) as exc:
                errors.append(exc)
                self._leave(endpoint)
            except StoreIndefinite:
                self._leave(endpoint)
                raise
        raise _failure("no etcd member is reachable", errors)

    async def stream(
        self, path: str, body: Mapping[str, Any], idle_timeout_s: float
    ) -> AsyncGenerator[Data, None]:
        """Yield one member's stream until it breaks or is idle for `idle_timeout_s`."""
        timeout = aiohttp.ClientTimeout(
            total=None, sock_connect=self._connect_timeout_s, sock_read=idle_timeout_s
        )
        # Make a member without a leader end the stream instead of staying silent forever.
        headers = {"Grpc-Metadata-hasleader": "true"}
        try:
            endpoint = self._endpoints[self._stream_index]
            token = await self._valid_token(endpoint)
            async with self._session.post(
                self._url(endpoint, path),
                json=body,
                timeout=timeout,
                headers=headers | _authorization(token),
            ) as response:
                remainder = b""
                async for chunk in response.content.iter_any():
                    *lines, remainder = (remainder + chunk).split(b"\n")
                    for line in filter(bytes.strip, lines):
                        reply = _unwrap(json.loads(line))
                        if reply.get("canceled") and "compact_revision" not in reply:
                            raise _TokenRefused
                        yield reply
        except _TokenRefused:
            # etcd gives the same reason for an expired token as for missing rights. A read tells
            # them apart, and logs in again.
            with contextlib.suppress(StoreError):
                await self.read("kv/range", {"key": body["create_request"]["key"]})
        except (aiohttp.ClientError, OSError, ValueError, _NotSent, AccessDenied):
            pass  # the caller resumes after the last revision it saw
        self._stream_index = (self._stream_index + 1) % len(self._endpoints)
        if self._next_stream_index is not None:
            self._stream_index = self._next_stream_index
            self._next_stream_index = None

    def _url(self, endpoint: str, path: str) -> str:
        if self.closed:
            raise StoreError("the store is closed")
        return f"{endpoint}/v3/{path}"

    def _in_turn(self) -> Iterator[str]:
        """Yield each endpoint once. One that is preferred in the meantime comes next."""
        untried = set(self._endpoints)
        while untried:
            order = self._endpoints[self._call_index :] + self._endpoints[: self._call_index]
            endpoint = next(url for url in order if url in untried)
            untried.remove(endpoint)
            yield endpoint

    def _leave(self, endpoint: str) -> None:
        """Move on from a member that failed, unless a concurrent call has done so already."""
        if self._endpoints[self._call_index] == endpoint:
            self._call_index = (self._call_index + 1) % len(self._endpoints)

    async def _call(
        self,
        endpoint: str,
        path: str,
        body: Mapping[str, Any],
        timeout_s: float = RESPONSE_TIMEOUT_S,
    ) -> Data:
        """Call one member. If the token has expired, log in and repeat the call."""
        for _ in range(2):
            token = await self._valid_token(endpoint)
            try:
                return await self._post(endpoint, path, body, timeout_s, token)
            except _TokenRefused:
                if not self._credentials.user:
                    raise self._denied(
                        endpoint, "it requires a user: pass --etcd-user and --etcd-password-file"
                    ) from None
                if self._token == token:
                    self._token = None
        raise _NotSent(f"{endpoint} refused the token that it had just issued")

    async def _valid_token(self, endpoint: str) -> str:
        if self._token is None:
            async with self._login_lock:
                if self._token is None:
                    self._token = await self._log_in(endpoint)
        return self._token

    async def _log_in(self, endpoint: str) -> str:
        """Return a new token, or "" if etcd has authentication turned off."""
        user, now = self._credentials.user, asyncio.get_running_loop().time()
        try:
            password = self._credentials.read_password()
        except ValueError as exc:
            raise self._denied(endpoint, str(exc)) from exc
        refused, retry_at = self._refused_password or ("", now)
        if password != refused or now >= retry_at:
            body = {"name": user, "password": password}
            try:
                reply = await self._post(endpoint, "auth/authenticate", body, LOGIN_TIMEOUT_S, "")
                return str(reply.get("token", ""))
            except (StoreIndefinite, _TokenRefused) as exc:
                if "authentication is not enabled" in str(exc):
                    return ""
                if "authentication failed" not in str(exc):
                    raise _NotSent(f"cannot log in: {exc}") from exc
            self._refused_password = password, now + LOGIN_BACKOFF_S
        raise self._denied(
            endpoint,
            f"it refused the password of user {user!r}: check --etcd-user and --etcd-password-file",
        )

    def _denied(self, endpoint: str, cause: str) -> AccessDenied:
        self._credentials.on_denied(endpoint, cause)
        return AccessDenied(f"cannot use etcd at {endpoint}: {cause}")

    async def _post(
        self, endpoint: str, path: str, body: Mapping[str, Any], timeout_s: float, token: str
    ) -> Data:
        url = self._url(endpoint, path)
        timeout = aiohttp.ClientTimeout(total=timeout_s, sock_connect=self._connect_timeout_s)
        try:
            async with self._session.post(
                url, json=body, timeout=timeout, headers=_authorization(token)
            ) as response:
                content = await response.read()
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as exc:
            if isinstance(exc.__cause__, ssl.SSLError):
                if isinstance(exc.__cause__, ssl.SSLCertVerificationError):
                    await self._repeat_handshake(endpoint)  # so that etcd logs the cause too
                raise self._denied(endpoint, _tls_cause(exc.__cause__)) from exc
            raise _NotSent(f"{url}: {exc}") from exc
        except (TimeoutError, aiohttp.ClientError, OSError) as exc:
            if not isinstance(exc, TimeoutError) and (
                alert := await self._repeat_handshake(endpoint)
            ):
                denied = self._denied(endpoint, _tls_cause(alert))
                # The alert is of another connection, so it proves nothing about a write.
                raise (denied if path in WITHOUT_EFFECT else StoreIndefinite(str(denied))) from exc
            reason = in_words(exc) or "timed out"
            raise StoreIndefinite(f"{url} did not respond: {reason}") from exc
        if response.status == 400 and content.startswith(b"CommonName of client"):
            raise self._denied(
                endpoint,
                "with users enabled, its JSON gateway refuses a client certificate that has a "
                "common name (CN): issue one without, and log in with --etcd-user",
            )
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
        reason = str(reply.get("error") or reply.get("message", content[:100]))
        raise self._error(endpoint, path, reason)

    async def _repeat_handshake(self, endpoint: str) -> ssl.SSLError | None:
        url = urlsplit(endpoint)
        if self._tls is None or url.scheme != "https":
            return None
        return await asyncio.to_thread(
            repeat_handshake, self._tls, url.hostname or "", url.port or 443
        )

    def _error(self, endpoint: str, path: str, reason: str) -> Exception:
        """Return the exception for an error response."""
        if NO_SPACE_ERROR in reason:
            return StoreFull(
                f"etcd is full (NOSPACE, {NO_SPACE_ERROR}): compact and defragment it or raise its "
                "--quota-backend-bytes, then run `etcdctl alarm disarm`"
            )
        if any(fragment in reason for fragment in TOKEN_ERRORS):
            return _TokenRefused(reason)
        if "permission denied" in reason:
            user = self._credentials.user
            if not user:
                return _TokenRefused(reason)
            if path == COMPACTION:  # no AccessDenied: the user can still do all that it must
                return NeedsRoot(f"etcd lets only its root role compact, which {user!r} lacks")
            if path in (MEMBER_LIST, MEMBER_STATUS):
                return NeedsRoot(f"etcd does not let {user!r} inspect its members")
            return self._denied(
                endpoint,
                f"permission denied for user {user!r}: grant it readwrite on the cluster's key "
                "prefix",
            )
        if any(fragment in reason for fragment in DEFINITE_ERRORS):
            return StoreError(f"etcd rejected the request: {reason}")
        return StoreIndefinite(f"etcd did not confirm the request: {reason}")


def _authorization(token: str) -> dict[str, str]:
    return {"Authorization": token} if token else {}


def _failure(summary: str, errors: Sequence[Exception]) -> StoreError:
    """Return the error of a call that every member failed. A refusal says more than a timeout."""
    denied = (error for error in errors if isinstance(error, AccessDenied))
    return next(denied, StoreError(f"{summary}: {errors[-1]}"))


def _tls_cause(error: ssl.SSLError) -> str:
    if not is_certificate_alert(error):
        return explain_handshake(error, "--etcd-ca")
    return (
        f"it refused this coordinator's client certificate ({reason_of(error)}): pass --etcd-cert "
        "and --etcd-key, signed by a CA that etcd trusts"
    )


def _unwrap(reply: Data) -> Data:
    """Remove the extra envelope that streaming calls put around each response."""
    inner = reply.get("result", reply)
    return inner if isinstance(inner, dict) else reply
