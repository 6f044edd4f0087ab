"""The node's storage state machine: coordinator orders in, disk actions and reports out.

`agent.membership.authority` has already checked who sent each order. This module enforces three
rules for the lifetime of an incarnation: never own a disk again at an epoch that was given up,
never reuse a key that was given up, and never register again with a lost disk.
"""

import enum
from collections.abc import Iterable
from dataclasses import dataclass
from typing import assert_never

from agent.actions import Action, Log
from agent.storage import reports
from agent.storage.events import (
    AdmitDisk,
    DiskConflicted,
    DiskEvent,
    DiskGiven,
    DisksSeen,
    DiskTaken,
    FolderRemoved,
    FormatVolume,
    GiveDisk,
    KeyGivenUp,
    LeaveVolume,
    LetGo,
    LivesRemoved,
    LookOver,
    ReachVolume,
    RemoveFolder,
    RemoveLives,
    SeenDisk,
    SetMembers,
    TakeDisk,
    UseDisk,
    VolumeLookedOver,
    VolumeMade,
    VolumeTurned,
)
from agent.storage.reports import Said
from protocol.disks import (
    GENERATION_FIRST,
    GENERATION_LAST,
    NO_KEY,
    DiskId,
    DiskRole,
    DiskStatus,
    RegistrationKey,
    VolumeStatus,
    registration_key,
)
from protocol.messages import (
    CheckVolume,
    FenceDisk,
    FormatDisk,
    GrantDisk,
    OwnDisk,
    ReleaseDisk,
    RemoveFiles,
    StorageOrder,
    UseDisks,
    VolumeAt,
    VolumeGone,
)
from protocol.names import ClusterId, Epoch, Incarnation, View, VolumeName

NO_VOLUME = VolumeName("")

Outcome = list[Action | Said]


class Owning(enum.Enum):
    NOT = "not owned by this node"
    TAKING = "being acquired"
    OWNED = "owned by this node"
    GIVING = "being released"


@dataclass(slots=True)
class DiskHere:
    """This incarnation's state for one disk."""

    disk: DiskId
    is_used: bool = False
    generation: int = GENERATION_FIRST
    key: RegistrationKey = NO_KEY
    """The key that the I/O layer was told to register, or `NO_KEY`."""

    unclean_at: Epoch | None = None
    """The epoch of an unclean release. It is reported until a higher epoch is seen."""

    unclean_generation: int = 0
    """Generation of the key that must be removed before the disk is owned at a higher epoch."""

    granted: int = 0
    lost: str = ""
    """Why this incarnation lost the disk; empty if it has not."""

    owning: Owning = Owning.NOT
    epoch: Epoch = Epoch(0)
    """The epoch at which the disk is owned, or is being acquired or released."""

    over: Epoch = Epoch(0)
    """The disk is never owned again at this epoch or an older one."""

    failure: str = ""
    """Why acquiring the disk failed at `ended_epoch`; empty if it was released."""

    volume: VolumeName = NO_VOLUME
    seen: SeenDisk | None = None


def status_of(here: DiskHere, seen: SeenDisk) -> DiskStatus:
    return DiskStatus(
        here.disk,
        seen.size_bytes,
        seen.block_bytes,
        seen.product,
        seen.paths,
        seen.paths_up,
        seen.content,
        seen.label,
        seen.epoch,
        seen.key if seen.key == here.key else NO_KEY,
        seen.registrations,
        here.granted,
        bool(here.lost),
        here.lost or seen.reason,
    )


