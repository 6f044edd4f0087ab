"""A simulated CSV client: the real `VolumeClient` state machine with a simulated I/O layer."""

import collections
import itertools
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from agent.storage import events
from agent.storage.csv import client_events
from agent.storage.csv.client import VolumeClient
from agent.storage.errors import Conflict, DiskError, PathLost
from lab.verify.simulation.storage.owner_link import SimOwnerLink
from lab.verify.simulation.storage.san import BLOCK_BYTES
from protocol.disks import VolumeAccess, VolumeStatus
from protocol.names import Epoch, Member, NetworkName, VmName, VolumeName

if TYPE_CHECKING:
    from lab.verify.simulation.storage.disk_paths import DiskPath
    from lab.verify.simulation.storage.disks import SimDisks

RESUBMIT_DELAY_S = 0.05


@dataclass(eq=False, slots=True)
class GuestIo:
    """One guest read or write, across all retries.

    `done` gets None if it fails for good or is cancelled.
    """

    handle: int
    offset: int
    length: int
    data: bytes | None
    stamp: Any
    done: Callable[[bytes | None], None]
    was_sent: bool = False
    is_cancelled: bool = False
    allocates: bool = False
    """The write needs new space, which the owner refuses to a stale epoch of the VM."""


@dataclass(frozen=True, slots=True)
class OpenFile:
    """A file that is open or being opened."""

    path: str
    vm: VmName
    vm_epoch: Epoch


