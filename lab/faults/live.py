"""Every fault that can be ordered by name, and where: what is new joins by one line."""

import enum
import inspect
from collections.abc import Callable
from dataclasses import dataclass

from lab.errors import LabError
from lab.faults import api_clients, clocks, programs, storage
from lab.faults.interface import Fault
from lab.home import LabRecord


class Hits(enum.Enum):
    """Who can be its victim."""

    NODE = "a node"
    PROGRAM = "a node or coordinator"
    ALL = "everybody"


@dataclass(frozen=True, slots=True)
class Known:
    """`simulated`: what `lab.simulation` calls the same; `needs`: what not every lab has."""

    make: Callable[[LabRecord, str], Fault]
    hits: Hits
    simulated: str = ""
    needs: str = ""

    @property
    def does(self) -> str:
        """As its class says it."""
        return " ".join((inspect.getdoc(self.make) or "").split())

    @property
    def fabrics(self) -> tuple[str, ...]:
        return (*(("simulated",) if self.simulated else ()), "loopback", "netns")


CLOCK, SAN, FOLDER = "nodes with a clock", "a san", "a witness in a folder"

FAULTS: dict[str, Known] = {
    "kill": Known(programs.Killed, Hits.PROGRAM, "kill agent"),
    "sleep": Known(programs.Asleep, Hits.PROGRAM, "freeze agent"),
    "machine-sleep": Known(programs.MachineAsleep, Hits.NODE, "freeze node"),
    "starve": Known(programs.Starved, Hits.NODE),
    "fast-clock": Known(clocks.Fast, Hits.NODE, "turn clock", CLOCK),
    "slow-clock": Known(clocks.Slow, Hits.NODE, "turn clock", CLOCK),
    "restless-clock": Known(clocks.Restless, Hits.NODE, "", CLOCK),
    "lost-paths": Known(storage.PathsLost, Hits.NODE, "lose path", SAN),
    "slow-san": Known(storage.SanSlow, Hits.ALL, "slow disk", SAN),
    "san-sleep": Known(storage.SanAsleep, Hits.ALL, "pause san", SAN),
    "no-witness": Known(storage.WitnessAway, Hits.ALL, "witness down", FOLDER),
    "full-disk": Known(storage.Unwritable, Hits.NODE),
    "cancel-twice": Known(api_clients.CancelledTwice, Hits.ALL, "cancel twice", "a migration"),
    "deaf-readers": Known(api_clients.DeafReaders, Hits.ALL),
}


def made(lab: LabRecord, name: str, victim: str) -> Fault:
    """LabError if it cannot hit that one."""
    known = FAULTS[name]
    if known.hits is Hits.NODE and victim not in [node.name for node in lab.nodes]:
        raise LabError(f"{name} hits nodes, and {victim} is none: name a node or a role of one")
    return known.make(lab, victim)
