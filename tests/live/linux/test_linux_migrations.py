"""Verified migrations under Redis and synced writes, with each method of dirty tracking.

By default the guest moves there and back between nodes of different methods. `make
linux-migrations` sets HVLAB_MIGRATIONS, and runs every case that many times.
"""

import asyncio
import contextlib
import os
from statistics import median

import pytest

from agent.memory.io.compare_tracker import COMPARE
from agent.memory.io.dirty_tracker import KERNEL
from agent.vm.qemu.io.probe import TRACKER_VARIABLE
from protocol.guest_ports import SERVICES
from tests.live.cli import Cli
from tests.live.qemu_lab import VM, WITHIN_S, WRITER, LinuxLab, end_process
from tests.rigs.bench.linux.clients import GapProbe, fill, redis_load, wait_for_redis
from tests.support.needs import needs_kernel_tracking, needs_linux_guest, needs_program

pytestmark = [pytest.mark.live, needs_linux_guest, needs_program("redis-benchmark", "redis-tools")]

TOPOLOGY = """
name: moves
timing: {delay: 2s, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}, storage: {subnet: 10.0.8.0/24, role: None}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
san: {luns: [{name: data, size: 1GiB, use: volume}]}
"""
MIGRATIONS = int(os.environ.get("HVLAB_MIGRATIONS") or 0)
CASES = [pytest.param(COMPARE, KERNEL, 1, id="mixed", marks=needs_kernel_tracking)]
if MIGRATIONS:
    CASES += [
        pytest.param(tracker, tracker, processors, id=f"{tracker}-{processors}", marks=marks)
        for tracker, marks in ((KERNEL, needs_kernel_tracking), (COMPARE, ()))
        for processors in (1, 2)
    ]
OPTIONS = (
    {},
    {"streams": 2},
    {"compress": "zstd", "delta": "16MiB"},
    {"encrypt": True},
    {"policy": "post-copy", "downtime": "10us"},
)
"""Their number is odd, so that each is used in both directions."""

LINES = "/data/lines"


@pytest.fixture
def cli(tmp_path, monkeypatch, failure_logs, first):
    monkeypatch.setenv(TRACKER_VARIABLE, first)
    cli = Cli(tmp_path, TOPOLOGY)
    failure_logs.append(cli.home.folder("moves") / "logs")
    with cli.running():
        yield cli


@pytest.mark.parametrize(("first", "second", "processors"), CASES)
async def test_migrations_under_load_lose_nothing(cli, first, second, processors):
    trackers, records = {"node1": first, "node2": second}, []
    if second != first:
        cli.env[TRACKER_VARIABLE] = second
        for fault in ("kill", "restart"):
            await asyncio.to_thread(cli.data, "fault", fault, "node2", apart=True)
    await asyncio.to_thread(
        cli.data,
        *("vm", "create", VM, "--guest", "linux", "--memory", "256MiB", "--disk", "32MiB"),
        *("--node", "node1", "--processor-count", str(processors)),
        apart=True,
    )
    async with LinuxLab(cli.home.folder("moves")) as lab:
        shell = await lab.shell()
        redis = (await lab.vm(VM))["address"], SERVICES["redis"]
        await wait_for_redis(redis)
        if MIGRATIONS:
            await fill(redis)
        writer = await lab.start_ssh(WRITER.format(LINES))
        first_synced = await asyncio.wait_for(writer.stdout.readline(), WITHIN_S)
        with contextlib.closing(GapProbe(redis)) as counter, redis_load(redis):
            for number in range(MIGRATIONS or 2):
                options = OPTIONS[number % len(OPTIONS)]
                if COMPARE in trackers.values() and "policy" in options:
                    options = {}  # post-copy needs the kernel's tracking
                moved = await lab.move(verify="full", **options)

                assert (moved["outcome"], moved["verified"]) == ("completed", True), moved["reason"]
                is_compared = moved["rounds"][0]["compared_pages"] > 0
                assert is_compared == (trackers[moved["source"]] == COMPARE)
                await asyncio.wait_for(counter.wait_for_answer(), WITHIN_S)
                records.append(moved)
        synced = [*first_synced.split(), *(await end_process(writer)).split()]
        await shell.run("sync; echo 3 >/proc/sys/vm/drop_caches")
        lines = (await shell.run(f"cat {LINES}")).split()

        assert 0 < len(synced) <= len(lines)
        assert lines == [str(number + 1) for number in range(len(lines))]
        assert await shell.run("nproc") == str(processors)
        assert not await shell.run("dmesg | grep -E 'BUG:|Oops|segfault|I/O error|EXT4-fs error'")
    print(
        f"\n{len(records)} verified migrations, {len(counter.moments)} increments, {len(lines)} "
        f"synced lines; median of {median(len(record['rounds']) for record in records)} rounds"
    )
