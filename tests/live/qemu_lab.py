"""A lab with one Linux guest, and ways to stop its migration at a chosen step."""

import asyncio
import contextlib
import signal
from dataclasses import dataclass

from cli.errors import CliError, RequestRefused
from cli.io.client import Client
from lab.common.polling import until
from lab.deploy import worker_probe
from lab.deploy.cluster import Cluster
from lab.faults import process_ops
from lab.net.clients.ssh import wait_for_ssh
from lab.process.home import read_record
from lab.process.procfs import Process, command_name, descendants, is_running, send_signal, stat
from protocol.names import Hold
from tests.live.cluster import wait_copying

VM = "lin"
WITHIN_S = 180.0
CRAWL = "1MB/s"
"""At this rate the first round takes well over a minute."""

WRITER = "n=0; while n=$((n+1)); echo $n >>{} && sync; do echo $n; usleep 50000; done"
"""Appends numbers to a file, and prints each once it is on the disk."""


def qemus(*roots: Process) -> list[Process]:
    return [
        process for process in descendants(*roots) if command_name(process.pid).startswith("qemu")
    ]


def qemu_of(probe: worker_probe.WorkerProbe) -> Process:
    return stat(probe.control.tracked_pid).process


async def wait_until(failure, holds):
    async def probe():
        return holds() or None

    return await until(failure, probe, WITHIN_S)


async def freeze(process: Process) -> None:
    send_signal(process, signal.SIGSTOP)
    await wait_until(
        "it did not stop", lambda: not is_running(process) or stat(process.pid).state == "T"
    )


def thaw(process: Process) -> None:
    send_signal(process, signal.SIGCONT)


@dataclass
class Underway:
    """A migration that cannot get past a step until `release` is called."""

    attempt: int
    source: worker_probe.WorkerProbe
    target: worker_probe.WorkerProbe
    frozen: Process | None = None

    def release(self) -> None:
        if self.frozen is not None:
            thaw(self.frozen)


class LinuxLab(Cluster):
    """Use it as an async context, within one test."""

    def __init__(self, state_dir):
        record = read_record(state_dir)
        self.url = record.coordinators[0].ready["api"]
        super().__init__(record, Client(self.url, timeout_s=30.0))
        self.stack = contextlib.AsyncExitStack()

    async def __aenter__(self):
        return self

    async def __aexit__(self, *exc):
        await self.stack.aclose()

    async def until(self, failure, probe):
        """Poll the API, which may be restarting."""

        async def tolerant():
            with contextlib.suppress(CliError):
                return await probe() or None
            return None

        return await until(failure, tolerant, WITHIN_S)

    async def wait_vm(self, name=VM, **fields):
        async def probe():
            row = await self.vm(name)
            return fields.items() <= row.items() and row

        return await self.until(f"{name} did not reach {fields}", probe)

    async def start_ssh(self, command):
        target = await wait_for_ssh(self.lab, self.url, VM, WITHIN_S)
        pipe = asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(
            *target.argv(command), stdin=pipe, stdout=pipe
        )
        self.stack.push_async_callback(end_process, process)
        return process

    async def shell(self):
        return Shell(await self.start_ssh("sh"))

    async def other_node(self):
        owner = (await self.vm(VM))["node"]
        return "node2" if owner == "node1" else "node1"

    async def begin(self, **options):
        body = {"to": await self.other_node(), **options}

        async def probe():
            try:
                return (await self.api.post(f"/vms/{VM}/migrate", body))["attempt"]
            except RequestRefused as refusal:
                if refusal.code.startswith("bad-"):
                    raise
                return None  # a node is still rejoining, or cleaning up

        return await until("the migration was not accepted", probe, WITHIN_S)

    async def move(self, **options):
        return await self.wait_ended(await self.begin(**options), WITHIN_S)

    async def cancel(self, attempt):
        async def probe():
            with contextlib.suppress(RequestRefused):  # it has been decided
                await self.api.post(f"/attempts/{attempt}/cancel")
            return True

        await self.until("the coordinator did not answer", probe)

    async def worker_on(self, node):
        """Wait until the node's worker has its QEMU ready."""

        def find():
            running = None
            for probe in worker_probe.workers(self.lab, VM):
                if probe.node == node and probe.control.reply.sequence:
                    running = self.stack.enter_context(probe)
                else:
                    probe.close()
            return running

        return await wait_until(f"{node} has no worker", find)

    async def before_pause(self):
        source = await self.worker_on((await self.vm(VM))["node"])
        other = await self.other_node()
        attempt = await self.begin(rate=CRAWL)
        await wait_copying(self, attempt)
        return Underway(attempt, source, await self.worker_on(other))

    async def in_pause(self, *, hold_worker=False):
        """Stop when the source has sent everything and the target is to load the device state."""
        source = await self.worker_on((await self.vm(VM))["node"])
        other = await self.other_node()
        await freeze(qemu_of(source))  # so that the pause does not end before the target is held
        attempt = await self.begin(verify="full")
        target = await self.worker_on(other)
        held = target.process if hold_worker else qemu_of(target)
        await freeze(held)
        thaw(qemu_of(source))
        await wait_until(
            "the target was not told to load", lambda: target.control.is_load_requested
        )
        return Underway(attempt, source, target, held)

    async def after_commit(self, just_before=None):
        """Stop when the target is told to resume the guest."""
        underway = await self.in_pause()
        coordinator, target = self.lab.coordinators[0].process, underway.target.control
        await freeze(coordinator)
        underway.release()
        await wait_until("the state was not loaded", lambda: target.is_loaded)
        await freeze(underway.frozen)
        if just_before is not None:
            await just_before(underway)
        thaw(coordinator)
        await wait_until("there was no commit", lambda: Hold.ATTEMPT not in target.command.holds)
        return underway

    async def restart(self, program):
        await process_ops.restart(self.lab, program, agent_only=False)
        self.lab = read_record(self.lab.state_dir)


class Shell:
    """One ssh session."""

    def __init__(self, process):
        self.process = process

    async def run(self, command):
        self.process.stdin.write(f"{command}\necho =done=\n".encode())
        async with asyncio.timeout(WITHIN_S):
            output = await self.process.stdout.readuntil(b"=done=\n")
        return output.decode().removesuffix("=done=\n").strip()

    async def boot_id(self):
        return await self.run("cat /proc/sys/kernel/random/boot_id")


async def end_process(process):
    """Kill it, and return the rest of its output."""
    with contextlib.suppress(ProcessLookupError):
        process.kill()
    return (await process.communicate())[0]
