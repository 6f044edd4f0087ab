"""The source and target of a simulated post-copy transfer.

A missing page holds a poison value at the target, never zeros. A guest that used it would leave its
wave inconsistent, which the checker detects.
"""

import abc
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import numpy as np

from agent import actions
from agent.events import Event
from agent.memory.page_runs import runs_from_map
from agent.migration.dialing import PEER_TIMEOUT_S, RETRY_INTERVAL_S
from agent.migration.postcopy import wire
from agent.migration.postcopy.events import (
    DiscardBitmapReady,
    FetchProgressed,
    LatePagesArrived,
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyDone,
    PostcopyServed,
)
from agent.migration.postcopy.fetch_meter import REPORT_INTERVAL_S, FetchMeter
from agent.migration.postcopy.scheduler import PageScheduler
from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.migration import set_bits, take_dirty
from lab.verify.simulation.net import Link, LinkEnd
from protocol.messages import RoundRecord
from protocol.names import PAGE_BYTES, AttemptId

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent

POISON = -1_000_000
POLL_INTERVAL_S = 0.05
"""Interval at which a guest with missing pages is advanced, so that it raises its page faults."""

SILENCE_CHECK_INTERVAL_S = 1.0

ALWAYS_SENT = 1
"""Bitmask of page 0, the registers, which is always sent during switchover."""


class PostcopyEnd(abc.ABC):
    """Base class of both ends: a worker and the current connection, if any."""

    def __init__(self, agent: "SimAgent", attempt: AttemptId, worker: SimWorker) -> None:
        self.agent = agent
        self.attempt = attempt
        self.worker = worker
        self.is_open = True
        self.link: tuple[Link, LinkEnd] | None = None

    @property
    def now(self) -> float:
        return self.agent.cluster.world.now

    def new_end(self) -> LinkEnd:
        """Create the end of a new connection, and close the previous connection."""
        if self.link is not None:
            self.link[0].close(self.link[1], "replaced by a newer connection")
        holder: list[LinkEnd] = []
        end = LinkEnd(
            self.agent.node,
            lambda message: self.agent.call_soon(
                self._call_if_current, holder, self.on_message, message
            ),
            lambda reason: self.agent.call_soon(
                self._call_if_current, holder, self.on_broken, reason
            ),
        )
        holder.append(end)
        return end

    def _call_if_current(
        self, holder: list[LinkEnd], call: Callable[[Any], None], payload: Any
    ) -> None:
        if self.is_open and self.link is not None and self.link[1] is holder[0]:
            call(payload)

    def send(self, *text: Any) -> None:
        if self.link is not None:
            self.link[0].send(self.link[1], text)

    def feed(self, event: Event) -> None:
        if self.is_open:
            self.agent.feed(event)

    @abc.abstractmethod
    def on_message(self, message: Any) -> None: ...

    @abc.abstractmethod
    def on_broken(self, reason: str) -> None: ...

    def close(self, reason: str) -> None:
        self.is_open = False
        if self.link is not None:
            self.link[0].close(self.link[1], reason)


