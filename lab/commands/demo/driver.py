"""What the demo adds to `Cluster`: clients, faults, samples, progress and a watchdog."""

import asyncio
import contextlib
import math
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field

from cli.errors import RequestRefused
from cli.render.progress import MigrationProgress, current_step, has_ended, sent_bytes
from lab.commands.demo.checks import Sample, steps_of
from lab.commands.demo.report import Report
from lab.common.errors import LabError
from lab.deploy.cluster import Cluster, Data
from lab.faults.active import ActiveFaults
from lab.faults.interface import Fault
from lab.net.clients.access import find_access
from lab.net.clients.clients import LoadResult, close, open_tcp_clients, run_load
from lab.net.clients.dialects import LINES
from lab.net.clients.ssh import BOOT_TIMEOUT_S
from protocol.api.attempts import Attempt
from protocol.api.vms import Vm
from protocol.io import timeouts
from protocol.io.os_errors import in_words

PollCallback = Callable[[Sequence[Attempt]], Awaitable[None]]

POLL_INTERVAL_S = 0.05
SAMPLE_EVERY_S = 0.25
WAIT_S = 60.0
STALL_TIMEOUT_S = BOOT_TIMEOUT_S + 10.0
"""Longer than any single wait, whose own error says more."""


async def ignore(rows: Sequence[Attempt]) -> None:
    """Do nothing. The default `on_poll` callback."""


class Watchdog:
    """Ends a step that has stopped making progress. A slow step may take any time."""

    def __init__(self) -> None:
        self._timeout: asyncio.Timeout | None = None

    @contextlib.asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        """Raise LabError once `note_progress` has not been called for `STALL_TIMEOUT_S`."""
        try:
            async with timeouts.timeout(STALL_TIMEOUT_S) as timeout:
                self._timeout = timeout
                yield
        except TimeoutError:
            stalled = f"the step made no progress for {STALL_TIMEOUT_S:g} s"
            raise LabError(stalled if timeout.expired() else "a request timed out") from None
        finally:
            self._timeout = None

    def note_progress(self) -> None:
        if self._timeout is not None and not self._timeout.expired():
            self._timeout.reschedule(asyncio.get_running_loop().time() + STALL_TIMEOUT_S)


@dataclass
class DemoDriver(Cluster):
    """A cluster that also reports its progress, to the user and to the watchdog."""

    report: Report
    samples: list[Sample] = field(default_factory=list)
    watchdog: Watchdog = field(default_factory=Watchdog)

    async def vm(self, name: str) -> Vm:
        """Return the VM. Raises LabError if it is Failed, which no step expects."""
        row = await super().vm(name)
        if row["state"] == "Failed":
            raise LabError(f"{name} is Failed: {row.get('reason') or 'see its events'}")
        return row

    async def add_vm(
        self,
        name: str,
        memory: str,
        node: str,
        workload: str,
        fill: str = "random",
        switch: str = "",
    ) -> Vm:
        self.report.detail(f"{name}: {memory} on {node}, fill {fill}, workload {workload}")
        return await self.create(name, memory, node, workload, fill, within_s=WAIT_S, switch=switch)

    @contextlib.asynccontextmanager
    async def clients(self, vm: str, count: int) -> AsyncIterator[asyncio.Task[LoadResult]]:
        """Run TCP clients of `vm` during the block. The task has their result afterwards."""
        access = await find_access(self.lab, self.lab.api, vm)
        port, stop = access.port(LINES.port), threading.Event()
        try:
            clients = await asyncio.to_thread(open_tcp_clients, access.address, count, port)
        except OSError as error:
            raise LabError(
                f"cannot connect to {vm} at {access.address}: {in_words(error)}"
            ) from error
        load = asyncio.create_task(asyncio.to_thread(run_load, clients, math.inf, stop))
        try:
            yield load
        finally:
            stop.set()
            await load
            close(clients)

    @contextlib.asynccontextmanager
    async def fault(self, name: str, fault: Fault) -> AsyncIterator[None]:
        """Keep a fault in place, and in the lab's list, during the block."""
        active = ActiveFaults(self.lab)
        fault_id = await active.inject(name, fault.victim, [fault])
        try:
            yield
        finally:
            await active.heal([fault_id])

    async def wait_online(
        self, name: str, steps: int = -1, *, not_on: str = "", within_s: float = WAIT_S
    ) -> Vm:
        row = await super().wait_online(name, steps, not_on=not_on, within_s=within_s)
        self.watchdog.note_progress()
        return row

    async def refusal(self, vm: str, to: str) -> Data | None:
        """Request a migration and return the refusal, or None if it was accepted."""
        try:
            await self.migrate(vm, to)
        except RequestRefused as exc:
            answer = {"status": exc.status, "code": exc.code, "message": str(exc)}
            return {**answer, "record": exc.body.get("record")}
        return None

    async def follow(self, *attempts: int, on_poll: PollCallback = ignore) -> list[Attempt]:
        """Show these attempts' progress and return their final records.

        `on_poll` sees every poll.
        """
        last_positions = None
        with MigrationProgress(self.report.console, silent=not self.report.shows_details) as bars:
            while True:
                rows = [await self.attempt(attempt) for attempt in attempts]
                bars.update(rows)
                positions = [(current_step(row), sent_bytes(row)) for row in rows]
                if positions != last_positions:
                    last_positions = positions
                    self.watchdog.note_progress()
                await on_poll(rows)
                if all(has_ended(row) for row in rows):
                    return rows
                await asyncio.sleep(POLL_INTERVAL_S)

    async def sample(self, vm: str) -> None:
        """Record the guest's step count, at most every SAMPLE_EVERY_S."""
        now = time.monotonic()
        if not self.samples or now >= self.samples[-1].at + SAMPLE_EVERY_S:
            self.samples.append(Sample(now, steps_of(await self.vm(vm))))

    async def newest_event(self) -> int:
        rows = await self.api.get("/log", limit=1)
        return int(rows[-1]["index"]) if rows else 0
