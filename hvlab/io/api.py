"""The client for a lab's HTTP API. It retries only requests that certainly had no effect."""

import asyncio
import contextlib
import os
import re
import socket
import ssl
from collections import deque
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from hvlab.errors import Inconclusive, LabError, Refused, Unreachable

RETRY_TIMEOUT_S = 3.0
"""How long to retry while a coordinator restarts or a new leader is elected."""

RESPONSE_TIMEOUT_S = 75.0
"""Longer than the 60 s after which the coordinator itself reports an unknown outcome."""

CONNECT_TIMEOUT_S = 5.0
RETRY_INTERVAL_S = 0.1
CA_FILE_BYTES_MAX = 4 * 2**20
MISDIRECTED = 421
RETRYABLE_STATUSES = (MISDIRECTED, 503)
"""Statuses that mean nothing was done: another coordinator is the leader, or there is none yet."""


class Api:
    """A client that tries each of a lab's coordinators in turn.

    It is not bound to an event loop.
    """

    def __init__(self, urls: Iterable[str], timeout_s: float = RETRY_TIMEOUT_S) -> None:
        self._urls = deque(urls)
        self._timeout_s = timeout_s

    async def get(self, path: str, **query: Any) -> Any:
        known = {key: str(value) for key, value in query.items() if value is not None}
        return await self._request("GET", path, params=known)

    async def post(self, path: str, body: Mapping[str, Any]) -> Any:
        return await self._request("POST", path, json=body)

    async def _request(self, method: str, path: str, **content: Any) -> Any:
        loop = asyncio.get_running_loop()
        deadline = loop.time() + self._timeout_s
        untried = len(self._urls)  # a host that is off can use up the whole timeout
        while True:
            status, data = await self._request_once(
                method, f"{self._urls[0]}/api/v1{path}", content
            )
            if 0 < status < 400:
                return data
            untried -= 1
            is_late = untried <= 0 and loop.time() >= deadline
            if (status and status not in RETRYABLE_STATUSES) or is_late:
                raise _error(status, data)
            self._urls.rotate(-1)
            if status == MISDIRECTED:
                await self._prefer_leader()
            await asyncio.sleep(RETRY_INTERVAL_S)

    async def _prefer_leader(self) -> None:
        """Put the leader first, if the current coordinator names one. Never give up TLS for it."""
        url = self._urls[0]
        status, data = await self._request_once("GET", f"{url}/api/v1/status", {})
        leader = data.get("leader_api") if status == 200 else None
        if leader and (leader.startswith("https:") or not url.lower().startswith("https:")):
            self._urls = deque(dict.fromkeys((leader, *self._urls)))

    async def _request_once(
        self, method: str, url: str, content: Mapping[str, Any]
    ) -> tuple[int, Any]:
        """Send one request and return (status, body). Status 0 means no response and no effect."""
        import aiohttp  # takes 0.1 s, and pytest imports this module on every start

        headers = _token_header()
        # Use a new connection for each request. If a reused connection closes, there is no way to
        # know whether the request arrived.
        connector = aiohttp.TCPConnector(
            ssl=_tls_context() if url.lower().startswith("https:") else True
        )
        timeout = aiohttp.ClientTimeout(total=RESPONSE_TIMEOUT_S, sock_connect=CONNECT_TIMEOUT_S)
        try:
            async with (
                aiohttp.ClientSession(connector=connector, timeout=timeout) as session,
                session.request(method, url, headers=headers, **content) as reply,
            ):
                return reply.status, await reply.json(content_type=None)
        except aiohttp.ClientConnectorCertificateError as exc:
            await asyncio.to_thread(_send_alert, exc.host, exc.port or 443)
            reason = getattr(exc.certificate_error, "verify_message", exc.certificate_error)
            return 0, (
                f"the certificate of the API at {url} is not trusted ({reason}): set HVLAB_CA_FILE "
                "to the certificate of its CA, and use an address that it lists"
            )
        except aiohttp.ConnectionTimeoutError:
            return 0, f"cannot reach the API at {url}: timed out"
        except aiohttp.ClientConnectorError as exc:
            return 0, f"cannot reach the API at {url}: {exc.os_error.strerror}"
        except (aiohttp.ClientError, TimeoutError, ValueError) as exc:
            lost = f"the response from {url} was lost ({str(exc) or 'timed out'})"
            if method == "GET":  # a GET changes nothing
                return 0, lost
            raise Inconclusive(
                f"{lost}: the operation may have happened, so check before retrying"
            ) from exc


def _tls_context() -> ssl.SSLContext:
    """Return a context that trusts the CAs in $HVLAB_CA_FILE, or else those of the system."""
    if not (path := os.environ.get("HVLAB_CA_FILE", "").strip()):
        return ssl.create_default_context()
    try:
        with Path(path).expanduser().open("rb") as file:
            content = file.read(CA_FILE_BYTES_MAX)
        if content.startswith(b"\x30\x82"):  # DER
            return ssl.create_default_context(cadata=content)
        # Dropping these bytes turns UTF-16 and a byte order mark into ASCII.
        text = content.replace(b"\0", b"").decode("ascii", "ignore")
        return ssl.create_default_context(cadata="\n".join(["", *text.splitlines(), ""]))
    except OSError as exc:
        reason = "it holds no certificate" if isinstance(exc, ssl.SSLError) else exc.strerror
        raise Refused(f"HVLAB_CA_FILE: cannot read {path}: {reason}", "bad-words") from None


def _send_alert(host: str, port: int) -> None:
    """Repeat a refused handshake, because asyncio does not tell the server why it ended."""
    with contextlib.suppress(OSError), socket.create_connection((host, port), 2.0) as sock:
        _tls_context().wrap_socket(sock, server_hostname=host).close()


def _token_header() -> dict[str, str]:
    """Return the Authorization header for $HVLAB_TOKEN, if that is set."""
    token = os.environ.get("HVLAB_TOKEN", "").strip()
    if not re.fullmatch("[!-~]*", token):
        raise Refused(
            "invalid token in HVLAB_TOKEN: expected printable ASCII characters without spaces",
            "invalid-token",
        )
    return {"Authorization": f"Bearer {token}"} if token else {}


def _error(status: int, data: Any) -> LabError:
    if status == 0:
        return Unreachable(data)
    kind = Inconclusive if status >= 500 and status != 503 else Refused
    match data:
        case {"error": {"code": str(code), "message": str(message)}}:
            return kind(message, code)
    return kind(f"the API returned {status}: {data}")
