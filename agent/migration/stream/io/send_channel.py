"""One stream of a sender, which sends its share of each round batch by batch.

Where possible, pages go straight from guest memory to the kernel: either unchecked, or checksummed
in place if concurrent guest writes can be detected afterwards. Otherwise, for encoding, and on a
slow link, they are copied first, because a checksum of changing memory would not match what was
sent.
"""

import collections
import os
import time
from collections.abc import Iterator

import numpy as np

from agent.memory import page_runs
from agent.memory.contents import find_zeros, find_zeros_in_place, pages_at
from agent.memory.io.mapping import is_hole
from agent.memory.page_runs import (
    NO_PAGES,
    Content,
    Pages,
    Runs,
    no_runs,
    runs_from_numbers,
    without_first,
)
from agent.migration.stream import batches
from agent.migration.stream.batches import (
    ENCODED_KINDS,
    PAGES_MAX,
    PIECE_PAGES,
    RAW_KINDS,
    REPLY_BYTES,
    STAGED_BYTES_MAX,
    STAGED_PAGES_MAX,
    UNACKED_MAX,
    Kind,
    bytes_checksum,
    decode_reply,
    encode_checksums,
    page_checksum,
    pages_to_resend,
)
from agent.migration.stream.encoding import EncodedPart, Encoder
from agent.migration.stream.io.connection import Stream
from agent.migration.stream.io.pages import (
    PageStore,
    build_iovecs,
    checksum_in_place,
    gather,
    pieces_of_run,
)
from agent.migration.stream.io.round import Round, StreamCounters
from agent.migration.stream.link_meter import LinkMeter
from agent.migration.stream.token_bucket import batch_pages
from protocol.names import PAGE_BYTES, AttemptId

IN_PLACE_RUN_PAGES = 16
"""Batches with shorter runs on average are copied, which is cheaper than checksumming each run."""

FILE_RUN_PAGES = 16
"""Batches with shorter runs on average use sendmsg, which is cheaper than one sendfile per run."""


