"""The steps by which a coordinator becomes the leader, and by which it resigns.

It takes a term, reads the rows, and waits for a quorum of agents before it decides anything, so
that it starts above every term, view and epoch that they have seen. If only the witness's vote is
missing, it asks a node to arbitrate. If the store is stale, a quorum is not enough: all nodes must
report.

A leader that has no response from a quorum for a lease period resigns. It then checks whether its
term is still current and, if so, starts over.
"""

import enum
from dataclasses import dataclass

from coordinator.actions import ReadRows, TakeTerm, Transact
from coordinator.events import WorkId
from coordinator.groups.ownership import RaiseEpoch
from coordinator.leadership import staleness
from coordinator.leadership.presence import connected_nodes, count_present, eligible_voters
from coordinator.membership.views import RenumberView
from coordinator.quorum import majority
from coordinator.quorum.arbitration import (
    have_quorum,
    have_quorum_with_witness,
    vote_configs,
)
from coordinator.quorum.force import ForceQuorumPlan
from coordinator.quorum.voters import missing_voters_remedy
from coordinator.quorum.witness_monitor import WitnessMonitor
from coordinator.store.cache import PREFIXES, StoreCache
from coordinator.store.interface import Applied, Result, Row, StaleTerm, Txn
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.names import NodeName, Term
from protocol.naming import witness_phrase
from protocol.units import plural

RETRY_S = 0.2


@dataclass(frozen=True, slots=True)
class CheckTerm(InternalPlan):
    """An empty transaction, by which an idle leader finds out that it has been deposed."""

    def prepare(self, core_state: CoreState) -> WriteSet:
        return WriteSet()


class Phase(enum.Enum):
    """A coordinator's progress towards leadership."""

    IDLE = "not started"
    CHECKING = "resigned; checking whether its term is still current"
    TAKING = "acquiring a term"
    READING = "reading the rows"
    GATHERING = "waiting for a quorum of agents"
    LEADING = "leading"
    DEPOSED = "deposed by another coordinator"


class Leadership:
    """The state machine for acquiring leadership. The core does the work of a leader."""

    def __init__(self) -> None:
        self.phase = Phase.IDLE
        self.retry_at = float("inf")
        self._at_least = 1
        self._works: dict[WorkId, str] = {}
        self._cache = StoreCache()
        self._unread: list[str] = []
        """The prefixes whose read failed and must be repeated."""

        self.has_read_rows = False
        """False until the first complete read. Before it, an empty cache means nothing."""

        self.witness = WitnessMonitor()
        self.ask_at = float("inf")
        """While gathering: when to consider asking another node to arbitrate for the witness."""

        self.force: ForceQuorumPlan | None = None
        """A confirmed request to force quorum, held until it becomes the first write of the
        term.
        """

    @property
    def leads(self) -> bool:
        return self.phase is Phase.LEADING

    @property
    def is_gathering(self) -> bool:
        """Whether the rows have been read and the coordinator is waiting for agents."""
        return self.phase is Phase.GATHERING

    def take_term(self, context: CoreContext, at_least: int) -> None:
        self.phase = Phase.TAKING
        self._at_least = max(at_least, 1)
        work = context.next_work_id()
        self._works = {work: ""}
        self.retry_at = float("inf")
        context.actions.append(TakeTerm(work, self._at_least))

    def check_term(self, context: CoreContext, at_least: int) -> None:
        """Resign, and send an empty transaction to check whether the term is still current."""
        self.phase = Phase.CHECKING
        self._at_least = at_least
        work = context.next_work_id()
        self._works = {work: ""}
        self.retry_at = float("inf")
        context.actions.append(Transact(work, Txn(int(context.state.term))))

    def on_term_checked(self, work: WorkId, result: Result, context: CoreContext) -> None:
        if self.phase not in (Phase.CHECKING, Phase.GATHERING) or work not in self._works:
            return
        match result:
            case StaleTerm():
                self.depose()
            case _ if self.phase is Phase.GATHERING:
                return  # the check is repeated periodically
            case Applied():
                self.take_term(context, self._at_least)
            case _:
                self.retry_at = context.state.now + RETRY_S

    def on_term_taken(self, work: WorkId, term: int, context: CoreContext) -> None:
        if self.phase is not Phase.TAKING or work not in self._works:
            return
        context.state.term = Term(term)
        self.phase = Phase.READING
        self._cache, self._works, self._unread = StoreCache(), {}, list(PREFIXES)
        self._read(context)

    def _read(self, context: CoreContext) -> None:
        self.retry_at = float("inf")
        works = {context.next_work_id(): prefix for prefix in self._unread}
        self._works.update(works)
        self._unread = []
        context.actions.extend(ReadRows(work, prefix) for work, prefix in works.items())

    def on_rows_read(self, work: WorkId, rows: tuple[Row, ...], context: CoreContext) -> None:
        if self.phase is not Phase.READING or work not in self._works:
            return
        del self._works[work]
        for row in rows:
            self._cache.apply_row(row)
        if not self._works and not self._unread:
            context.state.cache, self.has_read_rows = self._cache, True
            context.state.resume_steady_time(self._cache.counter)
            self.phase = Phase.GATHERING
            self.retry_at = context.state.now + context.state.cache.timing.grant_s

    def on_store_failed(self, work: WorkId, context: CoreContext) -> None:
        """Schedule a retry of a failed term acquisition or read.

        Reads that succeeded are kept, or a store that loses some requests would never be read
        whole. They stay valid because only the holder of the newest term can write.
        """
        if work not in self._works:
            return
        prefix = self._works.pop(work)
        if self.phase is Phase.READING:
            self._unread.append(prefix)
        self.retry_at = min(self.retry_at, context.state.now + RETRY_S)

    def retry(self, context: CoreContext) -> None:
        if context.state.now < self.retry_at:
            return
        match self.phase:
            case Phase.TAKING:
                self.take_term(context, self._at_least)
            case Phase.CHECKING:
                self.check_term(context, self._at_least)
            case Phase.READING:
                self._read(context)
            case Phase.GATHERING:
                self._recheck_term(context)
            case _:
                self.retry_at = float("inf")

    def _recheck_term(self, context: CoreContext) -> None:
        """Check the term, because agents waiting here may be the quorum that a newer leader
        needs.
        """
        work = context.next_work_id()
        self._works = {work: ""}
        self.retry_at = context.state.now + context.state.cache.timing.grant_s
        context.actions.append(Transact(work, Txn(int(context.state.term))))

    def try_to_lead(self, context: CoreContext) -> bool:
        """Become the leader if enough agents have reported, and return whether that happened.

        If an agent has seen this term or a later one, take a higher term first.
        """
        self.ask_at = float("inf")
        if self.phase is not Phase.GATHERING:
            return False
        state = context.state
        voters = eligible_voters(state)
        if self.force is None and not have_quorum_with_witness(state, voters):
            return False
        connected = connected_nodes(state)
        terms = [agent.hello.highest_term for agent in state.agents if agent.node in connected]
        if terms and max(terms) >= state.term:
            self.take_term(context, max(terms) + 1)
            return False
        if self.force is None and not (
            self._ensure_quorum(context, voters) and not staleness.awaited_nodes(state)
        ):
            return False
        self.phase = Phase.LEADING
        return True

    def _ensure_quorum(self, context: CoreContext, voters: set[NodeName]) -> bool:
        """Return whether the nodes have quorum. If not, ask one in turn to acquire the witness."""
        state = context.state
        if have_quorum(state, voters):
            return True
        agents = [agent for agent in state.agents if agent.node in voters]
        self.witness.request_arbitration(context, agents)
        self.witness.request_retirement(context, agents, voters)
        self.ask_at = state.now + state.cache.timing.delay_s
        return False

    def depose(self) -> None:
        self.phase = Phase.DEPOSED
        self.force, self.ask_at = None, float("inf")
        self.retry_at = float("inf")
        self._works.clear()


