"""Operator requests for shared volumes: add, remove, rename and redirect."""

from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.requests import Declined, Request
from coordinator.storage.disks import queries
from coordinator.storage.disks.plans import disk_busy, not_available_storage
from coordinator.storage.disks.reconciled import listing_owner
from coordinator.storage.disks.states import as_available, transition
from coordinator.storage.vm import delete_cleanup, dependents
from coordinator.storage.volumes.settings import FOLDER_NAME, FOLDER_NAME_HINT, csv_enabled
from coordinator.store.disk_rows import DiskRow, DiskState, disk_key
from coordinator.store.rows import CLUSTER
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, WriteSet
from protocol.advice import advise
from protocol.disks import VOLUME_BYTES_MIN, DiskContent, DiskRole, volume_label
from protocol.error_codes import ErrorCode
from protocol.names import VolumeName
from protocol.naming import is_file_name, name_key


@dataclass(frozen=True, slots=True)
class AddSharedVolume(Request):
    """Turn a disk in Available Storage into a shared volume (Add-ClusterSharedVolume).

    `force` formats over existing content.
    """

    disk: str
    force: bool = False


class AddSharedVolumePlan(Operation[AddSharedVolume]):
    """Add-ClusterSharedVolume: turn a disk in Available Storage into a volume on all nodes.

    A blank disk or former witness is formatted, and an existing hvlab volume is kept. Other content
    is refused unless `force` is set, which always formats.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if not csv_enabled(core_state.cache.cluster):
            message = (
                "Cluster Shared Volumes are not enabled: enable them first (`hvlab csv enable`)."
            )
            return Declined(ErrorCode.CSV_DISABLED, message)
        row = queries.by_name(core_state, self.body.disk)
        if row is None:
            return queries.unknown_disk(core_state, self.body.disk)
        if row.role is not DiskRole.AVAILABLE:
            return not_available_storage(row)
        if row.state is not DiskState.ONLINE or row.owner is None or row.maintenance:
            return disk_busy(row)
        refusal = check_can_hold_volume(core_state, row, self.body.force)
        if refusal is not None:
            return refusal
        pending = transition(row, "remount")
        assert pending is not None, row.state
        content = content_of(core_state, row)
        formats = self.body.force or content in (DiskContent.BLANK, DiskContent.WITNESS)
        if formats and (refusal := dependents.check_formattable(core_state, row)):
            return refusal
        if formats and (erased := core_state.cache.detached_index.by_disk[row.id][:PART_ROWS]):
            log_entries = (
                entries.vhd_changed(vhd.path, f"erased from {row.name}") for vhd in erased
            )
            keys = tuple(vhd.key for vhd in erased)
            return WriteSet(deletes=keys, log_entries=tuple(log_entries), is_partial=True)
        volume = next_volume_name(core_state, row)
        row = replace(
            pending,
            role=DiskRole.CSV,
            volume=volume,
            format_as=new_label(core_state, row, self.body.force) if formats else "",
            overwrite=self.body.force,
            is_unread=not formats and listing_owner(core_state, row) is not None,
            reason="",
        )
        log_entry = entries.volume_added(row.name, volume)
        return WriteSet(
            read_set=(CLUSTER,), puts=((disk_key(row.id), row.data()),), log_entries=(log_entry,)
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        row = queries.by_name(state, self.body.disk)
        return {"disk": self.body.disk, "volume": "" if row is None else row.volume}


def content_of(state: CoreState, row: DiskRow) -> DiskContent:
    """Return the kind of content that the disk's owner found on it."""
    status = None if row.owner is None else queries.seen_by(state, row.id).get(row.owner)
    return DiskContent.UNKNOWN if status is None else status.content


def new_label(state: CoreState, row: DiskRow, overwrites: bool = False) -> str:
    """Return a label that the disk does not have, or its owner would skip the format as a repeat.

    A volume that is overwritten may be of the same epoch, so the number of events sets them apart.
    """
    cluster = state.cache.cluster
    number = row.number + (state.cache.counter.events if overwrites else 0)
    return volume_label("" if cluster is None else cluster.id, number, row.epoch)


