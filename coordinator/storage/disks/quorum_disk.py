"""SAN disks as quorum witnesses: lookup, validation, and moving them out of and into Available
Storage.

A witness disk has no owner. A node registers with it only to acquire it, and holds it through its
own reservation. The row only records the role, and the disk reconciler does not assign or fence it.
"""

from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.requests import Declined
from coordinator.storage.disks import offline, queries, waits
from coordinator.store.disk_rows import DiskRow, DiskState, disk_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.disks import (
    WITNESS_BYTES_MIN,
    DiskContent,
    DiskId,
    DiskRole,
    DiskStatus,
    witness_disk,
    witness_path,
)
from protocol.error_codes import ErrorCode
from protocol.names import NO_VOLUME, Epoch, Witness, WitnessKind
from protocol.naming import DEFAULT_WITNESS_NAME


def is_folder(path: str) -> bool:
    return path.startswith(("/", "\\\\"))


def resolve_witness(state: CoreState, witness: Witness) -> Witness | Declined:
    """Return `witness` with a disk name or id resolved to that disk's witness path."""
    path = witness.path
    if witness.kind is not WitnessKind.DISK or not path.strip() or is_folder(path):
        return witness
    name_or_id = witness_disk(path) or DiskId(path)
    row = queries.by_name(state, name_or_id)
    if row is None and witness_disk(path) is None and name_or_id not in queries.available(state):
        message = (
            f"There is no disk {path!r} to use as a witness: name one that `hvlab disk list` "
            "shows, or give the full path of a folder."
        )
        return Declined(ErrorCode.UNKNOWN_DISK, message)
    disk = name_or_id if row is None else row.id
    current = None if state.cache.view is None else state.cache.view.view.votes.witness
    if current is not None and current.path == witness_path(disk):
        return current  # already the witness, possibly under another name
    name = row.name if row is not None and witness.name == DEFAULT_WITNESS_NAME else witness.name
    return replace(witness, name=name, path=witness_path(disk))


def check_witness_disk(state: CoreState, witness: Witness) -> Declined | None:
    """Return a refusal if the disk cannot be the witness.

    Nodes that have not reported yet are ignored.
    """
    disk = witness_disk(witness.path)
    if disk is None:
        return None
    if witness.kind is not WitnessKind.DISK:
        message = f"{witness.path} is a disk: a file share witness needs the path of a folder."
        return Declined(ErrorCode.BAD_WITNESS, message)
    if refusal := queries.check_not_in_other_cluster(state, disk):
        return refusal
    row, seen = state.cache.disks.get(disk), queries.seen_by(state, disk)
    name = disk if row is None else row.name
    if row is not None and row.role is DiskRole.WITNESS:
        return None
    if row is not None and (refusal := _check_unused(row)):
        return refusal
    reported = [a for a in queries.members(state) if a.storage is not None]
    if missing := sorted(a.node for a in reported if a.node not in seen):
        message = (
            f"Disk {name} is not visible to {', '.join(missing)}: a witness must be reachable "
            "from all nodes (5957)."
        )
        return Declined(ErrorCode.DISK_NOT_SHARED, message)
    return next(
        (problem for s in seen.values() if (problem := _check_size_and_content(name, s))), None
    )


def _check_unused(row: DiskRow) -> Declined | None:
    if row.role is not DiskRole.AVAILABLE:
        message = (
            f"{row.name} is not in Available Storage (5965); its role is {row.role.value}: a "
            "witness needs a dedicated disk (5928)."
        )
        return Declined(ErrorCode.NOT_AVAILABLE_STORAGE, message)
    if row.maintenance or row.leaving or row.state in (DiskState.PENDING, DiskState.RELEASING):
        message = (
            f"{row.name} is busy ({row.state.value}) or in maintenance mode: try again when it is "
            "available."
        )
        return Declined(ErrorCode.DISK_BUSY, message, waits_for=waits.handover_of(row))
    return None


def _check_size_and_content(name: str, status: DiskStatus) -> Declined | None:
    if status.size_bytes < WITNESS_BYTES_MIN:
        message = (
            f"Disk {name} has {status.size_bytes} bytes, but a witness needs {WITNESS_BYTES_MIN}: "
            "use a larger LUN."
        )
        return Declined(ErrorCode.DISK_TOO_SMALL, message)
    if status.content in (DiskContent.OURS, DiskContent.FOREIGN, DiskContent.DAMAGED):
        message = (
            f"Disk {name} holds {status.content.description}, which a witness would destroy: "
            "choose a blank disk."
        )
        is_damaged = status.content is DiskContent.DAMAGED
        return Declined(ErrorCode.DISK_NOT_BLANK, message, is_lab_limit=not is_damaged)
    return None


