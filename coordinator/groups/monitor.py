"""The health monitor: each VM's health history and its pending failure."""

from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.groups import health
from coordinator.groups.health import Limits, Phase, Sick, Sight, Stuck, Watched
from coordinator.store.group_rows import MACHINE, ResourceRow
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.names import Epoch, Incarnation, VmName

FRESH_PINGS = 2
"""Number of ping intervals after which a report is stale."""


@dataclass(frozen=True, slots=True)
class Ill:
    """A failed resource, the reason, and the incarnation and epoch of the VM to terminate."""

    life: Incarnation
    epoch: Epoch
    part: str
    reason: str


DEFAULTS = Limits.of(ResourceRow())


class Watching:
    """Runs the health checks. A new leader has no history, so it can only detect failures later."""

    def __init__(self, state: CoreState) -> None:
        self._state = state
        self._watched: dict[VmName, Watched] = {}
        self._ill: dict[VmName, Ill] = {}

    def forget(self, vm: VmName) -> None:
        self._watched.pop(vm, None)
        self._ill.pop(vm, None)

    def ill(self, row: VmRow) -> Ill | None:
        """Return the VM's pending failure.

        One from an earlier incarnation or epoch is discarded.
        """
        ill = self._ill.get(row.name)
        if ill is None or (ill.life == row.owner_incarnation and ill.epoch == row.epoch):
            return ill
        del self._ill[row.name]
        return None

    def fell_ill(self, row: VmRow, ill: Ill) -> None:
        self._ill[row.name] = ill

    def cause(self, vm: VmName, incarnation: Incarnation, epoch: Epoch) -> Ill | None:
        """Return the failure that explains a reported stop, if any."""
        ill = self._ill.get(vm)
        if ill is None or ill.life != incarnation or ill.epoch != epoch:
            return None
        return ill

    def check(self, row: VmRow, agent: Agent, stopping: bool) -> Ill | Stuck | None:
        """Sample a live VM whose owner is connected and that is not being migrated."""
        state, group = self._state, self._state.cache.groups.get(row.name)
        plain = group is None or not group.machine.settings
        limits = DEFAULTS if plain or group is None else Limits.of(group.machine)
        report = agent.vms.get(row.name)
        if report is not None and report.epoch != row.epoch:
            report = None
        if stopping:
            phase = Phase.STOPPING
        elif agent.online_at(row.name, row.epoch):
            phase = Phase.ONLINE
        else:
            phase = Phase.STARTING
        has_lease = agent.lease_s > 0
        late_s = FRESH_PINGS * state.cache.timing.delay_s
        sight = Sight(
            agent.incarnation,
            row.epoch,
            phase,
            agent.heard_at if agent.ponged and state.now - agent.heard_at <= late_s else None,
            report,
            health.excuses(report, row.spec.workload, has_lease),
        )
        watched, finding = health.look(self._watched.get(row.name), sight, limits, state.now)
        self._watched[row.name] = watched
        match finding:
            case Sick(reason):
                ill = Ill(agent.incarnation, row.epoch, MACHINE, reason)
                self._ill[row.name] = ill
                return ill
            case _:
                return finding
