"""Programs that die, sleep, or get too little time."""

import asyncio
import contextlib
from dataclasses import dataclass, field

from cli.errors import Inconclusive
from lab.faults import process_ops
from lab.faults.interface import Fault
from lab.home import read_record
from lab.process.procfs import Process, runs

ASLEEP_S, AWAKE_S = 0.12, 0.03
"""A starved process gets a fifth of its time, in pieces that are shorter than any lease."""


@dataclass
class Killed(Fault):
    """SIGKILL of a node with all that it runs, or of a coordinator; then it begins anew."""

    killed: tuple[Process, ...] = ()

    async def apply(self) -> None:
        self.killed = await process_ops.kill(self.lab, self.victim, agent_only=False)

    async def verify(self) -> str:
        if any(map(runs, self.killed)):
            raise Inconclusive(f"a process of {self.victim} outlived its SIGKILL")
        return f"killed, with {len(self.killed)} of its processes in all"

    async def heal(self) -> None:
        if self.killed:
            await process_ops.restart(self.lab, self.victim, agent_only=False)
            self.lab = read_record(self.lab.state_dir) or self.lab

    async def verify_healed(self) -> None:
        if not runs(process_ops.program(self.lab, self.victim).process):
            raise Inconclusive(f"{self.victim} was started again, and has ended")


@dataclass
class Asleep(Fault):
    """SIGSTOP of an agent, without its guests, or of a coordinator; then it goes on."""

    agent_only: bool = True
    stopped: tuple[Process, ...] = ()

    async def apply(self) -> None:
        self.stopped = await process_ops.freeze(self.lab, self.victim, self.agent_only)

    async def verify(self) -> str:
        await process_ops.until_states(self.stopped, "TtZX")
        return "the kernel shows it stopped"

    async def heal(self) -> None:
        if self.stopped:
            await process_ops.thaw(self.lab, self.victim, agent_only=False)

    async def verify_healed(self) -> None:
        await process_ops.until_states(self.stopped, "RSDIZX")


@dataclass
class MachineAsleep(Asleep):
    """SIGSTOP of a node with its guests, as when a whole machine is suspended."""

    agent_only: bool = False


@dataclass
class Starved(Fault):
    """An agent gets a fifth of its time: its heartbeats and timers come late, none for long."""

    naps: int = 0
    job: asyncio.Task[None] | None = field(default=None, repr=False)

    async def apply(self) -> None:
        await self._nap()  # whoever does not run is found at once
        self.job = asyncio.create_task(self._starve())

    async def _starve(self) -> None:
        while True:
            await asyncio.sleep(AWAKE_S)
            await self._nap()

    async def _nap(self) -> None:
        await process_ops.freeze(self.lab, self.victim, agent_only=True)
        self.naps += 1
        try:
            await asyncio.sleep(ASLEEP_S)
        finally:
            await process_ops.thaw(self.lab, self.victim, agent_only=True)

    async def verify(self) -> str:
        if self.job is None or self.job.done():
            raise Inconclusive(f"{self.victim} was left alone after {self.naps} naps")
        return f"it was stopped {self.naps} times"

    async def heal(self) -> None:
        if self.job is not None:
            self.job.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self.job

    async def verify_healed(self) -> None:
        await process_ops.until_states(
            [process_ops.program(self.lab, self.victim).process], "RSDIZX"
        )
