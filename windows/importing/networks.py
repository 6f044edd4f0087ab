"""Converts the networks of a collected cluster."""

import itertools
import re
from ipaddress import IPv4Network
from typing import Any, NamedTuple

from lab.common.errors import TopologyError
from lab.topology.checks import NETWORKS_MAX
from lab.topology.condition import Unknown
from lab.topology.networks import METRIC_MAX, RESERVED_SUBNETS
from lab.topology.wires import INTERFACE_CHARS_MAX
from protocol.naming import name_key
from windows.importing.collected import Cluster, Network
from windows.importing.hosts import Nodes
from windows.importing.naming import Namespace, host_name, label
from windows.importing.report import Report

SPARE_SUBNETS = IPv4Network("198.18.0.0/15")
"""Set aside for tests by RFC 2544, so a real cluster is unlikely to use them."""


class Networks(NamedTuple):
    """The sections `networks` and `migration_networks`, the failed links, and the keys."""

    entries: dict[str, dict[str, Any]]
    migration: dict[str, list[str]]
    failed_links: dict[str, list[str]]
    keys: dict[str, str]
    """The key of each network, by the `name_key` of its name in the cluster."""


def convert_networks(cluster: Cluster, nodes: Nodes, names: Namespace, report: Report) -> Networks:
    """Convert the networks, and attach the entries of `nodes` to them."""
    networks = [
        collected for collected in cluster.networks if any(map(nodes.named, collected.nodes))
    ]
    if len(networks) > NETWORKS_MAX:
        raise TopologyError(f"there are {len(networks)} networks: a lab needs 1 to {NETWORKS_MAX}")
    for unused in (collected for collected in cluster.networks if collected not in networks):
        report.add(f"network {unused.name}", "skipped: no node is on it")
    shown = Namespace(report).assign(
        "network", [collected.name for collected in networks], _display_name
    )
    # The cluster shows the display names, so other keys are no loss.
    short = [re.sub(r"^Cluster (?=Network \d)", "", name) for name in shown]
    keys = Namespace(None, names.taken).assign("network", short, host_name(INTERFACE_CHARS_MAX))
    entries, subnets = dict[str, dict[str, Any]](), list[IPv4Network]()
    for key, name, network in zip(keys, shown, networks, strict=True):
        subnets.append(_subnet(network, subnets, len(nodes.entries), report))
        entries[key] = {"subnet": str(subnets[-1]), "role": network.role}
        if network.role == "ClusterAndClient":
            entries[key]["gateway"] = True
        if network.metric is not None:
            entries[key]["metric"] = min(max(network.metric, 1), METRIC_MAX)
        if name != key:
            entries[key]["display_name"] = name
    pairs = list(zip(keys, networks, strict=True))
    attached = {key: set(map(nodes.named, collected.nodes)) - {None} for key, collected in pairs}
    usable = [key for key, collected in pairs if collected.role != "None"]
    if usable and not any(len(attached[key]) == len(nodes.entries) for key in usable):
        widest = max(usable, key=lambda key: len(attached[key]))
        attached[widest] = set(nodes.entries)
        report.add(
            f"network {widest}", "all nodes are put on it: a lab does not route", Unknown.ROUTES
        )
    for name, entry in nodes.entries.items():
        if len(own := [key for key in keys if name in attached[key]]) < len(keys):
            entry["networks"] = own
    by_name = {name_key(collected.name): key for key, collected in pairs}
    lists = {
        "order": cluster.migration_network_order,
        "exclude": cluster.migration_exclude_networks,
    }
    migration = {
        kind: list(
            dict.fromkeys(
                filter(None, (by_name.get(name_key(network_name)) for network_name in listed))
            )
        )
        for kind, listed in lists.items()
    }
    if set(usable + migration["order"]) <= set(migration["exclude"]):
        migration["exclude"] = []
        for entry in nodes.entries.values():
            entry["migration_enabled"] = False
        message = "it leaves no network for live migration, which is disabled on the nodes instead"
        report.add("MigrationExcludeNetworks", message)
    return Networks(
        entries,
        migration={kind: value for kind, value in migration.items() if value},
        failed_links=_failed_links(dict(pairs), nodes, report),
        keys=by_name,
    )


