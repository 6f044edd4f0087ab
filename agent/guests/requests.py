"""The protocol-independent interface of client requests to the service guest."""

import zlib
from dataclasses import dataclass
from typing import Protocol

from agent.guests.keys import KeyValueStore
from protocol.processors import Processor

REQUEST_BYTES_MAX = 2048
"""Maximum request size. Each client has a buffer of this size in guest memory for a partial one."""


@dataclass(frozen=True, slots=True)
class ReceivedTotals:
    """Running totals for one connection: requests, bytes and the CRC-32 of those bytes.

    Lost, duplicated or reordered bytes change all later totals.
    """

    requests: int = 0
    count: int = 0
    crc32: int = 0

    def with_request(self, request: bytes) -> "ReceivedTotals":
        return ReceivedTotals(
            self.requests + 1, self.count + len(request), zlib.crc32(request, self.crc32)
        )


@dataclass(frozen=True, slots=True)
class RequestContext:
    """The state available for answering a request.

    `received` covers this connection, including the current request. `answered` counts the requests
    of all clients. `processor` is the one exposed to the guest.
    """

    received: ReceivedTotals
    epoch: int
    answered: int
    keys: KeyValueStore
    processor: Processor | None = None


class Request(Protocol):
    """A parsed request of `length` bytes. If `is_last`, the guest closes after responding."""

    @property
    def length(self) -> int: ...

    @property
    def is_last(self) -> bool: ...

    def respond(self, context: RequestContext) -> bytes: ...
