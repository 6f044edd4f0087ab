"""The request and reply formats of a `service` guest: line-based and HTTP."""

import re
from dataclasses import dataclass

from agent.guests.requests import ReceivedTotals
from agent.network.tcp_state import ECHO_PORT, HTTP_PORT

ANSWER_BYTES_MAX = 4096


@dataclass(frozen=True, slots=True)
class Dialect:
    """One request and reply format.

    `request` has a placeholder for a number. `reply` has three groups: the number of requests, the
    number of bytes and their CRC-32, as the guest received them from this client. `end` terminates
    a reply and occurs nowhere else in it.
    """

    port: int
    request: bytes
    reply: re.Pattern[bytes]
    end: bytes

    def parse_reply(self, data: bytes) -> ReceivedTotals | None:
        """Parse a reply. Return None if it is incomplete; raise ValueError if it is malformed."""
        if not data.endswith(self.end) and len(data) < ANSWER_BYTES_MAX:
            return None
        if (numbers := self.reply.fullmatch(data)) is None:
            raise ValueError(data)
        return ReceivedTotals(int(numbers[1]), int(numbers[2]), int(numbers[3], 16))


LINES = Dialect(
    ECHO_PORT,
    b"line %d of this client\n",
    re.compile(rb"([0-9]{1,20}) ([0-9]{1,20}) ([0-9a-f]{8})\n"),
    b"\n",
)
WEB = Dialect(
    HTTP_PORT,
    b"GET /?%d HTTP/1.1\r\nHost: vm\r\n\r\n",
    re.compile(
        rb"HTTP/1\.1 200 OK\r\n[^{]*\r\n\r\n"
        rb'\{"epoch": [0-9]+, "requests": ([0-9]{1,20}), "bytes": ([0-9]{1,20}), '
        rb'"crc32": "([0-9a-f]{8})"\}\n'
    ),
    b"}\n",
)
