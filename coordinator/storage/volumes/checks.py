"""On-demand volume checks: the coordinator forwards the request to the owner and relays the
result.
"""

from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.events import RequestId
from coordinator.requests import Accepted, Declined, Request, Unknown
from coordinator.storage.disks import queries
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.operation import Operation
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.disks import DiskId
from protocol.error_codes import ErrorCode
from protocol.messages import CheckVolume, VolumeChecked
from protocol.names import Epoch

CHECK_TIMEOUT_S = 25.0


@dataclass(frozen=True)
class _PendingCheck(Waiter):
    request: RequestId
    volume: str
    disk: DiskId
    epoch: Epoch

    def give_up(self, cause: Cause) -> Responses:
        silent = f"The owner of {self.volume} did not respond"
        reason = silent if cause is Cause.NO_REPLY else cause.value
        return [(self.request, Unknown(f"{reason}: try again."))]


@dataclass(frozen=True, slots=True)
class CheckSharedVolume(Request):
    """Run a file system check on the volume's owner. The response waits for the result."""

    volume: str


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
            return Declined(ErrorCode.VOLUME_OFFLINE, message)
        return WriteSet()


def _online_owner(state: CoreState, row: DiskRow) -> Agent | None:
    if row.state is not DiskState.ONLINE:
        return None
    return state.agents.by_incarnation(row.owner, row.owner_incarnation)


class VolumeChecks(Component):
    """Checks in progress.

    They are not stored: after a timeout or loss of leadership the caller must retry.
    """

    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def subscribe(self, to: Subscriptions) -> None:
        to.commit(CheckSharedVolumePlan, self.begin)
        to.message(VolumeChecked, self.on_checked)

    def begin(self, plan: CheckSharedVolumePlan) -> None:
        """Send a validated check request to the volume's owner."""
        state, request, volume = self._context.state, plan.request, plan.body.volume
        row = queries.by_name(state, volume)
        agent = None if row is None else _online_owner(state, row)
        if row is None or agent is None:
            self._context.answer(request, Unknown(f"{volume} no longer has an owner: try again."))
            return
        pending = _PendingCheck(request, row.volume, row.id, row.epoch)
        number = self._context.pending.add(pending, CHECK_TIMEOUT_S, agent)
        order = CheckVolume(
            *self._context.header(agent), disk=row.id, epoch=row.epoch, check=number
        )
        self._context.send(agent, order)

    def on_checked(self, agent: Agent, result: VolumeChecked) -> None:
        pending = self._context.pending.find(_PendingCheck, result.check, agent)
        if pending is None or (pending.disk, pending.epoch) != (result.disk, result.epoch):
            return
        self._context.pending.remove(result.check)
        if result.reason:
            refusal = Declined(
                ErrorCode.NOT_CHECKED, f"{pending.volume} was not checked: {result.reason}"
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