class SimVolumeClient:
    """One node's access to one shared volume."""

    def __init__(self, disks: "SimDisks", path: "DiskPath") -> None:
        self.disks, self.path, self.agent = disks, path, disks.agent
        self.machine = VolumeClient(self.agent.incarnation)
        self.volume = VolumeName("")
        self.files: dict[int, OpenFile] = {}
        self._owner: Member | None = None
        self._networks: tuple[NetworkName, ...] = ()
        self._handles = itertools.count(1)
        self._numbers = itertools.count(1)
        self._link: SimOwnerLink | None = None
        self._waiting: list[GuestIo] = []
        self._redirected: dict[int, tuple[int, GuestIo]] = {}
        self._in_flight: collections.Counter[int] = collections.Counter()
        self._draining: int | None = None

    @property
    def network(self) -> NetworkName:
        """The network of the current connection to the owner."""
        assert self._link is not None, "the volume has no owner"
        return self._link.network

    # ---- state machine

    def set_owner(self, order: events.AttachVolume) -> None:
        self.volume, self._owner = order.volume, order.owner
        self._networks = order.networks or self.agent.cluster.networks
        self.on_path_changed()
        self._feed(client_events.PlacementChanged(order.placement()))

    def stop(self) -> None:
        self._disconnect()
        for io in [*self._waiting]:
            io.done(None)

    def on_path_changed(self) -> None:
        path = self.path
        generation = path.key[-1] if path.key else self.machine.disk.generation
        seen = client_events.DiskAccessChanged(
            generation, path.is_usable, path.is_lost, "The path to the disk is lost."
        )
        self._feed(seen)

    def _feed(self, event: client_events.ClientEvent) -> None:
        for action in self.machine.handle(event):
            self._execute(action)

    def _execute(self, action: client_events.ClientAction) -> None:
        match action:
            case client_events.Connect():
                self._disconnect()
                assert self._owner is not None, "the placement names an owner"
                self._link = SimOwnerLink(self, self._owner, self._networks)
                self._link.connect()
            case client_events.Disconnect():
                self._disconnect()
            case client_events.Drain(route_generation):
                self._draining = route_generation
                self.agent.call_later(0.0, self._check_drained)
            case client_events.GiveUpKey(generation):
                self.path.give_up_key(generation)
            case client_events.RequestRedirect(route_generation, generation):
                self._send(("redirect", route_generation, generation))
            case client_events.RequestDirect(route_generation):
                self._send(("direct", route_generation))
            case client_events.RequestOpen(handle, path, _, vm, vm_epoch):
                self._send(("open", handle, path, vm, vm_epoch))
            case client_events.RefreshExtents(handle):
                if (file := self.files.get(handle)) is not None:
                    self._send(("open", handle, file.path, file.vm, file.vm_epoch))
            case client_events.Wake():
                waiting, self._waiting = self._waiting, []
                for io in waiting:
                    self.agent.call_later(0.0, self.submit, io)
            case client_events.ReportAccess(access, reason):
                self._report_status(access, reason)
            case client_events.ReturnGrant():
                pass  # simulated files have no grants

    def _report_status(self, access: VolumeAccess, reason: str) -> None:
        status = VolumeStatus(self.path.disk, self.volume, self.machine.epoch, access, reason)
        self.disks.report_volume_status(status)

    # ---- connection to the owner

    def _disconnect(self) -> None:
        if self._link is not None:
            self._link.close()
            self._link = None
        self._requeue_redirected()

    def _requeue_redirected(self) -> None:
        lost, self._redirected = self._redirected, {}
        for route_generation, io in lost.values():
            self._on_io_ended(route_generation)
            self._waiting.append(io)  # the state machine may not yet know that the link is gone
        if lost:
            self.agent.call_later(0.0, self._resubmit_waiting)

    def _resubmit_waiting(self) -> None:
        waiting, self._waiting = self._waiting, []
        for io in waiting:
            self.submit(io)

    def _send(self, message: Any) -> None:
        if self._link is not None:
            self._link.send(message)

    def on_owner_connected(self) -> None:
        self._feed(client_events.OwnerConnected(self.machine.epoch))

    def on_owner_lost(self, reason: str) -> None:
        self._requeue_redirected()
        self._feed(client_events.OwnerLost(self.machine.epoch, reason))

    def on_reply(self, message: Any) -> None:
        epoch = self.machine.epoch
        match message:
            case ("agreed", "redirect", route_generation):
                self._feed(client_events.RedirectAgreed(route_generation))
            case ("agreed", "direct", route_generation):
                self._feed(client_events.DirectAgreed(route_generation))
            case ("found", handle, extents):
                size = sum(extent.blocks for extent in extents) * BLOCK_BYTES
                self._feed(client_events.FileResolved(handle, epoch, handle, size, extents))
            case ("refused", handle, code, reason):
                self._feed(client_events.FileRefused(handle, epoch, code, reason))
            case ("done" | "undone", number, *rest):
                route_generation, io = self._redirected.pop(number)
                self._on_io_ended(route_generation)
                if rest:
                    io.done(rest[0])
                else:
                    self.agent.call_later(RESUBMIT_DELAY_S, self.submit, io)

    # ---- files

    def open(self, path: str, vm: VmName, vm_epoch: Epoch) -> int:
        handle = next(self._handles)
        self.files[handle] = OpenFile(path, vm, vm_epoch)
        self._feed(client_events.OpenRequested(handle, path, True, vm, vm_epoch))
        return handle

    def close(self, handle: int) -> None:
        if self.files.pop(handle, None) is not None:
            self._feed(client_events.FileClosed(handle))

    def submit(self, io: GuestIo) -> None:
        """Submit an I/O by the current route: direct, redirected or queued.

        A cancelled I/O ends here unless part of it may be in flight. In that case it waits until a
        route is open again, by which time the owner has finished it.
        """
        route = self.machine.route(io.handle, io.offset, io.length, io.data is not None)
        if io.is_cancelled and not (io.was_sent and isinstance(route, client_events.Wait)):
            return io.done(None)
        match route:
            case client_events.DirectIo() if io.allocates and self._is_epoch_stale(io.handle):
                io.done(None)
            case client_events.DirectIo(route_generation, runs):
                self._submit_direct(io, route_generation, runs[0].disk_offset // BLOCK_BYTES)
            case client_events.RedirectedIo(route_generation):
                io.was_sent = True
                open_file = self.files[io.handle]
                file = (open_file.path, str(open_file.vm), open_file.vm_epoch)
                number = next(self._numbers)
                self._in_flight[route_generation] += 1
                self._redirected[number] = (route_generation, io)
                self._send(("io", number, file, io.offset, io.length, io.data, io.stamp))
            case client_events.Wait():
                self._waiting.append(io)
            case client_events.PermanentFailure():
                io.done(None)
            case client_events.ConvertFirst():
                raise AssertionError("simulated files have no unwritten blocks")

    def has_lost_key(self, handle: int) -> bool:
        """Return whether the handle fails because this node's key was preempted."""
        file = self.machine.files.get(handle)
        return file is not None and file.lost_reason is not None

    def _is_epoch_stale(self, handle: int) -> bool:
        """Ask the owner's metadata, as an allocation does. The round trip is not modelled."""
        assert self._owner is not None, "direct I/O needs an owner"
        agent = self.agent.cluster.machines[self._owner.node].agent
        if agent is None or agent.disks is None:
            return False
        owner = agent.disks.owners.get(self.path.disk)
        if owner is None or owner.files is None:
            return False
        file = self.files[handle]
        return bool(owner.files.check_epoch(file.path, file.vm, file.vm_epoch))

    def _submit_direct(self, io: GuestIo, route_generation: int, lba: int) -> None:
        io.was_sent = True
        self._in_flight[route_generation] += 1

        def on_result(result: bytes | DiskError) -> None:
            if isinstance(result, PathLost):
                self._feed(client_events.IoFailed(route_generation, result.message))
            elif isinstance(result, Conflict):
                self._feed(client_events.KeyRefused(route_generation, result.message))
            self._on_io_ended(route_generation)
            if isinstance(result, bytes):
                io.done(result)
            else:
                self.agent.call_later(RESUBMIT_DELAY_S, self.submit, io)

        self.path.transfer(lba, io.length // BLOCK_BYTES, io.data, on_result, io.stamp)

    def cancel(self, io: GuestIo) -> None:
        """Cancel an I/O. It ends as soon as no part of it can be in flight."""
        io.is_cancelled = True
        if io in self._waiting and not io.was_sent:
            self._waiting.remove(io)
            io.done(None)

    def _on_io_ended(self, route_generation: int) -> None:
        self._in_flight[route_generation] -= 1
        self._check_drained()

    def _check_drained(self) -> None:
        route_generation = self._draining
        if route_generation is not None and not any(
            n for old, n in self._in_flight.items() if old < route_generation
        ):
            self._draining = None
            self._feed(client_events.Drained(route_generation))
