"""Encrypted connections for tests: two ends that know each other, back to back."""

import asyncio
import socket

from agent.migration.stream.io.tls_asyncio import start_tls
from agent.migration.stream.io.tls_certificate import Credentials
from agent.migration.stream.io.tls_socket import EncryptedSocket
from tests.support.needs import skip_without

EncryptedPair = tuple[EncryptedSocket, EncryptedSocket]


async def shaken(pair: tuple[socket.socket, socket.socket]) -> EncryptedPair:
    """What a source and a target make of a connection; both block afterwards."""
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
