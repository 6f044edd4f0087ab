"""The agent core's record of local VMs: their phases, epochs and holds.

Orders that name a stale epoch are rejected here.
"""

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from types import MappingProxyType

from agent.actions import Action, CreateVm, DestroyVm, KeptGuest, Log, ResumeKept, SetHolds
from agent.events import (
    GuestIoDrained,
    GuestObserved,
    GuestPaused,
    GuestResumed,
    VmDiskEvent,
    VmDiskLost,
    VmDiskRecovered,
    VmDiskRequestRejected,
    VmDiskStalled,
)
from agent.memory.image_cache import ImageCacheChanged
from agent.storage import reports
from agent.storage.reports import Report
from agent.vm import storage_move
from agent.vm.holds import with_hold, without_hold
from agent.vm.save_events import RemoveState, SavePhase
from protocol.messages import CachedImage, VmReport
from protocol.messages.power import GuestReport
from protocol.names import Epoch, Hold, VmName, VmSpec


class Phase(enum.Enum):
    """A VM's lifecycle phase on this node. Only a VM in phase `HERE` can be migrated."""

    CREATING = "its memory is being allocated"
    HERE = "it is owned by this node and runs unless it has a hold"
    RESERVED = "it is being received; the source owns it until the commit"
    LEAVING = "its worker and memory are being released"


@dataclass(slots=True)
class VmRecord:
    """The state of one VM on this node."""

    vm: VmName
    epoch: Epoch
    spec: VmSpec
    phase: Phase
    holds: Hold = Hold.NONE
    running: bool = False
    steps: int = 0
    dirty_bytes_per_s: float | None = None
    guest: GuestReport | None = None
    move: storage_move.State | None = None
    """The storage migration in progress, if any."""

    saving: SavePhase | None = None
    """The phase of the save in progress, if any."""

    awaits_pause_change: bool = False
    """An order has paused or resumed the guest, and the result has not been reported yet."""

    is_reconfiguring: bool = False
    """`spec` is new, and is still being applied."""

    spec_before_hot_plug: VmSpec | None = None
    last_hot_plug: tuple[int, str] | None = None
    """Its revision and failure, if any. A repeated order must not succeed after a rollback."""

    disk_full: str = ""
    """Why the guest is paused, if it is for lack of disk space."""

    is_disk_stuck: bool = False
    """A request of the guest has failed, and is being retried."""

    lost_volume: str = ""
    """The shared volume for which the guest is paused, because this node cannot use it."""

    _last_report: tuple[object, VmReport] | None = field(default=None, compare=False, repr=False)

    def report(self, has_lease: bool, awaited_source: str = "") -> VmReport:
        """Return the VM's report. An unchanged report is the same object, so cheap to compare."""
        # A paused guest counts as online, which a kept one is not until its disks are open.
        holds = Hold.NONE if self.phase is Phase.CREATING else self.holds
        if not has_lease:
            holds = with_hold(holds, Hold.LEASE)
        values = self.epoch, self.running, holds, self.steps, self.dirty_bytes_per_s, self.guest
        causes = self.disk_full, self.lost_volume, awaited_source
        if self._last_report is None or self._last_report[0] != (values, causes):
            report = VmReport(
                vm=self.vm,
                epoch=self.epoch,
                running=self.running,
                holds=holds,
                steps=self.steps,
                dirty_bytes_per_s=self.dirty_bytes_per_s,
                guest=self.guest,
                disk_full=self.disk_full,
                lost_volume=self.lost_volume,
                awaited_source=awaited_source,
            )
            self._last_report = (values, causes), report
        return self._last_report[1]

    @property
    def fault_reason(self) -> str:
        """Why the guest has `Hold.FAULT`."""
        return self.disk_full or "its disk is not responding"

    def update_fault_hold(self) -> list[Action]:
        """Hold the guest for as long as either its disk is stuck or its volume is lost."""
        is_faulty = self.is_disk_stuck or bool(self.lost_volume)
        if (Hold.FAULT in self.holds) == is_faulty:
            return []
        self.holds = (with_hold if is_faulty else without_hold)(self.holds, Hold.FAULT)
        return [SetHolds(self.vm, self.epoch, self.holds)]


