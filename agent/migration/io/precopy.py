"""Execution of one pre-copy round on the source."""

import threading
from dataclasses import dataclass, replace

from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.stream.io.sender import PageSender, RoundStats
from protocol.messages import RoundRecord


@dataclass(frozen=True, slots=True)
class RoundRequest:
    """The parameters of a round. The guest is paused during the last one."""

    number: int
    is_last: bool = False
    rate_bytes_per_s: int = 0
    defers_all: bool = False
    is_part: bool = False
    """Send the pages that are dirty now, and leave the end of the round to the next request."""


def run_round(
    request: RoundRequest, dirty: DirtyPages, sender: PageSender, stop: threading.Event
) -> RoundRecord:
    """Send one round and return its record. Blocks, so call it in a thread.

    A running guest goes on writing until the pages have arrived. So unless this is the last round,
    call `finish_round` once the target has acknowledged it.
    """
    if request.is_part:
        return _send_part(request, dirty, sender, stop)
    runs = dirty.begin(request.number, is_last=request.is_last)
    if request.defers_all:
        runs = dirty.defer_all()
    sent = sender.send_round(
        request.number,
        runs,
        zero_check=True,
        stop=stop,
        rate_bytes_per_s=request.rate_bytes_per_s,
        is_paused=request.is_last,
        ready=dirty.batch_filter(is_last=request.is_last),
        written=dirty.write_check(),
    )
    record = as_record(sent)
    if request.defers_all:
        record = replace(record, deferred_pages=dirty.in_use.pages)
    return finish_round(record, dirty, is_last=True) if request.is_last else record


def as_record(sent: RoundStats) -> RoundRecord:
    """Return the record of a round whose dirty pages have not been counted."""
    return RoundRecord(
        sent.round_no,
        sent.pages,
        sent.zero_pages,
        sent.wire_bytes,
        sent.seconds,
        dirty_pages_at_end=0,
        compressed_pages=sent.compressed_pages,
        delta_pages=sent.delta_pages,
        cached_pages=sent.cached_pages,
        deferred_pages=sent.deferred_pages,
        cpu_s=sent.cpu_s,
        resent_bytes=sent.resent_bytes,
    )


def finish_round(record: RoundRecord, dirty: DirtyPages, *, is_last: bool = False) -> RoundRecord:
    """Add the pages that remain after a round to its record. Blocks, so call it in a thread."""
    remaining = dirty.end(is_last=is_last)
    return dirty.with_cost(replace(record, dirty_pages_at_end=remaining.pages))


def _send_part(
    request: RoundRequest, dirty: DirtyPages, sender: PageSender, stop: threading.Event
) -> RoundRecord:
    """Send the first part of the last round. The record of the rest includes it."""
    sent = sender.send_round(
        request.number,
        dirty.take_part(),
        zero_check=True,
        stop=stop,
        rate_bytes_per_s=request.rate_bytes_per_s,
        is_part=True,
    )
    return RoundRecord(
        request.number,
        sent.pages,
        sent.zero_pages,
        sent.wire_bytes,
        sent.seconds,
        dirty.remaining.pages,
    )
