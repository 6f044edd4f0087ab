"""What operators of a simulated lab do about its shared volumes: they make them, look whether all
is well with them, and put right what no program may.
"""

from collections.abc import Callable
from functools import partial

from coordinator.requests import (
    AddClusterDisk,
    AddSharedVolume,
    RedirectVolume,
    Request,
    ResumeNode,
    SetProperties,
    StartVm,
)
from lab.simulation.cluster import SimCluster
from protocol.disks import DiskId, VolumeAccess
from protocol.names import NodeName, VmName, VolumeName

FORMED_WITHIN_S = 60.0


def make_volumes(cluster: SimCluster) -> list[VolumeName]:
    """One on each disk of the lab, used by every node."""
    assert cluster.san is not None
    disks, volumes = cluster.storage_checks.disks, list[VolumeName]()
    enable = SetProperties((("EnableSharedVolumes", 1),))
    for disk in cluster.san.lun_of:
        until(cluster, partial(disks.__contains__, disk), AddClusterDisk(disk))
        until(cluster, partial(_is_volume, cluster, disk), enable, AddSharedVolume(disk))
        volumes.append(VolumeName(disks[disk]["volume"]))
    until(cluster, lambda: not volume_complaints(cluster))
    return volumes


def _is_volume(cluster: SimCluster, disk: DiskId) -> bool:
    return bool(cluster.storage_checks.disks[disk]["volume"])


def until(cluster: SimCluster, is_done: Callable[[], bool], *requests: Request) -> None:
    """Ask for all of it every second until it is done: any answer may be that nobody leads now."""
    give_up_at = cluster.world.now + FORMED_WITHIN_S
    while not is_done():
        if cluster.world.now > give_up_at:
            raise AssertionError(f"not done in a calm lab: {requests}")
        for request in requests:
            cluster.ask(request)
        cluster.run(1.0)


def volume_complaints(cluster: SimCluster) -> list[str]:
    """What is not yet as it should be: every volume online, and straight in reach of every node."""
    found = []
    for disk, row in cluster.storage_checks.disks.items():
        if row["state"] != "Online":
            found.append(f"{row['volume'] or disk} is {row['state']}: {row['reason']}")
        for node, machine in sorted(cluster.machines.items()):
            agent = machine.agent
            client = None if agent is None or agent.disks is None else agent.disks.clients
            one = None if client is None else client.get(disk)  # type: ignore[call-overload]
            if one is None or one.machine.epoch != row["epoch"]:
                found.append(f"{node} does not know where {row['volume']} is")
            elif one.machine.access is not VolumeAccess.DIRECT and not row["redirected"]:
                found.append(f"{node} uses {row['volume']} {one.machine.access.value}")
    return found


def begin_anew(cluster: SimCluster) -> None:
    """Lives that lost a disk end, as an operator would have it: they never reach it again."""
    for machine in cluster.machines.values():
        agent = machine.agent
        if agent is None or agent.frozen or agent.disks is None:
            continue
        if any(path.is_lost for path in agent.disks.paths.values()):
            machine.kill()
            cluster.world.after(0.2, machine.start)


def put_right(cluster: SimCluster) -> None:
    """No life has lost a disk, nothing is redirected, and every VM is wished on."""
    begin_anew(cluster)
    for row in cluster.storage_checks.disks.values():
        if row["redirected"]:
            cluster.ask(RedirectVolume(row["volume"], False))
    for name, value in cluster.checker.vms.items():
        if value["wish"] == "off" or value["failed"]:
            cluster.ask(StartVm(VmName(name)))
    for node in cluster.truth.range("node/"):
        if node.value and node.value["paused"]:
            cluster.ask(ResumeNode(NodeName(node.value["name"])))