@dataclass(frozen=True, slots=True)
class Started:
    """The VM is on this node at `epoch`."""

    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class Stopped:
    """The VM is gone and will never run here at `epoch`. `saved`: its memory is in a file."""

    vm: VmName
    epoch: Epoch
    reason: str = ""
    saved: bool = False
    has_run: bool = False
    """See `VmStopped`."""

    powered_off: bool = False
    cause: str = ""


VmStateChange = Started | Stopped
"""A VM state change to report to the coordinator."""

Outcome = list[Action | VmStateChange | Report]


class VmRegistry:
    """All VMs of this incarnation. `highest_epochs` is used to detect stale orders."""

    def __init__(self) -> None:
        self.vms: dict[VmName, VmRecord] = {}
        self.highest_epochs: dict[VmName, Epoch] = {}
        self.cached_images: tuple[CachedImage, ...] = ()
        self._deferred: dict[VmName, VmStateChange | tuple[Epoch, VmSpec]] = {}
        """What to do once a VM has been destroyed: report its stop, or start it at a newer
        epoch.
        """

        self._saved_epochs: dict[VmName, Epoch] = {}
        """The epoch at which each VM was last saved here, for repeating the report."""

        self._guest_ends: dict[VmName, Stopped] = {}
        """How each guest last failed or powered itself off here, for the same purpose."""

    def is_stale(self, vm: VmName, epoch: Epoch) -> bool:
        return epoch < self.highest_epochs.get(vm, Epoch(0))

    def note_epoch(self, vm: VmName, epoch: Epoch) -> None:
        self.highest_epochs[vm] = max(epoch, self.highest_epochs.get(vm, Epoch(0)))

    @property
    def has_guests(self) -> bool:
        """Whether this node owns any VM. Incoming migrations do not count."""
        for vm in self.vms.values():  # noqa: SIM110 - asked twice for every event
            if vm.phase is not Phase.RESERVED:
                return True
        return False

    # ---- orders from the coordinator

    def start(self, vm: VmName, epoch: Epoch, spec: VmSpec, in_attempt: bool = False) -> Outcome:
        """Start a VM at most once per epoch. A VM stopped at an epoch is not restarted at it.

        If the VM is migrating, the start is deferred until the attempt ends, which may itself bring
        the VM here.
        """
        record, highest = self.vms.get(vm), self.highest_epochs.get(vm, Epoch(0))
        if epoch < highest:
            return [Stopped(vm, epoch, f"Epoch {epoch} of {vm} is stale: the newest is {highest}.")]
        if epoch == highest:
            return self._repeat_start(record, vm, epoch, spec)
        self.note_epoch(vm, epoch)
        if record is None:
            return self._create(vm, epoch, spec)
        self._deferred[vm] = (epoch, spec)
        if in_attempt or record.phase in (Phase.LEAVING, Phase.RESERVED):
            return []  # starts once the current instance is gone
        return self._destroy(record)

    def _repeat_start(
        self, record: VmRecord | None, vm: VmName, epoch: Epoch, spec: VmSpec
    ) -> Outcome:
        if record is not None and record.epoch == epoch and record.phase is Phase.HERE:
            return [*self._resume_restored(record, spec), self._start_report(record)]
        if record is not None and record.epoch == epoch and record.phase is Phase.CREATING:
            return []  # reported once it is created
        deferred = self._deferred.get(vm)
        if isinstance(deferred, tuple) and deferred[0] == epoch:
            return []
        if isinstance(deferred, Stopped) and deferred.epoch == epoch:
            return []  # the guest may still be running; the stop is reported once it is gone
        if (end := self._guest_ends.get(vm)) is not None and end.epoch == epoch:
            reason = f"its guest had stopped earlier: {end.reason}"
            return [replace(self._stop_report(vm, epoch, reason, has_run=True), cause=end.cause)]
        reason = f"{vm} already ran on this node at epoch {epoch} and has stopped."
        return [self._stop_report(vm, epoch, reason)]

    def resume_kept(self, vm: VmName, epoch: Epoch, kept_epoch: Epoch) -> Outcome:
        """Resume a kept guest that the coordinator has found current. Empty if there is none."""
        record = self.vms.get(vm)
        if record is None or record.phase is not Phase.HERE or Hold.LEASE not in record.holds:
            return []
        if not 0 < kept_epoch <= record.epoch < epoch or self.is_stale(vm, epoch):
            return []
        self.note_epoch(vm, epoch)
        holds = record.holds & Hold.SUSPEND  # the others were set by work that has ended
        self.vms[vm] = VmRecord(vm, epoch, record.spec, Phase.CREATING, holds)
        return [ResumeKept(vm, epoch, holds)]

    def _create(self, vm: VmName, epoch: Epoch, spec: VmSpec) -> Outcome:
        """Create the VM. One with a saved state stays paused until the coordinator confirms."""
        holds = Hold.NONE if spec.saved is None else Hold.OPERATOR
        self.vms[vm] = VmRecord(vm, epoch, spec, Phase.CREATING)
        return [CreateVm(vm, epoch, spec, holds)]

    def _resume_restored(self, record: VmRecord, spec: VmSpec) -> Outcome:
        """Resume a restored guest once the coordinator has recorded its saved state as consumed."""
        if record.spec.saved is None or spec.saved is not None:
            return []
        saved_spec, record.spec = record.spec, spec
        record.holds = without_hold(record.holds, Hold.OPERATOR)
        return [SetHolds(record.vm, record.epoch, record.holds), RemoveState(record.vm, saved_spec)]

    def _start_report(self, record: VmRecord) -> VmStateChange | Report:
        if record.spec.saved is not None:
            return reports.restored(record.vm, record.epoch)
        return Started(record.vm, record.epoch)

    def _stop_report(
        self, vm: VmName, epoch: Epoch, reason: str, *, has_run: bool = False
    ) -> Stopped:
        """Build the stop report. A saved VM is never reported as failed, even on a repeat."""
        end = self._guest_ends.get(vm)
        if end is not None and end.epoch == epoch and end.powered_off:
            return end
        is_saved = self._saved_epochs.get(vm) == epoch
        return Stopped(vm, epoch, "" if is_saved else reason, is_saved, has_run)

    def stop(self, vm: VmName, epoch: Epoch, reason: str = "") -> Outcome:
        """Stop the VM if it is here at `epoch` or older, and report the stop in any case.

        With a `reason` the stop is reported as a failure.
        """
        record = self.vms.get(vm)
        is_superseded = record is not None and record.epoch > epoch
        deferred = self._deferred.get(vm)
        if isinstance(deferred, tuple) and deferred[0] > epoch:
            is_superseded = True
        self.note_epoch(vm, epoch)
        if record is None or is_superseded:
            return [self._stop_report(vm, epoch, reason)]
        if reason and record.phase is Phase.HERE:
            self._guest_ends[vm] = Stopped(vm, epoch, reason)
        self._deferred[vm] = self._stop_report(vm, epoch, reason)
        return [] if record.phase is Phase.LEAVING else self._destroy(record)

    def on_saved(self, record: VmRecord) -> Outcome:
        """Stop a VM whose memory has been saved completely."""
        self._saved_epochs[record.vm] = record.epoch
        return self.stop(record.vm, record.epoch)

    def _destroy(self, record: VmRecord) -> Outcome:
        record.phase, record.running = Phase.LEAVING, False
        return [DestroyVm(record.vm)]

    # ---- guests that outlive their incarnation

    def guests_to_keep(self) -> list[KeptGuest]:
        """Return the guests whose files are not being changed, with a hold that keeps them paused.

        The next incarnation's lease must not resume them, as their VMs may have failed over.
        """
        return [
            KeptGuest(vm, record.epoch, record.spec, with_hold(record.holds, Hold.LEASE))
            for vm, record in sorted(self.vms.items())
            if record.phase is Phase.HERE
            and not (record.move or record.saving or record.spec.saved or vm in self._deferred)
        ]

    def inherit(self, guest: KeptGuest) -> None:
        self.note_epoch(guest.vm, guest.epoch)
        self.vms[guest.vm] = VmRecord(guest.vm, guest.epoch, guest.spec, Phase.HERE, guest.holds)

    # ---- changes made by migrations

    def reserve(self, vm: VmName, epoch: Epoch, spec: VmSpec, is_paused: bool = False) -> None:
        """Register an incoming VM. This node does not own it until the commit."""
        assert vm not in self.vms, f"{vm} is already on this node"
        self._guest_ends.pop(vm, None)
        self.note_epoch(vm, epoch)
        holds = Hold.ATTEMPT | Hold.SUSPEND if is_paused else Hold.ATTEMPT
        self.vms[vm] = VmRecord(vm, epoch, spec, Phase.RESERVED, holds)

    def carry_end_forward(self, vm: VmName, epoch: Epoch) -> None:
        """If the guest ended before its migration was decided, it has ended at the new `epoch` too.

        The coordinator ignores a stop at the old epoch. It would order a start at the new one, and
        so boot the guest again without having seen a failure.
        """
        end = self._guest_ends.get(vm)
        if end is None or end.epoch + 1 != epoch or self.is_stale(vm, end.epoch):
            return
        self.note_epoch(vm, epoch)
        self._guest_ends[vm] = replace(end, epoch=epoch)
        if isinstance(deferred := self._deferred.get(vm), Stopped):
            self._deferred[vm] = replace(deferred, epoch=epoch)

    def apply_migration_action(self, action: SetHolds | DestroyVm) -> Outcome:
        """Record a migration's action on its VM, and return any follow-up actions.

        When the migration's hold is released, this node owns the VM at the epoch from the decision.
        """
        record = self.vms.get(action.vm)
        if record is None:
            return []
        if isinstance(action, DestroyVm):
            record.phase, record.running = Phase.LEAVING, False
            return []
        record.holds, record.epoch = action.holds, action.epoch
        self.note_epoch(action.vm, action.epoch)
        if record.holds & Hold.ATTEMPT:
            return []
        if record.phase is Phase.RESERVED:
            record.phase = Phase.HERE
        deferred = self._deferred.get(action.vm)
        if not isinstance(deferred, tuple):
            return []
        if deferred[0] > action.epoch:
            return self._destroy(record)  # a start at a newer epoch is pending
        del self._deferred[action.vm]  # the migration has fulfilled the pending start
        return []

    # ---- events from the I/O layer

    def on_created(self, vm: VmName) -> Outcome:
        record = self.vms.get(vm)
        if record is None or record.phase is not Phase.CREATING:
            return []
        record.phase = Phase.HERE
        if record.spec.saved is not None:
            record.holds = with_hold(record.holds, Hold.OPERATOR)  # matches `_create`
        return [self._start_report(record)]

    def on_failed(
        self, vm: VmName, reason: str, *, powered_off: bool = False, cause: str = ""
    ) -> Outcome:
        """Handle the unexpected loss of a VM's worker. Ignored if it is already being destroyed."""
        record = self.vms.get(vm)
        if record is None or record.phase is Phase.LEAVING:
            return []
        del self.vms[vm]
        end = Stopped(vm, record.epoch, reason, powered_off=powered_off, cause=cause)
        if powered_off or record.phase is not Phase.CREATING:
            self._guest_ends[vm] = end
        if (outcome := self._run_deferred(vm)) is not None:
            return outcome
        # The failure of an incoming VM is reported by its migration.
        return [] if record.phase is Phase.RESERVED else [end]

    def on_destroyed(self, vm: VmName) -> Outcome:
        """Handle the completion of `DestroyVm`, and run the deferred start or stop report."""
        record = self.vms.get(vm)
        if record is None or record.phase is not Phase.LEAVING:
            return []
        del self.vms[vm]
        return self._run_deferred(vm) or []

    def _run_deferred(self, vm: VmName) -> Outcome | None:
        match self._deferred.pop(vm, None):
            case None:
                return None
            case (epoch, spec):
                return self._create(vm, epoch, spec)
            case report:
                return [report]

    def is_leaving(self, vm: VmName) -> bool:
        record = self.vms.get(vm)
        return record is not None and record.phase is Phase.LEAVING

    def on_paused(self, event: GuestPaused | GuestIoDrained) -> None:
        record = self.vms.get(event.vm)
        if record is not None and isinstance(event, GuestPaused):
            record.running, record.steps = False, event.steps

    def on_resumed(self, event: GuestResumed) -> None:
        if record := self.vms.get(event.vm):
            record.running = True
            record.steps = max(record.steps, event.steps)

    def on_disk_event(self, event: VmDiskEvent, will_reopen: bool = False) -> Outcome:
        """Pause the guest while its disk is unresponsive, so that it sees a delay but no error.

        If the disk is lost for good, the VM fails, unless it `will_reopen` it at a new epoch.
        """
        record, stuck = self.vms.get(event.vm), not isinstance(event, VmDiskRecovered)
        if isinstance(event, VmDiskRequestRejected):
            text = f"Refused a disk request ({event.operation}): the guest is paused for migration."
            report = reports.request_refused(event.vm, event.epoch, event.operation)
            return [Log("error", text, event.vm), report]
        if record is None or record.phase is not Phase.HERE:
            return []
        if isinstance(event, VmDiskLost) and not will_reopen:
            return self.fail(
                event.vm, record.epoch, f"this node lost access to its disk: {event.reason}"
            )
        if isinstance(event, VmDiskRecovered):
            record.disk_full = ""
        elif isinstance(event, VmDiskStalled) and event.is_full:
            record.disk_full = record.disk_full or event.reason
        record.is_disk_stuck = stuck
        if not (changes := record.update_fault_hold()):
            return []
        text = "The disk is responding again; the guest resumes."
        if not isinstance(event, VmDiskRecovered):
            text = f"The guest is paused for its disk: {event.reason}"
        log = Log("warning" if stuck else "info", text, event.vm)
        return [log, *changes]

    def fail(self, vm: VmName, epoch: Epoch, reason: str) -> Outcome:
        """Fail a VM whose memory or disk is lost, so that its group restarts it.

        This node may own it at `epoch` even though it never ran here.
        """
        record = self.vms.get(vm)
        if record is None or record.phase not in (Phase.HERE, Phase.RESERVED):
            return []
        if record.phase is Phase.HERE and record.epoch != epoch:
            return []
        self.note_epoch(vm, epoch)
        self._guest_ends[vm] = Stopped(vm, epoch, reason)
        self._deferred.setdefault(vm, self._guest_ends[vm])
        return [Log("error", f"The guest was stopped: {reason}", vm), *self._destroy(record)]

    def becomes_ready(self, event: GuestObserved) -> bool:
        """Return whether a Linux guest has become ready, or opened a port, since the last event."""
        if event.guest is None or not (event.guest.is_ready and event.guest.addresses):
            return False
        record = self.vms.get(event.vm)
        if record is None or record.phase is Phase.RESERVED:
            return False
        before = record.guest
        return before is None or not before.is_ready or before.ports != event.guest.ports

    def on_observed(self, event: GuestObserved | ImageCacheChanged) -> Outcome:
        if isinstance(event, ImageCacheChanged):
            self.cached_images = event.images
        elif record := self.vms.get(event.vm):
            record.running, record.steps = event.running, event.steps
            record.guest = event.guest
            # A sample without a rate leaves the last one. An arriving guest has none yet.
            if event.dirty_bytes_per_s is not None and record.phase is Phase.HERE:
                record.dirty_bytes_per_s = event.dirty_bytes_per_s
        return []

    # ---- reports

    def reports(
        self, has_lease: bool, awaited_sources: Mapping[VmName, str] = MappingProxyType({})
    ) -> tuple[VmReport, ...]:
        """Report the VMs that this node owns, which excludes incoming migrations."""
        return tuple(
            record.report(has_lease, awaited_sources.get(record.vm, ""))
            for record in map(self.vms.__getitem__, sorted(self.vms))
            if record.phase is not Phase.RESERVED
        )
