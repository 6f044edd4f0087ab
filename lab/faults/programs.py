"""Process faults: kill, pause and CPU starvation."""

import asyncio
import contextlib
from dataclasses import dataclass, field

from cli.errors import Inconclusive
from lab.faults import process_ops
from lab.faults.interface import Fault
from lab.home import read_record
from lab.process.procfs import Process, is_running
from protocol.units import plural

STARVE_PAUSE_S, STARVE_RUN_S = 0.12, 0.03
"""A starved process runs a fifth of the time, with pauses shorter than any lease."""


@dataclass
class Kill(Fault):
    """SIGKILL a node with its guests, a coordinator or the SAN. Healing restarts it."""

    killed: tuple[Process, ...] = ()

    async def apply(self) -> None:
        self.killed = await process_ops.kill(self.lab, self.victim, agent_only=False)

    async def verify(self) -> str:
        if any(map(is_running, self.killed)):
            raise Inconclusive(f"a process of {self.victim} survived SIGKILL")
        return f"killed {plural(len(self.killed), 'process', 'processes')}"

    async def heal(self) -> None:
        if self.killed:
            await process_ops.restart(self.lab, self.victim, agent_only=False)
            self.lab = read_record(self.lab.state_dir) or self.lab

    async def verify_healed(self) -> None:
        if not is_running(process_ops.find_program(self.lab, self.victim).process):
            raise Inconclusive(f"{self.victim} exited after it was restarted")


@dataclass
class PauseAgent(Fault):
    """SIGSTOP an agent without its guests, or a coordinator. Healing sends SIGCONT."""

    agent_only: bool = True
    stopped: tuple[Process, ...] = ()

    async def apply(self) -> None:
        self.stopped = await process_ops.pause(self.lab, self.victim, self.agent_only)

    async def verify(self) -> str:
        await process_ops.wait_for_states(self.stopped, "TtZX")
        return "the kernel reported it as stopped"

    async def heal(self) -> None:
        if self.stopped:
            await process_ops.unpause(self.lab, self.victim, agent_only=False)

    async def verify_healed(self) -> None:
        await process_ops.wait_for_states(self.stopped, "RSDIZX")


@dataclass
class Pause(PauseAgent):
    """SIGSTOP a node with its guests, as when a whole machine is suspended."""

    agent_only: bool = False


@dataclass
class StarveCpu(Fault):
    """Let an agent run only a fifth of the time, so that its heartbeats and timers are slightly
    late.
    """

    pauses: int = 0
    task: asyncio.Task[None] | None = field(default=None, repr=False)

    async def apply(self) -> None:
        await self._pause_once()  # fails at once if the agent is not running
        self.task = asyncio.create_task(self._starve())

    async def _starve(self) -> None:
        while True:
            await asyncio.sleep(STARVE_RUN_S)
            await self._pause_once()

    async def _pause_once(self) -> None:
        await process_ops.pause(self.lab, self.victim, agent_only=True)
        self.pauses += 1
        try:
            await asyncio.sleep(STARVE_PAUSE_S)
        finally:
            await process_ops.unpause(self.lab, self.victim, agent_only=True)

    async def verify(self) -> str:
        if self.task is None or self.task.done():
            raise Inconclusive(
                f"starving {self.victim} ended early, after {plural(self.pauses, 'pause')}"
            )
        return f"it was paused {plural(self.pauses, 'time')}"

    async def heal(self) -> None:
        if self.task is not None:
            self.task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self.task

    async def verify_healed(self) -> None:
        await process_ops.wait_for_states(
            [process_ops.find_program(self.lab, self.victim).process], "RSDIZX"
        )
