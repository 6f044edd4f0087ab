"""Agent memory use: allocation failure, forged data, compression and the image cache."""

import contextlib
import resource
import sys
from pathlib import Path

from lab.bench.experiment.probe import Probe, resident
from lab.common.polling import until
from lab.deploy.cluster import Cluster, Data
from lab.deploy.launch import Programs
from lab.process.procfs import Process
from tests.live.cluster import live_cluster

MIB = 1 << 20
VM_BYTES = 512 * MIB
ROOM_BYTES = VM_BYTES // 2
"""What the target's machine has left, of addresses: enough for its threads, too little for a VM."""

LYING = Programs(agent=(sys.executable, "-m", "tests.live.lying_agent"))
LIES = {
    "run-length": "payload size 4096 does not match 2 pages",
    "outside": "a run ends at page 2147483649",
    "checksum": "checksum mismatch in 1 page",
    "bomb": "frame of 134217728 bytes does not match 2 pages",
    "round": "a batch of round 1 during round 0",
    "out-of-turn": "Unexpected message OpenStorage from the source",
    "token": "wrong token for this attempt",
}


def short_of_memory(process: Process) -> None:
    """Make allocations fail although the node's accounting shows free memory."""
    status = Path(f"/proc/{process.pid}/status").read_text(encoding="ascii")
    (size,) = (line.split()[1] for line in status.splitlines() if line.startswith("VmSize:"))
    most = int(size) * 1024 + ROOM_BYTES
    resource.prlimit(process.pid, resource.RLIMIT_AS, (most, resource.RLIM_INFINITY))


def memfds(process: Process) -> list[str]:
    links = []
    for fd in Path(f"/proc/{process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # closed since it was listed
            links.append(str(fd.readlink()))
    return [link for link in links if "memfd:vm-" in link]


async def ended(cluster: Cluster, vm: str, to: str, **fields: object) -> Data:
    begun = await cluster.api.post(f"/vms/{vm}/migrate", {"to": to, **fields})
    return await cluster.wait_ended(begun["attempt"])


async def goes_on(cluster: Cluster, name: str, node: str) -> None:
    vm = await cluster.wait_online(name)
    assert vm["node"] == node

    async def has_stepped() -> bool | None:
        return True if (await cluster.vm(name))["steps"] > vm["steps"] else None

    await until("the guest goes on", has_stepped)


async def test_target_out_of_memory_refuses_before_transfer_and_guest_keeps_running(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(2, tmp_path, failure_logs) as cluster:
        await cluster.create("sql01", str(VM_BYTES), "node1", "uniform:rate=20MB/s,set=16MiB")
        target = cluster.lab.node("node2").process
        before = resident(target)
        short_of_memory(target)

        record = await ended(cluster, "sql01", "node2")

        assert record["outcome"] == "failed"
        assert f"Could not allocate {VM_BYTES} bytes of memory" in record["reason"]
        assert (record["network"], record["wire_bytes"], record["rounds"]) == (None, 0, [])
        assert record["blackout_s"] is None, "the guest never noticed"
        await goes_on(cluster, "sql01", "node1")
        assert memfds(target) == []
        after = resident(target)
        assert after["RssShmem"] - before["RssShmem"] < MIB
        assert after["RssAnon"] - before["RssAnon"] < 16 * MIB


async def test_forged_migration_data_fails_the_attempt_and_spares_guest_and_target(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(2, tmp_path, failure_logs, LYING) as cluster:
        target = cluster.lab.node("node2").process
        for lie, message in LIES.items():
            await cluster.create(lie, "32MiB", "node1", "uniform:rate=1MB/s,set=1MiB")
            before = resident(target)

            record = await ended(cluster, lie, "node2")

            assert record["outcome"] == "failed", lie
            assert message in record["reason"]
            await goes_on(cluster, lie, "node1")
            assert resident(target)["RssShmem"] - before["RssShmem"] < MIB, lie
            assert (await ended(cluster, lie, "node2", verify="full"))["verified"], lie


async def test_high_compression_level_uses_little_more_memory_than_the_lowest(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(2, tmp_path, failure_logs) as cluster:
        most_bytes = {}
        for level in (1, 12):
            vm = f"text{level}"
            await cluster.create(vm, "16MiB", "node1", "idle", "text")
            with Probe(cluster.lab, 16 * MIB, "node1", "node2", busy=False) as probe:
                record = await ended(cluster, vm, "node2", compress="zstd", level=level, streams=2)
            assert record["rounds"][0]["compressed_pages"] > 0
            most_bytes[level] = probe.over_bytes["source, anonymous"]

        assert most_bytes[12] - most_bytes[1] < 10 * MIB


async def test_cached_memory_images_are_shown_and_evicted_for_a_new_vm(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    """A cached image uses 96 of the node's 128 MiB; a 64 MiB VM is still admitted."""
    async with live_cluster(2, tmp_path, failure_logs, memory="128MiB", kept="128MiB") as cluster:
        await cluster.create("sql01", "96MiB", "node1")
        assert (await ended(cluster, "sql01", "node2"))["outcome"] == "completed"

        async def kept(size: int) -> Data | None:
            node = await cluster.node("node1")
            return node if node["memory_kept_bytes"] == size else None

        node = await until("node1 says what it keeps", lambda: kept(96 * MIB))
        assert node["memory_free_bytes"] == 128 * MIB
        await cluster.create("web01", "64MiB", "node1")
        node = await until("the image has gone", lambda: kept(0))
        assert node["memory_free_bytes"] == 64 * MIB
