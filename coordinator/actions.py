"""Actions that the coordinator core returns. The driver executes them in the order returned."""

from dataclasses import dataclass

from coordinator.events import LinkId, RequestId, WorkId
from coordinator.requests import Response
from coordinator.store.interface import Txn
from protocol.messages import ToAgent
from protocol.names import AttemptId


@dataclass(frozen=True, slots=True)
class TakeTerm:
    """Acquire a term of at least `at_least` from the store. Yields TermTaken or StoreFailed."""

    work: WorkId
    at_least: int


@dataclass(frozen=True, slots=True)
class Transact:
    """Run a transaction. Yields TxnCompleted, whose result may be indefinite."""

    work: WorkId
    txn: Txn


@dataclass(frozen=True, slots=True)
class ReadRows:
    """Read the rows under `prefix`. Yields RowsRead or StoreFailed.

    The driver may leave out the attempts that the cache would not keep.
    """

    work: WorkId
    prefix: str


@dataclass(frozen=True, slots=True)
class Send:
    """Send a message to the agent on `link`. It is dropped if the link has closed."""

    link: LinkId
    message: ToAgent


@dataclass(frozen=True, slots=True)
class CloseLink:
    link: LinkId
    reason: str


@dataclass(frozen=True, slots=True)
class Answer:
    """Respond to an operator's request."""

    request: RequestId
    response: Response


@dataclass(frozen=True, slots=True)
class PublishProgress:
    """Notify watchers that a migration has progressed. Only the attempt's row is persistent."""

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class LogPlanError:
    """Log the traceback of a bug in a plan."""

    plan: str
    error: Exception


Action = TakeTerm | Transact | ReadRows | Send | CloseLink | Answer | PublishProgress | LogPlanError
