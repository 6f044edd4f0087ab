"""Process faults: kill, pause and CPU starvation."""

import signal
from collections.abc import Sequence
from dataclasses import dataclass, field

from cli.errors import Inconclusive
from lab.faults import process_ops
from lab.faults.effects import Effect, Killed, Paused, Starved
from lab.faults.interface import Fault, FaultList
from lab.faults.process_ops import operations_for
from lab.process.procfs import Process, is_running, send_signal
from protocol.units import plural

STARVE_PAUSE_S, STARVE_RUN_S = 0.12, 0.03
"""A starved process runs a fifth of the time, with pauses shorter than any lease."""


@dataclass
class ProcessFault(Fault):
    """A fault of a node, a coordinator or the SAN."""

    agent_only: bool = False
    """Spare the node's fork server and guests."""

    processes: tuple[Process, ...] = ()
    """The processes that `apply` acted on."""

    def check(self) -> None:
        process_ops.find_program(self.lab, self.victim)

    async def _run(self, operation: str) -> None:
        run = operations_for(self.lab)[operation]
        self.processes = await run(self.lab, self.victim, self.agent_only)


class Kill(ProcessFault):
    """SIGKILL a program. Healing restarts it."""

    async def apply(self) -> None:
        await self._run("kill")

    def effects(self) -> Sequence[Effect]:
        return [Killed(self.victim)]

    async def verify(self) -> str:
        if any(map(is_running, self.processes)):
            raise Inconclusive(f"a process of {self.victim} survived SIGKILL")
        return f"killed {plural(len(self.processes), 'process', 'processes')}"


class Pause(ProcessFault):
    """SIGSTOP a program, as when a machine is suspended. Healing sends SIGCONT."""

    async def apply(self) -> None:
        await self._run("pause")

    def effects(self) -> Sequence[Effect]:
        return [Paused(self.victim, self.agent_only)]

    async def verify(self) -> str:
        await process_ops.wait_for_states(self.processes, "TtZX")
        return "the kernel reported it as stopped"


@dataclass
class StarveCpu(Fault):
    """Let an agent run only a fifth of the time, so that its heartbeats and timers are slightly
    late.
    """

    needs_holder = True

    pauses: int = 0

    async def apply(self) -> None:
        await process_ops.pause(self.lab, self.victim, agent_only=True)
        self.pauses += 1

    def effects(self) -> Sequence[Effect]:
        return [Starved(self.victim)]

    async def cycle(self, active: FaultList, fault_id: int) -> None:
        await self.lasts(STARVE_PAUSE_S)
        if Paused(self.victim) not in active.stored().effects:
            await process_ops.unpause(self.lab, self.victim, agent_only=True)
        if await self.lasts(STARVE_RUN_S):
            await self.apply()

    async def verify(self) -> str:
        return f"it was paused {plural(self.pauses, 'time')}"


@dataclass
class KillGuest(Fault):
    """SIGKILL every copy of a VM. Nothing is left to heal: the cluster restarts the VM."""

    killed: list[Process] = field(default_factory=list, init=False)

    async def apply(self) -> None:
        from lab.deploy.worker_probe import workers  # deferred: slow to import

        for probe in workers(self.lab, self.victim):
            with probe:
                if send_signal(probe.process, signal.SIGKILL):
                    self.killed.append(probe.process)
        await process_ops.wait_for_states(self.killed, "ZX")

    async def verify(self) -> str:
        if not self.killed:
            raise Inconclusive(f"{self.victim} was not running")
        return f"killed {plural(len(self.killed), 'process', 'processes')}"
