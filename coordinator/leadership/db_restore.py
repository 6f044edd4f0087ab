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
from coordinator.leadership.db_import import ImportBatch, import_plans
from coordinator.leadership.db_restore_checks import AwaitingNodes, Unusable, check_restore
from coordinator.leadership.hello_checks import may_have_db_copy
from coordinator.leadership.leading import Leadership
from coordinator.quorum.arbitration import HOLDING_STATES
from coordinator.requests import Declined
from coordinator.store.database import InvalidDatabase, Snapshot, deserialize
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, WriteSet
from protocol.chunks import Reassembler
from protocol.messages import ReadWitnessCopy, WitnessCopyPart
from protocol.names import ClusterId, Incarnation, NodeName, Term, WitnessKind, WitnessState

READ_TIMEOUT_S = 15.0
"""Time allowed for a node to read and send the copy before the next node is asked."""

CopyKey = tuple[Incarnation, ClusterId, Term, int]


class DbRestore(Component):
    """The state of a restore: which nodes were asked, the copy received and the import."""

    def __init__(
        self,
        context: CoreContext,
        leadership: Leadership,
        *,
        reject: Callable[[Agent], None],
        try_to_lead: Callable[[], None],
        resign: Callable[[], None],
    ) -> None:
        """`reject` is called for agents that have no usable copy for an empty store."""
        self._context = context
        self._leadership = leadership
        self._reject = reject
        self._try_to_lead = try_to_lead
        self._resign = resign
        self._requested_from: Agent | None = None
        self._requested_at = 0.0
        self._tried: set[Incarnation] = set()
        self._assembly: Reassembler[CopyKey] = Reassembler()
        self._snapshot: Snapshot | None = None
        self._last_logged: LogEntry | None = None
        self.is_importing = False

    def subscribe(self, to: Subscriptions) -> None:
        to.message_from_any_node(WitnessCopyPart, self._on_copy_part)

    def tick(self) -> None:
        if self._context.state.cache.cluster is None:
            self.advance()

    def on_leadership_lost(self) -> None:
        self._reset()  # in a new term agents reconnect, and earlier replies may be stale

    def _reset(self) -> None:
        self._requested_from = None
        self._snapshot = None
        self._context.state.restore_wait = ""
        self._tried.clear()
        self._assembly.reset()
        self.is_importing = False

    # ---- Deciding whether to restore

    def advance(self, is_forced: bool = False) -> bool:
        """Advance the restore, and return whether it blocks leading from the current rows.

        A forced quorum uses the current rows, unless an import is incomplete.
        """
        state = self._context.state
        if self.is_importing:
            return True
        self._context.state.restore_wait = ""
        half_done = state.cache.importing is not None
        if not is_restore_needed(state) or (is_forced and not half_done):
            return False
        if half_done:
            self._context.state.restore_wait = (
                "The database is only partly restored from the disk witness (1561): start nodes "
                "that can reach the disk, or restore the store from a backup."
            )
        if self._snapshot is None:
            is_requesting = self._request_copy()
            return half_done or (is_requesting and state.cache.cluster is not None)
        return self._try_restore(self._snapshot) or half_done

    def _try_restore(self, snapshot: Snapshot) -> bool:
        match check_restore(self._context.state, snapshot):
            case AwaitingNodes(nodes):
                self._context.state.restore_wait = _describe_wait(self._context.state, nodes)
                if nodes:
                    self._log_once(entries.database_restore_waiting(nodes))
                return True
            case Unusable(reason):
                self._log_once(entries.database_restore_rejected(reason))
                self._snapshot = None  # the node that sent it is not asked again
                self._give_up()
                return False
            case None:
                self._context.state.restore_wait = (
                    "The database is being restored from the disk witness: wait a moment."
                )
                self.is_importing = True
                self._context.state.resume_steady_time(snapshot.cache.counter)
                for plan in import_plans(self._context.state.cache, snapshot):
                    self._context.writer.put(plan)
                return True

    def _log_once(self, log_entry: LogEntry) -> None:
        """Log an entry, without repeats. Only a leader of an empty store can write it."""
        if log_entry != self._last_logged and self._context.state.cache.cluster is None:
            self._last_logged = log_entry
            self._context.writer.put(LogEvents((log_entry,)))

    # ---- Requesting the copy

    def _request_copy(self) -> bool:
        """Ask the next node if necessary. Return whether a request is outstanding."""
        state = self._context.state
        if (asked := self._requested_from) is not None:
            if state.agents.by_link(asked.link) is not asked:
                self._tried.discard(asked.incarnation)  # it may reconnect
            elif state.now < self._requested_at + READ_TIMEOUT_S:
                return True
            self._requested_from = None
        best = min(candidates(state, self._tried), key=_request_order, default=None)
        if best is None:
            self._give_up()
            return False
        cluster = best.hello.cluster
        assert cluster is not None, "a candidate belongs to a cluster"
        self._requested_from = best
        self._requested_at = state.now
        self._tried.add(best.incarnation)
        self._assembly.reset()
        self._context.send(best, ReadWitnessCopy(cluster, state.term, best.incarnation))
        if not self._context.state.restore_wait:
            self._context.state.restore_wait = (
                f"The coordinator is reading the disk witness through {best.node}: wait a moment."
            )
        return True

    def _on_copy_part(self, agent: Agent, offer: WitnessCopyPart) -> None:
        self._add_copy_part(agent, offer)
        if not self._leadership.leads:
            self._try_to_lead()

    def _add_copy_part(self, agent: Agent, offer: WitnessCopyPart) -> None:
        """Handle one part of a copy. Unrequested or outdated parts are ignored."""
        if self._requested_from is not agent or offer.cluster != agent.hello.cluster:
            return
        if offer.parts == 0:
            self._requested_from = None
            return
        name = (agent.incarnation, offer.cluster, offer.copy_term, offer.revision)
        content = self._assembly.add(name, offer.part, offer.parts, offer.content)
        if content is None:
            return
        self._requested_from = None
        try:
            snapshot = deserialize(content, offer.copy_term, offer.revision)
        except InvalidDatabase as error:
            self._log_once(entries.database_restore_rejected(str(error)))
            return
        if snapshot.cluster == offer.cluster:
            self._snapshot = snapshot
            self._context.state.without_db_copy.clear()  # all nodes of that cluster are needed now
        if self._context.state.cache.cluster is None:
            self.advance()  # the leader of an empty store is past gathering, so advance here

    def _give_up(self) -> None:
        """Reject the agents that have no usable copy.

        An import that has started is never abandoned: all nodes are asked again instead.
        """
        state = self._context.state
        if state.cache.importing is not None:
            self._tried.clear()
            return
        for agent in list(state.agents):
            if may_have_db_copy(state, agent.hello):
                state.without_db_copy.add(agent.incarnation)
                self._reject(agent)

    # ---- Import results

    def on_commit(self, plan: Plan, write_set: WriteSet) -> None:
        if isinstance(plan, ImportBatch) and plan.is_last:
            self._resign()  # lead again from the new rows

    def on_dropped(self, plan: Plan, refusal: Declined | None) -> None:
        """Restart if an import plan was dropped, which means that the store has changed."""
        if isinstance(plan, ImportBatch):
            self._reset()


