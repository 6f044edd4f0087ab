import asyncio
import contextlib
import os
import socket
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from lab.net.links.impairment import Impairment
from lab.net.relay.faults import Fault, dump
from lab.net.relay.io.relay import Relay, send_request
from lab.net.relay.io.splicing import wait_readable
from lab.net.relay.plan import Listener, backend_address
from lab.topology.networks import TrafficClass
from lab.topology.topology import parse_topology
from tests.support.other_user import ask, needs_other_user, other_users_socket

A, B = "127.9.77.1", "127.9.77.2"
WITHIN_S = 20.0


def free_port(kind: socket.SocketKind) -> int:
    """A port that is free at all four addresses."""
    while True:
        with contextlib.ExitStack() as stack:
            port = 0
            try:
                for address in (A, B, backend_address(A), backend_address(B)):
                    sock = stack.enter_context(socket.socket(socket.AF_INET, kind))
                    sock.bind((address, port))
                    port = sock.getsockname()[1]
            except OSError:
                continue
            return int(port)


class RelayHarness:
    """A relay between two hosts, each with a datagram and a stream listener."""

    def __init__(self, words: str, folder: Path) -> None:
        nodes = "nodes: {a: {memory: 1GiB}, b: {memory: 1GiB}}\n"
        lan = f"networks: {{lan: {{subnet: 10.0.1.0/24{words}}}}}\n"
        self.topology = parse_topology(f"name: small\n{lan}{nodes}")
        self.tcp, self.udp = free_port(socket.SOCK_STREAM), free_port(socket.SOCK_DGRAM)
        self.control = folder / "relay"
        all_doors = [
            Listener(
                "lan",
                host,
                address,
                backend_address(address),
                port,
                kind,
                kind is TrafficClass.MIGRATION,
            )
            for host, address in (("a", A), ("b", B))
            for kind, port in (
                (TrafficClass.HEARTBEAT, self.udp),
                (TrafficClass.MIGRATION, self.tcp),
            )
        ]
        self.relay = Relay(self.topology, all_doors, "test")

    async def pair(self) -> tuple[socket.socket, socket.socket]:
        """Connect `a` to `b` and return both sockets."""
        loop = asyncio.get_running_loop()
        with socket.socket() as listener:
            listener.bind((backend_address(B), self.tcp))
            listener.listen()
            listener.setblocking(False)
            client = socket.socket()
            client.setblocking(False)
            client.bind((backend_address(A), 0))
            await loop.sock_connect(client, (B, self.tcp))
            server, peer = await loop.sock_accept(listener)
            assert peer[0] == A  # as if nothing were between them
            server.setblocking(False)
            return client, server

    def ear(self, address: str) -> socket.socket:
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        sock.bind((backend_address(address), self.udp))
        sock.setblocking(False)
        return sock


@contextlib.asynccontextmanager
async def running_relay(folder: Path, words: str = "") -> AsyncIterator[RelayHarness]:
    made = RelayHarness(words, folder)
    await made.relay.open(made.control)
    try:
        async with asyncio.timeout(WITHIN_S):
            yield made
    finally:
        await made.relay.close()


def _now() -> float:
    return asyncio.get_running_loop().time()


async def carry(client: socket.socket, server: socket.socket, content: bytes) -> float:
    """Send the data and EOF, and return the transfer time."""
    loop, begun_s = asyncio.get_running_loop(), _now()

    async def send() -> None:
        await loop.sock_sendall(client, content)
        client.shutdown(socket.SHUT_WR)

    sending, got = asyncio.ensure_future(send()), bytearray()
    while piece := await loop.sock_recv(server, 1 << 20):
        got += piece
    took_s = _now() - begun_s
    await sending
    assert got == content
    return took_s


@pytest.mark.parametrize(
    "words",
    [
        "",
        ", rate: 400Mbit/s",
        ", rate: 10Gbit/s",
        ", delay: 5ms, jitter: 2ms, loss: 2%",
        ", duplex: half, rate: 1Gbit/s",
    ],
)
async def test_bidirectional_streams_arrive_intact_on_any_link(tmp_path: Path, words: str) -> None:
    async with running_relay(tmp_path, words) as made:
        client, server = await made.pair()
        with client, server:
            there, back = os.urandom(3_000_000), os.urandom(2_000_000)
            await asyncio.gather(carry(client, server, there), carry(server, client, back))


