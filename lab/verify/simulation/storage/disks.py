"""A simulated agent's I/O layer for shared disks: executes the actions of `agent.storage.events`
against the simulated SAN.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from agent.storage import events
from agent.storage.errors import DiskError
from lab.verify.simulation.net import LinkEnd
from lab.verify.simulation.storage.disk_paths import DiskPath
from lab.verify.simulation.storage.initiator import SimInitiator
from lab.verify.simulation.storage.san import SimSan
from lab.verify.simulation.storage.volume_clients import SimVolumeClient
from lab.verify.simulation.storage.volume_files import HEAD_LBA, VolumeFiles
from lab.verify.simulation.storage.volume_owners import SimVolumeOwner
from protocol.disks import (
    DiskContent,
    DiskId,
    VolumeStatus,
)
from protocol.names import Epoch, Incarnation

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent


class SimDisks:
    """The disk paths, volume owners and volume clients of one agent incarnation."""

    def __init__(self, agent: "SimAgent", san: SimSan) -> None:
        self.agent, self.san = agent, san
        self.members: frozenset[Incarnation] = frozenset()
        self.initiator = SimInitiator(agent, san)
        self.paths = {disk: DiskPath(self, disk) for disk in san.lun_of}
        self.owners: dict[DiskId, SimVolumeOwner] = {}
        self.clients: dict[DiskId, SimVolumeClient] = {}
        self._client_ends: list[LinkEnd] = []
        self._last_scan: events.DisksSeen | None = None
        self.initiator.watch(
            self._on_paths_changed, lambda disk, *loss: self.paths[disk].on_conflict(*loss)
        )

    def start(self) -> None:
        self.initiator.connect()
        self._report()

    def terminate(self) -> None:
        for end in self._client_ends:
            end.link_ref[0].close(end, "The owner exited.")

    def handlers(self) -> dict[type[Any], Callable[[Any], None]]:
        return {
            events.UseDisk: lambda act: self.paths[act.disk].use_key(act.key),
            events.StopUsingDisk: lambda act: self.paths[act.disk].release(),
            events.AdmitDisk: lambda act: self.paths[act.disk].lun.admit(act.registrations),
            events.FenceIncarnations: self._fence,
            events.AcquireDisk: self._acquire,
            events.RelinquishDisk: self._release,
            events.FormatVolume: self._format,
            events.RunVolumeCheck: self._check_volume,
            events.AttachVolume: self._attach_volume,
            events.DetachVolume: self._detach_volume,
            events.SetMembers: self._set_members,
        }

    def post(self, event: events.DiskEvent) -> None:
        """Post an event to the agent. It is never delivered synchronously."""
        self.agent.call_later(0.0002, self.agent.feed, event)

    def accept_client(self, disk: DiskId, epoch: Epoch, client: Incarnation) -> LinkEnd:
        """Return this node's end of a client's new connection.

        The owner is looked up as each message arrives.
        """

        def on_message(number: int, message: Any) -> None:
            def reply(answer: Any) -> None:
                end.link_ref[0].send(end, (number, answer))

            owner = self.owners.get(disk)
            if owner is None or owner.epoch != epoch:
                reply(("denied", "That node does not own the disk."))
            elif message == ("attach",):
                owner.admit_client(client, end, reply)
            else:
                owner.on_message(client, end, reply, message)

        end = LinkEnd(
            self.agent.node,
            lambda numbered: self.agent.call_soon(on_message, *numbered),
            lambda _: None,
        )
        self._client_ends = [other for other in self._client_ends if other.is_open]
        self._client_ends.append(end)
        return end

    def find_client(self, volume: str) -> SimVolumeClient | None:
        return next((client for client in self.clients.values() if client.volume == volume), None)

    def flush_outbox(self) -> None:
        self.initiator.flush_outbox()

    # ---- status reports

    def _on_paths_changed(self) -> None:
        self._report()
        for disk, path in self.paths.items():
            if disk in self.clients:
                self.clients[disk].on_path_changed()
            if disk in self.owners and not path.is_usable:
                self.owners[disk].on_path_lost()

    def _report(self) -> None:
        scan = events.DisksSeen(tuple(self._disk_status(path) for path in self.paths.values()))
        if scan != self._last_scan:
            self._last_scan = scan
            self.post(scan)

    def _disk_status(self, path: DiskPath) -> events.SeenDisk:
        head = VolumeFiles.read(self.san.media[self.san.lun_of[path.disk]].read(HEAD_LBA))
        return events.SeenDisk(
            path.disk,
            self.agent.cluster.disk_bytes[path.disk],
            4096,
            "simulated",
            path.lun.paths,
            path.lun.paths_up,
            DiskContent.BLANK if head is None else DiskContent.OURS,
            "" if head is None else head.label,
            Epoch(0 if head is None else head.epoch),
            path.lun.key,
            path.lun.registrations,
        )

    # ---- actions of the core

    def _fence(self, action: events.FenceIncarnations) -> None:
        """Fence incarnations.

        An owner first drains their redirected I/O, which it writes under its own key.
        """
        path, owner = self.paths[action.disk], self.owners.get(action.disk)

        def on_fenced(result: str | DiskError) -> None:
            reason = result.message if isinstance(result, DiskError) else result
            self.post(events.IncarnationsFenced(action.disk, action.incarnations, reason))

        def served() -> None:
            path.fence(action.cluster, action.incarnations, on_fenced)

        if owner is None:
            served()
        else:
            owner.fence(action.incarnations, served)

    def _acquire(self, action: events.AcquireDisk) -> None:
        owner = self.owners.get(action.disk)
        if owner is not None and owner.epoch == action.epoch:
            owner.on_own_order(action.volume)
            return
        owner = SimVolumeOwner(self, self.paths[action.disk], action.cluster, action.epoch)
        self.owners[action.disk] = owner
        owner.start(action.volume)

    def _release(self, action: events.RelinquishDisk) -> None:
        owner = self.owners.get(action.disk)
        if owner is None or owner.epoch != action.epoch:
            self.post(events.DiskRelinquished(action.disk, action.epoch, True))
        else:
            owner.release(action.clear)

    def _format(self, action: events.FormatVolume) -> None:
        path = self.paths[action.disk]
        files = VolumeFiles(action.label, action.epoch)
        stamp = ("head", action.disk, action.epoch, self.agent.incarnation)

        def on_written(result: bytes | DiskError) -> None:
            reason = result.message if isinstance(result, DiskError) else ""
            self.post(events.FormatFinished(action.disk, action.epoch, action.label, reason))
            self._report()

        path.transfer(HEAD_LBA, 1, files.encode(), on_written, stamp)

    def _check_volume(self, action: events.RunVolumeCheck) -> None:
        self.post(events.VolumeCheckFinished(action.disk, action.epoch, action.check, 0, ()))

    def _attach_volume(self, action: events.AttachVolume) -> None:
        client = self.clients.get(action.disk)
        if client is None:
            client = self.clients[action.disk] = SimVolumeClient(self, self.paths[action.disk])
        client.set_owner(action)

    def _detach_volume(self, action: events.DetachVolume) -> None:
        if (client := self.clients.pop(action.disk, None)) is not None:
            client.stop()

    def _set_members(self, action: events.SetMembers) -> None:
        self.members = action.members
        for owner in list(self.owners.values()):
            owner.on_members_changed(action.members)

    def report_volume_status(self, status: VolumeStatus) -> None:
        """As in a process, only an owner that has mounted the volume reports its sizes.

        A disk of a given size reports all of it as free: files take no space here.
        """
        owner = self.owners.get(status.disk)
        if owner is not None and owner.machine.is_mounted:
            size_bytes = dict(self.agent.cluster.config.disks).get(status.disk, 0)
            status = replace(status, size_bytes=size_bytes, free_bytes=size_bytes)
        self.post(events.VolumeStatusChanged(status))
