"""Disks that are lost, slow or silent, a witness that is away, a node that keeps no record."""

from dataclasses import dataclass
from pathlib import Path

from cli.errors import Inconclusive
from lab.errors import LabError
from lab.faults import process_ops, san_admin
from lab.faults.interface import Fault
from lab.faults.programs import MachineAsleep
from lab.process.procfs import runs
from lab.topology.san import SAN

SLOW_S = 0.2


@dataclass
class PathsLost(Fault):
    """A node's connections to the san are reset, and no new ones are taken."""

    closed: int = 0

    async def apply(self) -> None:
        self.closed = await san_admin.cut(self.lab, self.victim)

    async def verify(self) -> str:
        if not self.closed:
            raise Inconclusive(f"{self.victim} had no connection to the san that could be lost")
        return f"{self.closed} connections were reset"

    async def heal(self) -> None:
        await san_admin.heal(self.lab, self.victim)

    async def verify_healed(self) -> None:
        """The san has answered that it takes them again."""


@dataclass
class SanSlow(Fault):
    """Every command to the san takes a fifth of a second longer."""

    async def apply(self) -> None:
        await san_admin.slow(self.lab, SLOW_S)

    async def verify(self) -> str:
        return f"the san has answered that each command takes {SLOW_S:g} s longer"

    async def heal(self) -> None:
        await san_admin.slow(self.lab, 0.0)

    async def verify_healed(self) -> None:
        """The san has answered that it is as fast as before."""


@dataclass
class SanAsleep(MachineAsleep):
    """SIGSTOP of the san: nothing is answered, and nothing is lost."""

    def __post_init__(self) -> None:
        self.victim = SAN


@dataclass
class WitnessAway(Fault):
    """Nobody finds the witness, which is a folder of this machine."""

    away: Path | None = None

    async def apply(self) -> None:
        folders = sorted((self.lab.state_dir / "witness").glob("*"))
        if not folders:
            raise LabError(f"lab {self.lab.name!r} has no witness in a folder: give it one")
        self.away = folders[0].with_name(f".{folders[0].name} is away")
        folders[0].rename(self.away)

    @property
    def _place(self) -> Path:
        assert self.away is not None
        return self.away.with_name(self.away.name.removeprefix(".").removesuffix(" is away"))

    async def verify(self) -> str:
        if self._place.exists():
            raise Inconclusive("somebody has made the witness's folder anew")
        return "the witness's folder is not there"

    async def heal(self) -> None:
        if self.away is not None:
            self.away.rename(self._place)

    async def verify_healed(self) -> None:
        if self.away is not None and not self._place.is_dir():
            raise Inconclusive("the witness's folder did not come back")


@dataclass
class Unwritable(Fault):
    """A node cannot write down what it must not forget, as when its disk is full."""

    @property
    def _in_the_way(self) -> Path:
        return self.lab.state_dir / "nodes" / self.victim / "node.msgpack.new"

    async def apply(self) -> None:
        self.lab.node(self.victim)
        self._in_the_way.mkdir(mode=0o700)

    async def verify(self) -> str:
        """An agent that cannot keep a record ends rather than go on without."""
        if runs(self.lab.node(self.victim).process):
            raise Inconclusive(f"{self.victim} had nothing to write down meanwhile")
        return f"{self.victim} has ended, since it could write nothing down"

    async def heal(self) -> None:
        if self._in_the_way.is_dir():
            self._in_the_way.rmdir()
        if not runs(self.lab.node(self.victim).process):
            await process_ops.restart(self.lab, self.victim, agent_only=False)

    async def verify_healed(self) -> None:
        if self._in_the_way.is_dir():
            raise Inconclusive(f"{self._in_the_way} is still in the way")
