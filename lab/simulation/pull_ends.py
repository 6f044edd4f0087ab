"""The source and target of a simulated post-copy transfer.

A missing page holds a poison value at the target, never zeros. A guest that used it would leave its
wave inconsistent, which the checker detects.
"""

import abc
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import numpy as np

from agent import actions
from agent.events import Event
from agent.migration.postcopy import wire
from agent.migration.postcopy.events import (
    LateLanded,
    MapDrawn,
    PullBroke,
    PullDone,
    PullJoined,
    PullServed,
)
from agent.migration.postcopy.scheduler import PullOrder
from lab.simulation.guest import SimWorker
from lab.simulation.migration import numbers, protect
from lab.simulation.net import End, Link
from protocol.messages import RoundRecord
from protocol.names import PAGE_BYTES, AttemptId

if TYPE_CHECKING:
    from lab.simulation.agent import SimAgent

NONSENSE = -1_000_000
LOOK_S = 0.05
"""Interval at which a guest with missing pages is advanced, so that it raises its page faults."""

AGAIN_S = 0.2
ALWAYS_SENT = 1
"""Bitmask of page 0, the registers, which is always sent during switchover."""


class Side(abc.ABC):
    """Base class of both ends: a worker and the current connection, if any."""

    def __init__(self, agent: "SimAgent", attempt: AttemptId, worker: SimWorker) -> None:
        self.agent = agent
        self.attempt = attempt
        self.worker = worker
        self.is_open = True
        self.link: tuple[Link, End] | None = None

    def joins(self) -> End:
        """Create the end of a new connection, and close the previous connection."""
        if self.link is not None:
            self.link[0].close(self.link[1], "replaced by a newer connection")
        holder: list[End] = []
        end = End(
            self.agent.node,
            lambda words: self.agent.soon(self._on, holder, self.heard, words),
            lambda reason: self.agent.soon(self._on, holder, self.broken, reason),
        )
        holder.append(end)
        return end

    def _on(self, holder: list[End], call: Callable[[Any], None], what: Any) -> None:
        if self.is_open and self.link is not None and self.link[1] is holder[0]:
            call(what)

    def say(self, *words: Any) -> None:
        if self.link is not None:
            self.link[0].send(self.link[1], words)

    def feed(self, event: Event) -> None:
        if self.is_open:
            self.agent.feed(event)

    @abc.abstractmethod
    def heard(self, words: Any) -> None: ...

    @abc.abstractmethod
    def broken(self, reason: str) -> None: ...

    def close(self, reason: str) -> None:
        self.is_open = False
        if self.link is not None:
            self.link[0].close(self.link[1], reason)


class SimServing(Side):
    """The source: reconnects until it is closed, and sends the pages that the target lacks."""

    def __init__(self, agent: "SimAgent", order: actions.Connect, worker: SimWorker) -> None:
        super().__init__(agent, order.attempt, worker)
        self.order = order
        self.round = 0
        self.sent = 0
        self.named = 0
        """Bitmask of the pages that the target was told to discard."""

        self._late: tuple[tuple[tuple[int, int], ...], int] | None = None
        self._began_s = 0.0
        self._order = PullOrder(len(worker.pages), push_pages=1)
        self._turn = 0
        self._dial()

    def _dial(self) -> None:
        if not self.is_open or self.link is not None:
            return
        cluster, node = self.agent.cluster, self.order.target.node
        for network in self.order.networks:
            ways = ((network, self.agent.node, node), (network, node, self.agent.node))
            if any([cluster.net.blocks(way) for way in ways]):
                continue
            if (target := cluster.machines[node].agent) is not None:
                target.soon(target.pulls.greeted, self, network)
            break
        self.agent.later(AGAIN_S, self._dial)

    def join(self, link: Link, end: End) -> None:
        """Adopt a new connection. The core learns of it later, in `on_accepted`."""
        self.link = (link, end)
        self._order.begin_anew()
        if self._late is not None:
            self.say("late", *self._late)

    def name(self) -> None:
        """Build the discard bitmap from the dirty pages that no earlier bitmap listed."""
        missing = np.zeros(len(self.worker.pages), np.bool_)
        missing[numbers(self.worker.dirty & ~self.named & ~ALWAYS_SENT)] = True
        self.named |= self.worker.dirty & ~ALWAYS_SENT
        drawn = MapDrawn(self.attempt, wire.missing_parts(self.attempt, missing))
        self.agent.later(0.001, self.agent.feed, drawn)

    def send_late(self, most_pages: int) -> None:
        """Send the pages dirtied since the last discard bitmap.

        If there are more than `most_pages`, send only the registers and list the others as missing.
        """
        late = protect(self.worker) & ~self.named
        travel = numbers(late)
        if len(travel) > most_pages:
            travel = numbers(late & ALWAYS_SENT)
        pages = tuple((page, self.worker.pages[page]) for page in travel)
        absent = late & ~sum(1 << page for page in travel)
        self.sent += len(pages)
        self.named |= absent
        self._late = pages, absent
        self.say("late", pages, absent)

    def accepted(self) -> None:
        if self.link is not None:
            self.feed(PullJoined(self.attempt))

    def tell(self) -> None:
        broken = PullBroke(self.attempt, "the target is not connected.")
        self.feed(broken if self.link is None else PullJoined(self.attempt))

    def heard(self, words: Any) -> None:
        match words:
            case ("lacking", tuple(pages)):
                missing = np.zeros(len(self.worker.pages), np.bool_)
                missing[list(pages)] = True
                for part in wire.lacking_parts(self.attempt, missing):
                    self._order.told(part.first, part.bitmap, part.is_last)
                if not self._turn:
                    self._began_s = self.agent.cluster.world.now
                self._turn += 1
                self._push(self._turn)
            case ("wanted", int(page)):
                self._order.wanted([page])
            case ("complete",):
                took_s = self.agent.cluster.world.now - self._began_s
                record = RoundRecord(self.round, self.sent, 0, self.sent * PAGE_BYTES, took_s, 0)
                self.feed(PullServed(self.attempt, record))
            case ("over", str(reason)):
                self.feed(PullBroke(self.attempt, reason, is_over=True))

    def _push(self, turn: int) -> None:
        if not self.is_open or turn != self._turn or not self._order.left or self.link is None:
            return
        for page in self._order.take().tolist():
            self.sent += 1
            self.say("page", page, self.worker.pages[page])
        self.agent.later(1 / self.agent.cluster.wire_now(), self._push, turn)

    def broken(self, reason: str) -> None:
        self.link = None
        self.feed(PullBroke(self.attempt, reason))
        if self.is_open:
            self.agent.later(AGAIN_S, self._dial)


