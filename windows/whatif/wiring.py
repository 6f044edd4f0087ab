"""What each node still reaches after a case: networks, other nodes, the witness and clients."""

from collections.abc import Sequence

from lab.topology.san import witness_lun
from lab.topology.topology import Topology
from lab.topology.uplinks import Uplink
from windows.whatif.cases import Case, Kind


def working_networks(topology: Topology, case: Case, node: str) -> set[str]:
    failed = topology.condition.failed_links.get(node, ())
    return {
        network
        for network in topology.networks_of(node)
        if network not in failed and (node, network) not in case.cuts
    }


def _cluster_networks(topology: Topology, case: Case, node: str) -> set[str]:
    working = working_networks(topology, case, node)
    return {network for network in working if topology.role(network) != "None"}


def partitions(topology: Topology, case: Case) -> list[list[str]]:
    """Return the groups of running nodes that still exchange heartbeats."""
    running = [node for node in topology.members_up if node not in case.failed_nodes]
    networks = {node: _cluster_networks(topology, case, node) for node in running}
    groups: list[list[str]] = []
    for node in running:
        joined = [
            group for group in groups if any(networks[node] & networks[peer] for peer in group)
        ]
        groups = [group for group in groups if group not in joined]
        groups.append([*(peer for group in joined for peer in group), node])
    return groups


def is_witness_on_network(topology: Topology) -> bool:
    """Return whether the witness is a file share or a storage account."""
    return topology.quorum.witness is not None and topology.quorum.witness.disk is None


def witness_networks(topology: Topology, node: str) -> Sequence[str]:
    """Return the networks over which the node reaches a file share or a storage account.

    Those are the networks that lead out of the cluster or, if it has none, its cluster networks.
    """
    own = topology.networks_of(node)
    leading_out = [
        network
        for network in own
        if topology.networks[network].gateway or topology.role(network) == "ClusterAndClient"
    ]
    return leading_out or [network for network in own if topology.role(network) != "None"]


def has_lost_witness(topology: Topology, case: Case) -> bool:
    """Return whether the witness itself has failed."""
    if topology.condition.witness_failed or case.kind is Kind.WITNESS:
        return True
    return case.stops_san and witness_lun(topology) is not None


def has_path_to_witness(topology: Topology, case: Case, node: str) -> bool:
    working = working_networks(topology, case, node)
    if is_witness_on_network(topology):
        return not working.isdisjoint(witness_networks(topology, node))
    if topology.san is not None and topology.san.needs_network and witness_lun(topology):
        return not working.isdisjoint(topology.networks_of_san)
    return True


def has_link(topology: Topology, case: Case, node: str, uplink: Uplink) -> bool:
    """Return whether the VMs on a switch reach clients. No one failure takes a whole team."""
    if uplink.is_teamed or not uplink.networks:
        return True
    return uplink.networks[0] in working_networks(topology, case, node)


def may_cut_off_coordinator(topology: Topology, case: Case) -> bool:
    """Return whether a node may lose the lab's coordinator, which Windows would not need."""
    if not case.cuts and not topology.condition.links:
        return False
    if any(entry.networks is not None for entry in topology.all_coordinators.values()):
        return True
    return not all(_cluster_networks(topology, case, node) for node in topology.members_up)
