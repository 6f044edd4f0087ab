"""Execution of one pre-copy round on the source."""

import threading
from dataclasses import dataclass

from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.stream.io.sender import PageSender
from protocol.messages import RoundRecord


@dataclass(frozen=True, slots=True)
class Pass:
    """The parameters of a round. The guest is paused during the last one."""

    number: int
    is_last: bool = False
    rate_bytes_per_s: int = 0


def send_pass(
    asked: Pass, dirty: DirtyPages, sender: PageSender, stop: threading.Event
) -> RoundRecord:
    """Send one round and return its record. Blocks, so call it in a thread."""
    runs = dirty.begin(asked.number, is_last=asked.is_last)
    sent = sender.send_round(
        asked.number,
        runs,
        zero_check=True,
        stop=stop,
        rate_bytes_per_s=asked.rate_bytes_per_s,
        is_still=asked.is_last,
        ready=dirty.ready(is_last=asked.is_last),
        written=dirty.written(),
    )
    left = dirty.end(is_last=asked.is_last)
    return RoundRecord(
        asked.number,
        sent.pages,
        sent.zero_pages,
        sent.wire_bytes,
        sent.seconds,
        left.pages,
        packed_pages=sent.packed_pages,
        delta_pages=sent.delta_pages,
        kept_pages=sent.kept_pages,
        left_pages=sent.left_pages,
        cpu_s=sent.cpu_s,
    )