class SimPulling(Side):
    """The target: tracks the missing pages and installs them as they arrive."""

    def __init__(self, agent: "SimAgent", attempt: AttemptId, worker: SimWorker) -> None:
        super().__init__(agent, attempt, worker)
        self.has_begun = self.has_late = False

    @property
    def left(self) -> int:
        return self.worker.missing.bit_count()

    def punch(self, named: int) -> None:
        self.worker.missing |= named
        for page in numbers(named):
            self.worker.pages[page] = NONSENSE

    def join(self, link: Link, end: End) -> None:
        self.link = (link, end)
        if self.has_begun:
            self.feed(PullJoined(self.attempt))
            self._ask()

    def begin(self) -> None:
        self.has_begun = True
        self.worker.on_missing = lambda page: self.say("wanted", page)
        if self.link is None:
            self.feed(
                PullBroke(self.attempt, "the source has not connected.", left_pages=self.left)
            )
        else:
            self.feed(PullJoined(self.attempt))
            self._ask()
        self._look()

    def _ask(self) -> None:
        """Request the missing pages, once the final list of them has arrived."""
        if self.has_late and self.worker.missing:
            self.say("lacking", tuple(numbers(self.worker.missing)))
        self._end_if_complete()

    def _end_if_complete(self) -> None:
        if self.has_begun and self.has_late and not self.worker.missing:
            self.say("complete")
            self.feed(PullDone(self.attempt))

    def _look(self) -> None:
        if self.is_open and self.worker.alive and self.worker.missing:
            self.worker.advance()
            self.agent.later(LOOK_S, self._look)

    def _take_late(self, pages: tuple[tuple[int, int], ...], absent: int) -> None:
        """Apply the late pages, but only once: the guest may have changed them before a
        retransmission.
        """
        if self.has_late:
            return
        for page, content in pages:
            self.worker.pages[page] = content
        self.punch(absent)
        self.has_late = True
        self.worker.origin = self.agent.cluster.checker.sources.get(self.attempt)
        self.feed(LateLanded(self.attempt, self.left))
        if self.has_begun:
            self._ask()

    def heard(self, words: Any) -> None:
        if words[0] == "late":
            return self._take_late(*words[1:])
        _, page, content = words
        if not self.worker.missing >> page & 1:
            return  # a duplicate; the guest may have written the page since
        self.worker.advance()
        self.worker.pages[page] = content
        self.worker.missing &= ~(1 << page)
        if not self.worker.missing:
            self.worker.origin = None
            self.agent.cluster.checker.guest_paused(self.worker)  # check the complete memory
            self._end_if_complete()

    def broken(self, reason: str) -> None:
        self.link = None
        if self.has_begun and (self.left or not self.has_late):
            self.feed(PullBroke(self.attempt, reason, left_pages=self.left))

    def close(self, reason: str) -> None:
        if self.is_open and self.has_begun and (self.left or not self.has_late):
            self.say("over", "the target gave up")
        super().close(reason)
