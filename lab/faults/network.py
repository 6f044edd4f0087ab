"""Live faults that drop the packets of one node."""

from dataclasses import dataclass

from cli.errors import Inconclusive
from lab.faults.interface import Fault
from lab.faults.wires import faults as network_faults
from lab.net.netns import records
from lab.net.netns.cuts import Cut, Direction


@dataclass
class DropPackets(Fault):
    """Drop a node's packets on all networks, in one direction or both."""

    direction: Direction = "both"
    cuts: tuple[Cut, ...] = ()
    covered: tuple[Cut, ...] = ()
    """Earlier faults that healing these cuts would remove; they are restored afterwards."""

    async def apply(self) -> None:
        cuts = network_faults.build_cuts(self.lab, self.victim, way=self.direction)
        self.covered = tuple(old for old in self._active() if any(c.covers(old) for c in cuts))
        network_faults.cut(self.lab, cuts)
        self.cuts = cuts

    async def verify(self) -> str:
        if not set(self.cuts) <= set(self._active()):
            raise Inconclusive(f"the drop rules of {self.victim} were changed during the fault")
        return f"drop rules were in place on {', '.join(cut.network for cut in self.cuts)}"

    async def heal(self) -> None:
        if self.cuts:
            network_faults.heal(self.lab, self.cuts)
            network_faults.cut(self.lab, self.covered)

    async def verify_healed(self) -> None:
        if (set(self.cuts) - set(self.covered)) & set(self._active()):
            raise Inconclusive(f"the drop rules of {self.victim} are still in place")

    def _active(self) -> tuple[Cut, ...]:
        return records.cuts(self.lab.state_dir)
