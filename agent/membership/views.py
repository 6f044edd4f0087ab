"""Tracks the adopted membership view, and when a proposed one may be acknowledged.

An acknowledgement guarantees that no node outside the view holds a lease grant from this one. It is
delayed until all grants to excluded nodes, and those of the previous incarnation, have expired.
"""

import enum
from dataclasses import dataclass

from agent.membership.heartbeat import LeaseGrants
from agent.membership.lease import NEVER
from protocol.names import Incarnation, NodeName, Term, View, ViewNumber


class Verdict(enum.Enum):
    """The result of evaluating a proposed view."""

    PENDING = "it will be acknowledged once all conflicting lease grants have expired"
    ADOPTED = "this node has already adopted it"
    OLD = "this node knows a newer view"
    NOT_IN_YET = "this incarnation is not in it and has not been in any view"
    LEFT_OUT = "this incarnation was in an earlier view but is not in this one"
    DIFFERS = "it has the number of the adopted view but different content"


@dataclass(frozen=True, slots=True)
class Pending:
    """A proposed view that waits until `ready_s` for lease grants to expire."""

    term: Term
    view: View
    ready_s: float
    members: frozenset[Incarnation]


class Views:
    """The adopted view and at most one pending view. A newer proposal replaces an older one."""

    def __init__(
        self, node: NodeName, incarnation: Incarnation, acked: ViewNumber, waits_until_s: float
    ) -> None:
        self.adopted: View | None = None
        self.pending: Pending | None = None
        self.waits_until_s = waits_until_s
        self._node = node
        self._incarnation = incarnation
        self._acked = acked
        self._was_member = False

    @property
    def number(self) -> ViewNumber:
        """The highest view number that this node has acknowledged, in any incarnation."""
        return self._acked

    def extend_restart_wait(self, until_s: float) -> None:
        """Extend the restart wait to at least `until_s`."""
        self.waits_until_s = max(self.waits_until_s, until_s)

    def propose(self, term: Term, view: View, grants: LeaseGrants, brand_new: bool) -> Verdict:
        """Evaluate a leader's proposal.

        A `brand_new` node has no outstanding grants from earlier incarnations, so it skips the
        restart wait for a cluster's first view.
        """
        if self.adopted is not None and view.number == self.adopted.number:
            return Verdict.ADOPTED if view == self.adopted else Verdict.DIFFERS
        if view.number <= self._acked:
            return Verdict.OLD
        if view.incarnation_of(self._node) != self._incarnation:
            return Verdict.LEFT_OUT if self._was_member else Verdict.NOT_IN_YET
        if self.pending is not None and view.number < self.pending.view.number:
            return Verdict.OLD
        self._was_member = True
        if brand_new and view.number == 1:
            self.waits_until_s = NEVER
        members = frozenset(member.incarnation for member in view.members)
        ready_s = max(self.waits_until_s, grants.last_expiry(members))
        self.pending = Pending(term, view, ready_s, members)
        return Verdict.PENDING

    def may_grant(self, incarnation: Incarnation, now: float) -> bool:
        """Return whether the restart wait and any pending view allow a grant to `incarnation`."""
        if now < self.waits_until_s:
            return False
        return self.pending is None or incarnation in self.pending.members

    @property
    def ready_s(self) -> float:
        return float("inf") if self.pending is None else self.pending.ready_s

    def adopt_if_ready(self, now: float) -> View | None:
        """Adopt and return the pending view if it may be acknowledged now."""
        if self.pending is None or now < self.pending.ready_s:
            return None
        view = self.pending.view
        self.adopted, self.pending, self._acked = view, None, view.number
        return view

    def drop_pending(self) -> None:
        """Drop the unacknowledged proposal of a lost leader. The next leader proposes its own."""
        self.pending = None
