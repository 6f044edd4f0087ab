"""On-demand volume checks: the coordinator forwards the request to the owner and relays the
result.
"""

from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.events import RequestId
from coordinator.requests import Accepted, CheckSharedVolume, Declined, Unknown
from coordinator.storage.disks import queries
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.txn.context import CoreContext
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.disks import DiskId
from protocol.messages import CheckVolume, VolumeChecked
from protocol.names import Epoch, Incarnation

CHECK_TIMEOUT_S = 25.0


@dataclass(frozen=True, slots=True)
class _PendingCheck:
    request: RequestId
    volume: str
    disk: DiskId
    owner: Incarnation
    epoch: Epoch
    deadline: float


class CheckSharedVolumePlan(Operation[CheckSharedVolume]):
    """Validate a volume check request.

    The empty transaction confirms that this coordinator still leads.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = queries.by_name(core_state, self.body.volume)
        if row is None or not queries.is_csv(row):
            return queries.unknown_volume(core_state, self.body.volume)
        if _online_owner(core_state, row) is None:
            message = f"{row.volume} has no owner that can check it: wait until it is Online."
            return Declined(409, "volume-offline", message)
        return WriteSet()


def _online_owner(state: CoreState, row: DiskRow) -> Agent | None:
    if row.state is not DiskState.ONLINE:
        return None
    return state.agents.by_incarnation(row.owner, row.owner_incarnation)


class VolumeChecks:
    """Checks in progress.

    They are not stored: after a timeout or loss of leadership the caller must retry.
    """

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._pending: dict[int, _PendingCheck] = {}
        self._last_id = 0

    def begin(self, request: RequestId, volume: str) -> None:
        """Send a validated check request to the volume's owner."""
        state = self._context.state
        row = queries.by_name(state, volume)
        agent = None if row is None else _online_owner(state, row)
        if row is None or agent is None:
            self._context.answer(request, Unknown(f"{volume} no longer has an owner: try again."))
            return
        self._last_id += 1
        deadline = state.now + CHECK_TIMEOUT_S
        self._pending[self._last_id] = _PendingCheck(
            request, row.volume, row.id, agent.incarnation, row.epoch, deadline
        )
        header = self._context.cluster, state.term, agent.incarnation
        self._context.send(agent, CheckVolume(*header, row.id, row.epoch, self._last_id))

    def on_checked(self, result: VolumeChecked) -> None:
        pending = self._pending.get(result.check)
        key = result.incarnation, result.disk, result.epoch
        if pending is None or (pending.owner, pending.disk, pending.epoch) != key:
            return
        del self._pending[result.check]
        if result.reason:
            refusal = Declined(
                409, "not-checked", f"{pending.volume} was not checked: {result.reason}"
            )
            self._context.answer(pending.request, refusal)
            return
        body = {
            "volume": pending.volume,
            "epoch": result.epoch,
            "files": result.files,
            "sound": not result.findings,
            "findings": list(result.findings),
        }
        self._context.answer(pending.request, Accepted(body))

    def tick(self) -> None:
        now = self._context.state.now
        for check, pending in list(self._pending.items()):
            if now >= pending.deadline:
                del self._pending[check]
                message = f"The owner of {pending.volume} did not respond: try again."
                self._context.answer(pending.request, Unknown(message))

    def fail_pending(self) -> None:
        for pending in self._pending.values():
            self._context.answer(
                pending.request, Unknown("The coordinator lost leadership: try again.")
            )
        self._pending.clear()
