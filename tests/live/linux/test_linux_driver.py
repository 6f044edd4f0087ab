"""A Linux guest under migration options, lifecycle commands and faults, with a recorder watching.

The tests share one lab and one guest. HVLAB_ALL_FAULTS=1 runs the whole fault table.
"""

import asyncio
import itertools
import os
import signal
import subprocess
import time
from dataclasses import replace
from pathlib import Path

import pytest

from agent.memory.io.dirty_tracker import choose_tracker
from agent.vm.io.control_block import WorkerState
from agent.vm.qemu.device_state import DeviceState, decode_state, encode_state
from agent.vm.qemu.io.probe import probe_support
from cli.errors import EXIT_OK
from lab.faults import process_ops
from lab.process.procfs import is_running, send_signal
from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import check_record
from lab.verify.checker.record import read_record
from linux_image.io.cache import require_image
from protocol.names import DEVICE_STATE_BYTES
from tests.live.cli import ROOT, Cli
from tests.live.qemu_lab import (
    VM,
    WITHIN_S,
    WRITER,
    LinuxLab,
    end_process,
    freeze,
    qemu_of,
    qemus,
    thaw,
    wait_until,
)
from tests.support.needs import needs_linux_guest

pytestmark = [pytest.mark.live, needs_linux_guest]

TOPOLOGY = """
name: linux
timing: {delay: 1s, threshold: 5}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}, storage: {subnet: 10.0.8.0/24, role: None}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}, node3: {memory: 1GiB}}
san: {luns: [{name: data, size: 1GiB, use: volume}]}
"""
SUPPORT = probe_support(choose_tracker()[0])
CAN_POST_COPY = SUPPORT.has_postcopy
IS_COMPARED = SUPPORT.tracker == "compare"
MEMORY_BYTES = 160 << 20
DIRTIER = "while :; do dd if=/dev/zero of=/tmp/hot bs=1M count=8 conv=notrunc; done 2>/dev/null &"

CRAWLING_POLICY = """
from dataclasses import replace

from agent.policies.auto_converge import AutoConverge

class Crawling(AutoConverge):
    name = "lab.crawling"

    def decide(self, seen):
        return replace(super().decide(seen), rate_bytes_per_s=1_000_000)
"""
"""Auto-converge whose throttled rounds take seconds. At full speed, a poll can miss them all."""

ALL_FAULTS = list(
    itertools.product(
        ("before-pause", "in-pause", "after-commit"),
        ("kill", "freeze"),
        ("source", "target", "coordinator", "source-worker", "target-worker"),
    )
)
SOME_FAULTS = [
    ("before-pause", "kill", "target-worker"),
    ("in-pause", "freeze", "coordinator"),
    ("after-commit", "kill", "target-worker"),
]


class Session:
    def __init__(self, cli, recorder, record_file):
        self.cli, self.recorder, self.record_file = cli, recorder, record_file
        self.state_dir = cli.home.folder("linux")


@pytest.fixture(scope="module")
def session(tmp_path_factory):
    folder = tmp_path_factory.mktemp("linux")
    policy_file = folder / "crawling.py"
    policy_file.write_text(CRAWLING_POLICY)
    cli = Cli(folder, f"{TOPOLOGY}policies: [{policy_file}]\n")
    with cli.running():
        cli.data(
            *("vm", "create", VM, "--guest", "linux", "--memory", str(MEMORY_BYTES)),
            *("--disk", "32MiB", "--node", "node1"),
        )
        cli.data("group", "set", VM, "FailoverThreshold=100")
        cli.data("resource", "set", f"Virtual Machine {VM}", "IsAlivePollInterval=8000")
        argv = cli.argv("record", str(folder / "run.jsonl"))
        with subprocess.Popen(argv, cwd=ROOT, env=cli.env, stdout=subprocess.DEVNULL) as recorder:
            try:
                yield Session(cli, recorder, folder / "run.jsonl")
            finally:
                recorder.kill()


@pytest.fixture
async def lab(session, failure_logs):
    failure_logs.append(session.state_dir / "logs")
    async with LinuxLab(session.state_dir) as lab:
        yield lab


