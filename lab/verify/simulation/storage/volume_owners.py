"""A simulated CSV owner: the real `VolumeOwner` state machine with a simulated I/O layer."""

import collections
from collections.abc import Callable, Coroutine, Iterable
from typing import TYPE_CHECKING, Any

from agent.storage import events
from agent.storage.csv import owner_events
from agent.storage.csv.owner import OwnerPhase, VolumeOwner
from agent.storage.csv.silence import PROGRESS_INTERVAL_S
from agent.storage.errors import DiskError, PathLost
from lab.verify.simulation.net import LinkEnd
from lab.verify.simulation.storage.san import BLOCK_BYTES
from lab.verify.simulation.storage.volume_files import HEAD_LBA, VolumeFiles
from protocol.disks import FenceTarget
from protocol.messages import WriteFile
from protocol.names import ClusterId, Epoch, Incarnation, VolumeName

if TYPE_CHECKING:
    from lab.verify.simulation.storage.disk_paths import DiskPath
    from lab.verify.simulation.storage.disks import SimDisks

POLL_INTERVAL_S = 0.02
Reply = Callable[..., None]


class SimVolumeOwner:
    """One node's ownership of one disk at one epoch."""

    def __init__(
        self, disks: "SimDisks", path: "DiskPath", cluster: ClusterId, epoch: Epoch
    ) -> None:
        self.disks, self.path, self.cluster, self.epoch = disks, path, cluster, epoch
        self.agent = disks.agent
        self.machine = VolumeOwner(cluster, self.agent.incarnation, path.key, epoch, disks.members)
        self.files: VolumeFiles | None = None
        self.in_flight: collections.Counter[Incarnation] = collections.Counter()
        """Redirected I/Os in flight to the disk, by client."""

        self._ends: dict[Incarnation, LinkEnd] = {}
        self._pending_requests: dict[int, tuple[str, int, Callable[[Any], None]]] = {}
        self._tokens = 0
        self._saving = False
        self._unsaved: list[Callable[[], None]] = []

    @property
    def _stamp(self) -> tuple[Any, ...]:
        return ("head", self.path.disk, self.epoch, self.agent.incarnation)

    # ---- state machine

    def start(self, volume: VolumeName) -> None:
        for action in self.machine.start(volume):
            self._execute(action)

    def on_own_order(self, volume: VolumeName) -> None:
        self._feed(owner_events.OwnOrdered(volume))

    def release(self, clear: bool) -> None:
        self._feed(owner_events.ReleaseOrdered(clear))

    def on_path_lost(self) -> None:
        if self.machine.phase is not OwnerPhase.OVER:
            self._feed(owner_events.Faulted("The owner's path to the disk is lost."))

    def on_members_changed(self, members: frozenset[Incarnation]) -> None:
        self._feed(owner_events.MembersChanged(members))

    def fence(self, incarnations: Iterable[FenceTarget], done: Callable[[], None]) -> None:
        """Fence these incarnations, and call `done` once none of their I/O is in flight."""
        incarnations = tuple(incarnations)
        self._feed(owner_events.FenceOrdered(incarnations))
        fenced = {incarnation.incarnation for incarnation in incarnations}

        def poll() -> None:
            if any(self.in_flight[incarnation] for incarnation in fenced):
                self.agent.call_later(POLL_INTERVAL_S, poll)
            else:
                done()

        poll()

    def _feed(self, event: owner_events.OwnerEvent) -> None:
        for action in self.machine.handle(event):
            self._execute(action)

    def _execute(self, action: owner_events.OwnerAction) -> None:
        match action:
            case owner_events.ReadReservation():
                self.path.run(self._read_reservation(), self._feed_result)
            case owner_events.Reserve():
                self._run(self.path.lun.reserve(), owner_events.Reserved())
            case owner_events.PreemptReservation(holder):
                self._run(self.path.lun.preempt(holder, abort=True), owner_events.Reserved())
            case owner_events.Mount():
                self.path.transfer(HEAD_LBA, 1, None, self._on_header_read)
            case owner_events.RemoveKeys(incarnation, generation, token):
                self._remove_keys(incarnation, generation, token)
            case owner_events.Quiesce():
                self._quiesce()
            case owner_events.Unmount(clear):
                self._unmount(clear)
            case owner_events.ReplyToClient(token, reason):
                self._answer(token, reason)
            case owner_events.DropClient(incarnation, reason):
                self._drop_client(incarnation, reason)
            case owner_events.ReportAcquired(reason):
                self._report_acquired(reason)
            case owner_events.ReportReleased(is_clean, reason):
                self._report_released(is_clean, reason)
            case owner_events.RevokeGrants():
                pass  # simulated files have no grants: each is one fixed extent

    def _report_acquired(self, reason: str) -> None:
        if not reason and self.machine.is_mounted:
            checks = self.agent.cluster.storage_checks
            checks.on_serving(self.path.disk, self.agent.incarnation, self.epoch)
        self.disks.post(events.DiskAcquired(self.path.disk, self.epoch, reason))

    def _report_released(self, is_clean: bool, reason: str) -> None:
        checks = self.agent.cluster.storage_checks
        checks.on_stopped_serving(self.path.disk, self.agent.incarnation)
        self.disks.post(events.DiskRelinquished(self.path.disk, self.epoch, is_clean, reason))

    # ---- reservation and mount

    def _feed_result(self, result: owner_events.OwnerEvent | DiskError) -> None:
        self._feed(
            owner_events.Faulted(result.message) if isinstance(result, DiskError) else result
        )

    def _run(self, work: Coroutine[Any, Any, None], success: owner_events.OwnerEvent) -> None:
        self.path.run(work, lambda error: self._feed_result(error or success))

    async def _read_reservation(self) -> owner_events.OwnerEvent:
        lun = self.path.lun
        return owner_events.ReservationRead(await lun.holder(), await lun.keys())

    def _on_header_read(self, result: bytes | DiskError) -> None:
        if isinstance(result, DiskError):
            return self._feed_result(result)
        files = VolumeFiles.read(result)
        if files is None or files.epoch > self.epoch:
            error = "The volume is missing or belongs to a newer owner."
            return self._feed(owner_events.Faulted(error, is_refusal=True))
        files.epoch = self.epoch
        self.files = files
        self.save(lambda: self._feed(owner_events.Mounted(())))

    def save(self, done: Callable[[], None]) -> None:
        """Write the header, then call `done`.

        One write is in flight at a time and can batch several changes.
        """
        self._unsaved.append(done)
        if not self._saving:
            self._save()

    def _save(self) -> None:
        assert self.files is not None
        waiting, self._unsaved, self._saving = self._unsaved, [], True

        def on_written(result: bytes | DiskError) -> None:
            self._saving = False
            if isinstance(result, DiskError):
                return self._feed_result(result)
            for done in waiting:
                done()
            if self._unsaved:
                self._save()

        self.path.transfer(HEAD_LBA, 1, self.files.encode(), on_written, self._stamp)

    def _quiesce(self) -> None:
        if self._saving or self.in_flight.total():
            self.agent.call_later(POLL_INTERVAL_S, self._quiesce)
        else:
            self._feed(owner_events.Quiesced())

    def _unmount(self, clear: bool) -> None:
        if clear:
            self._run(self.path.lun.clear(), owner_events.Unmounted())
        else:
            self._feed(owner_events.Unmounted())

    def _remove_keys(self, incarnation: Incarnation, generation: int, token: int) -> None:
        def on_removed(result: str | DiskError) -> None:
            if isinstance(result, PathLost):
                self._feed_result(result)
            if result:
                self._feed(owner_events.KeyRemovalFailed(incarnation, token, str(result)))
            else:
                self._feed(owner_events.KeysRemoved(incarnation, generation, token))

        self.path.fence(self.cluster, (FenceTarget(incarnation, generation),), on_removed)

    # ---- clients

    def admit_client(self, incarnation: Incarnation, end: LinkEnd, send: Reply) -> None:
        """Admit a client once the requests of its earlier connection can no longer write."""
        denied = self.machine.check_attach(incarnation)
        if denied is not None:
            return send(("denied", denied.reason))
        self._drop_client(incarnation, "The same node opened a new connection.")
        self._ends[incarnation] = end

        def poll(silent_s: float) -> None:
            if not end.is_open:
                return
            if not self.in_flight[incarnation]:
                self._feed(owner_events.ClientAttached(incarnation))
                return send(("attached",))
            if silent_s >= PROGRESS_INTERVAL_S:
                send(("progress",))
                silent_s = 0.0
            self.agent.call_later(POLL_INTERVAL_S, poll, silent_s + POLL_INTERVAL_S)

        poll(0.0)

    def _drop_client(self, incarnation: Incarnation, reason: str) -> None:
        if (end := self._ends.pop(incarnation, None)) is not None:
            end.link_ref[0].close(end, reason)

    def on_message(self, incarnation: Incarnation, end: LinkEnd, send: Reply, message: Any) -> None:
        if self._ends.get(incarnation) is not end:
            return
        match message:
            case ("redirect", route_generation, generation):
                token = self._new_token("redirect", route_generation, send)
                self._feed(owner_events.RedirectRequested(incarnation, generation, token))
            case ("direct", route_generation):
                self._feed(
                    owner_events.DirectRequested(
                        incarnation, self._new_token("direct", route_generation, send)
                    )
                )
            case ("open", handle, path, vm, vm_epoch):
                self._open(send, handle, path, vm, vm_epoch)
            case ("io", number, file, offset, length, data, stamp):
                self._serve_io(incarnation, send, number, file, offset, length, data, stamp)

    def _new_token(self, kind: str, route_generation: int, send: Callable[[Any], None]) -> int:
        self._tokens += 1
        self._pending_requests[self._tokens] = (kind, route_generation, send)
        return self._tokens

    def _answer(self, token: int, reason: str) -> None:
        kind, route_generation, send = self._pending_requests.pop(token)
        send(("agreed", kind, route_generation) if not reason else ("denied", reason))

    def _open(
        self, send: Callable[[Any], None], handle: int, path: str, vm: str, vm_epoch: int
    ) -> None:
        files = self.files
        if files is None or self.machine.phase is not OwnerPhase.OWNED:
            return send(("denied", "The volume is not mounted on this node."))
        if error := files.check_epoch(path, vm, vm_epoch):
            return send(("refused", handle, "stale-epoch", error))
        file = files.record_open(path, vm, vm_epoch)
        self.save(lambda: send(("found", handle, file.extents)))

    def _serve_io(
        self,
        incarnation: Incarnation,
        send: Callable[[Any], None],
        number: int,
        file: tuple[str, str, int],
        offset: int,
        length: int,
        data: bytes | None,
        stamp: Any,
    ) -> None:
        agent, (path, vm, vm_epoch) = self.agent, file
        has_lease = agent.lease.end_s > agent.machine.clock.now
        request = WriteFile(number, 0, offset, True, length)
        denied = self.machine.check_request(incarnation, request, has_lease)
        if denied is not None:
            return send(("denied", denied.reason))
        if self.files is None or path not in self.files.files:
            return send(("undone", number))
        if self.files.check_epoch(path, vm, vm_epoch):
            return send(("done", number, None))
        lba = self.files.files[path].extents[0].start + offset // BLOCK_BYTES
        self.in_flight[incarnation] += 1

        def on_result(result: bytes | DiskError) -> None:
            self.in_flight[incarnation] -= 1
            if isinstance(result, DiskError):
                send(("undone", number))
                return self._feed_result(result)
            send(("done", number, result))

        self.path.transfer(lba, length // BLOCK_BYTES, data, on_result, stamp)
