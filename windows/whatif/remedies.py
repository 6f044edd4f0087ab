"""The findings of `hvlab whatif`, and for each code its heading and its remedy."""

import enum
from dataclasses import dataclass, replace
from typing import Any

from console.model.scripts.lines import literal


class Level(enum.StrEnum):
    """What a finding does to its case, the worst first."""

    FAIL = "fail"
    INCONCLUSIVE = "inconclusive"
    WARNING = "warning"


@dataclass(frozen=True, slots=True)
class Remedy:
    heading: str
    text: str
    command: str = ""
    """PowerShell for the real cluster. Its fields stand for quoted names."""

    is_cure: bool = True
    """Whether it removes the finding, as a test shows for each. If not, it is only advice."""


_VM = "Get-VM -ComputerName {node} | Where-Object Name -eq {vm}"
"""`-Name` would read the brackets of a name as wildcards."""

_GROUP = f"(Get-ClusterGroup -VMId ({_VM}).Id)"
_MIGRATION_NETWORKS = (
    "Get-ClusterResourceType 'Virtual Machine' | Set-ClusterParameter MigrationExcludeNetworks ''"
)
_SECOND_PATH = (
    "Give the nodes a second path to the SAN, on another network with adapters of its own.",
    "Get-IscsiTarget | Connect-IscsiTarget -IsMultipathEnabled $true -IsPersistent $true "
    "-TargetPortalAddress <address>",
)
_MEMORY = "Add memory or a node, or make VMs smaller."

REMEDIES = {
    "witness-failed": Remedy(
        "The witness has failed",
        "Repair the witness, and bring it online.",
        "(Get-ClusterQuorum).QuorumResource | Start-ClusterResource",
    ),
    "node-down": Remedy(
        "A node is down", "Repair the node, and start it.", "Start-ClusterNode -Name {node}"
    ),
    "node-paused": Remedy(
        "A node is paused", "Resume the node.", "Resume-ClusterNode -Name {node}"
    ),
    "link-failed": Remedy(
        "A network link has failed",
        "Repair the adapter, its cable or its switch port.",
        "Get-ClusterNetworkInterface -Node {node}",
    ),
    "no-memory": Remedy(
        "The other nodes have too little memory",
        _MEMORY,
        f"{_VM} | Set-VMMemory -StartupBytes <size>",
    ),
    "no-other-node": Remedy(
        "No other node can take over",
        "Resume or start the other nodes, or add one.",
        "Get-ClusterNode | Where-Object State -eq Paused | Resume-ClusterNode",
    ),
    "short-of-memory": Remedy(
        "VMs get less memory than they demand",
        "Add memory or a node.",
    ),
    "no-reserve": Remedy(
        "Little memory is left for Windows",
        f"If the topology gives the node's whole memory, set its memory_reserve_mb. {_MEMORY}",
    ),
    "local-disk": Remedy(
        "A clustered VM has a disk on one node's own drive",
        "Move the VM's files to a shared volume.",
        f"{_VM} | Move-VMStorage -DestinationStoragePath <folder in C:\\ClusterStorage>",
    ),
    "no-switch": Remedy(
        "A virtual switch is missing on other nodes",
        "Create the virtual switch on the other nodes.",
        "New-VMSwitch -ComputerName <node> -Name <switch> -NetAdapterName <adapter>",
    ),
    "other-switch-type": Remedy(
        "A virtual switch does not lead to the same network on all nodes",
        "Make the switch an external one on every node.",
        "Set-VMSwitch -ComputerName <node> -Name <switch> -NetAdapterName <adapter>",
    ),
    "switch-disconnected": Remedy(
        "A virtual switch has no link on the other nodes",
        "Repair their adapters, cables or switch ports.",
        "Get-ClusterNetworkInterface",
    ),
    "too-many-processors": Remedy(
        "The other nodes have too few logical processors",
        "Give the VM fewer virtual processors while it is off, or add a node that has enough.",
        f"{_VM} | Set-VMProcessor -Count <number>",
    ),
    "no-iso": Remedy(
        "An ISO file ties a VM to its node",
        "Eject the ISO, or put it on a shared volume.",
        f"{_VM} | Get-VMDvdDrive | Set-VMDvdDrive -Path $null",
    ),
    "other-processor": Remedy(
        "The nodes' processors differ",
        "Turn on processor compatibility while the VM is off, or use like processors.",
        f"{_VM} | Set-VMProcessor -CompatibilityForMigrationEnabled $true",
    ),
    "not-possible-owner": Remedy(
        "A VM may run on too few nodes",
        "Add a node to the VM's possible owners, once all its files are on shared volumes.",
        f"{_GROUP} | Get-ClusterResource | Set-ClusterOwnerNode -Owners (Get-ClusterNode).Name",
    ),
    "affinity-conflict": Remedy(
        "An anti-affinity class leaves a VM no node",
        "Add a node, or stop enforcing the anti-affinity classes.",
        "(Get-Cluster).ClusterEnforcedAntiAffinity = 0",
    ),
    "same-node": Remedy(
        "VMs that should be apart share a node",
        "Add a node, so that each of these VMs still has one of its own.",
        "Add-ClusterNode -Name <node>",
    ),
    "migration-disabled": Remedy(
        "Live migration is not possible",
        "Enable live migration on the nodes, and allow it on a network.",
        f"Enable-VMMigration -ComputerName (Get-ClusterNode).Name; {_MIGRATION_NETWORKS}",
    ),
    "no-migration-network": Remedy(
        "No network is left for live migration",
        "Allow live migration on a second network.",
        _MIGRATION_NETWORKS,
    ),
    "vm-version": Remedy(
        "Other nodes do not support a VM's version",
        "Update the VM's version, or keep a second node that supports it.",
        f"{_VM} | Update-VMVersion",
    ),
    "not-highly-available": Remedy(
        "A VM is not a clustered role",
        "Make the VM a clustered role, with its files on a shared volume.",
        f"Add-ClusterVirtualMachineRole -VMId ({_VM}).Id",
    ),
    "no-auto-start": Remedy(
        "A VM is set not to restart",
        "Give the role a Priority above 0 if it should restart by itself.",
        f"{_GROUP}.Priority = 2000",
    ),
    "no-storage": Remedy("The storage has a single path", *_SECOND_PATH),
    "storage-lost": Remedy(
        "VMs depend on one volume or one SAN",
        "No setting of a cluster prevents this. Keep backups or replicas on other storage.",
        is_cure=False,
    ),
    "no-clients": Remedy(
        "Clients cannot reach VMs",
        "Give the virtual switch a second adapter, which leads to another physical switch.",
        "Add-VMSwitchTeamMember -ComputerName {node} -VMSwitchName <switch> "
        "-NetAdapterName <adapter>",
    ),
    "redirected": Remedy("Storage traffic crosses a cluster network", *_SECOND_PATH),
    "resiliency-wait": Remedy(
        "VMs wait for a failed node before they restart",
        "Set ResiliencyDefaultPeriod to 0 if they should restart at once.",
        "(Get-Cluster).ResiliencyDefaultPeriod = 0",
    ),
    "not-live": Remedy(
        "A drain interrupts VMs",
        "Raise the role's Priority to MoveTypeThreshold, or set DefaultMoveType to 4.",
        f"Get-ClusterResource -VMId ({_VM}).Id | Set-ClusterParameter DefaultMoveType 4",
    ),
    "too-long": Remedy(
        "VMs are down for too long",
        "Lower the resiliency period, SameSubnetThreshold or the start delays.",
        "(Get-Cluster).ResiliencyDefaultPeriod = 0; "
        "(Get-Cluster).SameSubnetThreshold = <heartbeats>",
    ),
    "no-answer": Remedy(
        "The simulation gave no answer", "Play the case's script to see its log.", is_cure=False
    ),
}
"""By the code of a finding. One that is a refusal of the cluster has that refusal's code."""

