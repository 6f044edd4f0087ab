"""On-demand volume checks: the coordinator forwards the request to the owner and relays the
result.
"""

from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.events import RequestId
from coordinator.requests import Accepted, Declined, Unknown
from coordinator.storage.disks import queries
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import RequestPlan, WriteSet
from protocol.disks import DiskId
from protocol.messages import CheckVolume, VolumeChecked
from protocol.names import Epoch, Incarnation

CHECK_MAX_S = 25.0


@dataclass(frozen=True, slots=True)
class _Asked:
    request: RequestId
    volume: str
    disk: DiskId
    owner: Incarnation
    epoch: Epoch
    until: float


@dataclass(frozen=True, slots=True)
class AskCheck(RequestPlan):
    """Validate a volume check request.

    The empty transaction confirms that this coordinator still leads.
    """

    request: RequestId
    volume: str

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = queries.by_name(core_state, self.volume)
        if row is None or not queries.is_csv(row):
            return queries.unknown_volume(core_state, self.volume)
        if _checker(core_state, row) is None:
            message = f"{row.volume} has no owner that can check it: wait until it is Online."
            return Declined(409, "volume-offline", message)
        return WriteSet()


def _checker(state: CoreState, row: DiskRow) -> Agent | None:
    if row.state is not DiskState.ONLINE:
        return None
    return state.agents.by_incarnation(row.owner, row.owner_incarnation)


class Checks:
    """Checks in progress.

    They are not stored: after a timeout or loss of leadership the caller must retry.
    """

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._asked: dict[int, _Asked] = {}
        self._last = 0

    def begin(self, request: RequestId, volume: str) -> None:
        """Send a validated check request to the volume's owner."""
        state = self._context.state
        row = queries.by_name(state, volume)
        agent = None if row is None else _checker(state, row)
        if row is None or agent is None:
            self._context.answer(request, Unknown(f"{volume} no longer has an owner: try again."))
            return
        self._last += 1
        until = state.now + CHECK_MAX_S
        self._asked[self._last] = _Asked(
            request, row.volume, row.id, agent.incarnation, row.epoch, until
        )
        head = self._context.cluster, state.term, agent.incarnation
        self._context.send(agent, CheckVolume(*head, row.id, row.epoch, self._last))

    def checked(self, said: VolumeChecked) -> None:
        asked = self._asked.get(said.check)
        about = said.incarnation, said.disk, said.epoch
        if asked is None or (asked.owner, asked.disk, asked.epoch) != about:
            return
        del self._asked[said.check]
        if said.reason:
            refusal = Declined(409, "not-checked", f"{asked.volume} was not checked: {said.reason}")
            self._context.answer(asked.request, refusal)
            return
        body = {
            "volume": asked.volume,
            "epoch": said.epoch,
            "files": said.files,
            "sound": not said.findings,
            "findings": list(said.findings),
        }
        self._context.answer(asked.request, Accepted(body))

    def tick(self) -> None:
        now = self._context.state.now
        for check, asked in list(self._asked.items()):
            if now >= asked.until:
                del self._asked[check]
                message = f"The owner of {asked.volume} did not respond: try again."
                self._context.answer(asked.request, Unknown(message))

    def give_up(self) -> None:
        for asked in self._asked.values():
            self._context.answer(
                asked.request, Unknown("The coordinator lost leadership: try again.")
            )
        self._asked.clear()
