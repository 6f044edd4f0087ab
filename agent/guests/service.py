"""The service guest: a network server whose replies prove that it got every byte exactly once.

On the echo port it answers each line with the number of lines, the number of bytes and the CRC-32
of everything received on that connection, so any lost, duplicated or reordered byte shows in all
later replies. The HTTP port reports the same totals for requests. The Redis port serves keys stored
in guest memory. A UDP datagram is echoed with its sequence number in front.

Memory layout: the registers in page 0; the sessions (four words each, zero if unused); partial
requests; the connections as saved at the last pause; and the keys.
"""

import re
import zlib
from collections.abc import Callable, Iterable
from typing import Protocol

import numpy as np

from agent.guests import http_requests, resp
from agent.guests.keys import KeyValueStore
from agent.guests.pages import MAGIC, PAGE_WORDS, DirtyFlags, Pages
from agent.guests.registers import KIND, STEPS
from agent.guests.requests import REQUEST_BYTES_MAX, ReceivedTotals, Request, RequestContext
from agent.guests.workloads import InvalidRegisters, validate_workload
from agent.network.tcp_state import CONNECTION_SLOTS, ECHO_PORT, HTTP_PORT, REDIS_PORT
from protocol.names import PAGE_BYTES, Workload
from protocol.processors import Processor
from protocol.workload import WORKLOADS

_DATAGRAMS = STEPS + 1
_SESSION_WORDS = 4
_PARTIAL_LENGTH = _SESSION_WORDS - 1
_PARTIAL_PAGE = 1 + CONNECTION_SLOTS * _SESSION_WORDS // PAGE_WORDS
CONNECTIONS_PAGE = _PARTIAL_PAGE + CONNECTION_SLOTS * REQUEST_BYTES_MAX // PAGE_BYTES
RECV_BYTES_MAX = 4096
_LINE = re.compile(rb"[^\n]*\n|[^\n]+")
_PARSERS: dict[int, Callable[[bytes], Request | None]] = {
    HTTP_PORT: http_requests.parse_request,
    REDIS_PORT: resp.parse_request,
}
Peer = tuple[str, int]


class Clients(Protocol):
    """The guest's interface to its network adapter. Each client has a slot until it is closed."""

    def readable_slots(self) -> Iterable[int]: ...

    def port(self, slot: int) -> int:
        """Return which of `PORTS` the client connected to."""

    def recv(self, slot: int, max_bytes: int) -> bytes | None:
        """Read from a client.

        Return None if no data is available, and b"" if it has disconnected.
        """

    def send(self, slot: int, data: bytes) -> bool:
        """Send to a client, and return whether all data was accepted."""

    def close_slot(self, slot: int) -> None: ...

    def recv_datagram(self) -> tuple[bytes, Peer] | None:
        """Return the next datagram on the echo port and its sender, or None."""

    def send_datagram(self, data: bytes, peer: Peer) -> None: ...


