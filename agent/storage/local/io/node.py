"""One incarnation's use of local storage: its own, and another node's during a move."""

import asyncio
import contextlib
import json
from collections.abc import Callable, Coroutine
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from agent.storage import events
from agent.storage.csv import client_events
from agent.storage.csv.client_events import ClientEvent, Placement
from agent.storage.csv.io import cleanup
from agent.storage.csv.io.client import ClientDriver
from agent.storage.csv.io.listing import list_volume, saved_settings
from agent.storage.csv.io.owner_link import OwnerLink, RemoteLink
from agent.storage.csv.io.volumes import TEXT_BYTES_MAX, Volumes
from agent.storage.errors import DiskError, NoSuchFile, VolumeError
from agent.storage.events import DiskAction, DiskEvent
from agent.storage.io.meter import IoMeter
from agent.storage.local.io.drive import Drive
from agent.storage.local.io.host import HostLink, LocationHost
from agent.storage.local.io.mount import LocalMount
from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.disks import DiskId, VolumeMode
from protocol.messages import ListedFolder, ListedVhd
from protocol.names import Epoch, Incarnation, NetworkName, NodeName, VmName, VolumeName
from protocol.vm_files import SAVED_STATES, folders_of, location, metadata_path, node_of

DRIVE_FOLDER, STATES_FOLDER = "C", "vms"
"""In the node's state folder."""

PLACEMENT = Placement(Epoch(1), Incarnation("host"), VolumeMode.REDIRECTED)
"""A client sends all I/O to the host, even on the host's own node."""