def last_quorum_contact(state: CoreState, witness: WitnessMonitor) -> float:
    """Return when a quorum last responded, or infinity if there is no cluster.

    Every active vote configuration needs a quorum. If the pending one has lost it, no view can be
    committed, and the leader must resign because only a non-leader accepts a forced quorum.
    """
    heard_at = state.agents.heard_at()
    since = [
        majority.quorum_since(config, heard_at, witness.carriers(state, config))
        for config in vote_configs(state)
    ]
    return max(state.leading_since, min(since)) if since else float("inf")


def advance_past_reported(context: CoreContext) -> None:
    """Queue plans that raise the view, vote index and epochs above all reported values."""
    state = context.state
    staleness.record_highest_numbers(state)
    connected = connected_nodes(state)
    for agent in state.agents:
        if agent.node not in connected:
            continue
        for report in agent.hello.vms:
            vm = state.cache.vms.get(report.vm)
            if vm is not None and report.epoch > vm.epoch:
                context.writer.put(RaiseEpoch(report.vm, report.epoch))
    context.writer.put(RenumberView())


def unavailable_message(phase: Phase, state: CoreState) -> str:
    """Explain why requests are declined, and what would help."""
    if phase is Phase.DEPOSED:
        return "Another coordinator leads this cluster: send the request there."
    if phase is Phase.GATHERING and state.restore_wait:
        return state.restore_wait
    if phase is not Phase.GATHERING or state.cache.view is None:
        return "The coordinator is starting and is not the leader yet: retry in a moment."
    if missing := staleness.awaited_nodes(state):
        return (
            "The store is older than the state on the nodes or the witness, probably because it "
            "was restored from a backup. All nodes must report before the cluster can continue: "
            f"start {', '.join(missing)}, or force quorum if they are permanently lost (1561)."
        )
    count = count_present(state, leads=False)
    if count.has_quorum:
        return "The nodes have quorum, but the coordinator does not lead yet: retry in a moment."
    config = count.config
    summary = f"{plural(count.votes, 'vote')} present, {config.needed} needed"
    if config.witness is not None and config.witness_votes and not count.has_witness:
        summary += f", and none of these nodes holds the {witness_phrase(config.witness.name)}"
    remedy = missing_voters_remedy(state, eligible_voters(state))
    return f"There is no quorum: {summary}. {remedy or 'Start a node that reaches the witness.'}"
