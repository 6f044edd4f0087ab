"""A simulated agent's I/O layer for shared disks: executes the actions of `agent.storage.events`
against the simulated SAN.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from agent.storage import events
from lab.simulation.net import LinkEnd
from lab.simulation.storage.disk_paths import DiskPath
from lab.simulation.storage.san import SimSan
from lab.simulation.storage.volume_clients import SimVolumeClient
from lab.simulation.storage.volume_files import HEAD_LBA, VolumeFiles
from lab.simulation.storage.volume_owners import SimVolumeOwner
from protocol.disks import (
    NO_KEY,
    DiskContent,
    DiskId,
    VolumeStatus,
)
from protocol.names import Epoch, Incarnation
from protocol.scsi.commands import Write
from protocol.scsi.status import Status
from san.results import CommandResult

if TYPE_CHECKING:
    from lab.simulation.agent import SimAgent


class SimDisks:
    """The disk paths, volume owners and volume clients of one agent incarnation."""

    def __init__(self, agent: "SimAgent", san: SimSan) -> None:
        self.agent, self.san = agent, san
        self.members: frozenset[Incarnation] = frozenset()
        self.on_write: Callable[[], None] = _ignore
        """Fault hook, called after a write is issued and before it is sent."""

        self._outbox: list[Callable[[], None]] = []
        self.paths = {disk: DiskPath(self, disk) for disk in san.lun_of}
        self.owners: dict[DiskId, SimVolumeOwner] = {}
        self.clients: dict[DiskId, SimVolumeClient] = {}
        san.on_paths[agent.node] = lambda up: agent.call_soon(self._on_link_state, up)

    def start(self) -> None:
        self._report()

    def handlers(self) -> dict[type[Any], Callable[[Any], None]]:
        return {
            events.UseDisk: lambda act: self.paths[act.disk].use_key(act.key),
            events.StopUsingDisk: lambda act: self.paths[act.disk].release(),
            events.AdmitDisk: lambda act: self.paths[act.disk].admit(act.registrations),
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

    def accept_client(
        self, disk: DiskId, epoch: Epoch, client: "SimAgent", served: list[LinkEnd]
    ) -> Callable[[Any], None]:
        """Return the message handler for a client's new connection.

        The owner is looked up as each message arrives.
        """

        def send(message: Any) -> None:
            if self.agent.alive and served[0].is_open:
                served[0].link_ref[0].send(served[0], message)

        def on_message(message: Any) -> None:
            owner = self.owners.get(disk)
            if message != ("attach",):
                if owner is not None:
                    owner.on_message(client.incarnation, send, message)
                return
            if owner is None or owner.epoch != epoch:
                error = "That node does not own the disk."
            else:
                error = owner.admit_client(client.incarnation, served[0], send)
            if error:
                served[0].link_ref[0].close(served[0], error)
            else:
                send(("attached",))

        return lambda message: self.agent.call_soon(on_message, message)

    def find_client(self, volume: str) -> SimVolumeClient | None:
        return next((one for one in self.clients.values() if one.volume == volume), None)

    def send_or_buffer(self, send: Callable[[], None]) -> None:
        if self.agent.frozen:
            self._outbox.append(send)
        elif self.agent.alive:
            send()

    def flush_outbox(self) -> None:
        """Send what a frozen process had buffered. This happens before it next reads its clock."""
        outbox, self._outbox = self._outbox, []
        for send in outbox:
            send()

    # ---- status reports

    def _on_link_state(self, up: bool) -> None:
        for path in self.paths.values():
            path.set_link_state(up)

    def on_path_changed(self, path: DiskPath) -> None:
        self._report()
        if path.disk in self.clients:
            self.clients[path.disk].on_path_changed()
        if path.disk in self.owners and not path.is_usable:
            self.owners[path.disk].on_path_lost()

    def _report(self) -> None:
        self.post(events.DisksSeen(tuple(self._disk_status(p) for p in self.paths.values())))

    def _disk_status(self, path: DiskPath) -> events.SeenDisk:
        head = VolumeFiles.read(self.san.media[self.san.lun_of[path.disk]].read(HEAD_LBA))
        return events.SeenDisk(
            path.disk,
            self.san.blocks * 4096,
            4096,
            "simulated",
            1,
            int(path.is_up),
            DiskContent.BLANK if head is None else DiskContent.OURS,
            "" if head is None else head.label,
            Epoch(0 if head is None else head.epoch),
            path.key if path.is_registered else NO_KEY,
            path.registrations,
        )

    # ---- actions of the core

    def _fence(self, action: events.FenceIncarnations) -> None:
        """Fence incarnations.

        An owner first drains their redirected I/O, which it writes under its own key.
        """
        path, owner = self.paths[action.disk], self.owners.get(action.disk)

        def on_fenced(reason: str) -> None:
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

        def on_answer(answer: CommandResult | None) -> None:
            good = answer is not None and answer.status is Status.GOOD
            reason = "" if good else "The disk did not accept the write."
            self.post(events.FormatFinished(action.disk, action.epoch, action.label, reason))
            self._report()

        path.command(Write(HEAD_LBA, 1, fua=True), files.encode(), on_answer, stamp)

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
        self.post(events.VolumeStatusChanged(status))


def _ignore() -> None:
    pass
