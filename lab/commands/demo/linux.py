"""The steps of `hvlab demo --linux`: one ssh session to a Linux VM outlives its migrations."""

import asyncio
import contextlib
import secrets
import time
from asyncio.subprocess import PIPE, STDOUT, Process
from collections.abc import Sequence
from itertools import pairwise

from lab.commands.demo.checks import Check, evaluate
from lab.commands.demo.driver import DemoDriver
from lab.common.errors import LabError
from lab.common.polling import until
from lab.deploy.cluster import Data
from lab.net.clients.ssh import wait_for_ssh
from protocol.api.attempts import Attempt
from protocol.api.vms import Vm
from protocol.units import format_ms

VM, MEMORY = "web01", "256MiB"
REQUEST_INTERVAL_S = 0.01
STATE_COMMAND = "echo \"shell $$ remembers $word, up $(cut -d' ' -f1 /proc/uptime) s\""


class LinuxDemo:
    """One run of the demo.

    The run keeps a shell and a Redis connection open from the second step to the last.
    """

    def __init__(self, driver: DemoDriver) -> None:
        self.driver = driver
        self._word = secrets.token_hex(3)
        self._shell: Process | None = None
        self._counting: asyncio.Task[None] | None = None
        self._replies: list[tuple[float, int]] = []
        """The time and the value of each answer to INCR."""

    async def boot(self) -> tuple[Check, Data]:
        driver = self.driver
        driver.report.note(f"$ hvlab vm create {VM} --guest linux --memory {MEMORY} --node node1")
        began = time.monotonic()
        body = {"name": VM, "guest": "linux", "memory": MEMORY, "node": "node1", "start": True}
        await driver.api.post("/vms", body)
        await wait_for_ssh(driver.lab, driver.lab.api, VM)
        vm = await driver.vm(VM)
        message = f"{VM} answers ssh at {vm['ports']['ssh']} after {time.monotonic() - began:.1f} s"
        return evaluate([(vm["state"] == "Online", f"{VM} is {vm['state']}")], message), {"vm": vm}

    async def log_in(self) -> tuple[Check, Data]:
        driver = self.driver
        driver.report.note(f"$ hvlab vm ssh {VM}")
        target = await wait_for_ssh(driver.lab, driver.lab.api, VM)
        self._shell = await asyncio.create_subprocess_exec(
            *target.argv("sh"), stdin=PIPE, stdout=PIPE, stderr=STDOUT
        )
        kernel = await self._type("uname -sr")
        state = await self._type(f"word={self._word}; {STATE_COMMAND}")
        host, _, port = (await driver.vm(VM))["ports"]["redis"].rpartition(":")
        self._counting = asyncio.create_task(self._count(host, int(port)))
        await self._wait_for_reply()
        claims = [
            (kernel.startswith("Linux"), f"uname printed {kernel!r}"),
            (self._word in state, f"the shell printed {state!r}"),
        ]
        message = "a shell is open, and a Redis client counts on one connection"
        return evaluate(claims, message), {"kernel": kernel}

    async def migrate(self) -> tuple[Check, Data]:
        return await self._migrate("node2", "off")

    async def migrate_back(self) -> tuple[Check, Data]:
        return await self._migrate("node1", "full")

    async def _migrate(self, node: str, verify: str) -> tuple[Check, Data]:
        driver, first = self.driver, len(self._replies) - 1
        option = "" if verify == "off" else f" --verify {verify}"
        driver.report.note(f"$ hvlab migrate {VM} --to {node}{option}")
        (record,) = await driver.follow(await driver.migrate(VM, node, verify))
        driver.report.record(record, show_rounds=verify == "full")
        await self._wait_for_reply()
        state, vm = await self._type(STATE_COMMAND), await driver.vm(VM)
        replies = self._replies[first:]
        gap_s = max(later - earlier for (earlier, _), (later, _) in pairwise(replies))
        check = check_survived(record, vm, self._word in state, [n for _, n in replies], gap_s)
        return check, {"record": record, "shell": state, "client_gap_s": gap_s}

    async def _type(self, command: str) -> str:
        """Run a command that prints one line in the open shell, and return that line."""
        shell = self._shell
        if shell is None or shell.stdin is None or shell.stdout is None:
            raise LabError("no ssh session is open")
        self.driver.report.note(f"{VM}# {command}")
        shell.stdin.write(f"{command}\n".encode())
        line = (await shell.stdout.readline()).decode(errors="replace").strip()
        if not line:
            raise LabError("the ssh session has ended")
        self.driver.report.note(line if line.isprintable() else repr(line))
        self.driver.watchdog.note_progress()
        return line

    async def _count(self, host: str, port: int) -> None:
        """Increment a key until the connection fails. It is never opened again."""
        with contextlib.suppress(OSError, ValueError):
            reader, writer = await asyncio.open_connection(host, port)
            with contextlib.closing(writer):
                while True:
                    writer.write(b"INCR demo\r\n")
                    value = int((await reader.readline())[1:])
                    self._replies.append((time.monotonic(), value))
                    await asyncio.sleep(REQUEST_INTERVAL_S)

    async def _wait_for_reply(self) -> None:
        """Wait for the answer to a request that is sent from now on."""
        wanted = len(self._replies) + 2

        async def probe() -> bool | None:
            if self._counting is None or self._counting.done():
                raise LabError("the Redis connection was lost")
            return len(self._replies) >= wanted or None

        await until("Redis did not answer", probe, 60.0, REQUEST_INTERVAL_S)

    async def aclose(self) -> None:
        if self._counting is not None:
            self._counting.cancel()
            await asyncio.gather(self._counting, return_exceptions=True)
        if self._shell is not None:
            with contextlib.suppress(ProcessLookupError):
                self._shell.kill()
            await self._shell.wait()


def check_survived(
    record: Attempt, vm: Vm, is_same_shell: bool, counts: Sequence[int], gap_s: float
) -> Check:
    """Check that the VM has moved, with its shell and without losing or repeating a request."""
    claims = [
        (record["outcome"] == "completed", f"the migration ended as {record['outcome']}"),
        (vm["node"] == record["target"], f"{VM} is on {vm['node']}, not on {record['target']}"),
        (is_same_shell, "the shell has lost its variable"),
        (all(b == a + 1 for a, b in pairwise(counts)), "Redis lost or repeated a request"),
    ]
    return evaluate(
        claims,
        f"the same shell now runs on {vm['node']}; Redis counted on to {counts[-1]}, and its "
        f"client waited at most {format_ms(gap_s)}",
    )


STEPS = (
    ("boot", "Boot a Linux VM", LinuxDemo.boot),
    ("log-in", "Log in by ssh", LinuxDemo.log_in),
    ("migrate", "Live-migrate it with the session open", LinuxDemo.migrate),
    ("migrate-back", "Migrate it back, comparing every page", LinuxDemo.migrate_back),
)
