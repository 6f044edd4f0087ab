"""The request for a live migration. Its plan is in `attempts.py`."""

from dataclasses import dataclass
from typing import Any

from coordinator.requests import Request
from coordinator.storage.vm.moves import DiskPaths
from protocol.names import NodeName, Priority, Verify, VmName


@dataclass(frozen=True, slots=True)
class MigrateVm(Request):
    """Live migrate a VM to `target`, or to a node chosen by placement if None.

    The migration may be queued behind others. `options` holds `MigrationOptions` fields by name;
    omitted fields use the cluster's defaults.
    """

    vm: VmName
    target: NodeName | None
    policy: str
    verify: Verify
    options: tuple[tuple[str, Any], ...] = ()
    priority: Priority | None = None
    storage: str = ""
    """The shared volume or the folder of the target to which its files move with it, if any."""

    disk_paths: DiskPaths = ()
