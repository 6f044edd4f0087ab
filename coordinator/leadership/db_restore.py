"""Restores an empty or stale store from the database copy on the disk witness.

The coordinator asks the nodes for the copy, one at a time. It restores the copy only if it is at
least as new as everything that the nodes report and all its configured nodes have reported, so that
no later decision can be missed. Otherwise the coordinator behaves as if there were no copy.
"""

from collections.abc import Callable

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.leadership import staleness
from coordinator.leadership.db_import import Import, imports
from coordinator.leadership.db_restore_checks import Missing, Useless, judged
from coordinator.leadership.hello_checks import may_bring_database
from coordinator.quorum.arbitration import HOLDING
from coordinator.store.database import Damaged, Snapshot, unpacked
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan
from protocol.chunks import Assembly
from protocol.messages import CopyOffered, WantCopy
from protocol.names import ClusterId, Incarnation, Term, WitnessKind, WitnessState

ANSWER_MAX_S = 15.0
"""Time allowed for a node to read and send the copy before the next node is asked."""

Name = tuple[Incarnation, ClusterId, Term, int]


class Revival:
    """The state of a restore: which nodes were asked, the copy received and the import."""

    def __init__(self, context: CoreContext, turn_away: Callable[[Agent], None]) -> None:
        """`reject` is called for agents that have no usable copy for an empty store."""
        self._context = context
        self._turn_away = turn_away
        self._asked: Agent | None = None
        self._asked_at = 0.0
        self._tried: set[Incarnation] = set()
        self._coming: Assembly[Name] = Assembly()
        self._found: Snapshot | None = None
        self._told: LogEntry | None = None
        self.is_importing = False
        self.waits = ""
        """Explanation for operators while a restore blocks the coordinator; otherwise empty."""

    def begin_anew(self) -> None:
        """Discard all progress.

        In a new term agents reconnect, and earlier replies may be stale.
        """
        self._asked, self._found, self.waits = None, None, ""
        self._tried.clear()
        self._coming.forget()
        self.is_importing = False

    # ---- Deciding whether to restore

    def holds_back(self, is_forced: bool = False) -> bool:
        """Advance the restore, and return whether it blocks leading from the current rows.

        A forced quorum uses the current rows, unless an import is incomplete.
        """
        state = self._context.state
        if self.is_importing:
            return True
        self.waits = ""
        half_done = state.cache.importing is not None
        if not is_wanted(state) or (is_forced and not half_done):
            return False
        if half_done:
            self.waits = (
                "The database is only partly restored from the disk witness (1561): start nodes "
                "that can reach the disk, or restore the store from a backup."
            )
        if self._found is None:
            asks = self._asks()
            return half_done or (asks and state.cache.cluster is not None)
        return self._judges(self._found) or half_done

    def _judges(self, found: Snapshot) -> bool:
        match judged(self._context.state, found):
            case Missing(nodes):
                self.waits = (
                    "The store is older than its copy on the disk witness, which will be "
                    f"restored once all nodes have reported: start {', '.join(nodes)} (1561)."
                    if nodes
                    else "No node has read the disk witness yet: wait a moment."
                )
                if nodes:
                    self._tell(entries.database_waits(nodes))
                return True
            case Useless(reason):
                self._tell(entries.copy_is_useless(reason))
                self._found = None  # the node that sent it is not asked again
                self._give_up()
                return False
            case None:
                self.waits = "The database is being restored from the disk witness: wait a moment."
                self.is_importing = True
                for plan in imports(self._context.state.cache, found):
                    self._context.writer.put(plan)
                return True

    def _tell(self, log_entry: LogEntry) -> None:
        """Log an entry, without repeats. Only a leader of an empty store can write it."""
        if log_entry != self._told and self._context.state.cache.cluster is None:
            self._told = log_entry
            self._context.writer.put(LogEvents((log_entry,)))

    # ---- Requesting the copy

    def _asks(self) -> bool:
        """Ask the next node if necessary. Return whether a request is outstanding."""
        context, state = self._context, self._context.state
        asked = self._asked
        if asked is not None:
            self._asked = asked if state.agents.on(asked.link) is asked else None
            if self._asked is None:
                self._tried.discard(asked.incarnation)  # it may reconnect
            elif state.now < self._asked_at + ANSWER_MAX_S:
                return True
            self._asked = None
        best = min(candidates(state, self._tried), key=_last_asked, default=None)
        if best is None:
            self._give_up()
            return False
        cluster = best.hello.cluster
        assert cluster is not None, "a candidate belongs to a cluster"
        self._asked, self._asked_at = best, state.now
        self._tried.add(best.incarnation)
        self._coming.forget()
        context.send(best, WantCopy(cluster, state.term, best.incarnation))
        if not self.waits:
            self.waits = (
                f"The coordinator is reading the disk witness through {best.node}: wait a moment."
            )
        return True

    def offered(self, agent: Agent, offer: CopyOffered) -> None:
        """Handle one part of a copy. Unrequested or outdated parts are ignored."""
        if self._asked is not agent or offer.cluster != agent.hello.cluster:
            return
        if offer.parts == 0:
            self._asked = None
            return
        name = (agent.incarnation, offer.cluster, offer.copy_term, offer.revision)
        content = self._coming.add(name, offer.part, offer.parts, offer.content)
        if content is None:
            return
        self._asked = None
        try:
            found = unpacked(content, offer.copy_term, offer.revision)
        except Damaged as error:
            self._tell(entries.copy_is_useless(str(error)))
            return
        if found.cluster == offer.cluster:
            self._found = found
            self._context.state.given_up.clear()  # all nodes of that cluster are needed now
        if self._context.state.cache.cluster is None:
            self.holds_back()  # the leader of an empty store is past gathering, so advance here

    def _give_up(self) -> None:
        """Reject the agents that have no usable copy.

        An import that has started is never abandoned: all nodes are asked again instead.
        """
        state = self._context.state
        if state.cache.importing is not None:
            self._tried.clear()
            return
        for agent in list(state.agents):
            if may_bring_database(state, agent.hello):
                state.given_up.add(agent.incarnation)
                self._turn_away(agent)

    # ---- Import results

    def is_done(self, plan: Plan) -> bool:
        """Return whether the committed `plan` completed the import."""
        return isinstance(plan, Import) and plan.is_last

    def dropped(self, plan: Plan) -> None:
        """Restart if an import plan was dropped, which means that the store has changed."""
        if isinstance(plan, Import):
            self.begin_anew()


def is_wanted(state: CoreState) -> bool:
    """Return whether the store is empty, partly imported, or older than what nodes report."""
    return (
        state.cache.importing is not None
        or state.cache.cluster is None
        or any(staleness.knows_more(state, agent) for agent in state.agents)
    )


def candidates(state: CoreState, tried: set[Incarnation]) -> list[Agent]:
    """Return the untried agents that may reach a disk witness with this store's database."""
    cluster = state.cache.cluster
    found = []
    for agent in state.agents:
        hello, status = agent.hello, agent.witness
        witness = None if hello.votes is None else hello.votes.witness
        if (
            hello.cluster is not None
            and (may_bring_database(state, hello) if cluster is None else True)
            and (cluster is None or hello.cluster == cluster.id)
            and witness is not None
            and witness.kind is WitnessKind.DISK
            and (status is None or status.state is not WitnessState.UNREACHABLE)
            and agent.incarnation not in tried
        ):
            found.append(agent)
    return found


def _last_asked(agent: Agent) -> tuple[bool, str]:
    """Return a sort key that puts the holder of the disk first."""
    holds = agent.witness is not None and agent.witness.state in HOLDING
    return not holds, agent.node
