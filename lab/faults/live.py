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


class TargetKind(enum.Enum):
    """The kind of target that a fault takes. The values appear in `hvlab fault --list --json`."""

    NODE = "a node"
    PROGRAM = "a node or coordinator"
    ALL = "everybody"


@dataclass(frozen=True, slots=True)
class LiveFault:
    """How one fault of the catalogue is injected into a running lab."""

    make: Callable[[LabRecord, str], Fault]
    target_kind: TargetKind
    needs: str = ""
    """What the lab must have."""

    role: str = ""
    """The target, if the fault's name implies one."""


CLOCK, STORAGE, FOLDER = "nodes with a clock", "a san", "a witness in a folder"
RELAY = "a relay or network namespaces"

LIVE_FAULTS: dict[str, LiveFault] = {
    "kill": LiveFault(programs.Kill, TargetKind.PROGRAM),
    "pause": LiveFault(programs.Pause, TargetKind.PROGRAM),
    "pause-agent": LiveFault(programs.PauseAgent, TargetKind.PROGRAM),
    "starve-cpu": LiveFault(programs.StarveCpu, TargetKind.NODE),
    "full-disk": LiveFault(storage.FullDisk, TargetKind.NODE),
    "kill-coordinator": LiveFault(programs.Kill, TargetKind.ALL, role="leader"),
    "pause-coordinator": LiveFault(programs.PauseAgent, TargetKind.ALL, role="leader"),
    "fast-clock": LiveFault(clocks.FastClock, TargetKind.NODE, CLOCK),
    "slow-clock": LiveFault(clocks.SlowClock, TargetKind.NODE, CLOCK),
    "oscillating-clock": LiveFault(clocks.OscillatingClock, TargetKind.NODE, CLOCK),
    "isolate": LiveFault(network.DropPackets, TargetKind.NODE, RELAY),
    "drop-outbound": LiveFault(
        partial(network.DropPackets, direction="out"), TargetKind.NODE, RELAY
    ),
    "drop-inbound": LiveFault(partial(network.DropPackets, direction="in"), TargetKind.NODE, RELAY),
    "witness-down": LiveFault(storage.WitnessDown, TargetKind.ALL, FOLDER),
    "cut-san": LiveFault(storage.CutSan, TargetKind.NODE, STORAGE),
    "kill-san": LiveFault(programs.Kill, TargetKind.ALL, STORAGE, role=SAN),
    "pause-san": LiveFault(storage.PauseSan, TargetKind.ALL, STORAGE),
    "slow-san": LiveFault(storage.SlowSan, TargetKind.ALL, STORAGE),
    "cancel-twice": LiveFault(api_clients.CancelTwice, TargetKind.ALL, "a migration"),
    "stalled-readers": LiveFault(api_clients.StalledReaders, TargetKind.ALL),
}


def create_fault(lab: LabRecord, name: str, victim: str) -> Fault:
    """Create the fault with this standard name.

    Raises LabError if it does not apply to `victim`.
    """
    fault = LIVE_FAULTS[name]
    if fault.target_kind is TargetKind.NODE and victim not in [node.name for node in lab.nodes]:
        raise LabError(
            f"{name} applies to nodes, and {victim} is not one: name a node, or a role that "
            "selects one"
        )
    return fault.make(lab, victim)
