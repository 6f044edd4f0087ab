"""What the cluster says about itself: the rows behind the list commands."""

import asyncio
from dataclasses import dataclass
from types import SimpleNamespace as Row
from typing import Self

from cli.io.client import Client
from protocol.vm_files import node_of
from tests.live.model.file_names import ByPath, repeated, same_file

NODES = ("node1", "node2", "node3")
FILLER = "filler.vhd"
"""The disk that makes a volume nearly full."""


def location(disk: dict) -> str:
    """Return the path of a virtual disk as commands take it, such as Volume1/a/disk1.vhd."""
    return "{volume}/{path}".format_map(disk)


@dataclass(frozen=True)
class Lists:
    """Rows by name; clustered disks by id, and virtual disks by location."""

    status: Row
    nodes: dict[str, Row]
    volumes: dict[str, Row]
    disks: dict[str, Row]
    vms: dict[str, Row]
    vhds: ByPath[Row]
    jobs: list[dict]
    repeated_vhds: list[str]
    """The files that have several rows, of which `vhds` has the last."""

    @classmethod
    async def fetch(cls, api: Client) -> Self:
        paths = ("/status", "/nodes", "/volumes", "/disks", "/vms", "/jobs", "/vhds")
        replies = await asyncio.gather(*map(api.get, paths), return_exceptions=True)
        for error in (reply for reply in replies if isinstance(reply, BaseException)):
            raise error
        status, nodes, volumes, disks, vms, jobs, vhds = replies
        return cls(
            Row(**status),
            {row["name"]: Row(**row) for row in nodes},
            {row["name"]: Row(**row) for row in volumes},
            {row["id"]: Row(**row) for row in disks if row["clustered"]},
            {row["name"]: Row(**row) for row in vms},
            ByPath((location(row), Row(**row)) for row in vhds),
            jobs,
            repeated(map(location, vhds)),
        )

    @property
    def regime(self) -> tuple[int, int | None]:
        """Changes whenever the coordinator restarts, or a node leaves or joins."""
        return self.status.term, (self.status.view or {}).get("number")

    @property
    def progress(self) -> object:
        """Changes when a command has its first visible effect."""
        vms = [
            (vm.name, vm.state, vm.attempt, vm.storage_move, vm.transfer, vm.checkpoint_job)
            for vm in self.vms.values()
        ]
        owners = [(volume.owner, volume.moving_to) for volume in self.volumes.values()]
        return vms, self.jobs, owners

    @property
    def fillers(self) -> list[str]:
        return [at for at, vhd in self.vhds.items() if vhd.path == FILLER]

    def blocked_vms(self) -> set[str]:
        """Return the VMs that should run, but wait for a node, a volume or free space."""
        return {
            name
            for name, vm in self.vms.items()
            if vm.wish == "on" and not vm.running and (vm.reason or not self.is_served(vm))
        }

    def nodes_in(self, *states: str) -> list[str]:
        return [name for name, node in self.nodes.items() if node.state in states]

    def disks_of(self, vm: str) -> list[str]:
        return [location(disk) for disk in self.vms[vm].disks]

    def parents_of(self, vm: str) -> list[str]:
        return [disk["parent"] for disk in self.vms[vm].disks if disk["parent"]]

    def children_of(self, at: str) -> list[str]:
        return [child for child, vhd in self.vhds.items() if same_file(vhd.parent or "", at)]

    def is_served(self, vm: Row) -> bool:
        """Return whether the VM's node and volumes are in service, so that commands can end."""
        volumes = {vm.home, *(disk["volume"] for disk in vm.disks)} - {""}
        volumes |= {at.partition("/")[0] for at in self.parents_of(vm.name)}
        return vm.node in self.nodes_in("Up", "Paused") and all(map(self.is_in_service, volumes))

    def is_in_service(self, at: str) -> bool:
        """Return whether the volume or the local storage with this path can be used."""
        if (node := node_of(at)) is not None:
            return node in self.nodes_in("Up", "Paused")
        volume = self.volumes.get(at.partition("/")[0])
        return volume is not None and not volume.maintenance

    def is_evicted(self, at: str) -> bool:
        """Return whether a path is on the local storage of a node that is not in the cluster."""
        return node_of(at) not in (None, *self.nodes)

    def _may_wait(self, job: dict) -> bool:
        """A checkpoint job waits for its VM's node and volumes, but not for an evicted node."""
        vm = self.vms.get(job["vm"])
        is_stranded = job["kind"] == "checkpoint" and vm is not None and not self.is_served(vm)
        return is_stranded and job["node"] in (None, *self.nodes)

    def unsettled(self, killed: set[str]) -> list[str]:
        """Return what is still changing, given that the nodes in `killed` are dead."""
        if not self.status.quorum["has_quorum"] or not (self.status.view or {}).get("committed"):
            return ["the cluster has no quorum"]
        pending = [f"{job['id']}: {job['subject']}" for job in self.jobs if not self._may_wait(job)]
        members = self.nodes_in("Up", "Paused")
        for name, node in self.nodes.items():
            if (name in members and node.connected) == (name in killed or node.stopped):
                pending.append(f"{name} is {node.state}")
            elif (name in members and name in killed) or node.drain_status == "InProgress":
                pending.append(f"{name} is leaving")
        for name, volume in self.volumes.items():
            modes = ("maintenance",) if volume.maintenance else ("direct", "redirected")
            served = {access["node"] for access in volume.nodes if access["access"] in modes}
            if volume.resource_state != "Online" or volume.moving_to or served != set(members):
                pending.append(f"{name} is {volume.resource_state}, in use by {sorted(served)}")
        for name, vm in self.vms.items():
            if vm.attempt or any(
                work and work["outcome"] is None for work in (vm.storage_move, vm.transfer)
            ):
                pending.append(f"{name} is being moved or copied")
            if vm.checkpoint_job and self.is_served(vm):
                pending.append(f"{name} has a checkpoint job")
            is_steady = vm.running if vm.state == "Online" else vm.state in ("Offline", "Failed")
            is_steady = vm.power_state == "Paused" if vm.paused else is_steady
            is_steady = is_steady or (self.fillers and vm.power_state == "PausedCritical")
            is_starting = vm.wish == "on" and vm.state == "Offline" and not vm.reason
            if self.is_served(vm) and (is_starting or not is_steady):
                pending.append(f"{name} is {vm.state} on {vm.node} ({vm.reason})")
        return pending