async def test_guest_migrates_while_it_boots(lab):
    moved = await lab.move(verify="full")

    assert (moved["outcome"], moved["verified"]) == ("completed", True)
    shell = await lab.shell()
    assert await shell.run("grep -c ' /data ext4' /proc/mounts") == "1"
    assert await shell.run("grep 'model name' /proc/cpuinfo") == "model name\t: Xeon 5500"
    flags = (await shell.run("grep ^flags /proc/cpuinfo")).split()
    assert "sse4_2" in flags
    assert "aes" not in flags


async def test_session_survives_every_migration_option(lab):
    shell = await lab.shell()
    boot = await shell.boot_id()
    await shell.run(DIRTIER)

    for options in (
        {"compress": "zstd", "delta": "16MiB", "streams": 2, "clear_dirty": "sent"},
        {"encrypt": True, "clear_dirty": "sent" if IS_COMPARED else "round"},
    ):
        moved = await lab.move(verify="full", **options)
        assert (moved["outcome"], moved["verified"]) == ("completed", True), moved["reason"]
        assert await shell.boot_id() == boot

    for verify in ("full", "off") if CAN_POST_COPY else ():
        moved = await lab.move(policy="post-copy", downtime="10us", rate="200MB/s", verify=verify)
        assert moved["outcome"] == "completed", moved["reason"]
        assert "S14" in moved["steps"]
        assert "S14" in moved["steps"]
        assert await shell.boot_id() == boot
    await shell.run("kill $!; wait; rm /tmp/hot")


async def test_cancel_ends_the_throttle_of_auto_converge(lab):
    shell = await lab.shell()
    worker = await lab.worker_on((await lab.vm(VM))["node"])
    policy = "lab.crawling:initial=0.5,most=0.5,threshold=0.000001,patience=1"
    await shell.run(DIRTIER.replace("/dev/zero", "/dev/urandom"))  # zero pages take no time

    attempt = await lab.begin(policy=policy, downtime="10us", rate="60MB/s")
    await wait_until("the guest was not throttled", lambda: worker.control.throttle == 0.5)
    await lab.cancel(attempt)

    assert (await lab.wait_ended(attempt, WITHIN_S))["outcome"] == "cancelled"
    assert worker.control.throttle == 0
    assert await shell.run("kill $!; wait; rm /tmp/hot; echo alive") == "alive"


async def test_forecast_and_drain(lab):
    shell = await lab.shell()
    boot, node = await shell.boot_id(), (await lab.vm(VM))["node"]

    forecast = await lab.api.post(f"/vms/{VM}/estimate", {})
    await lab.api.post(f"/nodes/{node}/pause", {"drain": True})
    await lab.wait_online(VM, not_on=node, within_s=WITHIN_S)
    await lab.wait_vm(attempt=None)
    await lab.api.post(f"/nodes/{node}/resume", {})

    assert forecast["source"] == node
    assert 0 < forecast["zero_share"] < 1
    assert await shell.boot_id() == boot


def truncate_device_state(worker):
    descriptors = Path(f"/proc/{worker.pid}/fd").iterdir()
    memory = next(fd for fd in descriptors if f"memfd:vm-{VM}" in str(fd.readlink()))
    with memory.open("r+b") as file:
        file.seek(-DEVICE_STATE_BYTES, os.SEEK_END)
        state = decode_state(file.read())
        file.seek(-DEVICE_STATE_BYTES, os.SEEK_END)
        file.write(encode_state(DeviceState(state.steps, state.stream[:-2000])))


async def test_state_that_does_not_load_aborts_the_migration(lab):
    shell = await lab.shell()
    boot = await shell.boot_id()
    underway = await lab.in_pause(hold_worker=True)

    truncate_device_state(underway.target.process)
    underway.release()
    ended = await lab.wait_ended(underway.attempt, WITHIN_S)

    assert ended["outcome"] == "failed"
    assert "The device state did not load" in ended["reason"]
    assert (await lab.vm(VM))["node"] == underway.source.node
    assert await shell.boot_id() == boot