class Storage:
    """All disks and volumes of one incarnation."""

    def __init__(self, me: Incarnation) -> None:
        self.me = me
        self.disks: dict[DiskId, DiskHere] = {}
        self.volumes: dict[DiskId, VolumeStatus] = {}
        self._placed: dict[DiskId, Epoch] = {}
        self._members: frozenset[Incarnation] = frozenset()
        self._folder: DisksSeen | None = None
        """The latest disk scan; None on a node without access to shared storage."""
        self._cluster = ClusterId("")

    # ---- orders

    def told(self, order: StorageOrder) -> Outcome:
        self._cluster = order.cluster
        if isinstance(order, OwnDisk | FormatDisk) and self.me not in self._members:
            return []  # without a view no key counts as a member's; the order is resent
        match order:
            case UseDisks():
                return self._use(order)
            case GrantDisk(disk=disk, registrations=registrations):
                return self._granted(self._of(disk), registrations)
            case FenceDisk(cluster=cluster, disk=disk, lives=lives):
                return [RemoveLives(cluster, disk, lives)]
            case OwnDisk():
                return self._own(self._of(order.disk), _take(order))
            case ReleaseDisk():
                return self._release(self._of(order.disk), order)
            case FormatDisk():
                return self._format(self._of(order.disk), order)
            case CheckVolume(disk=disk, epoch=epoch, check=check):
                if why := self._not_owned(disk, epoch):
                    return [reports.checked(disk, epoch, check, 0, (), why)]
                return [LookOver(disk, epoch, check)]
            case RemoveFiles(disk=disk, epoch=epoch, vm=vm, vm_epoch=vm_epoch):
                if why := self._not_owned(disk, epoch):
                    return [reports.files_removed(disk, epoch, vm, vm_epoch, why)]
                return [RemoveFolder(disk, epoch, vm, vm_epoch)]
            case VolumeAt():
                return self._volume_at(order)
            case VolumeGone(disk=disk):
                self._placed.pop(disk, None)
                self.volumes.pop(disk, None)
                return [LeaveVolume(disk), *self._report()]
        assert_never(order)

    def _of(self, disk: DiskId) -> DiskHere:
        return self.disks.setdefault(disk, DiskHere(disk))

    def _use(self, order: UseDisks) -> Outcome:
        named = {use.disk: use.epoch for use in order.disks}
        out: Outcome = []
        for disk, epoch in sorted(named.items()):
            here = self._of(disk)
            here.is_used = True
            out += self._heard_epoch(here, epoch) or self._register(here)
        for disk, here in sorted(self.disks.items()):
            if here.is_used and disk not in named:
                if here.key != NO_KEY:  # a key that was given up is never reused
                    here.generation += 1
                here.is_used, here.key, here.granted = False, NO_KEY, 0
                out.append(LetGo(disk))
        return out

    def _register(self, here: DiskHere) -> Outcome:
        """Register the current key generation, if the disk is in use and not lost."""
        if not here.is_used or here.lost:
            return []
        if here.generation > GENERATION_LAST:
            return []  # out of key generations: I/O stays redirected until the next incarnation
        key = registration_key(self._cluster, self.me, here.generation)
        if key == here.key:
            return []
        here.key = key
        return [UseDisk(here.disk, key)]

    def _granted(self, here: DiskHere, registrations: int) -> Outcome:
        """Apply a grant. Ignore one that is stale, or for a lost or unused disk."""
        if here.lost or not here.is_used or registrations <= here.granted:
            return []
        here.granted = registrations
        return [AdmitDisk(here.disk, registrations), *self._report()]

    def _own(self, here: DiskHere, take: TakeDisk) -> Outcome:
        disk, epoch = take.disk, take.epoch
        if epoch <= here.over or epoch < here.epoch:
            if epoch == here.over and here.failure:
                return [reports.owned(disk, epoch, here.failure)]
            return [self._released(here, epoch, is_clean=here.unclean_at is None)]
        again = self._heard_epoch(here, epoch)
        if here.lost:
            return [reports.owned(disk, epoch, here.lost)]
        if epoch == here.epoch and here.owning is not Owning.NOT:
            return [*again, *self._own_again(here, take)]
        if not here.granted or here.key == NO_KEY:
            return [
                *again,
                reports.owned(disk, epoch, "The disk was not granted to this incarnation."),
            ]
        here.owning, here.epoch, here.volume = Owning.TAKING, epoch, take.volume
        return [*again, take]

    def _own_again(self, here: DiskHere, take: TakeDisk) -> Outcome:
        if here.owning is Owning.GIVING:
            return []  # the release is reported when it completes
        if here.volume != take.volume:
            here.owning, here.volume = Owning.TAKING, take.volume
            return [take]
        return [reports.owned(take.disk, take.epoch)] if here.owning is Owning.OWNED else []

    def _format(self, here: DiskHere, order: FormatDisk) -> Outcome:
        """Format the disk. If this is the epoch's first order, acquire it without a volume."""
        disk, epoch = order.disk, order.epoch
        taken: Outcome = []
        if here.owning is Owning.NOT or here.epoch != epoch:
            taken = self._own(here, TakeDisk(order.cluster, disk, epoch, NO_VOLUME))
        if here.owning not in (Owning.TAKING, Owning.OWNED) or here.epoch != epoch:
            why = here.lost or f"This node cannot own the disk at epoch {epoch}."
            return [reports.formatted(disk, epoch, order.label, why)]
        return [*taken, FormatVolume(disk, epoch, order.label, order.force)]

    def _release(self, here: DiskHere, order: ReleaseDisk) -> Outcome:
        if here.owning is Owning.NOT or here.epoch > order.epoch:
            if order.epoch > here.over:
                here.over, here.failure = order.epoch, ""
            return [self._released(here, order.epoch, is_clean=here.unclean_at is None)]
        if here.owning is Owning.GIVING:
            return []
        here.owning = Owning.GIVING
        return [GiveDisk(order.disk, here.epoch, order.clear)]

    def _not_owned(self, disk: DiskId, epoch: Epoch) -> str:
        here = self.disks.get(disk)
        if here is None or here.owning is not Owning.OWNED or here.epoch != epoch:
            return f"This node does not own the disk at epoch {epoch}."
        return ""

    def _volume_at(self, order: VolumeAt) -> Outcome:
        if order.epoch < self._placed.get(order.disk, Epoch(0)):
            return []
        self._placed[order.disk] = order.epoch
        again = self._heard_epoch(self._of(order.disk), order.epoch)
        reach = ReachVolume(
            order.cluster,
            order.disk,
            order.volume,
            order.root,
            order.epoch,
            order.owner,
            order.mode,
            order.networks,
        )
        return [*again, reach]

    def _heard_epoch(self, here: DiskHere, epoch: Epoch) -> Outcome:
        """End an unclean release and register again: a higher epoch proves the old key gone."""
        if here.unclean_at is None or epoch <= here.unclean_at:
            return []
        here.unclean_at = None
        return self._register(here)

    def live_by(self, view: View) -> list[Action]:
        self._members = frozenset(member.incarnation for member in view.members)
        return [] if self._folder is None else [SetMembers(self._members)]

    # ---- events

    def happened(self, event: DiskEvent) -> Outcome:
        match event:
            case DisksSeen(disks):
                is_first, self._folder = self._folder is None, event
                self._see(disks)
                return [*([SetMembers(self._members)] if is_first else []), *self._report()]
            case DiskConflicted():
                return self._conflicted(event)
            case KeyGivenUp(disk, key):
                return self._given_up(disk, key)
            case LivesRemoved(disk, lives, reason):
                return [reports.fenced(disk, lives, reason)]
            case DiskTaken(disk, epoch, reason):
                return self._taken(disk, epoch, reason)
            case DiskGiven():
                return self._given(event)
            case VolumeMade(disk, epoch, label, reason):
                return [reports.formatted(disk, epoch, label, reason)]
            case VolumeLookedOver(disk, epoch, check, files, findings, reason):
                return [reports.checked(disk, epoch, check, files, findings, reason)]
            case FolderRemoved(disk, epoch, vm, vm_epoch, reason):
                return [reports.files_removed(disk, epoch, vm, vm_epoch, reason)]
            case VolumeTurned(status):
                if status.disk not in self._placed or self.volumes.get(status.disk) == status:
                    return []
                self.volumes[status.disk] = status
                return self._report()
        assert_never(event)

    def _see(self, disks: Iterable[SeenDisk]) -> None:
        for here in self.disks.values():
            here.seen = None
        for seen in disks:
            self._of(seen.disk).seen = seen

    def _conflicted(self, event: DiskConflicted) -> Outcome:
        here = self._of(event.disk)
        if here.lost or event.key != here.key:
            return []  # preemption of a key that this node gave up is expected
        here.lost, here.granted = event.reason or "The node's registration key was preempted.", 0
        here.key = NO_KEY
        out: Outcome = [LetGo(here.disk), reports.lost(here.disk, event.key, here.lost)]
        if here.owning is not Owning.NOT:
            here.over, here.owning, here.failure = here.epoch, Owning.NOT, here.lost
            out.append(GiveDisk(here.disk, here.epoch, clear=False))
        note = Log("error", f"Disk {here.disk} is lost for this incarnation: {here.lost}")
        return [note, *out, *self._report()]

    def _given_up(self, disk: DiskId, key: RegistrationKey) -> Outcome:
        here = self._of(disk)
        if key != here.key or key == NO_KEY:
            return []
        here.generation, here.key, here.granted = here.generation + 1, NO_KEY, 0
        return [*self._register(here), *self._report()]

    def _taken(self, disk: DiskId, epoch: Epoch, reason: str) -> Outcome:
        here = self._of(disk)
        if here.owning is not Owning.TAKING or here.epoch != epoch:
            return []
        if reason:
            here.owning, here.over, here.failure = Owning.NOT, epoch, reason
        else:
            here.owning = Owning.OWNED
        return [reports.owned(disk, epoch, reason)]

    def _given(self, event: DiskGiven) -> Outcome:
        here = self._of(event.disk)
        if here.owning is Owning.NOT or here.epoch != event.epoch:
            return []
        here.owning, here.over, here.failure = Owning.NOT, event.epoch, ""
        said = self._released(here, event.epoch, event.is_clean, event.reason)
        if not event.is_clean:
            # The next UseDisks registers a new key, because this node may be the only one that can
            # remove the old key. It gets no grant until the old key is gone.
            here.unclean_at, here.unclean_generation = event.epoch, here.generation
            here.generation, here.key, here.granted = here.generation + 1, NO_KEY, 0
            return [LetGo(here.disk), said, *self._report()]
        return [said]

    def _released(self, here: DiskHere, epoch: Epoch, is_clean: bool, reason: str = "") -> Said:
        generation = here.generation if here.key != NO_KEY else here.generation - 1
        if not is_clean and here.unclean_at is not None:
            generation = here.unclean_generation
        return reports.released(here.disk, epoch, is_clean, generation, reason)

    # ---- reports

    def welcomed(self) -> Outcome:
        """Report the full storage state to a new leader, if this node has shared storage."""
        return [] if self._folder is None else self._report()

    def _report(self) -> Outcome:
        """Build a complete report. A disk that is absent from it is not visible to this node."""
        statuses = tuple(
            status_of(here, here.seen)
            for _, here in sorted(self.disks.items())
            if here.seen is not None
        )
        volumes = tuple(status for _, status in sorted(self.volumes.items()))
        return [reports.report(statuses, volumes, self._folder or DisksSeen(()))]


def _take(order: OwnDisk) -> TakeDisk:
    is_private = order.role is DiskRole.VM
    return TakeDisk(order.cluster, order.disk, order.epoch, order.volume, is_private)
