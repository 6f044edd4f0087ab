import json
import zlib
from collections import deque
from collections.abc import Iterator

import numpy as np
import pytest

from agent.guests.pages import PAGE_WORDS, Pages
from agent.guests.service import CONNECTIONS_PAGE, ConnectionPages, Peer, Service
from agent.guests.workloads import InvalidRegisters
from agent.network.tcp_state import ECHO_PORT, HTTP_PORT, REDIS_PORT
from protocol.names import Workload

WORK = Workload("service")
PAGES = 1024
GET = b"GET / HTTP/1.1\r\nHost: web\r\n\r\n"


class FakeNetwork:
    """A fake network for the guest: queued client input and recorded replies."""

    def __init__(self) -> None:
        self.inbound: dict[int, deque[bytes]] = {}
        self.outbound: dict[int, bytes] = {}
        self.ports: dict[int, int] = {}
        self.letters: deque[tuple[bytes, Peer]] = deque()
        self.answers: list[tuple[bytes, Peer]] = []
        self.is_full = False

    def speak(self, slot: int, *fragment: bytes) -> None:
        self.inbound.setdefault(slot, deque()).extend(fragment)
        self.outbound.setdefault(slot, b"")

    def readable_slots(self) -> Iterator[int]:
        yield from [slot for slot, fragment in self.inbound.items() if fragment]

    def port(self, slot: int) -> int:
        return self.ports.get(slot, ECHO_PORT)

    def recv(self, slot: int, max_bytes: int) -> bytes | None:
        return self.inbound[slot].popleft()

    def send(self, slot: int, data: bytes) -> bool:
        self.outbound[slot] += data
        return not self.is_full

    def close_slot(self, slot: int) -> None:
        del self.inbound[slot]

    def recv_datagram(self) -> tuple[bytes, Peer] | None:
        return self.letters.popleft() if self.letters else None

    def send_datagram(self, data: bytes, peer: Peer) -> None:
        self.answers.append((data, peer))


@pytest.fixture
def memory() -> Pages:
    return np.full((PAGES, PAGE_WORDS), 7, np.uint64)


def booted(memory: Pages, network: FakeNetwork) -> Service:
    guest = Service(WORK, memory, network)
    guest.boot(1)
    return guest


def answer(lines: int, received: bytes) -> bytes:
    return b"%d %d %08x\n" % (lines, len(received), zlib.crc32(received))


def test_each_line_is_answered_with_running_totals(memory: Pages) -> None:
    network = FakeNetwork()
    guest = booted(memory, network)
    network.speak(3, b"one\ntw", b"o\r\n")
    assert guest.step(10) == 1
    assert guest.step(10) == 1
    assert network.outbound[3] == answer(1, b"one\n") + answer(2, b"one\ntwo\r\n")
    assert guest.steps == 2


def test_service_resumes_partial_line_from_copied_memory(memory: Pages) -> None:
    network = FakeNetwork()
    guest = booted(memory, network)
    network.speak(0, b"here\nhalf a li")
    guest.step(10)
    after = Service(WORK, memory.copy(), network)
    network.speak(0, b"ne\n")
    after.step(10)
    assert network.outbound[0].endswith(answer(2, b"here\nhalf a line\n"))
    assert after.steps == 2


@pytest.mark.parametrize("cut", [1, 20, len(GET) - 1, len(GET) + 5])
def test_request_split_by_migration_is_processed_exactly_once(memory: Pages, cut: int) -> None:
    network, data = FakeNetwork(), GET * 2
    guest = booted(memory, network)
    network.ports[9] = HTTP_PORT
    network.speak(9, data[:cut])
    guest.step(10)
    network.speak(9, data[cut:])
    Service(WORK, memory.copy(), network).step(10)
    *_, last = network.outbound[9].split(b"\r\n\r\n")
    seen = json.loads(last)
    assert network.outbound[9].count(b"200 OK") == 2
    assert (seen["requests"], seen["bytes"]) == (2, len(data))
    assert seen["crc32"] == f"{zlib.crc32(data):08x}"


