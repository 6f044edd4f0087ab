"""Recording a Linux guest with each method of dirty tracking, while it is migrated."""

import asyncio

import pytest

from agent.memory.io.compare_tracker import COMPARE
from agent.memory.io.dirty_tracker import KERNEL
from agent.vm.qemu.io.probe import TRACKER_VARIABLE
from lab.common.polling import until
from protocol.traces.recording import read_recording
from protocol.traces.trace import count_pages
from tests.live.cli import Cli
from tests.live.qemu_lab import VM, LinuxLab
from tests.support.needs import needs_kernel_tracking, needs_linux_guest

pytestmark = [pytest.mark.live, needs_linux_guest]

TOPOLOGY = f"""
name: recorded
timing: {{delay: 2s, threshold: 10}}
networks: {{lan: {{subnet: 10.0.1.0/24, gateway: true}}}}
nodes: {{node1: {{memory: 1GiB}}, node2: {{memory: 1GiB}}}}
vms: {{{VM}: {{guest: linux, memory: 128MiB, node: node1, start: false}}}}
"""


@pytest.fixture(params=[pytest.param(KERNEL, marks=needs_kernel_tracking), COMPARE])
def folder(request, tmp_path, monkeypatch, failure_logs):
    monkeypatch.setenv(TRACKER_VARIABLE, request.param)
    cli = Cli(tmp_path, TOPOLOGY)
    failure_logs.append(cli.home.folder("recorded") / "logs")
    with cli.running():
        yield cli.home.folder("recorded")


async def test_migration_ends_the_recording_and_is_intact(folder):
    """The guest is booting, so it writes many pages only once."""
    async with LinuxLab(folder) as lab:
        # Not started by `up`, whose wait for a settled cluster can outlast the boot.
        await lab.api.post(f"/vms/{VM}/start")
        await lab.wait_vm(state="Online")
        times = {"duration": "10min", "interval": "5ms"}
        started, text = await lab.api.post(f"/vms/{VM}/recordings", times), ""

        async def read():
            nonlocal text
            body = {"recording": started["recording"], "offset": len(text)}
            part = await lab.api.post("/nodes/node1/recordings/read", body)
            text += part["text"]
            return part

        async def has_writes():
            await read()
            trace = read_recording(text)
            return (trace and count_pages(trace.written) > 1000) or None

        async def read_all():
            return part if (part := await read())["complete"] else None

        await until("the guest wrote nothing", has_writes, 60)
        moved, last = await asyncio.gather(
            lab.move(verify="full"), until("the recording did not end", read_all, 60)
        )

    assert (moved["outcome"], moved["verified"]) == ("completed", True), moved["reason"]
    assert "migration" in last["reason"]
    assert read_recording(text).written_compressed_share < 1
