"""Process faults: kill, pause and CPU starvation."""

import asyncio
import contextlib
from dataclasses import dataclass, field

from cli.errors import Inconclusive
from lab.faults import process_ops
from lab.faults.fabric_ops import operations_for
from lab.faults.interface import Fault
from lab.home import read_record
from lab.process.procfs import Process, is_frozen, is_running
from protocol.units import plural

STARVE_PAUSE_S, STARVE_RUN_S = 0.12, 0.03
"""A starved process runs a fifth of the time, with pauses shorter than any lease."""


@dataclass
class ProcessFault(Fault):
    """A fault of a node, a coordinator or the SAN, or of its container."""

    agent_only: bool = False
    """Spare the node's fork server and guests."""

    processes: tuple[Process, ...] = ()
    """The processes that the last `apply` or `undo` acted on."""

    async def heal(self) -> None:
        if self.processes:
            await self.undo()

    async def _run(self, operation: str, *, agent_only: bool = False) -> None:
        run = operations_for(self.lab)[operation]
        self.processes = await run(self.lab, self.victim, agent_only)


class Kill(ProcessFault):
    """SIGKILL a program. Healing restarts it."""

    async def apply(self) -> None:
        await self._run("kill", agent_only=self.agent_only)

    async def verify(self) -> str:
        if any(map(is_running, self.processes)):
            raise Inconclusive(f"a process of {self.victim} survived SIGKILL")
        return f"killed {plural(len(self.processes), 'process', 'processes')}"

    async def heal(self) -> None:
        self.lab = read_record(self.lab.state_dir) or self.lab
        if not is_running(process_ops.find_program(self.lab, self.victim).process):
            await super().heal()  # otherwise a test or a script has restarted it already

    async def undo(self) -> None:
        await self._run("restart")
        self.lab = read_record(self.lab.state_dir) or self.lab

    async def abandon(self) -> None:
        """Do nothing: the program stays down."""

    async def verify_healed(self) -> None:
        if not is_running(process_ops.find_program(self.lab, self.victim).process):
            raise Inconclusive(f"{self.victim} exited after it was restarted")


class Pause(ProcessFault):
    """SIGSTOP a program, as when a machine is suspended. Healing sends SIGCONT."""

    async def apply(self) -> None:
        await self._run("pause", agent_only=self.agent_only)

    async def verify(self) -> str:
        # A container is paused by its cgroup, which the state of its process does not show.
        signalled = [process for process in self.processes if not is_frozen(process.pid)]
        await process_ops.wait_for_states(signalled, "TtZX")
        return "the kernel reported it as stopped"

    async def undo(self) -> None:
        await self._run("resume")

    async def verify_healed(self) -> None:
        """Do nothing: `undo` has waited until the processes run."""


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