def check_can_hold_volume(state: CoreState, row: DiskRow, force: bool) -> Declined | None:
    """Return a refusal if the disk cannot hold an hvlab volume."""
    if row.size_bytes < VOLUME_BYTES_MIN:
        message = (
            f"{row.name} has {row.size_bytes} bytes, but a volume needs {VOLUME_BYTES_MIN}: use a "
            "larger LUN (5964)."
        )
        return Declined(ErrorCode.DISK_TOO_SMALL, message)
    content = content_of(state, row)
    if content is DiskContent.UNKNOWN:
        message = f"No node has read {row.name} yet: try again in a moment."
        return Declined(ErrorCode.DISK_UNREAD, message)
    if content in (DiskContent.FOREIGN, DiskContent.DAMAGED) and not force:
        message = (
            f"{row.name} holds {content.description} (5964), and formatting would destroy it. "
            f"`{advise('csv add', row.name, force=True)}` formats it anyway."
        )
        is_damaged = content is DiskContent.DAMAGED
        return Declined(ErrorCode.DISK_NOT_BLANK, message, is_lab_limit=not is_damaged)
    return None


def _names_of_others(state: CoreState, row: DiskRow) -> set[str]:
    """Return the names that the volume on `row` cannot have, because they select something else."""
    cache = state.cache
    others = (other for other in cache.disks.values() if other.id != row.id)
    names: list[str] = [name for other in others for name in (other.volume, other.name)]
    names += [] if cache.cluster is None else dict(cache.cluster.cluster_group.labels).values()
    return {*map(name_key, names), *cache.group_index.by_label.keys()}


def next_volume_name(state: CoreState, row: DiskRow) -> VolumeName:
    """Return `VolumeN` with the lowest unused N."""
    taken = _names_of_others(state, row)
    number = next(n for n in range(1, len(taken) + 2) if f"volume{n}" not in taken)
    return VolumeName(f"Volume{number}")


def _find_volume(state: CoreState, name: str) -> DiskRow | Declined:
    row = queries.by_name(state, name)
    return row if row is not None and queries.is_csv(row) else queries.unknown_volume(state, name)


@dataclass(frozen=True, slots=True)
class RemoveSharedVolume(Request):
    """Return a shared volume to Available Storage (Remove-ClusterSharedVolume)."""

    volume: str


class RemoveSharedVolumePlan(Operation[RemoveSharedVolume]):
    """Remove-ClusterSharedVolume: return a volume without VM files to Available Storage."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = _find_volume(core_state, self.body.volume)
        if isinstance(row, Declined):
            return row
        if refusal := dependents.check_volume_unused(core_state, row):
            return refusal
        if refusal := delete_cleanup.check_no_pending_removals(core_state, row):
            return refusal
        if row.state in (DiskState.PENDING, DiskState.RELEASING):
            return disk_busy(row)
        log_entry = entries.volume_removed(row.name, row.volume)
        available = as_available(transition(row, "remount") or row)
        return WriteSet(puts=((disk_key(row.id), available.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"volume": self.body.volume}


@dataclass(frozen=True, slots=True)
class RenameSharedVolume(Request):
    """Rename a shared volume's folder."""

    volume: str
    name: str


class RenameSharedVolumePlan(Operation[RenameSharedVolume]):
    """Rename the volume's folder on all nodes."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = _find_volume(core_state, self.body.volume)
        if isinstance(row, Declined):
            return row
        if not FOLDER_NAME.fullmatch(self.body.name):
            message = f"Invalid volume name {self.body.name[:80]!r}: {FOLDER_NAME_HINT}"
            return Declined(ErrorCode.BAD_NAME, message, is_lab_limit=is_file_name(self.body.name))
        others = _names_of_others(core_state, row)
        if self.body.name.lower() in others or self.body.name == row.volume:
            message = f"A volume or resource named {self.body.name!r} exists: choose another name."
            return Declined(ErrorCode.VOLUME_EXISTS, message)
        if refusal := dependents.check_volume_unused(core_state, row):
            return refusal
        if row.state in (DiskState.PENDING, DiskState.RELEASING):
            return disk_busy(row)
        log_entry = entries.volume_renamed(row.name, row.volume, VolumeName(self.body.name))
        renamed = replace(transition(row, "remount") or row, volume=VolumeName(self.body.name))
        return WriteSet(puts=((disk_key(row.id), renamed.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"volume": self.body.name}


@dataclass(frozen=True, slots=True)
class RedirectVolume(Request):
    """Turn redirected access on or off."""

    volume: str
    on: bool


class RedirectVolumePlan(Operation[RedirectVolume]):
    """Turn redirected access on or off for all nodes except the owner."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = _find_volume(core_state, self.body.volume)
        if isinstance(row, Declined):
            return row
        if row.redirected == self.body.on:
            message = (
                f"Redirected access is already {'on' if self.body.on else 'off'} for {row.volume}."
            )
            return Declined(ErrorCode.AS_IT_WAS, message)
        log_entry = entries.redirection_set(row.name, row.volume, self.body.on)
        changed = replace(row, redirected=self.body.on)
        return WriteSet(puts=((disk_key(row.id), changed.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"volume": self.body.volume, "redirected": self.body.on}
