"""A Linux guest's disk and connections through migrations and a failover.

HVLAB_LINUX_MIGRATIONS=50 runs the long form.
"""

import asyncio
import contextlib
import json
import os
import signal
import struct
import sys
from asyncio.subprocess import DEVNULL, PIPE, STDOUT

import pytest

from hvlab import CommandFailed, Lab, Refused
from lab.common.polling import until
from tests.support.needs import needs_linux_guest, needs_program

pytestmark = [needs_linux_guest, needs_program("ssh", "openssh-client")]

MIGRATIONS = int(os.environ.get("HVLAB_LINUX_MIGRATIONS", "3"))
WITHIN_S = 240.0
VM, NODES = "web01", ("node1", "node2", "node3")
TOPOLOGY = """
name: linux
timing: {delay: 1s, threshold: 10}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}, node3: {memory: 1GiB}}
san: {luns: [{name: data1, size: 512MiB, use: volume}]}
vms:
  web01: {guest: linux, memory: 160MiB, node: node1, disk: 64MiB}
"""
WRITER = "i=1; while echo $i >>/data/log && sync /data/log; do echo $i; i=$((i + 1)); done"
"""Prints each line's number once the line is on stable storage."""


@pytest.fixture(scope="module")
def linux_lab():
    with Lab(topology=TOPOLOGY) as lab:
        yield lab


@pytest.fixture
def lab(linux_lab, failure_logs):
    failure_logs.append(linux_lab.logs)
    return linux_lab


@contextlib.asynccontextmanager
async def running(*argv, **streams):
    process = await asyncio.create_subprocess_exec(*argv, **{"stdin": DEVNULL, **streams})
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()


def hvlab(lab, *args):
    return (sys.executable, "-m", "lab", *args[:2], "--name", lab.name, *args[2:])


async def redis_counter(address, name):
    """Return a counter of the guest's Redis, over a connection of its own."""
    host, _, port = address.rpartition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    try:
        writer.write(b"INFO commandstats\r\nQUIT\r\n")
        text = (await asyncio.wait_for(reader.readuntil(b"+OK"), WITHIN_S)).decode()
    finally:
        writer.close()
        await writer.wait_closed()
    return int(text.partition(f"cmdstat_{name}:calls=")[2].partition(",")[0] or 0)


def numbers(text):
    """Return the numbers on the complete lines of `text`."""
    return [int(line) for line in text.split("\n")[:-1]]


@needs_program("redis-benchmark", "redis-tools")
async def test_migrations_and_a_failover_lose_no_connection_and_no_synced_write(lab, tmp_path):
    assert "ext4" in (await lab.ssh(VM, "grep /data /proc/mounts", within_s=WITHIN_S)).stdout
    redis, acks, record = (await lab.vm(VM)).ports["redis"], tmp_path / "acks", tmp_path / "record"
    host, _, port = redis.rpartition(":")
    load = ("-h", host, "-p", port, "-t", "set", "-n", "2000000000", "-c", "4", "-r", "9999", "-q")
    async with contextlib.AsyncExitStack() as stack:
        start, output = stack.enter_async_context, stack.enter_context(acks.open("w"))
        recorder = await start(running(*hvlab(lab, "record", str(record)), stdout=DEVNULL))
        writer = await start(running(*hvlab(lab, "vm", "ssh", VM, "--", WRITER), stdout=output))
        benchmark = await start(running("redis-benchmark", *load, stdout=DEVNULL))

        async def check_progress():
            """Wait until both clients get answers. Each exits if its connection is reset."""
            size, sets = acks.stat().st_size, await redis_counter(redis, "set")

            async def probe():
                assert (writer.returncode, benchmark.returncode) == (None, None)
                has_acks = acks.stat().st_size > size + 20
                return (has_acks and await redis_counter(redis, "set") > sets + 20) or None

            await until("the clients got no answers", probe, WITHIN_S, every_s=0.1)

        await check_progress()
        for number in range(1, MIGRATIONS + 1):
            target = NODES[number % len(NODES)]
            moved = await lab.migrate(VM, target, verify="full", within_s=WITHIN_S)
            assert (moved.outcome, moved.verified) == ("completed", True), moved.reason
            await check_progress()

        await lab.fault("kill", target)
        benchmark.kill()
        await lab.expect(
            lambda now: now.vms[VM].node != target and now.vms[VM].state == "Online", WITHIN_S
        )
        on_disk = numbers((await lab.ssh(VM, "cat /data/log", within_s=WITHIN_S)).stdout)
        recorder.send_signal(signal.SIGINT)
        await recorder.wait()

    acknowledged = numbers(acks.read_text())
    assert acknowledged == on_disk[: len(acknowledged)]
    assert on_disk == list(range(1, len(on_disk) + 1))
    await lab.ssh(VM, "umount /data && e2fsck -f -n /dev/vda", within_s=WITHIN_S)
    check = (sys.executable, "-m", "lab", "check", record, "--json")
    async with running(*check, stdout=PIPE) as checker:
        report = json.loads(await checker.stdout.read())
        assert await checker.wait() == 0, report


