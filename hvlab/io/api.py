"""The API client as `Lab` uses it: with the errors of `hvlab.errors`."""

import asyncio
import contextlib
import functools
import json
import os
import socket
import ssl
from collections.abc import Awaitable, Iterable, Mapping
from pathlib import Path
from typing import Any

import protocol.client.errors as client_errors
from hvlab.errors import Inconclusive, Refused, Unreachable, is_expected
from protocol.client.io.api_client import RETRY_TIMEOUT_S, ApiClient
from protocol.client.io.http import Transport, lost_response, redact
from protocol.client.io.token import configured_token

__tracebackhide__ = is_expected

CA_FILE_BYTES_MAX = 4 * 2**20


class Api:
    """A client for a lab's coordinators. It is not bound to an event loop."""

    def __init__(self, urls: Iterable[str], timeout_s: float = RETRY_TIMEOUT_S) -> None:
        self._client = ApiClient(",".join(urls), _Transport(), timeout_s=timeout_s)

    async def get(self, path: str, **query: Any) -> Any:
        return await _with_public_errors(self._client.get(path, **query))

    async def post(self, path: str, body: Mapping[str, Any]) -> Any:
        return await _with_public_errors(self._client.post(path, dict(body)))

    async def patch(self, path: str, body: Mapping[str, Any]) -> Any:
        return await _with_public_errors(self._client.patch(path, dict(body)))


async def _with_public_errors(request: Awaitable[Any]) -> Any:
    try:
        return await request
    except client_errors.LeaderWithoutTls as error:
        raise Refused(str(error), "not-leader") from None
    except client_errors.NoApi as error:
        raise Unreachable(str(error)) from None
    except client_errors.Inconclusive as error:
        raise Inconclusive(str(error)) from None
    except client_errors.RequestRefused as error:
        kind = Inconclusive if error.status >= 500 and error.status != 503 else Refused
        raise kind(str(error), error.code) from None


class _Transport(Transport):
    @functools.cached_property
    def _tls_context(self) -> ssl.SSLContext:
        return _tls_context()

    async def _explain_handshake(self, error: ssl.SSLError, host: str, port: int) -> str:
        if not isinstance(error, ssl.SSLCertVerificationError):
            return f"the TLS handshake failed ({error})"
        await asyncio.to_thread(_send_alert, host, port)
        return (
            f"its certificate is not trusted ({error.verify_message}): set HVLAB_CA_FILE to the "
            "certificate of its CA, and use an address that it lists"
        )

    def _token_header(self) -> dict[str, str]:
        try:
            token = self.found_token or configured_token(os.environ)
        except ValueError as exc:
            raise Refused(str(exc), "invalid-token") from None
        return {"Authorization": f"Bearer {token}"} if token else {}

    def _parse_response(self, base: str, method: str, status: int, content: bytes) -> Any:
        try:
            body = json.loads(content) if content else {}
        except ValueError:
            problem = f"the response from {redact(base)} is not JSON (status {status})"
            if method == "GET":  # a GET changes nothing
                raise client_errors.NoApi(problem) from None
            raise client_errors.Inconclusive(
                f"{problem}: the operation may have happened, so check before retrying"
            ) from None
        if status < 400:
            return body
        match body:
            case {"error": {"code": str(code), "message": str(message)}}:
                raise client_errors.RequestRefused(status, code, message, body)
        if status == 503 and method != "GET":  # a proxy's, which says nothing about the outcome
            raise lost_response(f"status {status} from {redact(base)}")
        raise client_errors.RequestRefused(status, "", f"the API returned {status}: {body}", {})


def _tls_context() -> ssl.SSLContext:
    context = _context_with_cas()
    # From 3.13 on, Python would refuse a CA without a key usage, as `openssl req -x509` makes it.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def _context_with_cas() -> ssl.SSLContext:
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