class PostcopySource(PostcopyEnd):
    """The source: reconnects until it is closed, and sends the pages that the target lacks."""

    def __init__(self, agent: "SimAgent", order: actions.Connect, worker: SimWorker) -> None:
        super().__init__(agent, order.attempt, worker)
        self.order = order
        self.round = 0
        self.sent = 0
        self.discarded = 0
        """Bitmask of the pages that the target was told to discard."""

        self._late: tuple[tuple[tuple[int, int], ...], int] | None = None
        self._active_at = 0.0
        """When a message last arrived or a page left. The simulated target sends no receipts."""

        self._order = PageScheduler(len(worker.pages), push_pages=1)
        self._generation = 0
        self._connect()

    def _connect(self) -> None:
        if not self.is_open or self.link is not None:
            return
        cluster, node = self.agent.cluster, self.order.target.node
        for network in self.order.networks:
            paths = ((network, self.agent.node, node), (network, node, self.agent.node))
            if any([cluster.net.blocks(path) for path in paths]):
                continue
            if (target := cluster.machines[node].agent) is not None:
                target.call_soon(target.postcopy.on_handshake, self, network)
            break
        self.agent.call_later(RETRY_INTERVAL_S, self._connect)

    def attach(self, link: Link, end: LinkEnd) -> None:
        """Adopt a new connection. The core learns of it later, in `on_accepted`."""
        self.link = (link, end)
        self._active_at = self.now
        self._order.reset()
        if self._late is not None:
            self.send("late", *self._late)

    def build_discard_bitmap(self) -> None:
        """Build the discard bitmap from the dirty pages that no earlier bitmap listed."""
        missing = np.zeros(len(self.worker.pages), np.bool_)
        missing[set_bits(self.worker.dirty & ~self.discarded & ~ALWAYS_SENT)] = True
        self.discarded |= self.worker.dirty & ~ALWAYS_SENT
        drawn = DiscardBitmapReady(
            self.attempt, wire.discard_messages(self.attempt, runs_from_map(missing))
        )
        self.agent.call_later(0.001, self.agent.feed, drawn)

    def send_late(self, pages_max: int) -> None:
        """Send the pages dirtied since the last discard bitmap.

        If there are more than `pages_max`, send only the registers and list the others as missing.
        """
        late = take_dirty(self.worker) & ~self.discarded
        to_send = set_bits(late)
        if len(to_send) > pages_max:
            to_send = set_bits(late & ALWAYS_SENT)
        pages = tuple((page, self.worker.pages[page]) for page in to_send)
        absent = late & ~sum(1 << page for page in to_send)
        self.sent += len(pages)
        self.discarded |= absent
        self._late = pages, absent
        self.send("late", pages, absent)

    def on_accepted(self) -> None:
        if self.link is not None:
            self.feed(PostcopyConnected(self.attempt))

    def on_committed(self) -> None:
        error = PostcopyDisconnected(self.attempt, "the target is not connected.")
        self.feed(error if self.link is None else PostcopyConnected(self.attempt))
        self.agent.call_later(PEER_TIMEOUT_S, self.check_silence)

    def check_silence(self) -> None:
        """Give up a connection on which the target neither asks for pages nor ends the transfer."""
        if not self.is_open:
            return
        if self.link is not None and self.now - self._active_at >= PEER_TIMEOUT_S:
            reason = f"the target did not answer for {PEER_TIMEOUT_S} s."
            self.link[0].close(self.link[1], reason)
            self.on_broken(reason)
        self.agent.call_later(SILENCE_CHECK_INTERVAL_S, self.check_silence)

    def on_message(self, message: Any) -> None:
        self._active_at = self.now
        match message:
            case ("lacking", tuple(pages)):
                missing = np.zeros(len(self.worker.pages), np.bool_)
                missing[list(pages)] = True
                for part in wire.request_messages(self.attempt, runs_from_map(missing)):
                    self._order.add_bitmap(part.first, part.bitmap, part.is_last)
                self._generation += 1
                self._push(self._generation)
            case ("wanted", int(page)):
                self._order.add_faults([page])
            case ("complete", RoundRecord() as fetched):
                sent_bytes = self.sent * PAGE_BYTES
                record = replace(fetched, round=self.round, pages=self.sent, wire_bytes=sent_bytes)
                self.feed(PostcopyServed(self.attempt, record))
            case ("over", str(reason)):
                self.feed(PostcopyDisconnected(self.attempt, reason, is_final=True))

    def _push(self, generation: int) -> None:
        if (
            not self.is_open
            or generation != self._generation
            or not self._order.remaining
            or self.link is None
        ):
            return
        for page in self._order.take().tolist():
            self.sent += 1
            self._active_at = self.now
            self.send("page", page, self.worker.pages[page])
        self.agent.call_later(1 / self.agent.cluster.current_pages_per_s(), self._push, generation)

    def on_broken(self, reason: str) -> None:
        self.link = None
        self.feed(PostcopyDisconnected(self.attempt, reason))
        if self.is_open:
            self.agent.call_later(RETRY_INTERVAL_S, self._connect)


