"""Has the owners list their volumes whenever the database and the files may have come apart.

A leader does not learn of every restore, so it reconciles every volume once in its term.
It does so again when a volume is added, comes back from being offline, or turns out to hold an
unknown file. Until then nothing is removed from the volume, and a disk that is being mounted stays
OnlinePending, so that no VM starts from it.

Each node's local storage counts as one more volume. Most have no files, so one that the database
does not name is first listed alone.
"""

from dataclasses import dataclass, field

from coordinator.storage.disks import fencing, queries
from coordinator.storage.disks.node_sync import ResendLimiter
from coordinator.storage.disks.owners import RecordOwned
from coordinator.storage.disks.reconciled import awaits_reconciliation, listing_owner
from coordinator.storage.disks.states import is_owned_at
from coordinator.storage.reconciliation import drives
from coordinator.storage.reconciliation.plan import ReconcileVolumes
from coordinator.storage.reconciliation.survey import Contents, Survey
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from protocol.disks import DiskId
from protocol.messages import ListVolume, VolumeListed
from protocol.names import Epoch, Incarnation, NodeName
from protocol.vm_files import node_of

WAIT_MAX_S = 10.0
"""How long a volume waits for others to be mounted, on which its VMs may have newer files."""


@dataclass(slots=True)
class _Round:
    """One request to all owners. It starts again if a volume is unmounted before it is listed."""

    number: int
    epochs: dict[DiskId, Epoch]
    survey: Survey
    next_part: dict[DiskId, int]
    """The part that is expected of each volume that is not completely listed."""

    began_at: float
    is_narrow: bool
    """Whether the round lists only local storage that is expected to be empty."""

    plan: ReconcileVolumes | None = None
    requests: ResendLimiter = field(default_factory=ResendLimiter)


