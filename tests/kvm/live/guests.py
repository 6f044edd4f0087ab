"""Linux guests under KVM. The first tests share a lab and a guest for each tracker."""

import asyncio
import contextlib
import os
import signal
import subprocess
import time
from pathlib import Path

import pytest

from agent.memory.io.compare_tracker import COMPARE
from agent.memory.io.dirty_tracker import KERNEL
from agent.vm.qemu.io.probe import TRACKER_VARIABLE
from cli.errors import EXIT_OK
from lab.faults import process_ops
from lab.process.procfs import is_running
from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import check_record
from lab.verify.checker.record import read_record
from protocol.io.packages import ACCELERATOR_VARIABLE
from tests.live.cli import ROOT, Cli
from tests.live.qemu_lab import (
    VM,
    WITHIN_S,
    WRITER,
    LinuxLab,
    end_process,
    freeze,
    qemu_of,
    thaw,
    wait_until,
)

pytestmark = pytest.mark.live

TOPOLOGY = """
name: kvm
timing: {delay: 1s, threshold: 8}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}, storage: {subnet: 10.0.8.0/24, role: None}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}, node3: {memory: 1GiB}}
san: {luns: [{name: data, size: 1GiB, use: volume}]}
"""
CREATE = ("vm", "create", VM, "--guest", "linux", "--memory", "160MiB", "--disk", "32MiB")
PROCESSORS = {KERNEL: 2, COMPARE: 1}
OPTIONS = (
    {},
    {"streams": 2, "clear_dirty": "sent"},
    {"compress": "zstd", "delta": "16MiB"},
    {"clear_dirty": "round"},
    {"policy": "post-copy", "downtime": "10us"},
)
"""Their number is odd, so that each is used in both directions."""

CHECKED_WRITER = (
    "while :; do a=$(head -c 262144 /dev/urandom | tee /tmp/hot | md5sum); usleep 20000; "
    '[ "$a" = "$(md5sum </tmp/hot)" ] && echo ok || echo bad; done >/tmp/checks 2>&1 &'
)
"""Rewrites pages and page tables, and reads back what it wrote."""

SAVED_S = 4
"""A pause that is long enough for the guest to set its clock afterwards."""

KERNEL_ERRORS = "dmesg | grep -E 'BUG:|Oops|segfault|traps:|I/O error|EXT4-fs error'"

one_tracker = pytest.mark.parametrize("session", [KERNEL], indirect=True)


class Session:
    def __init__(self, cli, tracker, recorder, record_file):
        self.cli = cli
        self.tracker = tracker
        self.recorder = recorder
        self.record_file = record_file


@pytest.fixture(scope="module", params=[KERNEL, COMPARE])
def session(tmp_path_factory, request):
    folder = tmp_path_factory.mktemp("kvm")
    cli = Cli(folder, f"{TOPOLOGY}accelerator: kvm\n")
    cli.env[TRACKER_VARIABLE] = request.param
    with cli.running():
        cli.data(*CREATE, "--node", "node1", "--processor-count", str(PROCESSORS[request.param]))
        cli.data("group", "set", VM, "FailoverThreshold=100")
        argv = cli.argv("record", str(folder / "run.jsonl"))
        with subprocess.Popen(argv, cwd=ROOT, env=cli.env, stdout=subprocess.DEVNULL) as recorder:
            try:
                yield Session(cli, request.param, recorder, folder / "run.jsonl")
            finally:
                recorder.kill()


@pytest.fixture
async def lab(session, failure_logs):
    folder = session.cli.home.folder("kvm")
    failure_logs.append(folder / "logs")
    async with LinuxLab(folder) as lab:
        yield lab


def count_kvm_processors(qemu):
    return sum("kvm-vcpu:" in str(fd.readlink()) for fd in Path(f"/proc/{qemu.pid}/fd").iterdir())


async def clock_source(shell):
    return await shell.run("cat /sys/devices/system/clocksource/*/current_clocksource")


async def uptime_s(shell):
    return float((await shell.run("cat /proc/uptime")).split()[0])


async def test_guest_runs_on_the_hosts_processor(lab, session):
    shell = await lab.shell()
    qemu = qemu_of(await lab.worker_on("node1"))

    assert count_kvm_processors(qemu) == PROCESSORS[session.tracker]
    assert (await lab.vm(VM))["accelerator"] == "kvm"
    assert await clock_source(shell) == "kvm-clock"
    assert await shell.run("grep -m 1 'model name' /proc/cpuinfo") == "model name\t: Xeon 5500"
    assert "avx" not in (await shell.run("grep -m 1 ^flags /proc/cpuinfo")).split()