class Service:
    """Serves the clients of the VM's adapter. One unit of work is one request."""

    kind = WORKLOADS.index("service")

    def __init__(
        self,
        workload: Workload,
        memory: Pages,
        clients: Clients,
        marks: DirtyFlags | None = None,
        processor: Processor | None = None,
    ) -> None:
        if problem := validate_workload(workload, len(memory) * PAGE_BYTES):
            raise InvalidRegisters(problem)
        self.epoch = 0
        self._clients = clients
        self._registers = memory[0]
        self._sessions = memory[1:_PARTIAL_PAGE].reshape(CONNECTION_SLOTS, _SESSION_WORDS)
        unfinished = memory[_PARTIAL_PAGE:CONNECTIONS_PAGE].view(np.uint8)
        self._partial_requests = unfinished.reshape(CONNECTION_SLOTS, REQUEST_BYTES_MAX)
        self._connections_header = memory[CONNECTIONS_PAGE]
        keys = _keys_page(memory)
        self._keys = KeyValueStore(memory[keys:], None if marks is None else marks[keys:])
        self._marks = marks
        self._processor = processor

    @property
    def steps(self) -> int:
        """Requests answered since boot, on all nodes."""
        return int(self._registers[STEPS])

    def boot(self, seed: int) -> None:
        self._registers[:] = 0
        self._sessions[:] = 0
        self._connections_header[:] = 0
        self._keys.clear()
        self._registers[KIND] = self.kind
        self._registers[0] = MAGIC

    def step(self, budget: int) -> int:
        if self._registers[0] != MAGIC or self._registers[KIND] != self.kind:
            raise InvalidRegisters("Page 0 does not contain the registers of a service guest.")
        done = self._echo_datagrams((budget + 1) // 2)
        for slot in self._clients.readable_slots():
            received = self._clients.recv(slot, RECV_BYTES_MAX)
            if received is None:
                continue
            responses, is_last = self._respond(slot, received) if received else ([], True)
            if not received or not self._clients.send(slot, b"".join(responses)) or is_last:
                self._clients.close_slot(slot)
                self._sessions[slot] = 0
            done += max(1, len(responses))
            self._registers[STEPS] += np.uint64(len(responses))
            self._mark(0, 1 + slot * _SESSION_WORDS // PAGE_WORDS)
            if done >= budget:
                break
        return done

    def _respond(self, slot: int, received: bytes) -> tuple[list[bytes], bool]:
        """Return the responses to all complete requests, and whether to close the connection."""
        port, session = self._clients.port(slot), self._sessions[slot]
        if port == ECHO_PORT:
            return self._respond_to_lines(session, received), False
        *words, rest = session.tolist()
        totals, data = (
            ReceivedTotals(*words),
            self._partial_requests[slot, :rest].tobytes() + received,
        )
        responses: list[bytes] = []
        is_last = False
        while data and not is_last and (request := _PARSERS[port](data)) is not None:
            totals = totals.with_request(data[: request.length])
            context = RequestContext(
                totals, self.epoch, self.steps + len(responses), self._keys, self._processor
            )
            responses.append(request.respond(context))
            data, is_last = data[request.length :], request.is_last
        session[:] = totals.requests, totals.count, totals.crc32, 0 if is_last else len(data)
        if data and not is_last:
            self._partial_requests[slot, : len(data)] = np.frombuffer(data, np.uint8)
            self._mark(_PARTIAL_PAGE + slot * REQUEST_BYTES_MAX // PAGE_BYTES)
        return responses, is_last

    def _respond_to_lines(self, session: Pages, received: bytes) -> list[bytes]:
        lines, count, crc = (int(word) for word in session[:_PARTIAL_LENGTH])
        responses = []
        for part in _LINE.findall(received):
            count += len(part)
            crc = zlib.crc32(part, crc)
            if part.endswith(b"\n"):
                lines += 1
                responses.append(b"%d %d %08x\n" % (lines, count, crc))
        session[:_PARTIAL_LENGTH] = lines, count, crc
        return responses

    def _echo_datagrams(self, limit: int) -> int:
        """Echo at most `limit` datagrams, and return how many were read."""
        done = 0
        while done < limit and (datagram := self._clients.recv_datagram()) is not None:
            data, peer = datagram
            done += 1
            self._registers[_DATAGRAMS] += np.uint64(1)
            if peer[1] != ECHO_PORT:  # two echo servers would loop forever
                self._clients.send_datagram(b"%d " % self._registers[_DATAGRAMS] + data, peer)
        if done:
            self._registers[STEPS] += np.uint64(done)
            self._mark(0)
        return done

    def _mark(self, *pages: int) -> None:
        if self._marks is not None:
            self._marks[list(pages)] = 1


class ConnectionPages:
    """The memory region for the connections of a paused guest: a length word, then the data."""

    def __init__(self, memory: Pages, marks: DirtyFlags | None = None) -> None:
        pages = memory[CONNECTIONS_PAGE : _keys_page(memory)].reshape(-1)
        self._length, self._bytes = pages[:1], pages[1:].view(np.uint8)
        self._marks = marks
        self.room_bytes = len(self._bytes)

    def store(self, data: bytes) -> None:
        self._bytes[: len(data)] = np.frombuffer(data, np.uint8)
        self._length[0] = len(data)
        if self._marks is not None:
            last = CONNECTIONS_PAGE + (len(data) + 8) // PAGE_BYTES
            self._marks[CONNECTIONS_PAGE : last + 1] = 1

    def load(self) -> bytes:
        return self._bytes[: int(self._length[0])].tobytes()


def _keys_page(memory: Pages) -> int:
    """Return the first page of the keys.

    They share the remaining pages equally with connections.
    """
    return (CONNECTIONS_PAGE + len(memory) + 1) // 2
