"""Handles requests to force quorum, the only ones that a coordinator without quorum carries out.

`coordinator/quorum/force.py` has the rules and the plan.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from coordinator.events import RequestId
from coordinator.leadership.leading import Leadership, Phase
from coordinator.leadership.quorum_loss import QuorumMonitor
from coordinator.quorum.force import (
    ForceQuorum,
    ForceQuorumPlan,
    check_connected,
    check_force,
    may_be_losing_quorum,
)
from coordinator.requests import Declined, Request
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext
from coordinator.txn.writer import Plan, WriteSet
from protocol.error_codes import ErrorCode
from protocol.names import NodeName

CONNECT_WAIT_S = 10.0
"""How long a request waits for its nodes to connect.

Without a leader, a healthy agent keeps cycling through the coordinators' addresses. A cycle takes a
backoff of at most 1 s, and a connect timeout of 0.5 s for each address whose host is off, or
1.5 s if its coordinator is frozen.
"""


@dataclass(slots=True)
class _Wait:
    body: ForceQuorum
    deadline: float
    seen: set[NodeName] = field(default_factory=set)
    """The nodes that were connected at some time during the wait."""


class QuorumForcer(Component):
    def __init__(
        self,
        context: CoreContext,
        leadership: Leadership,
        quorum: QuorumMonitor,
        *,
        try_to_lead: Callable[[], None],
        resign: Callable[[], None],
    ) -> None:
        self._context = context
        self._leadership = leadership
        self._quorum = quorum
        self._try_to_lead = try_to_lead
        self._resign = resign
        self._waiting: dict[RequestId, _Wait] = {}
        self._retrying: dict[RequestId, _Wait] = {}
        """The requests that `take_waiting` returned last."""

        self.is_writing = False
        """Whether this coordinator leads by a forced view that is not yet stored."""

    def intercept(self, request: RequestId, body: Request) -> bool:
        """Handle a request to force a quorum that is missing. Return False for any other."""
        if not isinstance(body, ForceQuorum) or self._leadership.phase is Phase.DEPOSED:
            return False
        state = self._context.state
        wait = self._retrying.get(request) or _Wait(body, state.now + CONNECT_WAIT_S)
        wait.seen.update(agent.node for agent in state.agents)
        refusal = check_force(state, body)
        is_valid = refusal is None or refusal.code is ErrorCode.NODE_UNREACHABLE
        may_force = state.is_split or self._leadership.is_gathering
        if self._leadership.leads and not may_force:
            if not is_valid or not may_be_losing_quorum(state):
                return False
            # Resigning closes all links, so the wait for the nodes has not begun.
            self._waiting[request] = _Wait(body, state.now + CONNECT_WAIT_S)
        elif is_valid and (refusal or not may_force) and state.now < wait.deadline:
            self._waiting[request] = wait
        elif not may_force:
            return False
        elif refusal:
            if is_valid:  # blame a node that never connected, not one between two attempts
                refusal = check_connected(body, wait.seen) or refusal
            self._context.answer(request, refusal)
        elif state.is_split:
            self._context.writer.put(ForceQuorumPlan(request, body), urgent=True)
        else:
            self._leadership.force = ForceQuorumPlan(request, body)
            self._try_to_lead()
        return True

    def take_waiting(self) -> list[tuple[RequestId, ForceQuorum]]:
        """Return the requests that had to wait, which the core handles again after each event."""
        self._retrying = self._waiting
        self._waiting = {}
        return [(request, wait.body) for request, wait in self._retrying.items()]

    @property
    def is_waiting(self) -> bool:
        return bool(self._waiting) or self._leadership.force is not None

    def wake_at(self) -> float:
        return min((wait.deadline for wait in self._waiting.values()), default=float("inf"))

    def on_leadership_gained(self) -> None:
        """Queue the forced view, if that is why this coordinator leads, as its first write."""
        if self._leadership.force is not None:
            self._context.writer.put(self._leadership.force, urgent=True)
            self._leadership.force = None
            self.is_writing = True

    def on_leadership_lost(self) -> None:
        self.is_writing = False

    def on_commit(self, plan: Plan, write_set: WriteSet) -> None:
        if isinstance(plan, ForceQuorumPlan):
            self.is_writing = False
            self._context.state.is_split = False
            self._quorum.reset()

    def on_dropped(self, plan: Plan, refusal: Declined | None) -> None:
        if isinstance(plan, ForceQuorumPlan):
            self._resign()  # without the forced view, this coordinator has no quorum
