"""The names of the `hvlab` package, which imports this when one of them is first used."""

from hvlab._shared import VERSION, Call, Gap
from hvlab.clients import Clients
from hvlab.errors import Failed, Inconclusive, LabError, NotSeen, Refused, Unreachable, Violated
from hvlab.faults import ArmedFault, Fault, FaultName
from hvlab.io.experiment import run_experiment
from hvlab.lab import Lab
from hvlab.named_clients import NamedClient
from hvlab.remoting import (
    CommandFailed,
    CommandResult,
    CommandTimedOut,
    ErrorRecord,
    ScriptFailed,
    ScriptResult,
    WinrmEndpoint,
)
from hvlab.state import (
    ClusterState,
    DiskIo,
    Disruption,
    Drain,
    Event,
    Migration,
    Network,
    Node,
    OpenMigration,
    Vm,
    Volume,
    Votes,
    Witness,
)

__version__ = VERSION

__all__ = [
    "ArmedFault",
    "Call",
    "Clients",
    "ClusterState",
    "CommandFailed",
    "CommandResult",
    "CommandTimedOut",
    "DiskIo",
    "Disruption",
    "Drain",
    "ErrorRecord",
    "Event",
    "Failed",
    "Fault",
    "FaultName",
    "Gap",
    "Inconclusive",
    "Lab",
    "LabError",
    "Migration",
    "NamedClient",
    "Network",
    "Node",
    "NotSeen",
    "OpenMigration",
    "Refused",
    "ScriptFailed",
    "ScriptResult",
    "Unreachable",
    "Violated",
    "Vm",
    "Volume",
    "Votes",
    "WinrmEndpoint",
    "Witness",
    "run_experiment",
]
