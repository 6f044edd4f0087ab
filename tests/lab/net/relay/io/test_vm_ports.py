"""Real clients of a real guest whose network adapter is attached to a relay."""

import asyncio
import contextlib
import socket
import threading
import zlib
from collections.abc import AsyncIterator

import numpy as np
import psutil
import pytest

from agent.guests.service import ConnectionPages, Service
from agent.network.io.proxy_adapter import ProxiedAdapter, TunnelConfig
from agent.network.tcp_state import ECHO_PORT, HTTP_PORT
from lab.net.clients import clients
from lab.net.clients.datagrams import open_udp_clients
from lab.net.clients.dialects import WEB
from lab.net.fabric.layout import VmNetwork
from lab.net.relay.io.vm_ports import VmPorts
from protocol.codec import encode_frame
from protocol.guest_ports import client_port
from protocol.io.clock import boottime
from protocol.messages import TunnelOpen
from protocol.names import PAGE_BYTES, Epoch, Workload
from tests.support.other_user import ask, needs_other_user, other_users_socket

SWITCH, PORT, SUBNET, VM = "127.9.78.250", 3345, "127.9.178.0/24", "127.9.178.254"
LEASE_S = 60.0
WITHIN_S = 30.0


class Guest:
    """A guest that runs in a thread between `go` and `stand`, as in a worker."""

    def __init__(self) -> None:
        self.memory = np.zeros((1024, PAGE_BYTES // 8), np.uint64)
        self.pages = ConnectionPages(self.memory)
        self.epoch = 0
        self.move()
        self.boot()

    def boot(self) -> None:
        self.guest.boot(1)
        self.epoch += 1

    def move(self) -> None:
        """Move the guest to another worker, transferring only its memory pages."""
        cable = TunnelConfig(SUBNET, "127.0.0.1", SWITCH, PORT)
        self.adapter = ProxiedAdapter(VM, cable, lambda: Epoch(self.epoch))
        self.guest = Service(Workload("service"), self.memory, self.adapter)

    def go(self) -> None:
        self.adapter.connect(self.pages.load, LEASE_S)
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self) -> None:
        while not self._stop.is_set():
            self.adapter.renew(LEASE_S)
            if not self.guest.step(100):
                self._stop.wait(0.001)

    async def stand(self) -> None:
        self._stop.set()
        await asyncio.to_thread(self._thread.join)
        self.adapter.disconnect(self.pages.store, self.pages.room_bytes)


@pytest.fixture
async def guest() -> AsyncIterator[Guest]:
    async with relayed_guest() as running:
        yield running


@contextlib.asynccontextmanager
async def relayed_guest() -> AsyncIterator[Guest]:
    ports = VmPorts(VmNetwork(SUBNET, SWITCH, SWITCH, PORT))
    await ports.open()
    guest = Guest()
    guest.go()
    yield guest
    await guest.stand()
    del guest.adapter, guest.guest  # a descriptor goes with them
    await ports.close()


async def connected() -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connect as soon as the VM is first reachable."""
    async with asyncio.timeout(WITHIN_S):
        while True:
            try:
                return await asyncio.open_connection(VM, client_port(ECHO_PORT))
            except ConnectionRefusedError:
                await asyncio.sleep(0)  # the relay has its turn


async def test_data_beyond_the_window_sent_during_blackout_is_delivered(guest: Guest) -> None:
    reader, writer = await connected()
    writer.write(b"before\n")
    async with asyncio.timeout(WITHIN_S):
        await reader.readline()
        await guest.stand()
        text = bytes(1_000_000) + b"\n"
        writer.write(text)
        writer.write_eof()
        guest.move()
        guest.go()
        answer, end = await reader.readline(), await reader.read()
    whole = b"before\n" + text
    assert answer == b"2 %d %08x\n" % (len(whole), zlib.crc32(whole))
    assert end == b""
    writer.close()


def test_replies_do_not_wait_for_the_clients_acknowledgement() -> None:
    async def has_no_delay() -> int:
        async with relayed_guest():
            reader, writer = await connected()
            writer.write(b"one\n")
            await reader.readline()
            client = writer.get_extra_info("sockname")
            (fd,) = [each.fd for each in psutil.Process().net_connections() if each.raddr == client]
            writer.close()
            with socket.fromfd(fd, socket.AF_INET, socket.SOCK_STREAM) as relays_end:
                return relays_end.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)

    # This is the relay's loop. uvloop would set the option by itself.
    with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
        assert runner.run(has_no_delay())


async def test_http_and_udp_are_forwarded(guest: Guest) -> None:
    _, writer = await connected()
    writer.close()
    web = clients.open_tcp_clients(VM, 1, client_port(HTTP_PORT), WEB)
    asking = (*web, *open_udp_clients(VM, 1, client_port(ECHO_PORT)))
    seen = await asyncio.to_thread(clients.run_load, asking, 0.2)
    clients.close(asking)
    assert seen.errors == ()
    assert all(client.answers for client in asking)


async def test_connection_is_reset_when_the_guest_reboots(guest: Guest) -> None:
    reader, writer = await connected()
    async with asyncio.timeout(WITHIN_S):
        writer.write(b"one\n")
        await reader.readline()
        await guest.stand()
        guest.boot()
        guest.go()
        with pytest.raises(ConnectionResetError):
            await reader.read()
    writer.close()


@needs_other_user
async def test_other_user_reaches_neither_the_vm_nor_the_adapter_port(guest: Guest) -> None:
    _, writer = await connected()
    writer.close()
    attach = TunnelOpen(
        address="127.9.178.253", epoch=Epoch(1), until_s=boottime() + 600, clients=()
    )
    for address, request in (
        ((VM, client_port(ECHO_PORT)), b"hello\n"),
        ((VM, client_port(HTTP_PORT)), b"GET / HTTP/1.0\r\n\r\n"),
        ((SWITCH, PORT), encode_frame(attach)),
    ):
        assert await asyncio.to_thread(ask, other_users_socket(), address, request) == b""
        assert await asyncio.to_thread(ask, socket.socket(), address, request) != b""
