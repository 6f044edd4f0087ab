"""Whom the faults of a live lab hit, and what the lab has to hide them with."""

from collections.abc import Mapping, Sequence
from typing import Any

from lab.deploy.launch import ROLE_NUMBERS
from lab.faults.live import LIVE_FAULTS, TargetKind
from lab.faults.network import parse_groups
from lab.home import LabRecord
from lab.recording.fault_impacts import Layout, NamedFault

CLIENT_ROLE = ROLE_NUMBERS["ClusterAndClient"]


def layout_of(lab: LabRecord, networks: Sequence[Mapping[str, Any]]) -> Layout:
    in_use = [network for network in networks if network["role"]]
    in_use.sort(key=lambda network: network["metric"])
    return Layout(
        coordinators=[coordinator.name for coordinator in lab.coordinators],
        stores=[store.name for store in lab.stores],
        cluster_networks=[network["name"] for network in in_use],
        client_networks=[network["name"] for network in in_use if network["role"] == CLIENT_ROLE],
        san_networks=list(lab.san.addresses) if lab.sans else [],
    )


def find_sides(
    lab: LabRecord, fault: NamedFault, victims: Sequence[str]
) -> tuple[Sequence[str], Sequence[str]]:
    """Return the hosts or VMs that a fault has hit, and those on the other side of a cut."""
    peers = [str(fault.options["peer"])] if "peer" in fault.options else []
    match LIVE_FAULTS[fault.name].target_kind:
        case TargetKind.NETWORK:
            victims = [str(fault.options["node"])] if "node" in fault.options else []
        case TargetKind.GROUPS:
            groups = sorted(parse_groups(lab, " ".join(victims)), key=len)
            peers = groups.pop() if len(groups) > 1 else []
            victims = [host for group in groups for host in group]
    return victims, peers