async def test_throughput_matches_the_configured_rate(tmp_path: Path) -> None:
    content, wanted_s = bytes(12_500_000), 0.5 * 1514 / 1448
    took_s: list[float] = []
    async with running_relay(tmp_path, ", rate: 200Mbit/s") as made:
        for _ in range(10):  # a busy machine, or its host, makes it slower, and never faster
            client, server = await made.pair()
            with client, server:
                took_s.append(await carry(client, server, content))
            if took_s[-1] < 1.05 * wanted_s:
                break
    assert min(took_s) == pytest.approx(wanted_s, rel=0.05), took_s


async def test_stream_and_datagram_latency_match_the_configured_delay(tmp_path: Path) -> None:
    streams, datagrams = [], []
    async with running_relay(tmp_path, ", delay: 40ms") as made:
        with made.ear(A) as a, made.ear(B) as b:
            for _ in range(5):  # a busy machine makes it later, and never sooner
                client, server = await made.pair()
                with client, server:
                    streams.append(await carry(client, server, b"x"))
                sent_s = _now()
                a.sendto(b"beat", (B, made.udp))
                await wait_readable(b)
                datagrams.append(_now() - sent_s)
                assert b.recvfrom(100) == (b"beat", (A, made.udp))
    assert min(streams) == pytest.approx(0.04, abs=0.01)
    assert min(datagrams) == pytest.approx(0.04, abs=0.01)


async def test_loss_matches_the_configured_share_and_is_counted_by_class(tmp_path: Path) -> None:
    async with running_relay(tmp_path, ", loss: 20%") as made:
        received = 0
        with made.ear(A) as a, made.ear(B) as b:
            for number in range(1000):
                a.sendto(b"%d" % number, (B, made.udp))
                if number % 50 == 49:  # the kernel's buffers do not hold all of them
                    counters = await _until_counted(made, number + 1)
                    with contextlib.suppress(BlockingIOError):
                        while b.recv(100):
                            received += 1
        # Five standard deviations of the binomial law.
        assert abs(counters["lost"] - 200) <= 5 * (1000 * 0.2 * 0.8) ** 0.5
        assert received == 1000 - counters["lost"]


async def _until_counted(
    made: RelayHarness, offered: int, kind: str = "heartbeat"
) -> dict[str, int]:
    while True:
        answer = await send_request(made.control, {"do": "counters"})
        for row in answer["wires"]:
            seen = row["host"], row["direction"], row["kind"], row["offered"]
            if seen == ("a", "out", kind, offered):
                return dict(row)
        await asyncio.sleep(0)


async def test_one_way_class_cut_blocks_only_that_class_until_healed(
    tmp_path: Path,
) -> None:
    async with running_relay(tmp_path) as made:
        loop = asyncio.get_running_loop()
        client, server = await made.pair()
        cut = Fault("lan", "a", "b", Impairment(cut=True), (TrafficClass.MIGRATION,))
        answer = await send_request(made.control, {"do": "hurt", "faults": dump([cut])})
        assert answer == {"paths": 1}
        with client, server, made.ear(A) as a, made.ear(B) as b:
            client.send(b"held")
            server.send(b"the other way")
            assert await loop.sock_recv(client, 100) == b"the other way"
            a.sendto(b"beat", (B, made.udp))
            assert await loop.sock_recv(b, 100) == b"beat"
            with pytest.raises(BlockingIOError):
                server.recv(100)
            await send_request(made.control, {"do": "hurt", "faults": []})
            assert await loop.sock_recv(server, 100) == b"held"