async def test_ten_verified_migrations_of_a_writing_guest(lab, session):
    shell = await lab.shell()
    boot = await shell.boot_id()
    await shell.run(CHECKED_WRITER)
    writer = await lab.start_ssh(WRITER.format("/data/lines"))
    first_synced = await asyncio.wait_for(writer.stdout.readline(), WITHIN_S)

    usable = OPTIONS if session.tracker == KERNEL else OPTIONS[:3]  # the others are refused
    for number in range(10):
        began_s = time.monotonic()
        before_s = await uptime_s(shell)
        moved = await lab.move(verify="full", **usable[number % len(usable)])

        assert moved["outcome"] == "completed", moved["reason"]
        assert moved["verified"]
        assert (moved["rounds"][0]["compared_pages"] > 0) == (session.tracker == COMPARE)
        assert await shell.boot_id() == boot
        assert 0 < await uptime_s(shell) - before_s < time.monotonic() - began_s + 0.1
        print(f"\nmigration {number + 1}: {[each['pages'] for each in moved['rounds']]} pages")

    synced = (first_synced + await end_process(writer)).split()
    await shell.run("kill $!; wait; sync; echo 3 >/proc/sys/vm/drop_caches")
    lines = (await shell.run("cat /data/lines")).split()
    assert 10 < len(synced) <= len(lines)
    assert lines == [str(number + 1) for number in range(len(lines))]
    assert await shell.run("sort -u /tmp/checks") == "ok"
    assert not await shell.run(KERNEL_ERRORS)


@one_tracker
async def test_throttle_stops_the_processor_and_ends_with_the_migration(lab):
    shell = await lab.shell()
    boot = await shell.boot_id()
    worker = await lab.worker_on((await lab.vm(VM))["node"])
    await shell.run(CHECKED_WRITER)
    policy = "auto-converge:initial=0.5,most=0.5,threshold=0.000001,patience=1"
    state = Path(f"/proc/{qemu_of(worker).pid}/stat")

    def is_stopped():
        return worker.control.throttle == 0.5 and ") T " in state.read_text()

    attempt = await lab.begin(policy=policy, downtime="10us", rate="10MB/s")
    await wait_until("QEMU was never stopped", is_stopped)
    await lab.cancel(attempt)
    await lab.wait_ended(attempt, WITHIN_S)

    assert worker.control.throttle == 0
    assert await shell.run("kill $!; wait; sort -u /tmp/checks") == "ok"
    assert await shell.boot_id() == boot


@one_tracker
async def test_saved_guest_continues_and_sets_its_clock(lab):
    shell = await lab.shell()
    boot = await shell.boot_id()
    began_s = time.monotonic()
    before_s = await uptime_s(shell)

    await lab.api.post(f"/vms/{VM}/save")
    await lab.wait_vm(power_state="Saved")
    resume_at_s = time.monotonic() + SAVED_S
    await wait_until("the clock stands still", lambda: time.monotonic() > resume_at_s)
    await lab.api.post(f"/vms/{VM}/start")
    shell = await lab.shell()

    async def has_the_hosts_time():
        return abs(int(await shell.run("date +%s")) - time.time()) < 2.5

    assert await shell.boot_id() == boot
    assert 0 < await uptime_s(shell) - before_s < time.monotonic() - began_s - SAVED_S
    await lab.until("the guest did not set its clock", has_the_hosts_time)


@one_tracker
async def test_checkpoint_restores_memory_and_disk(lab, session):
    shell = await lab.shell()
    boot = await shell.boot_id()
    await shell.run("echo before | tee /tmp/word >/data/word")
    await asyncio.to_thread(session.cli.data, "checkpoint", "create", VM, "first")
    await shell.run("echo after | tee /tmp/word >/data/word; sync")

    await asyncio.to_thread(session.cli.data, "checkpoint", "apply", VM, "first")

    shell = await lab.shell()
    await shell.run("sync; echo 3 >/proc/sys/vm/drop_caches")
    assert await shell.run("cat /tmp/word /data/word") == "before\nbefore"
    assert await shell.boot_id() == boot


@one_tracker
async def test_failover_boots_under_kvm_and_keeps_synced_writes(lab):
    boot = await (await lab.shell()).boot_id()
    node = (await lab.vm(VM))["node"]
    writer = await lab.start_ssh(WRITER.format("/data/killed"))
    first = await asyncio.wait_for(writer.stdout.readline(), WITHIN_S)

    await process_ops.kill(lab.lab, node, agent_only=False)
    await lab.wait_online(VM, not_on=node, within_s=WITHIN_S)
    synced = (first + await end_process(writer)).decode().split()
    await lab.restart(node)
    await lab.wait_for_node(node, "Up", WITHIN_S)

    shell = await lab.shell()
    assert await shell.boot_id() != boot
    assert await clock_source(shell) == "kvm-clock"
    assert (await shell.run("cat /data/killed")).split()[: len(synced)] == synced


