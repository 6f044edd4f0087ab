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

from agent.guests import key_requests, web_requests
from agent.guests.keys import Keys
from agent.guests.pages import MAGIC, PAGE_WORDS, Marks, Pages
from agent.guests.registers import KIND, STEPS
from agent.guests.requests import REQUEST_BYTES_MAX, Heard, Known, Request
from agent.guests.workloads import RegistersLost, validate_workload
from agent.network.tcp_state import ECHO_PORT, KEYS_PORT, PLACES, WEB_PORT
from protocol.names import PAGE_BYTES, Workload
from protocol.processors import Processor
from protocol.workload import WORKLOADS

_DATAGRAMS = STEPS + 1
_SESSION_WORDS = 4
_REST = _SESSION_WORDS - 1
_UNFINISHED_PAGE = 1 + PLACES * _SESSION_WORDS // PAGE_WORDS
CONNECTIONS_PAGE = _UNFINISHED_PAGE + PLACES * REQUEST_BYTES_MAX // PAGE_BYTES
HEARD_BYTES_MAX = 4096
_LINE = re.compile(rb"[^\n]*\n|[^\n]+")
_FIRST_REQUEST: dict[int, Callable[[bytes], Request | None]] = {
    WEB_PORT: web_requests.first_request,
    KEYS_PORT: key_requests.first_request,
}
Peer = tuple[str, int]


class Clients(Protocol):
    """The guest's interface to its network adapter. Each client has a slot until it is closed."""

    def asking(self) -> Iterable[int]: ...

    def port(self, place: int) -> int:
        """Return which of `PORTS` the client connected to."""

    def hear(self, place: int, most: int) -> bytes | None:
        """Read from a client.

        Return None if no data is available, and b"" if it has disconnected.
        """

    def say(self, place: int, data: bytes) -> bool:
        """Send to a client, and return whether all data was accepted."""

    def leave(self, place: int) -> None: ...

    def datagram(self) -> tuple[bytes, Peer] | None:
        """Return the next datagram on the echo port and its sender, or None."""

    def send_back(self, data: bytes, peer: Peer) -> None: ...


class Service:
    """Serves the clients of the VM's adapter. One unit of work is one request."""

    kind = WORKLOADS.index("service")

    def __init__(
        self,
        workload: Workload,
        memory: Pages,
        clients: Clients,
        marks: Marks | None = None,
        processor: Processor | None = None,
    ) -> None:
        if wrong := validate_workload(workload, len(memory) * PAGE_BYTES):
            raise RegistersLost(wrong)
        self.epoch = 0
        self._clients = clients
        self._registers = memory[0]
        self._sessions = memory[1:_UNFINISHED_PAGE].reshape(PLACES, _SESSION_WORDS)
        unfinished = memory[_UNFINISHED_PAGE:CONNECTIONS_PAGE].view(np.uint8)
        self._unfinished = unfinished.reshape(PLACES, REQUEST_BYTES_MAX)
        self._no_connections = memory[CONNECTIONS_PAGE]
        keys = _keys_page(memory)
        self._keys = Keys(memory[keys:], None if marks is None else marks[keys:])
        self._marks = marks
        self._processor = processor

    @property
    def steps(self) -> int:
        """Requests answered since boot, on all nodes."""
        return int(self._registers[STEPS])

    def boot(self, seed: int) -> None:
        self._registers[:] = 0
        self._sessions[:] = 0
        self._no_connections[:] = 0
        self._keys.clear()
        self._registers[KIND] = self.kind
        self._registers[0] = MAGIC

    def step(self, budget: int) -> int:
        if self._registers[0] != MAGIC or self._registers[KIND] != self.kind:
            raise RegistersLost("Page 0 does not contain the registers of a service guest.")
        done = self._send_back((budget + 1) // 2)
        for place in self._clients.asking():
            heard = self._clients.hear(place, HEARD_BYTES_MAX)
            if heard is None:
                continue
            answers, is_last = self._answers(place, heard) if heard else ([], True)
            if not heard or not self._clients.say(place, b"".join(answers)) or is_last:
                self._clients.leave(place)
                self._sessions[place] = 0
            done += max(1, len(answers))
            self._registers[STEPS] += np.uint64(len(answers))
            self._mark(0, 1 + place * _SESSION_WORDS // PAGE_WORDS)
            if done >= budget:
                break
        return done

    def _answers(self, place: int, heard: bytes) -> tuple[list[bytes], bool]:
        """Return the responses to all complete requests, and whether to close the connection."""
        port, session = self._clients.port(place), self._sessions[place]
        if port == ECHO_PORT:
            return self._echoes(session, heard), False
        *words, rest = session.tolist()
        so_far, data = Heard(*words), self._unfinished[place, :rest].tobytes() + heard
        answers: list[bytes] = []
        is_last = False
        while data and not is_last and (request := _FIRST_REQUEST[port](data)) is not None:
            so_far = so_far.and_then(data[: request.length])
            known = Known(
                so_far, self.epoch, self.steps + len(answers), self._keys, self._processor
            )
            answers.append(request.answer(known))
            data, is_last = data[request.length :], request.is_last
        session[:] = so_far.requests, so_far.count, so_far.total, 0 if is_last else len(data)
        if data and not is_last:
            self._unfinished[place, : len(data)] = np.frombuffer(data, np.uint8)
            self._mark(_UNFINISHED_PAGE + place * REQUEST_BYTES_MAX // PAGE_BYTES)
        return answers, is_last

    def _echoes(self, session: Pages, heard: bytes) -> list[bytes]:
        lines, count, total = (int(word) for word in session[:_REST])
        answers = []
        for part in _LINE.findall(heard):
            count += len(part)
            total = zlib.crc32(part, total)
            if part.endswith(b"\n"):
                lines += 1
                answers.append(b"%d %d %08x\n" % (lines, count, total))
        session[:_REST] = lines, count, total
        return answers

    def _send_back(self, most: int) -> int:
        """Echo at most `limit` datagrams, and return how many were read."""
        done = 0
        while done < most and (came := self._clients.datagram()) is not None:
            data, peer = came
            done += 1
            self._registers[_DATAGRAMS] += np.uint64(1)
            if peer[1] != ECHO_PORT:  # two echo servers would loop forever
                self._clients.send_back(b"%d " % self._registers[_DATAGRAMS] + data, peer)
        if done:
            self._registers[STEPS] += np.uint64(done)
            self._mark(0)
        return done

    def _mark(self, *pages: int) -> None:
        if self._marks is not None:
            self._marks[list(pages)] = 1


class ConnectionPages:
    """The memory region for the connections of a paused guest: a length word, then the data."""

    def __init__(self, memory: Pages, marks: Marks | None = None) -> None:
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

    def stored(self) -> bytes:
        return self._bytes[: int(self._length[0])].tobytes()


def _keys_page(memory: Pages) -> int:
    """Return the first page of the keys.

    They share the remaining pages equally with connections.
    """
    return (CONNECTIONS_PAGE + len(memory) + 1) // 2