async def test_saved_guest_continues(lab):
    shell = await lab.shell()
    boot = await shell.boot_id()

    await lab.api.post(f"/vms/{VM}/save")
    await lab.wait_vm(power_state="Saved")
    await lab.api.post(f"/vms/{VM}/start")

    assert await (await lab.shell()).boot_id() == boot


async def test_restored_guest_that_reboots_stays_online(lab):
    shell = await lab.shell()
    boot, epoch = await shell.boot_id(), (await lab.vm(VM))["epoch"]

    shell.process.stdin.write(b"reboot\nsleep 1000\n")
    await asyncio.wait_for(shell.process.wait(), WITHIN_S)

    assert await (await lab.shell()).boot_id() != boot
    last_events = "\n".join(event["text"] for event in (await lab.events())[-4:])
    assert (await lab.vm(VM))["epoch"] == epoch, last_events


async def test_guest_that_powers_off_goes_offline_and_gets_the_common_processor(lab):
    shell = await lab.shell()

    shell.process.stdin.write(b"poweroff\n")
    row = await lab.wait_vm(state="Offline")

    assert (row["wish"], row["reason"]) == ("off", "")
    await lab.api.patch(f"/vms/{VM}", {"compatible": True})
    await lab.api.post(f"/vms/{VM}/start")
    flags = (await (await lab.shell()).run("grep ^flags /proc/cpuinfo")).split()
    assert "pni" in flags
    assert "ssse3" not in flags


async def test_kernel_that_does_not_boot_shows_its_console(lab, session, tmp_path):
    kernel = tmp_path / "a,b=c -device 'x'"
    kernel.symlink_to(require_image().kernel)
    body = {"guest": "linux", "memory": "128MiB", "ha": False, "local": True}
    (tmp_path / "text").write_text("not a kernel\n")

    await lab.api.post("/vms", {**body, "name": "panics", "kernel": str(kernel)})
    await lab.api.post("/vms", {**body, "name": "text", "kernel": str(tmp_path / "text")})

    for name, expected in (
        ("panics", "Kernel panic - not syncing: VFS: Unable to mount root fs"),
        ("text", str(tmp_path / "text")),
    ):
        assert expected in (await lab.wait_vm(name, state="Failed"))["reason"]
        if name == "panics":
            assert "VFS:" in (await asyncio.to_thread(session.cli.run, "vm", "show", name))[1]
        await lab.api.delete(f"/vms/{name}")


async def inject(lab, underway, kind, victim):
    """Inject the fault, let the migration go on, and heal what the cluster does not replace."""
    side = underway.source if victim.startswith("source") else underway.target
    if victim.endswith("worker"):
        if kind == "kill":
            send_signal(side.process, signal.SIGKILL)
        else:
            await freeze(side.process)
        underway.release()
        return
    program = lab.lab.coordinators[0].name if victim == "coordinator" else side.node
    await (process_ops.kill if kind == "kill" else process_ops.pause)(lab.lab, program, False)
    if side is not underway.target or victim == "coordinator":
        underway.release()
    if victim != "coordinator":
        await lab.wait_for_node(program, "Down", WITHIN_S)
    elif underway.frozen is not None:
        await wait_until("the state was not loaded", lambda: underway.target.control.is_loaded)
    if kind == "kill":
        await lab.restart(program)
    else:
        await process_ops.unpause(lab.lab, program, agent_only=False)


