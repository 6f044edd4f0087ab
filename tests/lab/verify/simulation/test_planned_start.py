"""The start of a cluster that an operator has stopped is no failure of its volumes."""

from coordinator.membership.shutdown import StartCluster, StopCluster
from coordinator.properties import SetProperties
from coordinator.storage.disks.plans import AddClusterDisk
from coordinator.storage.volumes.events import PLANNED_PAUSE_S
from coordinator.storage.volumes.plans import AddSharedVolume
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.store import RequestNoise
from protocol.event_ids import EventId
from protocol.names import Timing

SLOW_STORE = RequestNoise(delay_s=(0.1, 0.15))
"""The nodes report the volume before it has an owner."""


def stopped_and_rebooted():
    """Return a cluster whose coordinator has not seen the volume go offline."""
    cluster = SimCluster(0, SimConfig(timing=Timing(0.25, 8), luns=1, store_noise=SLOW_STORE))
    cluster.start()
    (disk,) = cluster.san.lun_of
    enable = SetProperties((("EnableSharedVolumes", 1),))
    for request in (AddClusterDisk(disk), enable, AddSharedVolume(disk), StopCluster()):
        cluster.run(10.0)
        cluster.submit(request)
    cluster.run(5.0)
    for host in (*cluster.machines.values(), *cluster.coordinators.values()):
        host.kill()
        host.start()
    cluster.run(2.0)
    return cluster


def event_ids(cluster):
    return [row.value["id"] for row in cluster.store.range("event/")]


def test_nodes_that_wait_for_the_first_owner_log_no_error():
    cluster = stopped_and_rebooted()
    online_before = event_ids(cluster).count(EventId.DISK_ONLINE)

    cluster.submit(StartCluster())
    cluster.run(2 * PLANNED_PAUSE_S)

    assert event_ids(cluster).count(EventId.DISK_ONLINE) == online_before + 1
    assert EventId.VOLUME_UNREACHABLE not in event_ids(cluster)
    assert EventId.VOLUME_PAUSED not in event_ids(cluster)


def test_volume_that_stays_away_is_logged():
    cluster = stopped_and_rebooted()
    cluster.san.crash()

    cluster.submit(StartCluster())
    cluster.run(2 * PLANNED_PAUSE_S)

    assert event_ids(cluster).count(EventId.VOLUME_UNREACHABLE) == len(cluster.machines)
