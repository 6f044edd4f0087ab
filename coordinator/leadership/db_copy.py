"""Keeps the cluster database on the disk witness: a leader gives it to whoever holds the disk."""

from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.quorum.arbitration import holders, vote_configs
from coordinator.store import database
from coordinator.store.cache import StoreCache
from coordinator.store.rows import COUNTER
from coordinator.store.validation_row import VALIDATIONS
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from protocol.chunks import cut
from protocol.messages import CopyKept, KeepCopy
from protocol.names import Incarnation, WitnessKind

PAUSE_S = 3.0
"""Between two copies, so that a change of many rows makes one; changed votes do not wait."""

AGAIN_S = 15.0
"""A copy that was not kept, or not answered for, is given again."""


@dataclass(frozen=True, slots=True)
class Mark:
    """What a copy has of the rows that matter: equal marks, equal rows."""

    votes: int
    revision: int
    rows: int


@dataclass(slots=True)
class _Given:
    to: Incarnation
    mark: Mark
    revision: int
    at: float
    kept: bool = False


class CopyKeeper:
    """One for each coordinator: to whom it gave which copy, and whether that is on the disk."""

    def __init__(self) -> None:
        self._given: _Given | None = None
        self._failed = False

    def forget(self) -> None:
        """It leads no more, and later under another term."""
        self._given = None

    def keep(self, context: CoreContext) -> None:
        """While leading: give the holder the database if the disk has not this one."""
        state = context.state
        holder = holder_of_disk(state)
        if holder is None:
            return
        mark, given = mark_of(state.cache), self._given
        if given is not None and given.to == holder.incarnation:
            since_s = state.now - given.at
            if mark == given.mark and (given.kept or since_s < AGAIN_S):
                return
            if mark.votes == given.mark.votes and since_s < PAUSE_S:
                return
        self._give(context, holder, mark)

    def _give(self, context: CoreContext, holder: Agent, mark: Mark) -> None:
        state = context.state
        revision = database.revision_of(state.cache)
        self._given = _Given(holder.incarnation, mark, revision, state.now)
        try:
            pieces = cut(database.packed(state.cache))
        except ValueError as error:
            self._fail(context, holder, str(error))
            return
        for part, piece in enumerate(pieces):
            context.send(
                holder,
                KeepCopy(
                    context.cluster,
                    state.term,
                    holder.incarnation,
                    revision,
                    part,
                    len(pieces),
                    piece,
                ),
            )

    def told(self, context: CoreContext, agent: Agent, kept: CopyKept) -> None:
        given = self._given
        if given is None or kept.term != context.state.term or given.to != agent.incarnation:
            return
        if kept.reason:
            self._fail(context, agent, kept.reason)
        elif kept.revision == given.revision:
            given.kept, self._failed = True, False

    def _fail(self, context: CoreContext, holder: Agent, reason: str) -> None:
        """Told once, until a copy is kept again."""
        if not self._failed:
            context.writer.put(LogEvents((entries.copy_not_kept(holder.node, reason),)))
        self._failed = True


def holder_of_disk(state: CoreState) -> Agent | None:
    """The welcomed agent that holds the disk witness of the newest votes, if these have one."""
    for config in vote_configs(state)[:1]:
        if config.witness is None or config.witness.kind is not WitnessKind.DISK:
            return None
        for node in sorted(holders(state, config)):
            agent = state.agents.at(node)
            if agent is not None and agent.welcomed:
                return agent
    return None


def mark_of(cache: StoreCache) -> Mark:
    """Records of migrations and validations, and the counter, change nobody's right."""
    matter = [
        revision
        for key, revision in cache.revisions.items()
        if key != COUNTER and not key.startswith(("attempt/", VALIDATIONS))
    ]
    votes = 0 if cache.view is None else cache.view.view.votes.index
    return Mark(votes, max(matter, default=0), len(matter))
