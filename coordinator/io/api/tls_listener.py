"""Accepts the API's TLS connections, and reports the handshakes that fail.

asyncio's own TLS server drops those silently, and does not say who the client was.
"""

import asyncio
import contextlib
import json
import socket
import ssl
from collections.abc import Callable

from coordinator.io.api.route import error
from protocol.error_codes import ErrorCode
from protocol.io import timeouts
from protocol.io.tls import CA_VARIABLE, is_certificate_alert, reason_of

HANDSHAKE_TIMEOUT_S = 15.0
HANDSHAKES_MAX = 128
"""Beyond this many unfinished handshakes, the oldest is dropped."""

ACCEPT_RETRY_S = 0.5
ALERT_RECORD, HANDSHAKE_RECORD = b"\x15", b"\x16"
DRAIN_BYTES_MAX = 128 * 1024

PLAIN_HTTP = "it sent plain HTTP, but this API uses TLS: use an https:// URL"
NOT_TRUSTED = (
    f"it does not accept this coordinator's certificate: check its {CA_VARIABLE}, and that the "
    "certificate is still valid and lists the address in its URL"
)

_REPLY = error(ErrorCode.TLS_REQUIRED, "This API uses TLS: use an https:// URL.")
_BODY = json.dumps(_REPLY.data)
PLAIN_RESPONSE = (
    "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nConnection: close\r\n"
    f"Content-Length: {len(_BODY)}\r\n\r\n{_BODY}"
).encode()


class TlsListener:
    """Passes each connection to a protocol from `factory` once its handshake has succeeded.

    `on_failure` receives the address of any other client, and the cause.
    """

    def __init__(
        self,
        sock: socket.socket,
        context: ssl.SSLContext,
        factory: Callable[[], asyncio.Protocol],
        on_failure: Callable[[str, str], None],
    ) -> None:
        self._sock, self._context = sock, context
        self._factory, self._on_failure = factory, on_failure
        self._loop = asyncio.get_running_loop()
        self._handshakes: dict[asyncio.Task[None], None] = {}
        """Oldest first."""

        self._accepting = asyncio.create_task(self._accept())

    async def close(self) -> None:
        tasks = [self._accepting, *self._handshakes]
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        self._sock.close()

    async def _accept(self) -> None:
        while True:
            try:
                connection, address = await self._loop.sock_accept(self._sock)
            except OSError:  # out of file descriptors, or the client has already left
                await asyncio.sleep(ACCEPT_RETRY_S)
                continue
            if len(self._handshakes) >= HANDSHAKES_MAX:
                oldest = next(iter(self._handshakes))
                oldest.cancel()
                await asyncio.wait([oldest])
            self._start(connection, address[0])

    def _start(self, connection: socket.socket, peer: str) -> None:
        def finished(task: asyncio.Task[None]) -> None:
            del self._handshakes[task]
            connection.close()

        task = asyncio.create_task(self._serve(connection, peer))
        self._handshakes[task] = None
        task.add_done_callback(finished)

    async def _serve(self, connection: socket.socket, peer: str) -> None:
        with contextlib.suppress(OSError):  # includes TimeoutError
            async with timeouts.timeout(HANDSHAKE_TIMEOUT_S):
                first = await self._first_byte(connection)
                if first == HANDSHAKE_RECORD:
                    await self._handshake(connection, peer)
                elif first == ALERT_RECORD:  # from windows/pwsh/base/Tls.cs
                    self._on_failure(peer, NOT_TRUSTED)
                elif first:  # a health check or port scan sends nothing, and is not reported
                    self._on_failure(peer, PLAIN_HTTP)
                    await self._refuse_plain_http(connection)

    async def _first_byte(self, connection: socket.socket) -> bytes:
        readable = asyncio.Event()
        self._loop.add_reader(connection.fileno(), readable.set)
        try:
            await readable.wait()
        finally:
            self._loop.remove_reader(connection.fileno())
        return connection.recv(1, socket.MSG_PEEK)

    async def _handshake(self, connection: socket.socket, peer: str) -> None:
        try:
            # The transport owns the duplicate, and closes it on any failure.
            await self._loop.connect_accepted_socket(
                self._factory, connection.dup(), ssl=self._context
            )
        except ssl.SSLError as exc:
            # A client that merely disconnects is not reported: it may have timed out.
            reason = reason_of(exc)
            if is_certificate_alert(exc):
                self._on_failure(peer, NOT_TRUSTED)
            elif "eof" not in reason:
                self._on_failure(peer, f"the TLS handshake failed ({reason})")

    async def _refuse_plain_http(self, connection: socket.socket) -> None:
        await self._loop.sock_sendall(connection, PLAIN_RESPONSE)
        connection.shutdown(socket.SHUT_WR)
        # Closing with unread data would reset the connection before the client has the response.
        left = DRAIN_BYTES_MAX
        while left > 0 and (received := await self._loop.sock_recv(connection, 4096)):
            left -= len(received)
