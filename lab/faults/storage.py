"""Storage faults: lost SAN paths, a slow or paused SAN, a missing witness and a full disk."""

from dataclasses import dataclass
from pathlib import Path

from cli.errors import Inconclusive
from lab.errors import LabError
from lab.faults import process_ops, san_admin
from lab.faults.interface import Fault
from lab.faults.programs import MachineAsleep
from lab.process.procfs import runs
from lab.topology.san import SAN
from protocol.units import plural

SLOW_S = 0.2


@dataclass
class PathsLost(Fault):
    """Reset a node's connections to the SAN and refuse new ones."""

    closed: int = 0

    async def apply(self) -> None:
        self.closed = await san_admin.cut(self.lab, self.victim)

    async def verify(self) -> str:
        if not self.closed:
            raise Inconclusive(f"{self.victim} had no connection to the SAN to cut")
        return f"reset {plural(self.closed, 'connection')}"

    async def heal(self) -> None:
        await san_admin.heal(self.lab, self.victim)

    async def verify_healed(self) -> None:
        """Do nothing: the SAN's reply to `heal` is the confirmation."""


@dataclass
class SanSlow(Fault):
    """Delay every SAN command by `SLOW_SAN_DELAY_S`."""

    async def apply(self) -> None:
        await san_admin.slow(self.lab, SLOW_S)

    async def verify(self) -> str:
        return f"the SAN confirmed a delay of {SLOW_S:g} s per command"

    async def heal(self) -> None:
        await san_admin.slow(self.lab, 0.0)

    async def verify_healed(self) -> None:
        """Do nothing: the SAN's reply to `heal` is the confirmation."""


@dataclass
class SanAsleep(MachineAsleep):
    """SIGSTOP the SAN. Commands stall, but none is lost."""

    def __post_init__(self) -> None:
        self.victim = SAN


@dataclass
class WitnessAway(Fault):
    """Make a folder witness unreachable by renaming the folder."""

    away: Path | None = None

    async def apply(self) -> None:
        folders = sorted((self.lab.state_dir / "witness").glob("*"))
        if not folders:
            raise LabError(f"lab {self.lab.name!r} has no folder witness: configure one first")
        self.away = folders[0].with_name(f".{folders[0].name} is away")
        folders[0].rename(self.away)

    @property
    def _place(self) -> Path:
        assert self.away is not None
        return self.away.with_name(self.away.name.removeprefix(".").removesuffix(" is away"))

    async def verify(self) -> str:
        if self._place.exists():
            raise Inconclusive("the witness folder was recreated during the fault")
        return "the witness folder was missing"

    async def heal(self) -> None:
        if self.away is not None:
            self.away.rename(self._place)

    async def verify_healed(self) -> None:
        if self.away is not None and not self._place.is_dir():
            raise Inconclusive("the witness folder was not restored")


@dataclass
class Unwritable(Fault):
    """Make a node's writes to its state file fail, as on a full disk."""

    @property
    def _in_the_way(self) -> Path:
        return self.lab.state_dir / "nodes" / self.victim / "node.msgpack.new"

    async def apply(self) -> None:
        self.lab.node(self.victim)
        self._in_the_way.mkdir(mode=0o700)

    async def verify(self) -> str:
        """Check that the agent has exited, as it must when it cannot persist its state."""
        if runs(self.lab.node(self.victim).process):
            raise Inconclusive(f"{self.victim} did not write its state during the fault")
        return f"{self.victim} exited because it could not write its state"

    async def heal(self) -> None:
        if self._in_the_way.is_dir():
            self._in_the_way.rmdir()
        if not runs(self.lab.node(self.victim).process):
            await process_ops.restart(self.lab, self.victim, agent_only=False)

    async def verify_healed(self) -> None:
        if self._in_the_way.is_dir():
            raise Inconclusive(f"{self._in_the_way} was not removed")