async def test_bytes_forwarded_by_the_kernel_on_a_clean_path_are_counted(
    tmp_path: Path,
) -> None:
    async with running_relay(tmp_path) as made:
        client, server = await made.pair()
        with client, server:
            await carry(client, server, bytes(1_000_000))
        rows = (await send_request(made.control, {"do": "counters"}))["wires"]
        counted = {
            (row["host"], row["direction"]): row["delivered_bytes"]
            for row in rows
            if row["kind"] == "migration"
        }
        assert counted["a", "out"] == counted["b", "in"]
        assert counted["a", "out"] == pytest.approx(1_000_000 * 1514 / 1448, rel=0.05)


async def test_connection_is_not_accepted_while_the_return_path_is_cut(
    tmp_path: Path,
) -> None:
    async with running_relay(tmp_path) as made:
        loop = asyncio.get_running_loop()
        with socket.socket() as listener, socket.socket() as client:
            for sock, address in (
                (listener, (backend_address(B), made.tcp)),
                (client, (backend_address(A), 0)),
            ):
                sock.setblocking(False)
                sock.bind(address)
            listener.listen()
            back = Fault("lan", "b", "a", Impairment(cut=True))
            await send_request(made.control, {"do": "hurt", "faults": dump([back])})
            await loop.sock_connect(client, (B, made.tcp))
            await _until_counted(made, 1, "migration")
            with pytest.raises(BlockingIOError):
                listener.accept()
            await send_request(made.control, {"do": "hurt", "faults": []})
            server, _ = await loop.sock_accept(listener)
            server.close()


async def test_connection_reset_is_propagated_to_the_peer(tmp_path: Path) -> None:
    async with running_relay(tmp_path, ", delay: 1ms") as made:
        loop = asyncio.get_running_loop()
        client, server = await made.pair()
        server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
        server.close()
        with client, pytest.raises(ConnectionResetError):
            while await loop.sock_recv(client, 100):
                pass


async def test_connection_is_reset_if_the_backend_is_not_listening(tmp_path: Path) -> None:
    async with running_relay(tmp_path) as made:
        loop = asyncio.get_running_loop()
        with socket.socket() as client:
            client.setblocking(False)
            client.bind((backend_address(A), 0))
            await loop.sock_connect(client, (B, made.tcp))
            with pytest.raises(ConnectionResetError):
                await loop.sock_recv(client, 100)


async def test_invalid_control_requests_get_an_error_naming_the_problem(tmp_path: Path) -> None:
    (fault,) = dump([Fault("lan", "a", "", Impairment())])
    async with running_relay(tmp_path) as made:
        for request, fragment in (
            ({"do": "dance"}, "expected hits, hurt or counters"),
            ({"do": "hurt", "faults": [{**fault, "impairment": {"loss": 2}}]}, "between 0 and 1"),
            ({"do": "hurt", "faults": [{**fault, "impairment": {"lost": 1}}]}, "lost"),
            ({"do": "hurt", "faults": [{**fault, "kinds": ["all"]}]}, "all"),
        ):
            with pytest.raises(ValueError, match=fragment):
                await send_request(made.control, request)


@needs_other_user
async def test_other_user_at_a_hosts_address_is_not_forwarded(tmp_path: Path) -> None:
    async with running_relay(tmp_path) as made:
        with socket.create_server((backend_address(B), made.tcp)) as backend:
            backend.setblocking(False)
            request = (other_users_socket(), (B, made.tcp), b"hello", backend_address(A))
            assert await asyncio.to_thread(ask, *request) == b""
            with pytest.raises(BlockingIOError):
                backend.accept()


async def test_stream_resumes_intact_when_its_return_path_is_healed(tmp_path):
    async with running_relay(tmp_path) as made:
        client, server = await made.pair()
        with client, server:
            cut = Fault("lan", "b", "a", Impairment(cut=True))
            await send_request(made.control, {"do": "hurt", "faults": dump([cut])})
            carrying = asyncio.ensure_future(carry(client, server, os.urandom(3_000_000)))
            hits = [0]
            while hits == [0] and not carrying.done():
                hits = (await send_request(made.control, {"do": "hits"}))["hits"]
            assert not carrying.done()

            await send_request(made.control, {"do": "hurt", "faults": []})
            await carrying