class SendChannel:
    """Sends one stream's share of a round over `stream` and updates `counters`.

    For one thread at a time.

    `encode_pages_max`: the maximum number of pages passed to the encoder at once.
    `meter`: None if the link is known to be fast.
    """

    def __init__(
        self,
        stream: Stream,
        store: PageStore,
        attempt: AttemptId,
        *,
        checked: bool,
        encoder: Encoder | None,
        encode_pages_max: int,
        meter: LinkMeter | None,
    ) -> None:
        self.stream = stream
        self.counters = StreamCounters()
        self._array = store.array
        # Duplicate the descriptor: if the owner closed it, its number could be reused for another
        # file.
        self._fd = os.dup(store.fd)
        self._unacked: collections.deque[Runs] = collections.deque()
        self._attempt = attempt
        self._checked = checked
        self._meter = meter
        self._encoder = encoder
        self._encode_pages_max = encode_pages_max
        self._buffer: Content = np.empty((0, 512), np.uint64)
        self._wire_s = 0.0
        self._share = no_runs()
        self._batches = 0
        self._checkpoints: list[tuple[int, int]] = []
        """Checkpoints for resuming: (batches sent, pages of the share that they cover)."""

        self._previous = self._share, self._checkpoints
        """The same of the previous round, which may still be in flight."""

    def close(self) -> None:
        """Close the channel. No thread may be using it."""
        self.stream.close()
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

    def start_round(self, share: Runs) -> None:
        """Reset the counters and checkpoints for a new round."""
        self._previous = self._share, self._checkpoints
        self.counters, self._share, self._batches, self._checkpoints = (
            StreamCounters(),
            share,
            0,
            [],
        )

    def continue_round(self, share: Runs) -> None:
        """Go on to the next part of the round, and keep its counters."""
        self._share = share
        self._checkpoints = []

    def remaining_after(self, received_batches: int, *, of_previous: bool) -> Runs:
        """Return the pages of the share that the first `received_batches` batches do not cover.

        Pages deferred to the next round count as covered.
        """
        share, checkpoints = self._previous if of_previous else (self._share, self._checkpoints)
        done = [pages for batches, pages in checkpoints if batches <= received_batches]
        return without_first(share, done[-1]) if done else share

    def unsent(self) -> Runs:
        """Return the pages of the share that are neither sent nor deferred."""
        share, latest = self._share, self._checkpoints[-1:]
        return without_first(share, latest[0][1]) if latest else share

    def send_share(self, job: Round, runs: Runs) -> None:
        """Send this stream's pages of the round, followed by an END batch."""
        began_s = time.thread_time()
        try:
            if self._encoder is not None:
                self._encoder.begin(job.number)
            done_pages = 0
            for batch in self._iter_batches(job, runs):
                self._send_batch(job, batch)
                done_pages += batch.pages
                self._checkpoints.append((self._batches, done_pages))
            before_bytes = self.counters.wire_bytes
            while self._unacked:
                self._process_reply(job)
            job.pacer.spend(self.counters.wire_bytes - before_bytes)
            # Wait out the rate limit for the last bytes too, so that the round's duration is
            # accurate.
            job.pacer.wait(job.stop)
            job.raise_if_stopped()
            if not job.is_part:
                job.wait_until_may_end()
                self._send_header(job, Kind.END, no_runs())
        finally:
            self.counters.cpu_s += time.thread_time() - began_s

    @property
    def _is_encoding(self) -> bool:
        return self._encoder is not None and self._encoder.is_active

    def _iter_batches(self, job: Round, runs: Runs) -> Iterator[Runs]:
        """Yield batches lazily, because encoding and the link's rate can change within a round."""
        pages_max = batch_pages(job.pacer.rate_bytes_per_s, PAGE_BYTES, self._batch_pages_max(job))
        for batch in page_runs.batches(runs, pages_max):
            if self._is_encoding:
                yield from page_runs.batches(batch, self._encode_pages_max)
            elif self._meter and self._is_link_slow(job) and not self._is_unallocated(batch):
                yield from _split_while_slow(batch, self._meter)
            else:
                yield batch

    def _is_link_slow(self, job: Round) -> bool:
        """Return whether pages would wait in buffers while the guest can write to them."""
        return not job.is_paused and self._meter is not None and self._meter.is_slow

    def _is_link_long(self, job: Round) -> bool:
        """Return whether the link would idle while the replies to LIVE batches travel."""
        return not job.is_paused and self._meter is not None and self._meter.is_long

    def _should_checksum_in_place(self, job: Round, runs: Runs) -> bool:
        has_long_runs = len(runs) * IN_PLACE_RUN_PAGES <= runs.pages
        needs_copy = self._is_link_slow(job) or self._is_link_long(job)
        return has_long_runs and _can_checksum_in_place(job) and not needs_copy

    def _limit_unsent(self) -> None:
        if self._meter is None:
            return
        # The link must have a whole batch to send while the next one is compressed.
        needed_bytes = STAGED_BYTES_MAX if self._is_encoding else 0
        self.stream.limit_unsent(max(self._meter.unsent_bytes_max, needed_bytes))

    def _batch_pages_max(self, job: Round) -> int:
        if self._encoder is not None:
            return STAGED_PAGES_MAX
        return PAGES_MAX if not self._checked or _can_checksum_in_place(job) else STAGED_PAGES_MAX

    def _send_batch(self, job: Round, batch: Runs) -> None:
        waits_from_s = time.monotonic()
        job.pacer.wait(job.stop)
        self._wire_s = time.monotonic() - waits_from_s
        job.raise_if_stopped()
        runs = batch if job.batch_filter is None else job.batch_filter(batch)
        self.counters.deferred_pages += batch.pages - runs.pages
        if len(runs) == 0:
            return
        self._limit_unsent()
        before_bytes = self.counters.wire_bytes
        if job.zero_check and self._is_unallocated(runs):
            self._send_zeros(job, runs.numbers())
        elif self._is_encoding:
            self._send_gathered(job, runs, encode=True)
        elif not self._checked:
            self._send_unchecked(job, runs)
        elif self._should_checksum_in_place(job, runs):
            self._send_in_place(job, runs)
        else:
            for part in page_runs.batches(runs, STAGED_PAGES_MAX):
                self._send_gathered(job, part, encode=False)
        sent_bytes = self.counters.wire_bytes - before_bytes
        job.pacer.spend(sent_bytes)
        if self._meter is not None:
            self._meter.on_sent(sent_bytes, self._wire_s)
        if self._encoder is not None:
            self._encoder.on_sent(sent_bytes, self._wire_s)

    # ---- Zero-copy, without checksums

    def _is_unallocated(self, runs: Runs) -> bool:
        first, end = int(runs.starts[0]), int(runs.ends[-1])
        return is_hole(self._fd, first * PAGE_BYTES, (end - first) * PAGE_BYTES)

    def _send_unchecked(self, job: Round, runs: Runs) -> None:
        runs = self._split_zero_pages(job, runs)
        if len(runs) == 0:
            return
        self._send_header(job, Kind.PAGES, runs)
        self._send_memory(runs)
        self.counters.count(Kind.PAGES, runs.pages)

    def _split_zero_pages(self, job: Round, runs: Runs) -> Runs:
        """Send the zero pages among `runs` and return the others."""
        zero = find_zeros_in_place(self._array, runs) if job.zero_check else None
        if zero is not None:
            numbers = runs.numbers()
            self._send_zeros(job, numbers[zero])
            runs = runs_from_numbers(numbers[~zero])
        if self._encoder is not None and len(runs):
            self._encoder.on_raw_pages(runs.numbers())
        return runs

    def _send_memory(self, runs: Runs) -> None:
        began_s = time.monotonic()
        if len(runs) * FILE_RUN_PAGES <= runs.pages:
            for first, count in zip(runs.starts.tolist(), runs.counts.tolist(), strict=True):
                self.stream.send_file(self._fd, first * PAGE_BYTES, count * PAGE_BYTES)
        else:
            self.stream.send_vectors(build_iovecs(runs, self._array))
        self._wire_s += time.monotonic() - began_s
        self.counters.wire_bytes += runs.pages * PAGE_BYTES

    # ---- Zero-copy, with checksums computed in place

    def _send_in_place(self, job: Round, runs: Runs) -> None:
        """Checksum the pages and send them.

        The target reports mismatches caused by concurrent writes.
        """
        runs = self._split_zero_pages(job, runs)
        if len(runs) == 0:
            return
        if len(self._unacked) > UNACKED_MAX:
            self._process_reply(job)
        self._send_header(job, Kind.SUMMED if job.is_paused else Kind.LIVE, runs)
        self._write(encode_checksums(self._send_pieces(runs)))
        self.counters.count(Kind.SUMMED, runs.pages)
        if not job.is_paused:
            self._unacked.append(runs)

    def _send_pieces(self, runs: Runs) -> list[int]:
        """Checksum and send each piece in turn, so that the target reads one meanwhile."""
        checksums = []
        if len(runs) > 1:
            for piece in page_runs.batches(runs, PIECE_PAGES):
                checksums.append(checksum_in_place(self._array, piece))
                self._send_memory(piece)
            return checksums
        for offset, content in pieces_of_run(self._array, runs):
            checksums.append(bytes_checksum(content))
            began_s = time.monotonic()
            self.stream.send_file(self._fd, offset, len(content))
            self._wire_s += time.monotonic() - began_s
        self.counters.wire_bytes += runs.pages * PAGE_BYTES
        return checksums

    def _process_reply(self, job: Round) -> None:
        """Process the oldest reply.

        In mismatched pieces, defer the written pages and resend the others.
        """
        assert job.write_check is not None, "LIVE batches require a write check"
        runs, reply = self._unacked.popleft(), memoryview(bytearray(REPLY_BYTES))
        self.stream.receive_into(reply)
        mismatched = decode_reply(reply, runs.pages)
        pieces = page_runs.batches(runs, PIECE_PAGES) if mismatched else []
        for piece in (pieces[number] for number in mismatched):
            resend = pages_to_resend(piece, job.write_check(piece))
            self.counters.pages -= piece.pages
            self.counters.resent_bytes += piece.pages * PAGE_BYTES
            self.counters.deferred_pages += piece.pages - resend.pages
            if len(resend):
                self._send_gathered(job, resend, encode=False)

    # ---- Through the staging buffer

    def _send_gathered(self, job: Round, runs: Runs, encode: bool) -> None:
        if len(self._buffer) == 0:
            self._buffer = np.empty((STAGED_PAGES_MAX, 512), np.uint64)
        numbers = runs.numbers()
        content = gather(self._array, numbers, self._buffer)
        if job.zero_check:
            zero = find_zeros(content)
            if zero is not None:
                self._send_zeros(job, numbers[zero])
                numbers = numbers[~zero]
                if len(numbers) == 0:
                    return
                runs = runs_from_numbers(numbers)
                content = content[~zero]
        if self._encoder is None:
            self._send_content(job, runs, content)
        elif not encode:
            self._encoder.on_raw_pages(numbers)
            self._send_content(job, runs, content)
        else:
            parts = self._encoder.encode(numbers, content)
            assert sum(len(part.indexes) for part in parts) == len(numbers), (
                "each page must be encoded once"
            )
            for part in parts:
                self._send_part(job, part, numbers, content)

    def _send_part(self, job: Round, part: EncodedPart, numbers: Pages, content: Content) -> None:
        runs = runs_from_numbers(numbers[part.indexes])
        content = pages_at(content, part.indexes)
        if part.kind is Kind.PAGES:
            self._send_content(job, runs, content)
            return
        assert part.kind in ENCODED_KINDS, "an encoder returns only PAGES or an encoded kind"
        checksum = page_checksum(content) if self._checked or part.kind is Kind.KEPT else 0
        self._send_header(job, part.kind, runs, len(part.payload), checksum)
        if len(part.payload):
            self._write(part.payload)
        self.counters.count(part.kind, runs.pages)

    def _send_content(self, job: Round, runs: Runs, content: Content) -> None:
        checksum = page_checksum(content) if self._checked else 0
        self._send_header(job, Kind.PAGES, runs, content.nbytes, checksum)
        self._write(content.data.cast("B"))
        self.counters.count(Kind.PAGES, runs.pages)

    # ---- Writing to the socket

    def _send_zeros(self, job: Round, numbers: Pages = NO_PAGES) -> None:
        if self._encoder is not None:
            self._encoder.on_zero_pages(numbers)
        self._send_header(job, Kind.ZERO, runs_from_numbers(numbers))
        self.counters.count(Kind.ZERO, len(numbers))

    def _write(self, data: bytes | memoryview, *, more: bool = False) -> None:
        began_s = time.monotonic()
        self.stream.send(data, more=more)
        self._wire_s += time.monotonic() - began_s
        self.counters.wire_bytes += len(data)

    def _send_header(
        self, job: Round, kind: Kind, runs: Runs, payload_bytes: int = 0, checksum: int = 0
    ) -> None:
        data = batches.encode(
            kind, self._attempt, job.number, runs, payload_bytes=payload_bytes, checksum=checksum
        )
        self._write(data, more=kind in RAW_KINDS or payload_bytes > 0)
        self._batches += kind is not Kind.END


def _split_while_slow(batch: Runs, meter: LinkMeter) -> Iterator[Runs]:
    """Yield parts of the size that the meter asks for, and the rest at once if the link is fast."""
    while meter.is_slow and batch.pages > (part_pages := meter.batch_pages):
        part, batch = page_runs.split_after(batch, part_pages)
        yield part
    yield batch


def _can_checksum_in_place(job: Round) -> bool:
    """Return whether a checksum mismatch caused by a guest write can be told from corruption."""
    return job.is_paused or job.write_check is not None