@pytest.mark.parametrize(
    ("moment", "kind", "victim"),
    ALL_FAULTS if os.environ.get("HVLAB_ALL_FAULTS") == "1" else SOME_FAULTS,
)
async def test_fault_loses_no_synced_write(lab, moment, kind, victim):
    boot = await (await lab.shell()).boot_id()
    log = f"/data/{moment}-{kind}-{victim}"
    writer = await lab.start_ssh(WRITER.format(log))
    first = await asyncio.wait_for(writer.stdout.readline(), WITHIN_S)

    if (moment, victim) == ("after-commit", "source-worker"):
        # The commit ends this worker, so the fault has to come just before it.
        underway = await lab.after_commit(
            lambda held: inject(lab, replace(held, frozen=None), kind, victim)
        )
        underway.release()
    else:
        hold = {"before-pause": lab.before_pause, "in-pause": lab.in_pause}
        underway = await hold.get(moment, lab.after_commit)()
        await inject(lab, underway, kind, victim)
    if moment == "before-pause":
        await lab.cancel(underway.attempt)

    async def has_ended():
        return (await lab.attempt(underway.attempt))["ended_at"]

    await lab.until("the migration did not end", has_ended)
    if victim.endswith("worker"):
        worker = underway.source if victim == "source-worker" else underway.target
        await wait_until("the worker was not replaced", lambda: not is_running(worker.process))
    for node in lab.lab.nodes:
        await lab.wait_for_node(node.name, "Up", WITHIN_S)
    await lab.wait_vm(state="Online", running=True, attempt=None)
    acknowledged = int((first + await end_process(writer)).split(b"\n")[-2])
    shell = await lab.shell()
    lines = (await shell.run(f"cat {log}")).split()

    assert lines[:acknowledged] == [str(number + 1) for number in range(acknowledged)]
    owner = "target" if moment == "after-commit" else "source"
    if not victim.startswith(owner):
        assert await shell.boot_id() == boot
    nodes = [node.process for node in lab.lab.nodes]
    await wait_until("a second QEMU is left", lambda: len(qemus(*nodes)) == 1)


def last_beat_before_pause(control):
    """Read without a break, because the worker acknowledges the pause within milliseconds."""
    deadline_s = time.monotonic() + WITHIN_S
    last_beat = None
    while time.monotonic() < deadline_s:
        beat = control.beat_ns
        if control.reply.state is WorkerState.PAUSED:
            return last_beat
        last_beat = beat
    raise AssertionError("the guest was not paused")


async def test_node_that_wakes_after_the_failover_records_no_run_of_its_guest(lab):
    """The checker would take that for a second copy of the VM."""
    node = (await lab.vm(VM))["node"]
    worker = await lab.worker_on(node)

    await process_ops.pause(lab.lab, node, agent_only=False)
    await lab.wait_online(VM, not_on=node, within_s=WITHIN_S)
    spans_before = worker.control.span_count
    beat_before = worker.control.beat_ns
    thaw(worker.process)  # before its agent, which would end it at once
    last_beat = await asyncio.to_thread(last_beat_before_pause, worker.control)
    await process_ops.unpause(lab.lab, node, agent_only=False)
    await lab.wait_for_node(node, "Up", WITHIN_S)

    assert worker.control.span_count == spans_before
    assert last_beat in (None, beat_before)


def test_checker_finds_no_violation(session):
    session.recorder.send_signal(signal.SIGINT)
    assert session.recorder.wait(WITHIN_S) == 0

    with session.record_file.open() as text:
        findings = check_record(read_record(text)).findings

    assert [finding for finding in findings if finding.verdict is Verdict.VIOLATED] == []
    kept = {finding.invariant.id for finding in findings if finding.verdict is Verdict.HOLDS}
    assert kept >= {"I1", "I2", "I6", "I9", "I10", "I17"}
    # A migration whose target was killed after the commit has no evidence for these.
    evidence = {finding.invariant.id: finding.evidence for finding in findings}
    assert any(migration.verdict is Verdict.HOLDS for migration in evidence["I5"])
    assert any(migration.verdict is Verdict.HOLDS for migration in evidence["I16"])


async def test_no_qemu_outlives_its_agent_or_its_lab(lab, session):
    underway = await lab.before_pause()
    source, target = qemu_of(underway.source), qemu_of(underway.target)
    await freeze(source)

    await process_ops.kill(lab.lab, underway.target.node, agent_only=True)
    await wait_until("QEMU outlived its agent", lambda: not is_running(target))
    code, _, err = await asyncio.to_thread(session.cli.run, "down", "--all", "--yes")

    assert code == EXIT_OK, err
    assert not is_running(source)
