"""Operator tasks for simulated shared volumes: create them, check them, and repair what needs
manual intervention.
"""

from collections.abc import Callable
from functools import partial

from coordinator.membership.pauses import ResumeNode
from coordinator.properties import SetProperties
from coordinator.requests import Request
from coordinator.storage.disks.plans import AddClusterDisk
from coordinator.storage.volumes.plans import AddSharedVolume, RedirectVolume
from coordinator.vms.lifecycle import StartVm
from lab.verify.simulation.cluster import SimCluster
from protocol.disks import DiskId, DiskRole, VolumeAccess
from protocol.names import NodeName, VmName, VolumeName

SETUP_TIMEOUT_S = 60.0


def make_volumes(cluster: SimCluster, timeout_s: float = SETUP_TIMEOUT_S) -> list[VolumeName]:
    """Create a shared volume on each disk, and run until every node has direct access to it."""
    assert cluster.san is not None
    disks, volumes = cluster.storage_checks.disks, list[VolumeName]()
    enable = SetProperties((("EnableSharedVolumes", 1),))
    submit = partial(submit_until, cluster, timeout_s=timeout_s)
    for disk in cluster.san.lun_of:
        submit(partial(disks.__contains__, disk), AddClusterDisk(disk))
        submit(partial(_is_volume, cluster, disk), enable, AddSharedVolume(disk))
        volumes.append(VolumeName(disks[disk]["volume"]))
    submit(lambda: not volume_problems(cluster))
    return volumes


def _is_volume(cluster: SimCluster, disk: DiskId) -> bool:
    return bool(cluster.storage_checks.disks[disk]["volume"])


def submit_until(
    cluster: SimCluster,
    is_done: Callable[[], bool],
    *requests: Request,
    timeout_s: float = SETUP_TIMEOUT_S,
) -> None:
    """Submit `requests` every simulated second until `is_done`; any of them can fail for lack of a
    leader. Raises AssertionError on timeout.
    """
    deadline_s = cluster.world.now + timeout_s
    while not is_done():
        if cluster.world.now > deadline_s:
            raise AssertionError(f"the setup timed out after {timeout_s:g} s: {requests}")
        for request in requests:
            cluster.submit(request)
        cluster.run(1.0)


def volume_problems(cluster: SimCluster) -> list[str]:
    """Return a message for each volume that is not online, and for each node that lacks its current
    owner or the expected direct access.
    """
    problems, unjoined = [], cluster.unjoined_nodes()
    for disk, row in cluster.storage_checks.disks.items():
        if row["role"] == DiskRole.WITNESS.value:
            continue  # no node serves it, so its row stays Offline
        if row["state"] != "Online":
            problems.append(f"{row['volume'] or disk} is {row['state']}: {row['reason']}")
        for node, machine in sorted(cluster.machines.items()):
            if not row["volume"] or node in unjoined:
                continue
            agent = machine.agent
            client = None if agent is None or agent.disks is None else agent.disks.clients
            volume_client = None if client is None else client.get(disk)  # type: ignore[call-overload]
            if volume_client is None or volume_client.machine.epoch != row["epoch"]:
                problems.append(f"{node} does not know the current owner of {row['volume']}")
            elif volume_client.machine.access is not VolumeAccess.DIRECT and not row["redirected"]:
                problems.append(
                    f"{node} has no direct access to {row['volume']}: "
                    f"{volume_client.machine.access.value}"
                )
    return problems


def repair_cluster(cluster: SimCluster) -> None:
    """End redirection, start stopped and failed VMs, and resume paused nodes."""
    for row in cluster.storage_checks.disks.values():
        if row["redirected"]:
            cluster.submit(RedirectVolume(row["volume"], False))
    for name, value in cluster.checker.vms.items():
        if value["wish"] == "off" or value["failed"]:
            cluster.submit(StartVm(VmName(name)))
    for node in cluster.store.range("node/"):
        if node.value and node.value["paused"]:
            cluster.submit(ResumeNode(NodeName(node.value["name"])))