class LocalStorage:
    """A node's local storage. Use this object only on the disk loop."""

    def __init__(
        self,
        node: NodeName,
        me: Incarnation,
        state: Path,
        addresses: dict[NetworkName, str],
        feed: Callable[[DiskEvent], None],
        auth: Authenticator = NO_SECRET,
        store: Volumes | None = None,
    ) -> None:
        self._node, self._me, self._addresses = node, me, addresses
        self._feed, self._auth = feed, auth
        self._drive, self._states = Drive(state / DRIVE_FOLDER), Drive(state / STATES_FOLDER)
        self.meter = IoMeter()
        self._changing = asyncio.Lock()
        self._members: frozenset[Incarnation] = frozenset()
        self._hosts: dict[str, LocationHost] = {}
        self._clients: dict[str, ClientDriver] = {}
        self._remotes: dict[str, events.AttachVolume] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._removals: dict[events.RemoveFolder, asyncio.Task[None]] = {}
        self._store = store or Volumes(self.client)
        """Where a clean-up looks for the children and the parent of a disk."""

    def execute(self, action: DiskAction) -> None:
        match action:
            case events.SetMembers(members):
                self._on_members(members)
            case events.AttachVolume(disk=disk):
                self._remotes[disk] = action
            case events.ListContents():
                self._spawn(self._list(action))
            case events.RemoveFolder() if action not in self._removals:
                self._removals[action] = self._spawn(self._remove(action))

    def fail_requests(self) -> None:
        for client in self._clients.values():
            client.fail_requests()

    async def stop(self) -> None:
        """Stop all I/O and close all files."""
        for removal in self._removals.values():
            removal.cancel()  # it may be waiting for a shared volume
        self._on_members(frozenset())
        for volume in list(self._clients):
            self._abandon(volume, "The node is stopping.")
        while self._tasks:
            await asyncio.wait(set(self._tasks))
        await self._close_files(keep=frozenset())

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _on_members(self, members: frozenset[Incarnation]) -> None:
        self._members = members
        for host in self._hosts.values():
            host.drop_strangers()
        for volume, remote in list(self._remotes.items()):
            if remote.owner is None or remote.owner.incarnation not in members:
                del self._remotes[volume]
                self._abandon(volume, f"Node {node_of(volume)} has left the cluster.")
        if self._drive.grants:
            self._spawn(self._close_files(keep=members | {self._me}))

    async def _close_files(self, keep: frozenset[Incarnation]) -> None:
        mount = LocalMount(self._drive, self._changing)
        for number, grant in tuple(self._drive.grants.items()):
            if grant.holder not in keep:
                with contextlib.suppress(DiskError, VolumeError):  # nobody waits for its data
                    await mount.change(partial(Drive.close, number=number))

    # ---- as the host

    def host(self, disk: str) -> LocationHost | None:
        """Return the host of a location, or None if it is not on this node."""
        if node_of(disk) == self._node and disk not in self._hosts:
            mount = LocalMount(self._drive.at(folders_of(disk)), self._changing)
            self._hosts[disk] = LocationHost(self._me, mount, lambda node: node in self._members)
        return self._hosts.get(disk)

    async def _remove(self, action: events.RemoveFolder) -> None:
        host = self.host(action.disk)
        try:
            if host is None:
                result = cleanup.failure(action, f"{action.disk} is not on this node.")
            else:
                volume = VolumeName(action.disk)
                result = await cleanup.Cleanup(action, host.service, volume, self._store).run()
        finally:
            del self._removals[action]
        self._feed(result)

    async def _list(self, action: events.ListContents) -> None:
        """List all locations, with paths from the top of the drive. A failure is not reported."""
        folders, vhds = dict[str, ListedFolder](), dict[str, ListedVhd]()
        drive, states = (
            LocalMount(local_drive, self._changing) for local_drive in (self._drive, self._states)
        )
        with contextlib.suppress(DiskError, VolumeError):
            for names in await drive.change(Drive.locations):
                host, top = self.host(location(self._node, names)), "".join(f"{n}/" for n in names)
                assert host is not None, names
                with contextlib.suppress(NoSuchFile):  # the drive has never been used
                    own_folders, own_vhds = await list_volume(host.service.mount)
                    for folder in own_folders:
                        folders[top + folder.name] = replace(folder, name=VmName(top + folder.name))
                    for vhd in own_vhds:  # the higher location comes first, and sees more parents
                        vhds.setdefault(top + vhd.path, _from_top(top, vhd))
            with contextlib.suppress(NoSuchFile):
                for entry in await states.change(lambda files: files.list("/")):
                    if entry.is_folder and (saved := await _saved_state(states, entry.name)):
                        folders[saved.name] = saved
            self._feed(
                events.ContentsListed(
                    disk=action.disk,
                    listing=action.listing,
                    folders=tuple(folders.values()),
                    vhds=tuple(vhds.values()),
                    holders=(),
                )
            )

    # ---- as a client

    def client(self, volume: str) -> ClientDriver | None:
        """Return the client of a location on this node, or of one whose host it knows."""
        if volume not in self._clients and (self.host(volume) or volume in self._remotes):
            link = partial(self._link, DiskId(volume))
            client = ClientDriver(
                self._me,
                lun=lambda: None,
                link=link,
                on_give_up_key=lambda _: None,
                on_access_change=lambda *_: None,
                meter=self.meter,
            )
            self._clients[volume] = client
            client.feed(client_events.PlacementChanged(PLACEMENT))
        return self._clients.get(volume)

    def _link(
        self, disk: DiskId, placement: Placement, feed: Callable[[ClientEvent], None]
    ) -> OwnerLink:
        if (host := self.host(disk)) is not None:
            return HostLink(host, placement, feed)
        remote, client = self._remotes[disk], self._clients[disk]

        def fail_when_lost(event: ClientEvent) -> None:
            if not isinstance(event, client_events.OwnerLost):
                feed(event)
            elif self._clients.get(disk) is client:
                self._abandon(disk, f"Node {node_of(disk)} cannot be reached: {event.reason}")

        placement = replace(placement, addresses=remote.routes(self._addresses))
        return RemoteLink(remote.cluster, disk, self._me, placement, fail_when_lost, self._auth)

    def _abandon(self, volume: str, reason: str) -> None:
        """Fail a client's I/O for good, where that of a shared volume would wait for an owner."""
        if (client := self._clients.pop(volume, None)) is not None:
            client.feed(client_events.DiskAccessChanged(0, False, True, reason))
            client.feed(client_events.PlacementChanged(replace(PLACEMENT, owner=None)))
            self._spawn(client.stop())


def _from_top(top: str, vhd: ListedVhd) -> ListedVhd:
    parent = f"/{top}{vhd.parent[1:]}" if vhd.parent.startswith("/") else vhd.parent
    return replace(vhd, path=top + vhd.path, parent=parent)


async def _saved_state(states: LocalMount, name: str) -> ListedFolder | None:
    """Describe the saved state of a VM that has no other files, if it is complete."""
    try:
        data = json.loads(await states.read_start(metadata_path(VmName(name)), TEXT_BYTES_MAX))
        seed, epoch = int(data["seed"]), Epoch(int(data["epoch"]))
    except (VolumeError, ValueError, KeyError, TypeError):
        return None
    saved_bytes, saved_hardware = saved_settings(data)
    listed = ListedFolder(VmName(f"{SAVED_STATES}/{name}"), seed, epoch, True, epoch)
    return replace(listed, saved_bytes=saved_bytes, saved_hardware=saved_hardware)
