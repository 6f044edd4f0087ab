"""The context shared by all components of the core: state, writer and pending actions."""

from dataclasses import dataclass, field

from coordinator.actions import Action, Answer, CloseLink, Send
from coordinator.connectivity.agents import Agent
from coordinator.eventlog.entries import LogEntry
from coordinator.events import LinkId, RequestId, WorkId
from coordinator.requests import Response
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, TxnWriter, WriteSet
from protocol.messages import ToAgent
from protocol.names import ClusterId


@dataclass(slots=True)
class CoreContext:
    state: CoreState
    writer: TxnWriter = field(default_factory=TxnWriter)
    out: list[Action] = field(default_factory=list)
    works: int = 0
    look: bool = False
    """Set when a change may require a new view."""

    @property
    def cluster(self) -> ClusterId:
        row = self.state.cache.cluster
        assert row is not None, "agents are addressed only after a cluster exists"
        return row.id

    def new_work(self) -> WorkId:
        self.works += 1
        return WorkId(self.works)

    def send(self, agent: Agent, message: ToAgent) -> None:
        self.out.append(Send(agent.link, message))

    def answer(self, request: RequestId | None, response: Response) -> None:
        if request is not None:
            self.out.append(Answer(request, response))

    def taken(self) -> tuple[Action, ...]:
        """Return the pending actions in order and clear them."""
        actions = tuple(self.out)
        self.out.clear()
        return actions

    def hang_up(self, link: LinkId, reason: str) -> None:
        self.state.agents.forget(link)
        self.out.append(CloseLink(link, reason))
        self.look = True


@dataclass(frozen=True, slots=True)
class LogEvents(InternalPlan):
    """Append event log entries without changing any other state."""

    notes: tuple[LogEntry, ...]

    def prepare(self, core_state: CoreState) -> WriteSet:
        return WriteSet(log_entries=self.notes)