def test_malformed_http_closes_connection_and_discards_its_input(memory: Pages) -> None:
    network = FakeNetwork()
    guest = booted(memory, network)
    network.ports[9] = HTTP_PORT
    network.speak(9, b"hello\r\n\r\nhello", b"never heard")
    guest.step(1)
    assert b"400 Bad Request" in network.outbound[9]
    assert 9 not in network.inbound
    network.speak(9, GET)
    guest.step(1)
    assert b'"requests": 1' in network.outbound[9]


def test_keys_are_shared_between_clients_and_survive_memory_copy(memory: Pages) -> None:
    network = FakeNetwork()
    guest = booted(memory, network)
    network.ports |= {1: REDIS_PORT, 2: REDIS_PORT}
    network.speak(1, b"SET who me\r\nINCR count\r\nGET wh")
    guest.step(1)
    network.speak(1, b"o\r\n")
    network.speak(2, b"GET count\r\n")
    after = Service(WORK, memory.copy(), network)
    while any(network.inbound.values()):
        after.step(1)
    assert network.outbound == {1: b"+OK\r\n:1\r\n$2\r\nme\r\n", 2: b"$1\r\n1\r\n"}


def test_datagram_is_echoed_with_counter_except_to_echo_port(
    memory: Pages,
) -> None:
    network = FakeNetwork()
    guest = booted(memory, network)
    network.letters.extend([(b"a", ("x", 5000)), (b"b", ("x", ECHO_PORT)), (b"c", ("y", 5000))])
    while network.letters:
        assert guest.step(1) == 1
    assert network.answers == [(b"1 a", ("x", 5000)), (b"3 c", ("y", 5000))]
    assert guest.steps == 3


def test_reused_connection_slot_starts_with_fresh_totals(memory: Pages) -> None:
    network = FakeNetwork()
    guest = booted(memory, network)
    network.speak(5, b"old\n", b"")
    guest.step(1)
    guest.step(1)
    assert 5 not in network.inbound
    network.outbound[5] = b""
    network.speak(5, b"new\n")
    guest.step(1)
    assert network.outbound[5] == answer(1, b"new\n")


def test_client_with_full_send_buffer_is_disconnected(memory: Pages) -> None:
    network = FakeNetwork()
    guest = booted(memory, network)
    network.is_full = True
    network.speak(1, b"a\n")
    guest.step(1)
    assert 1 not in network.inbound


def test_a_page_that_the_guest_writes_is_marked(memory: Pages) -> None:
    network, marks = FakeNetwork(), np.zeros(PAGES, np.uint8)
    booted(memory, network)
    network.ports |= {201: HTTP_PORT, 202: REDIS_PORT}
    network.speak(200, b"a\n")
    network.speak(201, b"GET")
    network.speak(202, b"SET a b\n")
    before = memory.copy()
    Service(WORK, memory, network, marks).step(3)
    ConnectionPages(memory, marks).store(bytes(range(250)) * 40)
    changed = np.flatnonzero((memory != before).any(axis=1))
    assert set(changed) <= set(np.flatnonzero(marks))
    assert len(changed) == 7


def test_stored_connections_are_loaded_and_cleared_on_boot(memory: Pages) -> None:
    guest = booted(memory, FakeNetwork())
    ConnectionPages(memory).store(b"connections")
    assert ConnectionPages(memory).load() == b"connections"
    guest.boot(1)
    assert ConnectionPages(memory).load() == b""


def test_pages_of_another_guest_and_too_few_pages_are_refused(memory: Pages) -> None:
    with pytest.raises(InvalidRegisters, match="not contain the registers of a service"):
        Service(WORK, memory, FakeNetwork()).step(1)
    with pytest.raises(InvalidRegisters, match="at least"):
        Service(WORK, memory[: CONNECTIONS_PAGE + 1], FakeNetwork())