def witness_disks(state: CoreState) -> set[DiskId]:
    """Return the witness disks of the committed view and of the latest view."""
    views = [state.committed_view] if state.committed_view is not None else []
    if state.cache.view is not None:
        views.append(state.cache.view.view)
    witnesses = (view.votes.witness for view in views)
    disks = (witness_disk(witness.path) for witness in witnesses if witness is not None)
    return {disk for disk in disks if disk is not None}


def is_witness(state: CoreState, disk: DiskId) -> bool:
    return disk in witness_disks(state)


def puts_for(
    state: CoreState, witness: Witness | None
) -> tuple[tuple[str, dict[str, object]], ...]:
    """Return the write that gives a clustered disk the witness role and removes its owner."""
    disk = None if witness is None else witness_disk(witness.path)
    row = None if disk is None else state.cache.disks.get(disk)
    if row is None or row.role is DiskRole.WITNESS:
        return ()
    return ((disk_key(row.id), _as_witness(row).data()),)


def _as_witness(row: DiskRow) -> DiskRow:
    return replace(
        row,
        role=DiskRole.WITNESS,
        state=DiskState.OFFLINE,
        owner=None,
        owner_incarnation=None,
        epoch=Epoch(row.epoch + 1),
        volume=NO_VOLUME,
        move_to=None,
        reason="",
    )


def is_released(state: CoreState) -> bool:
    """Return whether every member has released any former witness.

    Releasing a witness writes to it, which preempts whichever node holds the disk, so it must not
    be reused earlier.
    """
    view, members = state.committed_view, queries.members(state)
    if view is None or len(members) < len(view.members):
        return False
    statuses = [agent.witness for agent in members if agent.witness is not None]
    return not any(status.is_former or status.index < view.votes.index for status in statuses)


def former_witnesses(state: CoreState) -> tuple[DiskId, ...]:
    """Return the disks that still have the witness role, but no vote in the latest view."""
    witness = None if state.cache.view is None else state.cache.view.view.votes.witness
    current = None if witness is None else witness_disk(witness.path)
    rows = queries.sorted_disks(state)
    return tuple(row.id for row in rows if row.role is DiskRole.WITNESS and row.id != current)


def is_returning(state: CoreState, disk: DiskId) -> bool:
    """Return whether a former witness has yet to come online in Available Storage."""
    row = state.cache.disks.get(disk)
    if row is None or is_witness(state, disk) or offline.is_wanted_offline(state, row):
        return False
    return row.role is DiskRole.WITNESS or row.state is not DiskState.ONLINE


def disks_with_stale_role(state: CoreState) -> list[DiskId]:
    """Return the disks whose stored role disagrees with the vote configuration."""
    wanted, rows = witness_disks(state), state.cache.disks
    wrong = [
        row.id
        for row in queries.sorted_disks(state)
        if (row.role is DiskRole.WITNESS) != (row.id in wanted)
    ]
    return [*wrong, *(d for d in sorted(wanted) if d not in rows and queries.seen_by(state, d))]


@dataclass(frozen=True, slots=True)
class ReconcileWitnessRole(InternalPlan):
    """Bring a disk's role in line with the vote configuration.

    A witness disk gets a row as soon as a node sees it. It returns to Available Storage once a view
    without it is committed and its holder has released it.
    """

    disk: DiskId

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        if self.disk not in disks_with_stale_role(core_state):
            return None
        row = core_state.cache.disks.get(self.disk)
        if row is None:
            status = next(iter(queries.seen_by(core_state, self.disk).values()))
            row = queries.new_row(core_state, status, DiskRole.WITNESS)
            log_entry = entries.witness_disk_assigned(row.name)
        elif row.role is DiskRole.WITNESS and is_released(core_state):
            row = replace(row, role=DiskRole.AVAILABLE, epoch=Epoch(row.epoch + 1))
            log_entry = entries.witness_disk_released(row.name)
        elif row.role is DiskRole.AVAILABLE:
            row, log_entry = _as_witness(row), entries.witness_disk_assigned(row.name)
        else:
            return None
        return WriteSet(puts=((disk_key(row.id), row.data()),), log_entries=(log_entry,))
