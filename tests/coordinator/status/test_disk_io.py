"""What the nodes report on disk I/O and paths becomes status, metrics and events."""

from dataclasses import replace

import pytest

from coordinator.connectivity.disk_io import REPEAT_AFTER_S, ReportedIo
from coordinator.status.io.metrics import VM_METRICS, collect_metrics, vm_sample
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StopVm
from protocol.event_ids import EventId
from protocol.messages.disk_io import DiskIo, DiskIoReported, VolumeIo
from tests.coordinator.storage.clusters import SQL, on_volume, shared

FAST = DiskIo(writes=30, operations_per_s=3.0, latency_s=1.0, longest_stall_s=1.0)
SLOW = DiskIo(
    writes=10,
    operations_per_s=1.0,
    latency_s=5.0,
    longest_stall_s=7.0,
    redirected_bytes=(("csv", 4096),),
)
STALLED = EventId.DISK_STALLED
ENDED = EventId.DISK_STALL_ENDED


def report(world, node, **figures):
    agent = world[node]
    agent.send(replace(DiskIoReported(agent.incarnation, DiskIo()), **figures))
    world.drain()


def with_vm():
    world, _, disk = shared("ab")
    world.ask(CreateVm(SQL, on_volume(), "a", True))
    world.after(2)
    return world, disk


def test_volume_combines_its_nodes():
    world, _, disk = shared("ab")
    report(world, "a", volumes=(VolumeIo(disk, FAST, None),))
    report(world, "b", volumes=(VolumeIo(disk, SLOW, "csv"),))

    (volume,) = world.core.snapshot().volumes

    assert volume["disk_io"]["writes"] == 40
    assert volume["disk_io"]["latency_s"] == 2.0
    assert volume["disk_io"]["longest_stall_s"] == 7.0
    assert volume["disk_io"]["redirected_bytes"] == {"csv": 4096}
    assert [node["network"] for node in volume["nodes"]] == [None, "csv"]


def test_sum_of_a_volume_is_unknown_while_a_member_is_disconnected():
    world, _, disk = shared("abc")
    for node in "abc":
        report(world, node, volumes=(VolumeIo(disk, FAST, None),))
    assert world.core.snapshot().volumes[0]["disk_io"]["writes"] == 90

    world.disconnect("c")

    assert world.core.snapshot().volumes[0]["disk_io"] is None


def test_node_combines_its_local_storage_and_the_volumes_of_earlier_reports():
    world, _, disk = shared("ab")
    report(world, "a", volumes=(VolumeIo(disk, FAST, None),))
    report(world, "a", local=SLOW)

    assert world.node("a")["disk_io"]["writes"] == 40


def test_figures_of_a_vm_end_with_its_run():
    world, _ = with_vm()
    report(world, "a", vms=((SQL, FAST),))
    assert world.vm(SQL)["disk_io"]["writes"] == 30

    world.ask(StopVm(SQL))
    world.after(2)

    assert world.vm(SQL)["disk_io"] is None


@pytest.mark.parametrize(
    ("subject", "labels"),
    [("vm", {"vm": SQL}), ("volume", {"volume": "Volume1", "node": "a"}), ("node", {"node": "a"})],
)
def test_metrics_have_samples_only_for_what_is_known(subject, labels):
    world, disk = with_vm()
    report(world, "a", volumes=(VolumeIo(disk, SLOW, "csv"),), vms=((SQL, SLOW),))
    snapshot = world.core.snapshot()
    vms = [vm_sample(snapshot, snapshot.state.cache.vms[SQL])]

    metrics = [*collect_metrics(snapshot, {}), *(build(vms) for build in VM_METRICS)]

    samples = {metric.name: metric.samples for metric in metrics}
    (stall,) = samples[f"hvlab_{subject}_disk_longest_stall_seconds"]
    (redirected,) = samples[f"hvlab_{subject}_disk_redirected_bytes"]
    assert stall.value == 7.0
    assert redirected.labels == {**labels, "network": "csv"}
    assert redirected.value == 4096


@pytest.mark.parametrize(
    ("waits_s", "expected"),
    [
        pytest.param([0.1, 1.9, 0], [], id="short"),
        pytest.param(range(200), [STALLED], id="still going on"),
        pytest.param([3, 0] * 20, [STALLED, ENDED], id="flapping"),
        pytest.param([3, 0, 6], [STALLED, ENDED, STALLED], id="twice as long"),
        pytest.param([3, *[0] * int(REPEAT_AFTER_S), 2], [STALLED, ENDED, STALLED], id="later"),
    ],
)
def test_which_stalls_are_logged(waits_s, expected):
    reported = ReportedIo()
    logged = []

    for now, wait_s in enumerate(waits_s):
        message = DiskIoReported("a-1", DiskIo(), vms=((SQL, DiskIo(recent_stall_s=wait_s)),))
        logged += reported.apply("a", message, now)

    assert [entry.id for entry in logged] == expected


@pytest.mark.parametrize(
    ("lost_for_s", "expected"), [(1, []), (20, [EventId.SAN_PATH_LOST, EventId.SAN_PATH_RESTORED])]
)
def test_lasting_loss_of_one_path_is_logged_once_for_all_disks(lost_for_s, expected):
    world, _, _ = shared("ab")
    healthy = world.core.snapshot().state.agents.by_node("a").storage
    degraded = replace(healthy, disks=tuple(replace(disk, paths_up=1) for disk in healthy.disks))
    world["a"].storage = None
    earlier = len(world.events())

    world["a"].send(degraded)
    world.after(lost_for_s)
    world["a"].send(healthy)
    world.after(5)

    assert world.events()[earlier:] == expected