class VolumeListings:
    """Runs one round of listings at a time. A new leader starts with a new instance."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._listing_count = 0
        self._round: _Round | None = None
        self._mounts: dict[DiskId, RecordOwned] = {}
        """Mounts that are recorded once their volumes are reconciled."""

        self._due_since: float | None = None
        self._drives_with_files: set[DiskId] = set()
        self._silent_until: dict[DiskId, float] = {}
        """Drives that were not listed in time. They must not hold up the volumes."""

        context.state.reconciled_volumes.clear()

    def on_owned(self, report: RecordOwned) -> None:
        """Record an owner's report, but a successful mount not before its volume is reconciled."""
        if report.reason or not self._must_wait(report):
            self._context.writer.put(report, urgent=True)
        else:
            self._mounts[report.disk] = report
            self.advance()

    def _must_wait(self, mount: RecordOwned) -> bool:
        state = self._context.state
        row = state.cache.disks.get(mount.disk)
        return (
            row is not None
            and is_owned_at(row, mount.incarnation, mount.epoch)
            and not (row.format_as or row.offline)
            and (awaits_reconciliation(state, row) or self._awaits_fence(row))
        )

    def _awaits_fence(self, row: DiskRow) -> bool:
        """Return whether a mount that waited for reconciliation now waits for its fence."""
        return row.id in self._mounts and bool(fencing.pending_fences(self._context.state, row))

    def relist(self) -> None:
        """Reconcile all volumes again, because a job may have met or left unknown files."""
        self._round = None  # its listings may be older than the job's end
        self._context.state.reconciled_volumes.clear()
        self.advance()

    def advance(self) -> None:
        state = self._context.state
        rows = [row for row in queries.sorted_disks(state) if queries.has_files(row)]
        rows += drives.tops(state)
        state.reconciled_volumes &= {row.id for row in rows if not row.offline}
        for disk in [disk for disk, mount in self._mounts.items() if not self._must_wait(mount)]:
            self._context.writer.put(self._mounts.pop(disk), urgent=True)
        if self._round is not None and state.now > self._round.began_at + WAIT_MAX_S:
            silent = filter(node_of, self._round.next_part)
            self._silent_until |= dict.fromkeys(silent, state.now + WAIT_MAX_S)
        mounted = {row.id: row for row in rows if self._is_listable(row)}
        if self._round is not None and any(
            disk not in mounted or mounted[disk].epoch != self._round.epochs[disk]
            for disk in self._round.next_part
        ):
            self._round = None
        self._round = self._round or self._begin(rows, mounted)
        if self._round is None:
            return
        for disk in self._round.next_part:
            self._request(self._round, mounted[disk])
        if not self._round.next_part:
            self._finish(self._round)

    def _finish(self, round_: _Round) -> None:
        state, survey = self._context.state, round_.survey
        if not round_.is_narrow:
            round_.plan = round_.plan or ReconcileVolumes(drives.by_location(state, survey))
            self._context.writer.put(round_.plan)
            return
        for disk, contents in survey.contents.items():
            has_files = contents.folders or contents.vhds
            (self._drives_with_files if has_files else state.reconciled_volumes).add(disk)
        self._round = None
        self.advance()

    def _is_listable(self, row: DiskRow) -> bool:
        is_mounted = row.state is DiskState.ONLINE or row.id in self._mounts
        owner = listing_owner(self._context.state, row)
        is_silent = self._context.state.now < self._silent_until.get(row.id, 0.0)
        return is_mounted and not (row.offline or is_silent) and owner is not None

    def _may_have_files(self, row: DiskRow) -> bool:
        if not queries.is_local(row):
            return True
        if row.owner is not None and self._context.state.cache.nodes[row.owner].is_unread:
            return True
        return row.id in self._drives_with_files or drives.is_named(self._context.state, row.owner)

    def _begin(self, rows: list[DiskRow], mounted: dict[DiskId, DiskRow]) -> _Round | None:
        state = self._context.state
        due = frozenset(mounted.keys() - state.reconciled_volumes)
        if not due:
            self._due_since = None
            return None
        if not any(self._may_have_files(mounted[disk]) for disk in due):
            return self._new_round(due, {disk: mounted[disk].epoch for disk in sorted(due)}, True)
        self._due_since = state.now if self._due_since is None else self._due_since
        is_shared = any(queries.takes_any_vm(mounted[disk]) for disk in due)
        is_early = _is_copy_ending(state) or (
            is_shared and any(row.id not in mounted and _is_coming(state, row) for row in rows)
        )
        if is_early and state.now < self._due_since + WAIT_MAX_S:
            return None
        epochs = {
            disk: row.epoch
            for disk, row in mounted.items()
            if disk in due or (is_shared and queries.takes_any_vm(row))
        }
        return self._new_round(due, epochs, False)

    def _new_round(
        self, due: frozenset[DiskId], epochs: dict[DiskId, Epoch], is_narrow: bool
    ) -> _Round:
        state, contents = self._context.state, {disk: Contents() for disk in epochs}
        survey = Survey(due, contents, {**state.cache.vms}, {**state.cache.detached_vhds})
        self._listing_count += 1
        return _Round(
            self._listing_count, epochs, survey, dict.fromkeys(epochs, 0), state.now, is_narrow
        )

    def _request(self, round_: _Round, row: DiskRow) -> None:
        state = self._context.state
        owner = listing_owner(state, row)
        assert owner is not None, row.id
        message = ListVolume(
            *self._context.header(owner), disk=row.id, epoch=row.epoch, listing=round_.number
        )
        if round_.requests.should_send((owner.link, row.id), message, state.now):
            self._context.send(owner, message)

    def on_listed(self, report: VolumeListed) -> None:
        round_, state = self._round, self._context.state
        if round_ is None or (report.term, report.listing) != (state.term, round_.number):
            return
        if report.disk not in round_.next_part or report.part not in (
            0,
            round_.next_part[report.disk],
        ):
            return
        if report.part == 0:  # the request may have been repeated
            round_.survey.contents[report.disk] = Contents()
        round_.survey.contents[report.disk].add(report)
        round_.next_part[report.disk] = report.part + 1
        if report.part + 1 == report.parts:
            del round_.next_part[report.disk]
            self.advance()

    def on_reconciled(self, plan: ReconcileVolumes) -> None:
        if self._round is None or self._round.plan != plan:
            return  # `relist` has begun another round
        self._context.state.reconciled_volumes |= plan.survey.due
        self._round, self._due_since = None, None
        self.advance()


def _is_coming(state: CoreState, row: DiskRow) -> bool:
    """Return whether a shared volume is about to be mounted, or its owner about to report."""
    if not queries.is_csv(row) or row.offline:
        return False
    if row.state is DiskState.ONLINE and state.in_committed_view(row.owner, row.owner_incarnation):
        owner = state.agents.by_incarnation(row.owner, row.owner_incarnation)
        return owner is None or owner.storage is None
    return any(status.paths_up for status in queries.seen_by(state, row.id).values())


def _is_copy_ending(state: CoreState) -> bool:
    """Return whether a move or transfer is about to be closed, so that its VM can be compared."""
    copiers: list[tuple[NodeName, Incarnation]] = []
    for vm in state.cache.vms.values():
        if vm.move is not None and vm.is_moving_storage:
            if not vm.move.is_open:
                return True
            copiers.append((vm.move.copier or vm.owner, vm.move.incarnation))
        if vm.transfer is not None and vm.transfer.is_open:
            copiers.append((vm.transfer.node, vm.transfer.incarnation))
    return not all(state.in_committed_view(*copier) for copier in copiers)
