"""The sending end of the page streams.

Pages are sent in dedicated threads, so that heartbeats are not delayed, and without creating a
Python object per page.
"""

import functools
import socket
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace

from agent.memory.page_runs import Runs, stripes, union
from agent.migration.stream.batches import STAGED_PAGES_MAX
from agent.migration.stream.encoding import Encoder
from agent.migration.stream.io.connection import StreamClosed
from agent.migration.stream.io.pacer import Pacer
from agent.migration.stream.io.pages import PageStore
from agent.migration.stream.io.round import BatchFilter, Round, WriteCheck
from agent.migration.stream.io.send_channel import SendChannel
from agent.migration.stream.io.tls_connection import create_stream
from agent.migration.stream.link_meter import LinkMeter
from protocol.errors import ClusterError
from protocol.io.thread_pool import ThreadPool
from protocol.names import AttemptId

STRIPE_PAGES = 4096
"""With several streams, this many consecutive pages go to the same one."""

ENCODE_PAGES_MAX = 128
"""Pages per encoded batch when there are several streams.

Each side holds about three copies of a batch; halving this makes compression a third slower.
"""


@dataclass(frozen=True, slots=True)
class RoundStats:
    """The sender's statistics for one round.

    `deferred_pages` were deferred and are not included in `pages`. Zero and cached pages have no
    payload. `cpu_s` is summed over all sending threads.
    """

    round_no: int
    pages: int
    zero_pages: int
    wire_bytes: int
    seconds: float
    compressed_pages: int = 0
    delta_pages: int = 0
    cached_pages: int = 0
    deferred_pages: int = 0
    cpu_s: float = 0.0
    resent_bytes: int = 0


