"""The agent core's record of local VMs: their phases, epochs and holds.

Orders that name a stale epoch are rejected here.
"""

import enum
from dataclasses import dataclass

from agent.actions import Action, CreateVm, DestroyVm, Log, SetHolds
from agent.events import (
    DiskFlows,
    DiskGone,
    DiskRefused,
    DiskTurn,
    GuestObserved,
    GuestPaused,
    GuestResumed,
    GuestSettled,
)
from agent.memory.image_cache import ImagesKept
from agent.storage import reports
from agent.storage.reports import Said
from agent.vm import storage_move
from agent.vm.holds import held, released
from agent.vm.save_events import RemoveState, Saving
from protocol.messages import KeptImage, VmReport
from protocol.names import Epoch, Hold, VmName, VmSpec


class Phase(enum.Enum):
    """A VM's lifecycle phase on this node. Only a VM in phase `HERE` can be migrated."""

    CREATING = "its memory is being allocated"
    HERE = "it is owned by this node and runs unless it has a hold"
    RESERVED = "it is being received; the source owns it until the commit"
    LEAVING = "its worker and memory are being released"


@dataclass(slots=True)
class Vm:
    """The state of one VM on this node."""

    vm: VmName
    epoch: Epoch
    spec: VmSpec
    phase: Phase
    holds: Hold = Hold.NONE
    running: bool = False
    steps: int = 0
    dirty_bytes_per_s: float = 0.0
    move: storage_move.State | None = None
    """The storage migration in progress, if any."""

    saving: Saving | None = None
    """The phase of the save in progress, if any."""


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


Word = Started | Stopped
"""A VM state change to report to the coordinator."""

Outcome = list[Action | Word | Said]


