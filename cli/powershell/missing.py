"""The cmdlets of the module that do nothing here, each with the reason that its caller is told."""

from typing import Any

from cli.powershell.cmdlets import Call, Cmdlet

REASONS = {
    "hvlab runs virtual machines and no other roles: hvlab vm create makes one": (
        *("Add-ClusterFileServerRole", "Add-ClusterGenericApplicationRole"),
        *("Add-ClusterGenericScriptRole", "Add-ClusterGenericServiceRole", "Add-ClusterGroup"),
        *("Add-ClusterPrintServerRole", "Add-ClusterServerRole", "Add-ClusterVirtualMachineRole"),
    ),
    "a VM brings its resources along, and they stay as they are": (
        *("Add-ClusterResource", "Add-ClusterResourceDependency", "Add-ClusterResourceType"),
        *("Move-ClusterResource", "Remove-ClusterResource", "Remove-ClusterResourceDependency"),
        *("Remove-ClusterResourceType", "Set-ClusterResourceDependency"),
        "Update-ClusterIPResource",
        "Update-ClusterVirtualMachineConfiguration",
    ),
    "resources go online and offline with their group: Start-ClusterGroup, Stop-ClusterGroup": (
        *("Start-ClusterResource", "Stop-ClusterResource"),
    ),
    "whoever reaches the API operates the cluster: there are no accounts": (
        *(
            "Block-ClusterAccess",
            "Get-ClusterAccess",
            "Grant-ClusterAccess",
            "Remove-ClusterAccess",
        ),
    ),
    "a cluster runs as long as its lab: hvlab up, hvlab down": ("Start-Cluster", "Stop-Cluster"),
    "a node that was evicted forgets its cluster by itself": ("Clear-ClusterNode",),
    "the log has all that happened, and no levels to choose from": ("Set-ClusterLog",),
    "hvlab disk force takes a disk from nodes that are off": ("Clear-ClusterDiskReservation",),
}


async def nothing(call: Call, received: list[Any]) -> None:
    """Never runs: the reason comes first."""


CMDLETS = tuple(
    Cmdlet(name, f"Not here: {reason}.", nothing, missing=f"there is no {name} here: {reason}")
    for reason, names in REASONS.items()
    for name in names
)
