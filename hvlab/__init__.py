"""A failover cluster with live migration that tests can start, break and inspect.

```python
from hvlab import Lab

async with Lab(nodes=3) as lab:
    await lab.create_vm("sql01", node="node1")
    assert (await lab.migrate("sql01", to="node2")).outcome == "completed"
```

Installing hvlab also provides the pytest fixtures `lab` and `cluster`. See
docs/how-to/testing-your-cluster.md.
"""

from hvlab.calls import Call
from hvlab.clients import Clients
from hvlab.errors import Failed, Inconclusive, LabError, NotSeen, Refused, Unreachable, Violated
from hvlab.faults import ArmedFault, Fault, FaultName
from hvlab.gaps import Gap
from hvlab.io.experiment import run_experiment
from hvlab.lab import Lab
from hvlab.remoting import (
    CommandFailed,
    CommandResult,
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

__all__ = [
    "ArmedFault",
    "Call",
    "Clients",
    "ClusterState",
    "CommandFailed",
    "CommandResult",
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
__version__ = "0.7.0"
