"""What every job on files does, and the interface through which the runner drives each kind.

1. A plan checks the request and stores the job, which locks its files.
2. A node checks what only the files can tell, and builds the result beside the old state.
3. One step commits: a rename, the write of a checkpoint tree, or a transaction.
4. Only files that the job is known to have created, or has replaced, are removed.

An error or a cancel before the commit has changed nothing. An error after it says what changed.
"""

from abc import ABC, abstractmethod
from dataclasses import dataclass
from typing import Literal

from coordinator.connectivity.agents import Agent
from coordinator.requests import Declined
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, WriteSet
from protocol.messages import ToAgent
from protocol.names import NodeName, VmName

Kind = Literal["disk", "export", "import", "move", "checkpoint"]


@dataclass(frozen=True, slots=True)
class JobSummary:
    """A job as operators see it."""

    id: str
    kind: Kind
    subject: str
    vm: VmName | None
    node: NodeName | None


class FileJob(ABC):
    """A view of the row that holds an open job. It has no state of its own."""

    @property
    @abstractmethod
    def id(self) -> str: ...

    @abstractmethod
    def summary(self, state: CoreState) -> JobSummary: ...

    @abstractmethod
    def next_plan(self, state: CoreState) -> Plan | None:
        """Return the plan that reassigns or ends the job, if its node cannot go on with it."""

    @abstractmethod
    def worker(self, state: CoreState) -> Agent | None:
        """Return the agent that runs the job, or None while the job has to wait."""

    @abstractmethod
    def orders(self, context: CoreContext, agent: Agent) -> tuple[ToAgent, ...]:
        """Return the idempotent messages that are repeated until the job has closed."""

    @abstractmethod
    def cancel(self, state: CoreState) -> WriteSet | Declined | None:
        """Return the writes that cancel the job, or None if it is past its commit."""

    def on_sent(self, state: CoreState, agent: Agent) -> None:  # noqa: B027
        """Note that the orders have just been sent, so that a report will follow."""

    def closing_orders(self, context: CoreContext, agent: Agent) -> tuple[ToAgent, ...]:
        """Return the messages to send once, after the job has closed."""
        return ()

    def may_leave_unknown_files(self, state: CoreState, ending: Plan) -> bool:
        """Return whether the volumes must be listed again, now that `ending` has closed the job."""
        return False
