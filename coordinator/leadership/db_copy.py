"""Replicates the cluster database to the disk witness, through the node that holds the disk."""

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
"""Minimum interval between copies, to batch changes. Vote changes are copied immediately."""

AGAIN_S = 15.0
"""Delay before resending a copy that failed or was not acknowledged."""


@dataclass(frozen=True, slots=True)
class Mark:
    """A fingerprint of the rows that matter in a copy. Equal fingerprints mean equal rows."""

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
    """Tracks the last copy sent, its recipient, and whether it reached the disk."""

    def __init__(self) -> None:
        self._given: _Given | None = None
        self._failed = False

    def forget(self) -> None:
        """Forget the last copy after a loss of leadership."""
        self._given = None

    def keep(self, context: CoreContext) -> None:
        """Send the database to the disk's holder if the copy there is outdated. Leader only."""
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
        """Log the failure, once until a copy succeeds again."""
        if not self._failed:
            context.writer.put(LogEvents((entries.copy_not_kept(holder.node, reason),)))
        self._failed = True


def holder_of_disk(state: CoreState) -> Agent | None:
    """Return the welcomed agent that holds the newest vote configuration's disk witness, if any."""
    for config in vote_configs(state)[:1]:
        if config.witness is None or config.witness.kind is not WitnessKind.DISK:
            return None
        for node in sorted(holders(state, config)):
            agent = state.agents.at(node)
            if agent is not None and agent.welcomed:
                return agent
    return None


def mark_of(cache: StoreCache) -> Mark:
    """Fingerprint the rows, except attempts, validations and the counter, which grant no rights."""
    matter = [
        revision
        for key, revision in cache.revisions.items()
        if key != COUNTER and not key.startswith(("attempt/", VALIDATIONS))
    ]
    votes = 0 if cache.view is None else cache.view.view.votes.index
    return Mark(votes, max(matter, default=0), len(matter))
