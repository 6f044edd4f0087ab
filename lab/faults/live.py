"""The live backend of the catalogue: what `hvlab fault inject` can do to a running lab."""

import enum
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from lab.errors import LabError
from lab.faults import api_clients, clocks, network, programs, storage
from lab.faults.interface import Fault
from lab.home import LabRecord
from lab.topology.san import SAN


class Hits(enum.Enum):
    """The kind of target that a fault takes. The values appear in `hvlab fault --list --json`."""

    NODE = "a node"
    PROGRAM = "a node or coordinator"
    ALL = "everybody"


@dataclass(frozen=True, slots=True)
class LiveFault:
    """How one fault of the catalogue is injected into a running lab."""

    make: Callable[[LabRecord, str], Fault]
    hits: Hits
    needs: str = ""
    """What the lab must have."""

    role: str = ""
    """The target, if the fault's name implies one."""


CLOCK, STORAGE, FOLDER = "nodes with a clock", "a san", "a witness in a folder"
RELAY = "a relay or network namespaces"

LIVE_FAULTS: dict[str, LiveFault] = {
    "kill": LiveFault(programs.Killed, Hits.PROGRAM),
    "pause": LiveFault(programs.MachineAsleep, Hits.PROGRAM),
    "pause-agent": LiveFault(programs.Asleep, Hits.PROGRAM),
    "starve-cpu": LiveFault(programs.Starved, Hits.NODE),
    "full-disk": LiveFault(storage.Unwritable, Hits.NODE),
    "kill-coordinator": LiveFault(programs.Killed, Hits.ALL, role="leader"),
    "pause-coordinator": LiveFault(programs.Asleep, Hits.ALL, role="leader"),
    "fast-clock": LiveFault(clocks.Fast, Hits.NODE, CLOCK),
    "slow-clock": LiveFault(clocks.Slow, Hits.NODE, CLOCK),
    "oscillating-clock": LiveFault(clocks.Restless, Hits.NODE, CLOCK),
    "isolate": LiveFault(network.DropPackets, Hits.NODE, RELAY),
    "drop-outbound": LiveFault(partial(network.DropPackets, direction="out"), Hits.NODE, RELAY),
    "drop-inbound": LiveFault(partial(network.DropPackets, direction="in"), Hits.NODE, RELAY),
    "witness-down": LiveFault(storage.WitnessAway, Hits.ALL, FOLDER),
    "cut-san": LiveFault(storage.PathsLost, Hits.NODE, STORAGE),
    "kill-san": LiveFault(programs.Killed, Hits.ALL, STORAGE, role=SAN),
    "pause-san": LiveFault(storage.SanAsleep, Hits.ALL, STORAGE),
    "slow-san": LiveFault(storage.SanSlow, Hits.ALL, STORAGE),
    "cancel-twice": LiveFault(api_clients.CancelledTwice, Hits.ALL, "a migration"),
    "stalled-readers": LiveFault(api_clients.DeafReaders, Hits.ALL),
}


def made(lab: LabRecord, name: str, victim: str) -> Fault:
    """Create the fault with this standard name.

    Raises LabError if it does not apply to `victim`.
    """
    fault = LIVE_FAULTS[name]
    if fault.hits is Hits.NODE and victim not in [node.name for node in lab.nodes]:
        raise LabError(
            f"{name} applies to nodes, and {victim} is not one: name a node, or a role that "
            "selects one"
        )
    return fault.make(lab, victim)