def _failed_links(
    networks: dict[str, Network], nodes: Nodes, report: Report
) -> dict[str, list[str]]:
    """Return the networks to which each node that is up has no working link."""
    failed: dict[str, list[str]] = {}
    for key, network in networks.items():
        subject, cut = f"network {network.name}", network.failed_nodes
        if not network.state:
            report.add(subject, "its state was not collected, and is taken to be Up")
        elif network.state == "Down":
            cut = network.nodes
        elif network.state == "Partitioned":
            cut = network.nodes
            report.add(subject, "it is Partitioned in the cluster, but down in the lab")
        cut_nodes = set(map(nodes.named, cut)) & set(map(nodes.named, network.nodes))
        for node in filter(cut_nodes.__contains__, nodes.up):
            failed.setdefault(node, []).append(key)
    for node in list(failed):
        own = nodes.entries[node].get("networks", networks)
        if all(key in failed[node] or networks[key].role == "None" for key in own):
            del failed[node]
            message = "it is up although all its cluster networks have failed: in the lab they work"
            report.add(f"node {node}", message, Unknown.EVERYTHING)
    return failed


def direct_bus(cluster: Cluster) -> str:
    """Return how the disks are attached if that needs no network, or else an empty string."""
    buses = set(cluster.bus_types)
    if cluster.properties.get("S2DEnabled") or not buses <= {"Fibre Channel", "SAS"}:
        return ""
    return min(buses, default="")


def storage_networks(
    cluster: Cluster, nodes: Nodes, networks: Networks, report: Report
) -> list[str]:
    """Return the networks of the SAN.

    Unless they are known to be iSCSI's, these are all networks: no failure of one network then
    cuts the storage off, for which there would be no evidence.
    """
    paths = {frozenset(map(name_key, nodes.collected[node].iscsi_networks)) for node in nodes.up}
    iscsi = next(iter(paths)) if len(paths) == 1 else frozenset()
    buses = set(cluster.bus_types)
    if cluster.properties.get("S2DEnabled"):
        return list(networks.entries)
    if buses == {"iSCSI"} and iscsi and iscsi <= networks.keys.keys():
        return [key for name, key in networks.keys.items() if name in iscsi]
    if direct_bus(cluster):
        shown = " and ".join(sorted(buses))
        message = f"a live lab has {shown} as iSCSI beside its networks, on the loopback fabric"
        report.add("SAN", message)
    else:
        message = "its networks are unknown or differ between nodes, so the lab has it on all"
        report.add("SAN", message, Unknown.STORAGE_PATHS)
    return list(networks.entries)


def _display_name(name: str, spare: int) -> str:
    return label(re.sub(r"[/\\:;{}]", "-", name), spare).lstrip(". ")


def _subnet(network: Network, taken: list[IPv4Network], nodes: int, report: Report) -> IPv4Network:
    """Return the network's subnet, or a spare subnet if a lab cannot use the original."""

    def is_usable(subnet: IPv4Network) -> bool:
        has_room = subnet.num_addresses - 2 >= nodes + 2  # the coordinator and the SAN
        return has_room and not any(map(subnet.overlaps, (*taken, *RESERVED_SUBNETS)))

    try:
        own = [IPv4Network(network.subnet, strict=False)]
    except ValueError:
        own = []
    subnet = next(filter(is_usable, itertools.chain(own, SPARE_SUBNETS.subnets(new_prefix=24))))
    if subnet not in own:
        message = f"it gets {subnet}: a lab needs an IPv4 subnet of its own, with two spare hosts"
        report.add(f"network {network.name}", message)
    return subnet
