"""Asks the nodes which ISO files they can open: every second for those in use, and on request."""

from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.events import RequestId
from coordinator.requests import Accepted, Request
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.pending import Cause, Responses, Waiter
from protocol.messages.isos import IsosProbed, ProbeIsos
from protocol.names import Incarnation

INTERVAL_S = 1.0
REPLY_TIMEOUT_S = 2.0
PATHS_MAX = 100
"""The most paths in one message, and the most reports that are kept on files that no VM uses."""


@dataclass(frozen=True, slots=True)
class RefreshIsos(Request):
    """Answered when the nodes have reported on `paths`, or have taken too long to."""

    paths: tuple[str, ...]


@dataclass(frozen=True)
class _Refresh(Waiter):
    """The wait for one node. The waiters of a request share `awaited`."""

    request: RequestId
    incarnation: Incarnation
    awaited: set[Incarnation]

    def finish(self) -> Responses:
        self.awaited.remove(self.incarnation)
        return [] if self.awaited else [(self.request, Accepted({}))]

    def give_up(self, cause: Cause) -> Responses:
        return self.finish()


class IsoProbes(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._due_at = float("-inf")

    def subscribe(self, to: Subscriptions) -> None:
        to.request(RefreshIsos, self.on_request)
        to.message_from_any_node(IsosProbed, self.on_probed)

    def on_request(self, request: RequestId, body: RefreshIsos) -> None:
        agents = self._agents() if body.paths else []
        awaited = {agent.incarnation for agent in agents}
        for agent in agents:
            refresh = _Refresh(request, agent.incarnation, awaited)
            self._ask(agent, body.paths, self._context.pending.add(refresh, REPLY_TIMEOUT_S, agent))
        if not agents:
            self._context.answer(request, Accepted({}))

    def on_probed(self, agent: Agent, message: IsosProbed) -> None:
        used = self._context.state.cache.vm_index.by_iso
        if len(agent.isos) > len(used.keys()) + PATHS_MAX:
            agent.isos = {path: report for path, report in agent.isos.items() if path in used}
        agent.isos |= {report.path: report for report in message.isos}
        if refresh := self._context.pending.take(_Refresh, message.request, agent):
            self._context.answer_all(refresh.finish())

    def tick(self) -> None:
        state = self._context.state
        used = state.cache.vm_index.by_iso.keys()
        if used and state.now >= self._due_at:
            self._due_at = state.now + INTERVAL_S
            for agent in self._agents():
                self._ask(agent, tuple(sorted(used)))

    def _agents(self) -> list[Agent]:
        return [agent for agent in self._context.state.agents if agent.welcomed]

    def _ask(self, agent: Agent, paths: tuple[str, ...], number: int = 0) -> None:
        """Send the probes. The last has `number`, and nothing waits for the others."""
        for start in range(0, len(paths), PATHS_MAX):
            end = start + PATHS_MAX
            request = number if end >= len(paths) else 0
            probe = ProbeIsos(*self._context.header(agent), request=request, paths=paths[start:end])
            self._context.send(agent, probe)
