"""What clients of a service say over each protocol, and what it must have heard when it answers."""

import re
from dataclasses import dataclass

from agent.guests.requests import Heard
from agent.network.tcp_state import ECHO_PORT, WEB_PORT

ANSWER_BYTES_MAX = 4096


@dataclass(frozen=True, slots=True)
class Words:
    """`question` has room for a number. `answer` has three groups: how many requests, how many
    bytes and which CRC-32 of these the guest says that it has heard of this client. `end`: the last
    bytes of an answer, and of no part of one.
    """

    port: int
    question: bytes
    answer: re.Pattern[bytes]
    end: bytes

    def heard(self, said: bytes) -> Heard | None:
        """None: more has to come. ValueError: that is no answer, and becomes none."""
        if not said.endswith(self.end) and len(said) < ANSWER_BYTES_MAX:
            return None
        if (numbers := self.answer.fullmatch(said)) is None:
            raise ValueError(said)
        return Heard(int(numbers[1]), int(numbers[2]), int(numbers[3], 16))


LINES = Words(
    ECHO_PORT,
    b"line %d of this client\n",
    re.compile(rb"([0-9]{1,20}) ([0-9]{1,20}) ([0-9a-f]{8})\n"),
    b"\n",
)
WEB = Words(
    WEB_PORT,
    b"GET /?%d HTTP/1.1\r\nHost: vm\r\n\r\n",
    re.compile(
        rb"HTTP/1\.1 200 OK\r\n[^{]*\r\n\r\n"
        rb'\{"epoch": [0-9]+, "requests": ([0-9]{1,20}), "bytes": ([0-9]{1,20}), '
        rb'"crc32": "([0-9a-f]{8})"\}\n'
    ),
    b"}\n",
)