class PostcopyTarget(PostcopyEnd):
    """The target: tracks the missing pages and installs them as they arrive."""

    def __init__(self, agent: "SimAgent", attempt: AttemptId, worker: SimWorker) -> None:
        super().__init__(agent, attempt, worker)
        self.has_begun = self.has_late = False
        self._meter = FetchMeter()

    @property
    def missing_count(self) -> int:
        return self.worker.missing.bit_count()

    def discard(self, mask: int) -> None:
        self.worker.missing |= mask
        for page in set_bits(mask):
            self.worker.pages[page] = POISON

    def attach(self, link: Link, end: LinkEnd) -> None:
        self.link = (link, end)
        self._meter.on_connected()
        if self.has_begun:
            self.feed(PostcopyConnected(self.attempt))
            self._request_missing()

    def start(self) -> None:
        self.has_begun = True
        self.worker.on_missing = self._on_fault
        if self.link is None:
            self.feed(
                PostcopyDisconnected(
                    self.attempt, "the source has not connected.", left_pages=self.missing_count
                )
            )
        else:
            self.feed(PostcopyConnected(self.attempt))
        self._request_missing()
        self._poll_guest()
        self.agent.call_later(REPORT_INTERVAL_S, self._report_progress)

    def _on_fault(self, page: int) -> None:
        self._meter.on_faults([page], self.now)
        self.send("wanted", page)

    def _report_progress(self) -> None:
        if self.is_open:
            record, has_long_wait = (
                self._meter.record(self.now),
                self._meter.has_long_wait(self.now),
            )
            self.feed(FetchProgressed(self.attempt, self.missing_count, record, has_long_wait))
            self.agent.call_later(REPORT_INTERVAL_S, self._report_progress)

    def _request_missing(self) -> None:
        """Request the missing pages, once the final list of them has arrived."""
        if not self.has_late:
            return
        self._meter.start(self.now)
        if self.worker.missing:
            self.send("lacking", tuple(set_bits(self.worker.missing)))
        self._end_if_complete()

    def _end_if_complete(self) -> None:
        if self.has_begun and self.has_late and not self.worker.missing:
            record = self._meter.record(self.now)
            self.send("complete", record)
            self.feed(PostcopyDone(self.attempt, record=record))

    def _poll_guest(self) -> None:
        if self.is_open and self.worker.alive and self.worker.missing:
            self.worker.advance()
            self.agent.call_later(POLL_INTERVAL_S, self._poll_guest)

    def _apply_late_pages(self, pages: tuple[tuple[int, int], ...], absent: int) -> None:
        """Apply the late pages, but only once: the guest may have changed them before a
        retransmission.
        """
        if self.has_late:
            return
        for page, content in pages:
            self.worker.pages[page] = content
        self.discard(absent)
        self.has_late = True
        self.worker.origin = self.agent.cluster.checker.sources.get(self.attempt)
        self.feed(LatePagesArrived(self.attempt, self.missing_count))
        if self.has_begun:
            self._request_missing()

    def on_message(self, message: Any) -> None:
        if message[0] == "late":
            return self._apply_late_pages(*message[1:])
        _, page, content = message
        if not self.worker.missing >> page & 1:
            return  # a duplicate; the guest may have written the page since
        self.worker.advance()
        self.worker.pages[page] = content
        self.worker.missing &= ~(1 << page)
        self._meter.on_pages(np.array([page]), PAGE_BYTES, self.now)
        if not self.worker.missing:
            self.worker.origin = None
            self.agent.cluster.checker.check_memory(self.worker)  # check the complete memory
            self._end_if_complete()

    def on_broken(self, reason: str) -> None:
        self.link = None
        if self.has_begun and (self.missing_count or not self.has_late):
            self.feed(PostcopyDisconnected(self.attempt, reason, left_pages=self.missing_count))

    def close(self, reason: str) -> None:
        if self.is_open and self.has_begun and (self.missing_count or not self.has_late):
            self.send("over", "the target gave up")
        super().close(reason)
