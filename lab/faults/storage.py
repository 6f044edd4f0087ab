"""Storage faults: lost SAN paths, a slow or paused SAN, a missing witness and a full disk."""

from dataclasses import dataclass
from pathlib import Path

from cli.errors import Inconclusive
from lab.faults import process_ops, san_admin, witness_folders
from lab.faults.interface import Fault
from lab.faults.programs import Pause
from lab.process.procfs import is_running
from lab.topology.constants import SAN
from protocol.units import plural


@dataclass
class CutSan(Fault):
    """Reset a node's connections to the SAN and refuse new ones. No victim means all nodes."""

    network: str | None = None
    closed: int = 0

    async def apply(self) -> None:
        self.closed = await san_admin.cut(self.lab, self.victim or None, self.network)

    async def verify(self) -> str:
        if not self.closed:
            raise Inconclusive(f"{self.victim} had no connection to the SAN to cut")
        return f"reset {plural(self.closed, 'connection')}"

    async def heal(self) -> None:
        await san_admin.heal(self.lab, self.victim or None, self.network)

    async def verify_healed(self) -> None:
        """Do nothing: the SAN's reply to `heal` is the confirmation."""


@dataclass
class SlowSan(Fault):
    """Delay every SAN command."""

    delay_s: float = 0.2

    async def apply(self) -> None:
        await san_admin.slow(self.lab, self.delay_s)

    async def verify(self) -> str:
        return f"the SAN confirmed a delay of {self.delay_s:g} s per command"

    async def heal(self) -> None:
        await san_admin.slow(self.lab, 0.0)

    async def verify_healed(self) -> None:
        """Do nothing: the SAN's reply to `heal` is the confirmation."""


@dataclass
class PauseSan(Pause):
    """SIGSTOP the SAN. Commands stall, but none is lost."""

    def __post_init__(self) -> None:
        self.victim = SAN


@dataclass
class WitnessDown(Fault):
    """Make a folder witness unreachable by renaming the folder."""

    async def apply(self) -> None:
        witness_folders.take_offline(self.lab.state_dir)

    async def verify(self) -> str:
        if witness_folders.online(self.lab.state_dir):
            raise Inconclusive("the witness folder was recreated during the fault")
        return "the witness folder was missing"

    async def heal(self) -> None:
        witness_folders.bring_online(self.lab.state_dir)

    async def verify_healed(self) -> None:
        if witness_folders.offline(self.lab.state_dir):
            raise Inconclusive("the witness folder was not restored")


@dataclass
class FullDisk(Fault):
    """Make a node's writes to its state file fail, as on a full disk."""

    @property
    def _blocking_dir(self) -> Path:
        return self.lab.state_dir / "nodes" / self.victim / "node.msgpack.new"

    async def apply(self) -> None:
        self.lab.node(self.victim)
        self._blocking_dir.mkdir(mode=0o700)

    async def verify(self) -> str:
        """Check that the agent has exited, as it must when it cannot persist its state."""
        if is_running(self.lab.node(self.victim).process):
            raise Inconclusive(f"{self.victim} did not write its state during the fault")
        return f"{self.victim} exited because it could not write its state"

    async def heal(self) -> None:
        if self._blocking_dir.is_dir():
            self._blocking_dir.rmdir()
        if not is_running(self.lab.node(self.victim).process):
            await process_ops.restart(self.lab, self.victim, agent_only=False)

    async def abandon(self) -> None:
        """Do nothing: the disk stays full."""

    async def verify_healed(self) -> None:
        if self._blocking_dir.is_dir():
            raise Inconclusive(f"{self._blocking_dir} was not removed")