class PageSender:
    """Sends rounds of pages over one or more connected sockets, and takes ownership of them.

    `send_round` blocks: call it in a thread, one round at a time. Any thread may call `close`, but
    the target treats a close before it has acknowledged the last round as a failure. `encoders`:
    one per socket, or none. Without `round_trip_s`, the link is taken to be fast and not measured.
    """

    def __init__(
        self,
        socks: Sequence[socket.socket],
        store: PageStore,
        attempt: AttemptId,
        *,
        checked: bool = True,
        encoders: Sequence[Encoder] = (),
        progress_timeout_s: float = 10.0,
        round_trip_s: float | None = None,
    ) -> None:
        assert socks, "at least one socket is required"
        assert len(encoders) in (0, len(socks)), "expected one encoder per stream, or none"
        self._pages = store.pages
        self._channels = [
            SendChannel(
                create_stream(sock, progress_timeout_s),
                store,
                attempt,
                checked=checked,
                encoder=encoders[number] if encoders else None,
                encode_pages_max=ENCODE_PAGES_MAX if len(socks) > 1 else STAGED_PAGES_MAX,
                meter=None if round_trip_s is None else LinkMeter(len(socks), round_trip_s),
            )
            for number, sock in enumerate(socks)
        ]
        self._busy = threading.Lock()
        self._failed: ClusterError | OSError | None = None
        self._pacer = Pacer(0)
        self._closing = False
        self._part: RoundStats | None = None
        """The first part of the current round, if the round is still open."""
        self.round_no = -1
        """The number of the most recently started round."""
        self.round_began_s: float | None = None
        """When that round began on the monotonic clock; None once it is sent."""
        self.round_written_s = 0.0
        """When the sockets accepted the last byte of the latest complete round."""
        self.may_end = threading.Event()
        """Clear it while a round is in flight, so that the next one does not end."""
        self.may_end.set()
        self._previous = self._collect_stats(-1, 0.0)
        """The counters of the round before the current one."""
        self._pool = ThreadPool(len(socks), "pages-out")

    def send_round(
        self,
        round_no: int,
        runs: Runs,
        *,
        zero_check: bool,
        stop: threading.Event,
        rate_bytes_per_s: int = 0,
        is_paused: bool = False,
        ready: BatchFilter | None = None,
        written: WriteCheck | None = None,
        is_part: bool = False,
    ) -> RoundStats:
        """Send the current contents of these pages and end the round on every stream.

        `batch_filter` selects which pages of each batch to send; the others are deferred.
        `write_check` finds pages that may have changed in flight. Without it, a running guest's
        pages are checksummed from a copy. With `is_part` the round does not end: the next call
        continues it, and returns the statistics of both. Such a round cannot be resumed.

        Raises `RoundStopped` before the next batch if `stop` is set, `PeerUnreachable` if a stream
        breaks, `BadBatch` if data was corrupted in transit, and `StreamClosed` after `close`. Any
        of these ends all streams.
        """
        assert len(runs) == 0 or int(runs.ends[-1]) <= self._pages, "pages outside the VM"
        with self._busy:
            if self._closing:
                raise StreamClosed("the streams were closed locally")
            began = time.monotonic()
            self._pacer = Pacer(rate_bytes_per_s)
            if self._closing:
                self._pacer.release()
            job = Round(
                number=round_no,
                zero_check=zero_check,
                is_paused=is_paused,
                stop=stop,
                batch_filter=ready,
                write_check=written,
                pacer=self._pacer,
                may_end=self.may_end,
                is_part=is_part,
            )
            shares = stripes(runs, len(self._channels), STRIPE_PAGES)
            work = list(zip(self._channels, shares, strict=True))
            self._previous = self._collect_stats(self.round_no, 0.0)
            for channel, share in work:
                if self._part is None:
                    channel.start_round(share)
                else:
                    channel.continue_round(share)
            self.round_no, self.round_began_s = round_no, began
            jobs = [self._pool.submit(self._send_share, job, *part) for part in work[1:]]
            self._send_share(job, *work[0])
            for future in jobs:
                future.result()
            self.round_began_s = None
            if self._failed is not None:
                raise self._failed
            earlier_s = 0.0 if self._part is None else self._part.seconds
            self.round_written_s = time.monotonic()
            stats = self._collect_stats(round_no, earlier_s + self.round_written_s - began)
            self._part = stats if is_part else None
            return stats

    @property
    def moved_pages(self) -> int:
        """The pages sent so far in the current round. Safe to read from another thread."""
        return sum(channel.counters.pages for channel in self._channels)

    def stats_so_far(self, seconds: float) -> RoundStats:
        """Return the statistics of the latest round, even if it is running in another thread."""
        return self._collect_stats(self.round_no, seconds)

    def unsent(self) -> Runs:
        """Return the pages that the current round has yet to reach. Any thread may call it."""
        return functools.reduce(union, (channel.unsent() for channel in self._channels))

    def split_interrupted(
        self, round_no: int, received: Sequence[int], seconds: float
    ) -> tuple[RoundStats, Runs]:
        """After `close`, return a round's statistics and its pages that did not arrive.

        `received` is the number of its batches that the target got on each stream. If the next
        round has begun, what that has sent counts as lost.
        """
        is_previous = round_no < self.round_no
        parts = zip(self._channels, received, strict=True)
        rest = functools.reduce(
            union,
            (channel.remaining_after(got, of_previous=is_previous) for channel, got in parts),
        )
        stats = latest = self._collect_stats(round_no, seconds)
        unsent_pages = self.unsent().pages
        if is_previous:
            stats = replace(
                self._previous,
                seconds=seconds,
                pages=self._previous.pages + latest.pages,
                wire_bytes=self._previous.wire_bytes + latest.wire_bytes,
                resent_bytes=self._previous.resent_bytes + latest.wire_bytes,
            )
            unsent_pages = 0
        lost_pages = max(0, rest.pages - unsent_pages)
        # Their size on the wire is not kept, so take the round's average.
        lost_bytes = stats.wire_bytes * lost_pages // max(stats.pages + stats.deferred_pages, 1)
        resent_bytes = min(stats.resent_bytes + lost_bytes, stats.wire_bytes)
        return replace(stats, resent_bytes=resent_bytes), rest

    def close(self) -> None:
        """Close all streams immediately, interrupting any round in progress."""
        self._closing = True
        self._interrupt()
        with self._busy:
            self._pool.shutdown()
            for channel in self._channels:
                channel.close()

    def _send_share(self, job: Round, channel: SendChannel, runs: Runs) -> None:
        """Send one stream's share. The first failure is recorded and interrupts all streams."""
        try:
            channel.send_share(job, runs)
        except (ClusterError, OSError) as error:
            if self._failed is None:
                self._failed = error
            self._interrupt()

    def _interrupt(self) -> None:
        self._pacer.release()
        for channel in self._channels:
            channel.stream.interrupt()
        self.may_end.set()  # only now, so that no END batch gets out

    def _collect_stats(self, round_no: int, seconds: float) -> RoundStats:
        all_counters = [channel.counters for channel in self._channels]
        return RoundStats(
            round_no,
            sum(counters.pages for counters in all_counters),
            sum(counters.zero_pages for counters in all_counters),
            sum(counters.wire_bytes for counters in all_counters),
            seconds,
            sum(counters.compressed_pages for counters in all_counters),
            sum(counters.delta_pages for counters in all_counters),
            sum(counters.cached_pages for counters in all_counters),
            sum(counters.deferred_pages for counters in all_counters),
            sum(counters.cpu_s for counters in all_counters),
            sum(counters.resent_bytes for counters in all_counters),
        )
