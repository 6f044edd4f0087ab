"""The health monitor: each VM's health history and its pending failure."""

from dataclasses import dataclass, replace

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import disk_pauses
from coordinator.eventlog.entries import LogEntry
from coordinator.groups import health
from coordinator.groups.health import History, Limits, Phase, Sample, StopTimedOut, Unhealthy
from coordinator.storage.vm import critical_error, requirements
from coordinator.store.group_rows import MACHINE, ResourceRow
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.messages.power import GuestHeartbeat
from protocol.names import Epoch, Incarnation, VmName

FRESH_PINGS = 2
"""Number of ping intervals after which a report is stale."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A failed resource, the reason, and the incarnation and epoch of the VM to terminate."""

    incarnation: Incarnation
    epoch: Epoch
    part: str
    reason: str
    related: tuple[LogEntry, ...] = ()
    """Events to log when the failure is found."""


DEFAULT_LIMITS = Limits.from_resource(ResourceRow())


class HealthMonitor:
    """Runs the health checks. A new leader has no history, so it can only detect failures later."""

    def __init__(self, state: CoreState) -> None:
        self._state = state
        self._histories: dict[VmName, History] = {}
        self._failures: dict[VmName, Failure] = {}
        self._heartbeat_lost_since: dict[VmName, tuple[Epoch, float]] = {}
        self._paused_since: dict[VmName, tuple[Epoch, float]] = {}

    def forget(self, vm: VmName) -> None:
        self._histories.pop(vm, None)
        self._failures.pop(vm, None)
        self._heartbeat_lost_since.pop(vm, None)
        self._paused_since.pop(vm, None)

    def catch_up(self, vm: VmName, checked_at: float) -> None:
        """Credit a healthy VM with the checks that were skipped, the last at `checked_at`."""
        history = self._histories.get(vm)
        if history is not None and history.seen_at < checked_at:
            self._histories[vm] = replace(history, seen_at=checked_at, checked_at=checked_at)

    def pending_failure(self, row: VmRow) -> Failure | None:
        """Return the VM's pending failure.

        One from an earlier incarnation or epoch is discarded.
        """
        failure = self._failures.get(row.name)
        if failure is None or (
            failure.incarnation == row.owner_incarnation and failure.epoch == row.epoch
        ):
            return failure
        del self._failures[row.name]
        return None

    def record_failure(self, row: VmRow, failure: Failure) -> None:
        self._failures[row.name] = failure

    def stop_cause(self, vm: VmName, incarnation: Incarnation, epoch: Epoch) -> Failure | None:
        """Return the failure that explains a reported stop, if any."""
        failure = self._failures.get(vm)
        if failure is None or failure.incarnation != incarnation or failure.epoch != epoch:
            return None
        return failure

    def check(self, row: VmRow, agent: Agent, stopping: bool) -> Failure | StopTimedOut | None:
        """Sample a live VM whose owner is connected and that is not being migrated."""
        state, group = self._state, self._state.cache.groups.get(row.name)
        uses_defaults = group is None or not group.machine.settings
        limits = (
            DEFAULT_LIMITS
            if uses_defaults or group is None
            else Limits.from_resource(group.machine)
        )
        report = agent.vms.get(row.name)
        if report is not None and report.epoch != row.epoch:
            report = None
        if stopping:
            phase = Phase.STOPPING
        elif agent.is_online(row.name, row.epoch):
            phase = Phase.ONLINE
        else:
            phase = Phase.STARTING
        has_lease = agent.lease_s > 0
        late_s = FRESH_PINGS * state.cache.timing.delay_s
        sample = Sample(
            agent.incarnation,
            row.epoch,
            phase,
            agent.heard_at if agent.has_reported and state.now - agent.heard_at <= late_s else None,
            report,
            health.is_stall_expected(
                report, row.spec.workload, has_lease, row.settings.running_percent
            )
            or critical_error.awaits_storage(state, row),
        )
        is_restoring = phase is Phase.STARTING and report is not None and row.spec.saved is not None
        if is_restoring and row.spec.home and requirements.has_access(state, row.owner, row.spec):
            # Reading the memory takes as long as the link needs. If reads stop being answered, the
            # node loses its access, and PendingTimeout counts from then.
            self._histories.pop(row.name, None)
        history, finding = health.evaluate(self._histories.get(row.name), sample, limits, state.now)
        self._histories[row.name] = history
        if failure := self._check_storage(row, sample):
            self._failures[row.name] = failure
            return failure
        finding = finding or self._check_heartbeat(row, sample, limits)
        match finding:
            case Unhealthy(reason):
                failure = Failure(agent.incarnation, row.epoch, MACHINE, reason)
                self._failures[row.name] = failure
                return failure
            case _:
                return finding

    def _check_storage(self, row: VmRow, sample: Sample) -> Failure | None:
        """Fail a VM that has been paused for its volume for longer than its settings allow."""
        volume, now = sample.report and sample.report.lost_volume, self._state.now
        if not volume or sample.phase is Phase.STOPPING:
            self._paused_since.pop(row.name, None)
            return None
        epoch, since = self._paused_since.get(row.name, (None, now))
        if epoch != row.epoch:
            self._paused_since[row.name] = row.epoch, (since := now)
        reason = critical_error.failure_reason(self._state, row, volume, now - since)
        if not reason or sample.reported_at is None:  # it may have resumed since a stale report
            return None
        log_entry = disk_pauses.turned_off(row.name, row.owner, row.epoch)
        return Failure(sample.incarnation, row.epoch, MACHINE, reason, (log_entry,))

    def _check_heartbeat(self, row: VmRow, sample: Sample, limits: Limits) -> Unhealthy | None:
        """Fail IsAlive if the guest's heartbeat has been lost for a whole interval."""
        guest, now = None if sample.report is None else sample.report.guest, self._state.now
        if (
            guest is None
            or guest.heartbeat is not GuestHeartbeat.LOST
            or sample.phase is not Phase.ONLINE
            or sample.may_stall
            or sample.reported_at is None
            or not (row.clustered and row.settings.heartbeat_service)
            or not self._state.cache.group(row.name).machine.number("CheckHeartbeat")
        ):
            self._heartbeat_lost_since.pop(row.name, None)
            return None
        epoch, since = self._heartbeat_lost_since.setdefault(row.name, (row.epoch, now))
        if epoch != row.epoch:
            del self._heartbeat_lost_since[row.name]
        elif now - since >= limits.is_alive_s:
            return Unhealthy("it failed IsAlive: its guest no longer sends a heartbeat")
        return None
