"""TLS socket pairs for tests, whose ends trust each other's certificate."""

import asyncio
import socket

from agent.migration.stream.io.tls_asyncio import start_tls
from agent.migration.stream.io.tls_certificate import Credentials
from agent.migration.stream.io.tls_socket import EncryptedSocket
from tests.support.needs import skip_without

EncryptedPair = tuple[EncryptedSocket, EncryptedSocket]


async def tls_pair(pair: tuple[socket.socket, socket.socket]) -> EncryptedPair:
    """Run the TLS handshake on both sockets and return them in blocking mode."""
    skip_without("openssl", "openssl")
    source, target = Credentials(), Credentials()
    for sock in pair:
        sock.setblocking(False)
    here, there = await asyncio.gather(
        start_tls(pair[0], source.context([target.certificate], is_server=False), is_server=False),
        start_tls(pair[1], target.context([source.certificate], is_server=True), is_server=True),
    )
    here.setblocking(True)
    there.setblocking(True)
    return here, there
