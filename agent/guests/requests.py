"""The protocol-independent interface of client requests to the service guest."""

import zlib
from dataclasses import dataclass
from typing import Protocol

from agent.guests.keys import Keys
from protocol.processors import Processor

REQUEST_BYTES_MAX = 2048
"""Maximum request size. Each client has a buffer of this size in guest memory for a partial one."""


@dataclass(frozen=True, slots=True)
class Heard:
    """Running totals for one connection: requests, bytes and the CRC-32 of those bytes.

    Lost, duplicated or reordered bytes change all later totals.
    """

    requests: int = 0
    count: int = 0
    total: int = 0

    def and_then(self, request: bytes) -> "Heard":
        return Heard(self.requests + 1, self.count + len(request), zlib.crc32(request, self.total))


@dataclass(frozen=True, slots=True)
class Known:
    """The state available for answering a request.

    `received` covers this connection, including the current request. `answered` counts the requests
    of all clients. `processor` is the one exposed to the guest.
    """

    heard: Heard
    epoch: int
    answered: int
    keys: Keys
    processor: Processor | None = None


class Request(Protocol):
    """A parsed request of `length` bytes. If `is_last`, the guest closes after responding."""

    @property
    def length(self) -> int: ...

    @property
    def is_last(self) -> bool: ...

    def answer(self, known: Known) -> bytes: ...