class Vms:
    """All VMs of this incarnation. `highest_epochs` is used to detect stale orders."""

    def __init__(self) -> None:
        self.vms: dict[VmName, Vm] = {}
        self.seen: dict[VmName, Epoch] = {}
        self.kept: tuple[KeptImage, ...] = ()
        self._then: dict[VmName, Word | tuple[Epoch, VmSpec]] = {}
        """What to do once a VM has been destroyed: report its stop, or start it at a newer
        epoch.
        """

        self._saved: dict[VmName, Epoch] = {}
        """The epoch at which each VM was last saved here, for repeating the report."""

    def is_stale(self, vm: VmName, epoch: Epoch) -> bool:
        return epoch < self.seen.get(vm, Epoch(0))

    def see(self, vm: VmName, epoch: Epoch) -> None:
        self.seen[vm] = max(epoch, self.seen.get(vm, Epoch(0)))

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
        here, seen = self.vms.get(vm), self.seen.get(vm, Epoch(0))
        if epoch < seen:
            return [Stopped(vm, epoch, f"Epoch {epoch} of {vm} is stale: the newest is {seen}.")]
        if epoch == seen:
            return self._start_again(here, vm, epoch, spec)
        self.see(vm, epoch)
        if here is None:
            return self._create(vm, epoch, spec)
        self._then[vm] = (epoch, spec)
        if in_attempt or here.phase in (Phase.LEAVING, Phase.RESERVED):
            return []  # starts once the current instance is gone
        return self._destroy(here)

    def _start_again(self, here: Vm | None, vm: VmName, epoch: Epoch, spec: VmSpec) -> Outcome:
        if here is not None and here.epoch == epoch and here.phase is Phase.HERE:
            return [*self._go_on(here, spec), self._is_here(here)]
        if here is not None and here.epoch == epoch and here.phase is Phase.CREATING:
            return []  # reported once it is created
        then = self._then.get(vm)
        if isinstance(then, tuple) and then[0] == epoch:
            return []
        if isinstance(then, Stopped) and then.epoch == epoch:
            return []  # the guest may still be running; the stop is reported once it is gone
        return [
            self._gone(
                vm, epoch, f"{vm} already ran on this node at epoch {epoch} and has stopped."
            )
        ]

    def _create(self, vm: VmName, epoch: Epoch, spec: VmSpec) -> Outcome:
        """Create the VM. One with a saved state stays paused until the coordinator confirms."""
        holds = Hold.NONE if spec.saved is None else Hold.OPERATOR
        self.vms[vm] = Vm(vm, epoch, spec, Phase.CREATING)
        return [CreateVm(vm, epoch, spec, holds)]

    def _go_on(self, here: Vm, spec: VmSpec) -> Outcome:
        """Resume a restored guest once the coordinator has recorded its saved state as consumed."""
        if here.spec.saved is None or spec.saved is not None:
            return []
        used, here.spec = here.spec, spec
        here.holds = released(here.holds, Hold.OPERATOR)
        return [SetHolds(here.vm, here.epoch, here.holds), RemoveState(here.vm, used)]

    def _is_here(self, here: Vm) -> Word | Said:
        if here.spec.saved is not None:
            return reports.restored(here.vm, here.epoch)
        return Started(here.vm, here.epoch)

    def _gone(self, vm: VmName, epoch: Epoch, reason: str) -> Stopped:
        """Build the stop report. A saved VM is never reported as failed, even on a repeat."""
        is_saved = self._saved.get(vm) == epoch
        return Stopped(vm, epoch, "" if is_saved else reason, is_saved)

    def stop(self, vm: VmName, epoch: Epoch, reason: str = "") -> Outcome:
        """Stop the VM if it is here at `epoch` or older, and report the stop in any case.

        With a `reason` the stop is reported as a failure.
        """
        here = self.vms.get(vm)
        stays = here is not None and here.epoch > epoch
        waits = self._then.get(vm)
        if isinstance(waits, tuple) and waits[0] > epoch:
            stays = True
        self.see(vm, epoch)
        if here is None or stays:
            return [self._gone(vm, epoch, reason)]
        self._then[vm] = self._gone(vm, epoch, reason)
        return [] if here.phase is Phase.LEAVING else self._destroy(here)

    def saved(self, here: Vm) -> Outcome:
        """Stop a VM whose memory has been saved completely."""
        self._saved[here.vm] = here.epoch
        return self.stop(here.vm, here.epoch)

    def _destroy(self, here: Vm) -> Outcome:
        here.phase, here.running = Phase.LEAVING, False
        return [DestroyVm(here.vm)]

    # ---- changes made by migrations

    def reserve(self, vm: VmName, epoch: Epoch, spec: VmSpec) -> None:
        """Register an incoming VM. This node does not own it until the commit."""
        assert vm not in self.vms, f"{vm} is already on this node"
        self.see(vm, epoch)
        self.vms[vm] = Vm(vm, epoch, spec, Phase.RESERVED, Hold.ATTEMPT)

    def carry(self, action: SetHolds | DestroyVm) -> Outcome:
        """Record a migration's action on its VM, and return any follow-up actions.

        When the migration's hold is released, this node owns the VM at the epoch from the decision.
        """
        here = self.vms.get(action.vm)
        if here is None:
            return []
        if isinstance(action, DestroyVm):
            here.phase, here.running = Phase.LEAVING, False
            return []
        here.holds, here.epoch = action.holds, action.epoch
        self.see(action.vm, action.epoch)
        if here.holds & Hold.ATTEMPT:
            return []
        if here.phase is Phase.RESERVED:
            here.phase = Phase.HERE
        then = self._then.get(action.vm)
        if not isinstance(then, tuple):
            return []
        if then[0] > action.epoch:
            return self._destroy(here)  # a start at a newer epoch is pending
        del self._then[action.vm]  # the migration has fulfilled the pending start
        return []

    # ---- events from the I/O layer

    def created(self, vm: VmName) -> Outcome:
        here = self.vms.get(vm)
        if here is None or here.phase is not Phase.CREATING:
            return []
        here.phase = Phase.HERE
        if here.spec.saved is not None:
            here.holds = held(here.holds, Hold.OPERATOR)  # matches `_create`
        return [self._is_here(here)]

    def failed(self, vm: VmName, reason: str) -> Outcome:
        """Handle the unexpected loss of a VM's worker. Ignored if it is already being destroyed."""
        here = self.vms.get(vm)
        if here is None or here.phase is Phase.LEAVING:
            return []
        del self.vms[vm]
        if (follows := self._follow(vm)) is not None:
            return follows
        # The failure of an incoming VM is reported by its migration.
        return [] if here.phase is Phase.RESERVED else [Stopped(vm, here.epoch, reason)]

    def destroyed(self, vm: VmName) -> Outcome:
        """Handle the completion of `DestroyVm`, and run the deferred start or stop report."""
        here = self.vms.get(vm)
        if here is None or here.phase is not Phase.LEAVING:
            return []
        del self.vms[vm]
        return self._follow(vm) or []

    def _follow(self, vm: VmName) -> Outcome | None:
        match self._then.pop(vm, None):
            case None:
                return None
            case (epoch, spec):
                return self._create(vm, epoch, spec)
            case told:
                return [told]

    def is_leaving(self, vm: VmName) -> bool:
        here = self.vms.get(vm)
        return here is not None and here.phase is Phase.LEAVING

    def paused(self, event: GuestPaused | GuestSettled) -> None:
        here = self.vms.get(event.vm)
        if here is not None and isinstance(event, GuestPaused):
            here.running, here.steps = False, event.steps

    def resumed(self, event: GuestResumed) -> None:
        if here := self.vms.get(event.vm):
            here.running = True

    def disk_turned(self, event: DiskTurn, moves: bool = False) -> Outcome:
        """Pause the guest while its disk is unresponsive, so that it sees a delay but no error.

        If the disk is lost for good, the VM fails, but not while it `is_migrating`.
        """
        here, stuck = self.vms.get(event.vm), not isinstance(event, DiskFlows)
        if isinstance(event, DiskRefused):
            text = f"Refused a disk request ({event.deed}): the guest is paused for migration."
            told = reports.request_refused(event.vm, event.epoch, event.deed)
            return [Log("error", text, event.vm), told]
        if isinstance(event, DiskGone) and here and here.phase is Phase.HERE and not moves:
            return self._disk_gone(here, event.reason)
        if here is None or here.phase is not Phase.HERE or (Hold.FAULT in here.holds) == stuck:
            return []
        here.holds = (held if stuck else released)(here.holds, Hold.FAULT)
        text = "The disk is responding again; the guest resumes."
        if not isinstance(event, DiskFlows):
            text = f"The disk is not responding; the guest is paused: {event.reason}"
        note = Log("warning" if stuck else "info", text, event.vm)
        return [note, SetHolds(event.vm, here.epoch, here.holds)]

    def _disk_gone(self, here: Vm, reason: str) -> Outcome:
        """Fail the VM, so that its group restarts it here or on another node."""
        reason = f"this node lost access to its disk: {reason}"
        self._then.setdefault(here.vm, Stopped(here.vm, here.epoch, reason))
        return [Log("error", f"The guest was stopped: {reason}", here.vm), *self._destroy(here)]

    def lose(self, vm: VmName, epoch: Epoch, reason: str) -> Outcome:
        """Fail a VM whose memory is lost, so that its group restarts it here or on another node.

        This node may own it at `epoch` even though it never ran here.
        """
        here = self.vms.get(vm)
        if here is None or here.phase not in (Phase.HERE, Phase.RESERVED):
            return []
        if here.phase is Phase.HERE and here.epoch != epoch:
            return []
        self.see(vm, epoch)
        self._then.setdefault(vm, Stopped(vm, epoch, reason))
        return [Log("error", f"The guest was stopped: {reason}", vm), *self._destroy(here)]

    def observed(self, event: GuestObserved | ImagesKept) -> Outcome:
        if isinstance(event, ImagesKept):
            self.kept = event.images
        elif here := self.vms.get(event.vm):
            here.running, here.steps = event.running, event.steps
            here.dirty_bytes_per_s = event.dirty_bytes_per_s
        return []

    # ---- reports

    def reports(self, has_lease: bool) -> tuple[VmReport, ...]:
        """Report the VMs that this node owns, which excludes incoming migrations."""
        return tuple(
            VmReport(
                here.vm,
                here.epoch,
                here.running,
                here.holds if has_lease else held(here.holds, Hold.LEASE),
                here.steps,
                here.dirty_bytes_per_s,
            )
            for _, here in sorted(self.vms.items())
            if here.phase is not Phase.RESERVED
        )