def _describe_wait(state: CoreState, nodes: tuple[NodeName, ...]) -> str:
    if not nodes:
        return "No node has read the disk witness yet: wait a moment."
    if wiped := [node for node in nodes if state.agents.by_node(node) is not None]:
        return (
            "The store is older than its copy on the disk witness, but that cannot be verified "
            f"without the lost state of {', '.join(wiped)}: force quorum on all running nodes to "
            "continue with the store (1561)."
        )
    return (
        "The store is older than its copy on the disk witness, which will be restored once all "
        f"nodes have reported: start {', '.join(nodes)} (1561)."
    )


def is_restore_needed(state: CoreState) -> bool:
    """Return whether the store is empty, partly imported, or older than what nodes report."""
    return (
        state.cache.importing is not None
        or state.cache.cluster is None
        or any(staleness.is_ahead_of_store(state, agent) for agent in state.agents)
    )


def candidates(state: CoreState, tried: set[Incarnation]) -> list[Agent]:
    """Return the untried agents that may reach a disk witness with this store's database."""
    cluster = state.cache.cluster
    agents = []
    for agent in state.agents:
        hello = agent.hello
        status = agent.witness
        witness = None if hello.votes is None else hello.votes.witness
        if (
            hello.cluster is not None
            and (may_have_db_copy(state, hello) if cluster is None else True)
            and (cluster is None or hello.cluster == cluster.id)
            and witness is not None
            and witness.kind is WitnessKind.DISK
            and (status is None or status.state is not WitnessState.UNREACHABLE)
            and agent.incarnation not in tried
        ):
            agents.append(agent)
    return agents


def _request_order(agent: Agent) -> tuple[bool, str]:
    """Return a sort key that puts the holder of the disk first."""
    holds = agent.witness is not None and agent.witness.state in HOLDING_STATES
    return not holds, agent.node
