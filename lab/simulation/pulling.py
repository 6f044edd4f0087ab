"""Handlers for a simulated agent's post-copy actions, as source and as target."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import numpy as np

from agent import actions
from agent.migration.postcopy import wire
from agent.migration.postcopy.events import (
    CountMissing,
    EndGuest,
    MissingCounted,
    NameAgain,
    OpenPull,
    PullPages,
    PunchPages,
    SendLate,
    ServePages,
)
from lab.simulation.migration import TargetStreams
from lab.simulation.net import Link
from lab.simulation.pull_ends import Side, SimPulling, SimServing
from protocol.names import AttemptId, NetworkName

if TYPE_CHECKING:
    from lab.simulation.agent import SimAgent


class SimPulls:
    """The post-copy transfers that one agent takes part in."""

    def __init__(self, agent: "SimAgent") -> None:
        self._agent = agent
        self._orders: dict[AttemptId, actions.Connect] = {}
        self._sides: dict[AttemptId, SimServing | SimPulling] = {}

    def perform(self) -> dict[type[Any], Callable[[Any], None]]:
        return {
            OpenPull: self._open,
            NameAgain: self._name_again,
            SendLate: self._send_late,
            ServePages: self._serve,
            EndGuest: self._end_guest,
            PunchPages: self._punch,
            CountMissing: self._count,
            PullPages: self._pull,
        }

    def connects(self, order: actions.Connect) -> None:
        self._orders[order.attempt] = order

    def missing(self, attempt: AttemptId) -> int:
        """Return the bitmask of pages that the target lacks, as far as this end knows."""
        side = self._sides.get(attempt)
        if isinstance(side, SimServing):
            return side.named
        return 0 if side is None else side.worker.missing

    # ---- source

    def _open(self, action: OpenPull) -> None:
        streams = self._agent.streams.get(action.attempt)
        order = self._orders.get(action.attempt)
        if streams is None or order is None:
            return
        serving = self._sides[action.attempt] = SimServing(self._agent, order, streams.worker)
        serving.name()

    def _name_again(self, action: NameAgain) -> None:
        serving = self._sides.get(action.attempt)
        if isinstance(serving, SimServing) and serving.worker.alive:
            serving.worker.advance()
            serving.name()

    def _send_late(self, action: SendLate) -> None:
        serving = self._sides.get(action.attempt)
        if not isinstance(serving, SimServing) or not serving.worker.alive:
            return
        serving.worker.advance()
        serving.round = action.round
        self._agent.cluster.checker.source_sent_all(action.attempt, serving.worker)
        serving.send_late(action.most_pages)

    def _serve(self, action: ServePages) -> None:
        serving = self._sides.get(action.attempt)
        if isinstance(serving, SimServing):
            self._agent.later(0.0, serving.tell)

    def _end_guest(self, action: EndGuest) -> None:
        worker = self._agent.vms.worker(action.vm)
        if worker is not None:
            self._agent.machine.end(worker)

    # ---- target

    def _pulling(self, attempt: AttemptId) -> SimPulling | None:
        streams = self._agent.streams.get(attempt)
        side = self._sides.get(attempt)
        if side is None and isinstance(streams, TargetStreams):
            side = self._sides[attempt] = SimPulling(self._agent, attempt, streams.worker)
        return side if isinstance(side, SimPulling) else None

    def _punch(self, action: PunchPages) -> None:
        pulling = self._pulling(action.attempt)
        if pulling is None or not pulling.worker.alive:
            return
        missing = np.zeros(len(pulling.worker.pages), np.bool_)
        named = wire.mark(missing, action.first, action.bitmap)
        pulling.punch(sum(1 << int(page) for page in named))

    def _count(self, action: CountMissing) -> None:
        pulling = self._pulling(action.attempt)
        if pulling is not None:
            counted = MissingCounted(action.attempt, pulling.left)
            self._agent.later(0.001, self._agent.feed, counted)

    def _pull(self, action: PullPages) -> None:
        pulling = self._pulling(action.attempt)
        if pulling is not None:
            self._agent.later(0.0, pulling.begin)

    def greeted(self, source: SimServing, network: NetworkName) -> None:
        """Handle a source's handshake, on the first connection or a reconnect."""
        order, cluster = source.order, self._agent.cluster
        pulling = self._pulling(order.attempt)
        if (
            pulling is None
            or not pulling.is_open
            or source.link is not None
            or not source.is_open
            or order.target.incarnation != self._agent.incarnation
        ):
            return
        theirs, mine = source.joins(), pulling.joins()
        link = Link(cluster.net, network, theirs, mine)
        source.join(link, theirs)
        pulling.join(link, mine)
        cluster.world.after(0.002, source.agent.soon, source.accepted)

    # ---- clean-up

    def close(self, attempt: AttemptId, reason: str = "the attempt is closed") -> None:
        self._orders.pop(attempt, None)
        side = self._sides.pop(attempt, None)
        if side is not None:
            side.close(reason)

    def die(self) -> None:
        for side in self._sides.values():
            Side.close(side, "the peer exited")