OTHER_REMEDY = Remedy(
    "A VM does not move or restart",
    "Remove the cause. The case's script shows the events.",
    is_cure=False,
)
HARD_RULE = Remedy(
    "An affinity rule leaves a VM no node",
    "Add a node, or disable the rule.",
    "Set-ClusterAffinityRule -Name <rule> -Enabled 0",
)
OWN_RESILIENCY_PERIOD = Remedy(
    "VMs wait for a failed node before they restart",
    "Set the role's ResiliencyPeriod to 0 if it should restart at once.",
    f"{_GROUP}.ResiliencyPeriod = 0",
)

# ---- The remedies for a loss of quorum, of which `Votes.remedy` chooses one

_ADD_SHARE = "Set-ClusterQuorum -NodeAndFileShareMajority <share>"
NO_WITNESS = Remedy(
    "The cluster has no witness, and half of the votes are too few",
    "Add a witness that does not fail together with any node.",
    _ADD_SHARE,
)
NO_WITNESS_VOTE = replace(
    REMEDIES["witness-failed"], heading="Without its failed witness, the whole cluster stops"
)
WITNESS_LOST_TOO = Remedy(
    "The witness is lost when its vote is needed",
    "Use a witness that does not depend on what fails here, such as a file share at a third site.",
    _ADD_SHARE,
)
NODES_DOWN = Remedy(
    "Without the nodes that are down, the whole cluster stops",
    "Repair those nodes, and start them.",
    "Get-ClusterNode | Where-Object State -eq Down | Start-ClusterNode",
)
TOO_FEW_VOTES = Remedy(
    "Too few votes remain, and the whole cluster stops",
    "Add nodes or give nodes a vote, until more than half of the votes are outside what fails.",
    "(Get-ClusterNode <node>).NodeWeight = 1",
)
ONE_NETWORK = Remedy(
    "The whole cluster depends on one network",
    "Allow cluster traffic on another network, with adapters of its own.",
    "(Get-ClusterNetwork <network>).Role = 1",
)
ONE_WITNESS = Remedy(
    "The whole cluster depends on its witness",
    "Choose a quorum mode in which the nodes have votes, and keep more than half of them up.",
    "Set-ClusterQuorum -NodeAndDiskMajority <disk>",
)


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem of one VM, or of the cluster if `vm` is None."""

    code: str
    vm: str | None
    cause: str
    level: Level = Level.FAIL
    node: str = ""
    """The node that the remedy names: for a VM, where it is before the case."""

    own_remedy: Remedy | None = None
    """For a code whose remedy depends on the case."""

    @property
    def remedy(self) -> Remedy:
        return self.own_remedy or REMEDIES.get(self.code, OTHER_REMEDY)

    @property
    def command(self) -> str:
        return self.remedy.command.format(vm=literal(self.vm), node=literal(self.node))

    def to_json(self) -> dict[str, Any]:
        texts = {"cause": self.cause, "remedy": self.remedy.text, "command": self.command}
        return {"level": self.level.value, "code": self.code, "vm": self.vm, **texts}