@one_tracker
async def test_guest_of_a_frozen_node_cannot_be_observed(lab):
    """Only QEMU goes on, which is the worst case: the old copy runs beside the new one."""
    node = (await lab.vm(VM))["node"]
    worker = await lab.worker_on(node)
    old_qemu = qemu_of(worker)
    boot = await (await lab.shell()).boot_id()
    ticks = "while :; do cat /proc/sys/kernel/random/boot_id; usleep 50000; done"
    await (await lab.shell()).run(
        f"({ticks}) | while read l; do echo $l >>/data/ticks; sync; done >/dev/null 2>&1 &"
    )
    client = await lab.start_ssh(ticks)
    await asyncio.wait_for(client.stdout.readline(), WITHIN_S)

    await process_ops.pause(lab.lab, node, agent_only=True)
    await freeze(worker.process)
    await read_until_silent(client.stdout)
    await lab.wait_online(VM, not_on=node, within_s=WITHIN_S)
    shell = await lab.shell()
    assert is_running(old_qemu)
    await shell.run("echo new >>/data/ticks; sync")
    disk_before = await shell.run("md5sum /data/ticks")
    thaw(worker.process)
    await process_ops.unpause(lab.lab, node, agent_only=True)
    await wait_until("the old copy was not ended", lambda: not is_running(old_qemu))
    await lab.wait_for_node(node, "Up", WITHIN_S)

    assert await end_process(client) == b""
    assert await shell.boot_id() != boot
    await shell.run("echo 3 >/proc/sys/vm/drop_caches")
    assert await shell.run("md5sum /data/ticks") == disk_before
    assert not await shell.run(KERNEL_ERRORS)


async def read_until_silent(reader):
    """Discard what was sent before a freeze. It is an error if the output goes on."""
    async with asyncio.timeout(5):
        with contextlib.suppress(TimeoutError):
            while await asyncio.wait_for(reader.read(1 << 20), 1):
                pass


def test_checker_finds_no_violation(session):
    session.recorder.send_signal(signal.SIGINT)
    assert session.recorder.wait(WITHIN_S) == 0

    with session.record_file.open() as text:
        findings = check_record(read_record(text)).findings

    assert [finding for finding in findings if finding.verdict is Verdict.VIOLATED] == []
    kept = {finding.invariant.id for finding in findings if finding.verdict is Verdict.HOLDS}
    assert kept >= {"I1", "I2"}


def in_guest(cli, command):
    code, out, err = cli.run("vm", "ssh", VM, "--", command)
    assert code == EXIT_OK, err
    return out.strip()


def restart_lab(cli, accelerator):
    cli.data("down", "--keep", "--power-cut", apart=True)
    cli.env[ACCELERATOR_VARIABLE] = accelerator
    cli.data("up", str(cli.topology), apart=True)


def test_guest_keeps_its_accelerator_until_a_cold_start(tmp_path):
    cli = Cli(tmp_path, TOPOLOGY)
    with cli.running():
        cli.data(*CREATE)
        in_guest(cli, "echo emulated >/tmp/word")
        cli.data("vm", "save", VM)

        restart_lab(cli, "kvm")
        assert cli.data("vm", "start", VM)["accelerator"] == "tcg"
        assert in_guest(cli, "cat /tmp/word") == "emulated"
        cli.data("vm", "stop", VM)
        assert cli.data("vm", "start", VM)["accelerator"] == "kvm"
        in_guest(cli, "echo native >/tmp/word")
        cli.data("vm", "save", VM)

        restart_lab(cli, "tcg")
        code, _, err = cli.run("vm", "start", VM)
        assert code != EXIT_OK
        assert "accelerator: kvm" in err
        assert cli.data("vm", "show", VM)["saved"]

        restart_lab(cli, "kvm")
        cli.data("vm", "start", VM)
        assert in_guest(cli, "cat /tmp/word") == "native"


def test_processor_that_the_host_lacks_is_refused(tmp_path):
    """No real processor has both 3DNow! and AVX-512, and the emulated one lacks the latter."""
    has_avx512 = "avx512f" in Path("/proc/cpuinfo").read_text()
    model, feature = ("Opteron 2200", "3dnow") if has_avx512 else ("Xeon Gold 6100", "avx512f")
    nodes = f"nodes: {{node1: {{memory: 1GiB, processor: {model}}}}}"
    networks = "networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}"
    cli = Cli(tmp_path, f"name: kvm\naccelerator: kvm\n{networks}\n{nodes}\n")
    with cli.running():
        code, _, err = cli.run("vm", "create", VM, "--guest", "linux", "--memory", "160MiB")

        assert code != EXIT_OK
        assert feature in err
        assert cli.data("vm", "list") == []


def test_doctor_proves_the_setting(tmp_path):
    (check,) = Cli(tmp_path, TOPOLOGY).data("doctor", "--kvm", apart=True)["checks"]

    assert check["name"] == "live migration under KVM"
    assert check["problem"] is None


def test_pytest_option_reaches_a_lab_of_the_users_own(tmp_path):
    (tmp_path / "test_mine.py").write_text(USERS_TEST)
    env = {**os.environ, "HVLAB_HOME": str(tmp_path / "home")}
    argv = ["pytest", "-q", "-p", "no:cacheprovider", "--hvlab-accelerator", "kvm"]

    done = subprocess.run(argv, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout


USERS_TEST = """
import pytest
from hvlab import Lab

@pytest.mark.asyncio
async def test_guest_has_kvm():
    async with Lab(nodes=2) as lab:
        await lab.create_vm("web", "160MiB", guest="linux")
        assert "Hypervisor detected: KVM" in (await lab.ssh("web", "dmesg")).stdout
"""
