"""Qualifies the findings of a case by what the import of its topology could not carry over.

A case that depends on such a part never passes. It still fails for a cause that does not.
"""

from collections.abc import Iterator, Sequence, Set
from dataclasses import replace
from typing import assert_never

from lab.topology.condition import Difference, Unknown
from lab.topology.topology import Topology
from lab.verify.simulation.topology.model import name_list
from protocol.naming import escape_controls
from windows.whatif.cases import Case, Kind
from windows.whatif.remedies import Finding, Level, Remedy

_THEN = "Then remove the entry from the topology's not_carried_over."
CHECKS = {
    Unknown.STORAGE_PATHS: Remedy(
        "The paths to the storage are unknown",
        f"Name the SAN's networks in san.networks, or set san.bus. {_THEN}",
        "Get-IscsiConnection -CimSession (Get-ClusterNode).Name",
    ),
    Unknown.NODE_STORAGE: Remedy(
        "Storage Spaces Direct is not simulated",
        "Check that each volume is healthy, and how many failures it tolerates.",
        "Get-VirtualDisk | Format-Table FriendlyName, HealthStatus, PhysicalDiskRedundancy",
    ),
    Unknown.FILES: Remedy(
        "Some VMs have files outside the shared volumes",
        f"Check that the other nodes reach these files after each failure. {_THEN}",
        "Get-VM -ComputerName (Get-ClusterNode).Name | Get-VMHardDiskDrive",
    ),
    Unknown.ROUTES: Remedy(
        "Routes between subnets are not simulated",
        "Check that the subnets have two independent routes between them.",
        "Test-Cluster -Include Network",
    ),
    Unknown.UPLINKS: Remedy(
        "The adapters of the virtual switches are unknown",
        f"Give each node its uplinks, which the current collector also gathers. {_THEN}",
        "Get-VMSwitch -ComputerName (Get-ClusterNode).Name -SwitchType External",
    ),
    Unknown.SITES: Remedy(
        "The sites of the storage and the witness are unknown",
        f"Set san.site, and check that the witness is at a third site. {_THEN}",
    ),
    Unknown.PROCESSORS: Remedy(
        "Some processors are unknown",
        f"Check which nodes accept a running VM, and set their processor. {_THEN}",
        "Compare-VM -Name <VM> -DestinationHost <node>",
    ),
    Unknown.PLACEMENT: Remedy(
        "Some VMs may be tied to their nodes",
        f"Check that these VMs can run on the other nodes. {_THEN}",
        "Compare-VM -Name <VM> -DestinationHost <node>",
    ),
    Unknown.EVERYTHING: Remedy(
        "A part of the cluster is missing", "Remove the cause, and collect and import again."
    ),
}
ARTEFACTS = {
    Unknown.STORAGE_PATHS: ("no-storage", "redirected"),
    Unknown.NODE_STORAGE: ("no-storage", "redirected"),
    Unknown.FILES: ("no-storage", "storage-lost"),
    Unknown.UPLINKS: ("no-clients",),
    Unknown.PROCESSORS: ("other-processor",),
}
"""The codes of the findings that may come only from what the lab has in place of a part."""


def describe(difference: Difference) -> str:
    subjects = f"{name_list(difference.subjects)}: " if difference.subjects else ""
    return escape_controls(f"{subjects}{difference.message.rstrip('.')}.")


def reasons_not_to_play(topology: Topology, case: Case) -> list[Finding]:
    """Return findings if the lab's networks are so unlike the real ones that no result counts."""
    return [
        _finding(difference, Unknown.ROUTES)
        for difference in topology.not_carried_over
        if difference.unknown is Unknown.ROUTES and case.network
    ]


def qualify(
    topology: Topology, case: Case, findings: Sequence[Finding], displaced: Set[str]
) -> Iterator[Finding]:
    """Yield the findings that hold, and one for each unknown on which the case depends.

    `displaced` has the VMs that the case has moved, stopped or tried to move.
    """
    for difference in topology.not_carried_over:
        unknown, vms = difference.unknown, set(difference.vms or topology.vms)
        if unknown is Unknown.FILES:  # a VM that is off does no work that a failure could stop
            vms = {vm for vm in vms if vm in topology.vms and topology.vms[vm].start}
            if not vms:
                continue
        if unknown and _depends(topology, case, unknown, is_displaced=bool(vms & displaced)):
            yield _finding(difference, unknown)
            artefacts = ARTEFACTS.get(unknown, ())
            findings = [
                finding
                for finding in findings
                if finding.code not in artefacts or (difference.vms and finding.vm not in vms)
            ]
    yield from findings


def _finding(difference: Difference, unknown: Unknown) -> Finding:
    code = f"unknown-{unknown}"
    check = replace(CHECKS[unknown], is_cure=False)
    return Finding(code, None, describe(difference), Level.INCONCLUSIVE, own_remedy=check)


def _depends(topology: Topology, case: Case, unknown: Unknown, *, is_displaced: bool) -> bool:
    role = topology.role(case.network) if case.network else None
    failed_roles = {topology.role(network) for _, network in topology.condition.links}
    moves_vms = is_displaced and case.kind not in (Kind.VOLUME, Kind.SAN)
    match unknown:
        case Unknown.STORAGE_PATHS:
            return role is not None or (moves_vms and bool(failed_roles))
        case Unknown.NODE_STORAGE:  # it uses the cluster networks, and a drained node's disks rest
            is_degraded = bool(topology.condition.down or topology.condition.paused)
            loses_disks = bool(case.failed_nodes or (case.drained and is_degraded))
            return loses_disks or role not in (None, "None")
        case Unknown.FILES:
            return bool(case.failed_nodes or case.network) or moves_vms or case.kind is Kind.SAN
        case Unknown.ROUTES:  # a VM may keep its address in another subnet, or it may not
            return moves_vms
        case Unknown.UPLINKS:
            return "ClusterAndClient" in (role, *failed_roles)
        case Unknown.SITES:
            return case.kind is Kind.SITE
        case Unknown.PROCESSORS:
            return moves_vms and bool(case.drained or case.network)
        case Unknown.PLACEMENT:
            return moves_vms
        case Unknown.EVERYTHING:
            return True
    assert_never(unknown)