async def test_writes_of_the_guest_are_counted(lab):
    before = (await lab.expect(lambda now: now.vms[VM].disk_io, WITHIN_S)).vms[VM].disk_io
    rewrite = "dd if=/dev/vda of=/dev/vda bs=1M count=1 skip=63 seek=63 conv=notrunc,fsync"

    await lab.ssh(VM, rewrite, within_s=WITHIN_S)

    await lab.expect(lambda now: now.vms[VM].disk_io.written_bytes >= before.written_bytes + 2**20)


async def test_failed_command_raises_with_its_output(lab):
    with pytest.raises(CommandFailed) as failed:
        await lab.ssh(VM, "echo out; echo err >&2; exit 3", within_s=WITHIN_S)
    with pytest.raises(Refused, match="nobody"):
        await lab.ssh("nobody", "true", check=False)

    result = failed.value.result
    assert (result.stdout, result.stderr, result.exit_code) == ("out\n", "err\n", 3)


BOOT_CODE = bytes.fromhex(
    "31c0 8ed8 be207c b442 cd13"  # read what the packet at 0x7c20 describes from the boot disk
    "be0080 baf803 ac 84c0 7403 ee ebf8"  # copy the text at 0x8000 to the serial port
    "f4 ebfd"  # halt
)


async def test_guest_boots_from_a_disk_image(lab, tmp_path):
    image, text, text_at = tmp_path / "my disk, 1.img", b"read from the disk\n", (2 << 20) + 512
    packet = struct.pack("<HHHHQ", 16, 1, 0x8000, 0, text_at // 512)
    sector = (BOOT_CODE.ljust(32, b"\0") + packet).ljust(510, b"\0") + b"\x55\xaa"
    image.write_bytes(sector.ljust(text_at, b"\0") + text)

    await lab.create_vm("own", "64MiB", guest="linux", disk_image=image, boot="disk", start=False)
    image.unlink()
    await lab.run("vm", "start", "own")

    console = hvlab(lab, "vm", "console", "own")
    async with running(*console, stdin=PIPE, stdout=PIPE, stderr=STDOUT) as process:
        assert await asyncio.wait_for(process.stdout.readuntil(text), WITHIN_S)
        process.stdin.close()
    await lab.run("vm", "stop", "own")


@pytest.mark.parametrize(
    ("content", "fields", "cause"),
    [
        (b"QFI\xfb" + bytes(508), {}, "qemu-img convert"),
        (bytes(4096), {"boot": "disk"}, "no boot loader"),
        (bytes(8192), {"disks": ["4096B"]}, "does not fit"),
        (b"", {}, "empty"),
        (None, {}, "No such file"),
    ],
    ids=["qcow2", "not bootable", "too large", "empty", "missing"],
)
async def test_unusable_disk_image_is_refused(lab, tmp_path, content, fields, cause):
    if content is not None:
        (tmp_path / "image").write_bytes(content)

    with pytest.raises(Refused, match=cause) as refused:
        await lab.create_vm("bad", guest="linux", disk_image=tmp_path / "image", **fields)

    assert refused.value.code == "bad-disk-image"
    assert "bad" not in (await lab.state()).vms
