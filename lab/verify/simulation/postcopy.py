"""Handlers for a simulated agent's post-copy actions, as source and as target."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import numpy as np

from agent import actions
from agent.migration.postcopy import wire
from agent.migration.postcopy.events import (
    DiscardPages,
    FetchPages,
    FinishDiscard,
    OpenPostcopy,
    PagesDiscarded,
    RescanDirty,
    SendLatePages,
    ServePages,
    StopWorker,
)
from lab.verify.simulation.migration import TargetStreams
from lab.verify.simulation.net import Link
from lab.verify.simulation.postcopy_ends import PostcopyEnd, PostcopySource, PostcopyTarget
from protocol.names import AttemptId, NetworkName

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent


class SimPostcopy:
    """The post-copy transfers that one agent takes part in."""

    def __init__(self, agent: "SimAgent") -> None:
        self._agent = agent
        self._orders: dict[AttemptId, actions.Connect] = {}
        self._ends: dict[AttemptId, PostcopySource | PostcopyTarget] = {}

    def handlers(self) -> dict[type[Any], Callable[[Any], None]]:
        return {
            OpenPostcopy: self._open,
            RescanDirty: self._extend_discard_bitmap,
            SendLatePages: self._send_late,
            ServePages: self._serve,
            StopWorker: self._end_guest,
            DiscardPages: self._discard,
            FinishDiscard: self._count_missing,
            FetchPages: self._start_fetching,
        }

    def on_connect(self, order: actions.Connect) -> None:
        self._orders[order.attempt] = order

    def missing(self, attempt: AttemptId) -> int:
        """Return the bitmask of pages that the target lacks, as far as this end knows."""
        end = self._ends.get(attempt)
        if isinstance(end, PostcopySource):
            return end.discarded
        return 0 if end is None else end.worker.missing

    # ---- source

    def _open(self, action: OpenPostcopy) -> None:
        streams = self._agent.streams.get(action.attempt)
        order = self._orders.get(action.attempt)
        if streams is None or order is None:
            return
        source = self._ends[action.attempt] = PostcopySource(self._agent, order, streams.worker)
        source.build_discard_bitmap()

    def _extend_discard_bitmap(self, action: RescanDirty) -> None:
        source = self._ends.get(action.attempt)
        if isinstance(source, PostcopySource) and source.worker.alive:
            source.worker.advance()
            source.build_discard_bitmap()

    def _send_late(self, action: SendLatePages) -> None:
        source = self._ends.get(action.attempt)
        if not isinstance(source, PostcopySource) or not source.worker.alive:
            return
        source.worker.advance()
        source.round = action.round
        self._agent.cluster.checker.on_last_pages_sent(action.attempt, source.worker)
        source.send_late(action.pages_max)

    def _serve(self, action: ServePages) -> None:
        source = self._ends.get(action.attempt)
        if isinstance(source, PostcopySource):
            self._agent.call_later(0.0, source.on_committed)

    def _end_guest(self, action: StopWorker) -> None:
        worker = self._agent.vms.worker(action.vm)
        if worker is not None:
            self._agent.machine.end_worker(worker)

    # ---- target

    def _get_target(self, attempt: AttemptId) -> PostcopyTarget | None:
        streams = self._agent.streams.get(attempt)
        end = self._ends.get(attempt)
        if end is None and isinstance(streams, TargetStreams):
            end = self._ends[attempt] = PostcopyTarget(self._agent, attempt, streams.worker)
        return end if isinstance(end, PostcopyTarget) else None

    def _discard(self, action: DiscardPages) -> None:
        target = self._get_target(action.attempt)
        if target is None or not target.worker.alive:
            return
        missing = np.zeros(len(target.worker.pages), np.bool_)
        discarded = wire.apply_bitmap(missing, action.first, action.bitmap)
        target.discard(sum(1 << int(page) for page in discarded))

    def _count_missing(self, action: FinishDiscard) -> None:
        target = self._get_target(action.attempt)
        if target is not None:
            counted = PagesDiscarded(action.attempt, target.missing_count)
            self._agent.call_later(0.001, self._agent.feed, counted)

    def _start_fetching(self, action: FetchPages) -> None:
        target = self._get_target(action.attempt)
        if target is not None:
            self._agent.call_later(0.0, target.start)

    def on_handshake(self, source: PostcopySource, network: NetworkName) -> None:
        """Handle a source's handshake, on the first connection or a reconnect."""
        order, cluster = source.order, self._agent.cluster
        target = self._get_target(order.attempt)
        if (
            target is None
            or not target.is_open
            or source.link is not None
            or not source.is_open
            or order.target.incarnation != self._agent.incarnation
        ):
            return
        source_end, target_end = source.new_end(), target.new_end()
        link = Link(cluster.net, network, source_end, target_end)
        source.attach(link, source_end)
        target.attach(link, target_end)
        cluster.world.after(0.002, source.agent.call_soon, source.on_accepted)

    # ---- clean-up

    def close(self, attempt: AttemptId, reason: str = "the attempt is closed") -> None:
        self._orders.pop(attempt, None)
        end = self._ends.pop(attempt, None)
        if end is not None:
            end.close(reason)

    def terminate(self) -> None:
        for end in self._ends.values():
            PostcopyEnd.close(end, "the peer exited")
