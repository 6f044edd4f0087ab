"""Accept HTTP and HTTPS on one port, with a certificate from the lab's own CA."""

import asyncio
import datetime
import logging
import socket
import ssl
from collections.abc import Callable
from ipaddress import IPv4Address

from lab.common.errors import LabError
from lab.hosts import certificates
from lab.hosts.folders import load_or_create_ca, write_private
from lab.process.home import WINRM_HOST, LabRecord, locked
from protocol.io.tls import is_certificate_alert, reason_of, server_context
from protocol.naming import DOMAIN

TLS_HANDSHAKE = b"\x16"
"""The first byte of a TLS connection. No HTTP method starts with it."""

ACCEPT_RETRY_S = 1.0

log = logging.getLogger(__name__)


def issue_certificate(lab: LabRecord, node: str) -> ssl.SSLContext:
    """Give a node a new certificate, and return its server context. Raises LabError."""
    folder = lab.winrm_ca_path.parent
    with locked(folder / "ca.lock"):
        ca = load_or_create_ca(folder, lab.name)
    now, aliases = datetime.datetime.now(datetime.UTC), (f"{node}.{DOMAIN}", "localhost")
    issued = certificates.issue(ca, lab.name, node, [IPv4Address(WINRM_HOST)], now, aliases)
    path = folder / f"{node}.identity.pem"
    write_private(path, issued.certificate_pem + issued.key_pem)
    try:
        return server_context(path, None)
    except ValueError as exc:
        raise LabError(str(exc)) from exc


async def accept_connections(
    listener: socket.socket, http: Callable[[], asyncio.Protocol], context: ssl.SSLContext
) -> None:
    """Give each connection to a new `http` protocol, after TLS if its client begins with that."""
    listener.setblocking(False)
    async with asyncio.TaskGroup() as handshakes:
        while True:
            try:
                connection, _ = await asyncio.get_running_loop().sock_accept(listener)
            except OSError as exc:
                log.warning("cannot accept a connection: %s", exc.strerror)
                await asyncio.sleep(ACCEPT_RETRY_S)
            else:
                handshakes.create_task(_hand_over(connection, http, context))


async def _hand_over(
    connection: socket.socket, http: Callable[[], asyncio.Protocol], context: ssl.SSLContext
) -> None:
    loop, readable, is_tls = asyncio.get_running_loop(), asyncio.Event(), False
    loop.add_reader(connection, readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(connection)
    try:
        is_tls = connection.recv(1, socket.MSG_PEEK) == TLS_HANDSHAKE
        await loop.connect_accepted_socket(http, connection, ssl=context if is_tls else None)
    except OSError as exc:
        connection.close()
        if is_tls:
            log.warning("%s", _explain(exc))


def _explain(error: OSError) -> str:
    remedy = "give it the lab's CA, which hvlab up --json names as ca_file"
    if not isinstance(error, ssl.SSLError):  # some clients send no alert
        return f"a client left during the TLS handshake: if it refused the certificate, {remedy}"
    if is_certificate_alert(error):
        return f"a client refused the certificate ({reason_of(error)}): {remedy}"
    return f"a TLS handshake failed ({reason_of(error)})"
