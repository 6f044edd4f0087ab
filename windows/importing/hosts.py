"""Converts the nodes of a collected cluster: their releases, processors and Hyper-V settings."""

from ipaddress import ip_network
from typing import Any

from lab.common.errors import TopologyError
from lab.topology.checks import NODES_MAX
from lab.topology.condition import Unknown
from lab.topology.memory import usual_reserve_mb
from protocol.names import PAGE_BYTES
from protocol.naming import name_key
from protocol.processors import DEFAULT_PROCESSOR
from protocol.units import exact_size
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.windows.personalities import Personality
from windows.importing.collected import Cluster, Node, Switch
from windows.importing.naming import Namespace, host_name, label
from windows.importing.processors import processor_model
from windows.importing.report import Report

SETTINGS = {
    "EnableEnhancedSessionMode": HOST_SETTINGS["enhanced_session_mode"],
    "MaximumStorageMigrations": HOST_SETTINGS["storage_migrations_max"],
    "MaximumVirtualMachineMigrations": HOST_SETTINGS["migrations_max"],
    "NumaSpanningEnabled": HOST_SETTINGS["numa_spanning"],
    "UseAnyNetworkForMigration": HOST_SETTINGS["migration_any_network"],
    "VirtualMachineMigrationAuthenticationType": HOST_SETTINGS["migration_authentication"],
    "VirtualMachineMigrationEnabled": HOST_SETTINGS["migration_enabled"],
    "VirtualMachineMigrationPerformanceOption": HOST_SETTINGS["migration_performance"],
}
HARDWARE = {"LogicalProcessorCount": HOST_SETTINGS["logical_processors"]}


def release_of(node: Node) -> Personality:
    """Return the newest release that the node's Windows is not older than."""

    def numbers(version: str) -> list[int]:
        return [int(part) for part in version.split(".")]

    known = (
        personality
        for personality in Personality
        if numbers(personality.release.version) <= numbers(node.version)
    )
    return [Personality.R2008, *known][-1]


def functional_level(cluster: Cluster) -> Personality:
    """Return the release whose behaviour the cluster has. Before 2016, only its nodes tell."""
    level = min(release_of(node).release.functional_level for node in cluster.nodes)
    level = min(level, cluster.cluster_functional_level or level)
    known = (
        personality for personality in Personality if personality.release.functional_level <= level
    )
    return [Personality.R2008, *known][-1]


def switch_name(switch: Switch) -> str:
    return label(switch.name) or "switch"


class Nodes:
    """The `nodes` section, in the order of their Ids, which failover follows."""

    def __init__(
        self, cluster: Cluster, level: Personality, names: Namespace, report: Report
    ) -> None:
        self._cluster, self._level, self._report = cluster, level, report
        if len(cluster.nodes) > NODES_MAX:
            raise TopologyError(
                f"there are {len(cluster.nodes)} nodes: a lab needs 1 to {NODES_MAX}"
            )
        nodes = sorted(cluster.nodes, key=lambda node: node.id)
        given = names.assign("node", [node.name for node in nodes], host_name(32))
        self._names = {name_key(node.name): new for node, new in zip(nodes, given, strict=True)}
        if len(self._names) < len(nodes):
            raise TopologyError("two nodes have the same name: correct the file, or collect again")
        self.new_ids = {str(node.id): number for number, node in enumerate(nodes, 1)}
        known = [node for node in nodes if node.memory_capacity]
        if not known:
            raise TopologyError("no node's memory is known: collect again, as an administrator")
        smallest = min(known, key=lambda node: node.memory_capacity or 0)
        self.memory: dict[str, int] = {}
        self.entries: dict[str, dict[str, Any]] = {}
        self.collected = dict(zip(given, nodes, strict=True))
        self.up = [name for name, node in self.collected.items() if node.state in ("Up", "Paused")]
        self.down = [name for name in given if name not in self.up]
        self.paused = [name for name in self.up if self.collected[name].state == "Paused"]
        for name, node in self.collected.items():
            if node.memory_capacity is None and name in self.down:
                report.add(f"node {name}", f"it is down, and gets the hardware of {smallest.name}")
            elif node.memory_capacity is None:
                message = f"its hardware is unknown, and is {smallest.name}'s"
                report.add(f"node {name}", message, Unknown.EVERYTHING)
            self.entries[name] = self._convert(name, node, node if node in known else smallest)
        processors = {self.collected[name].processor for name in self.up}
        if len(processors) > 1 and any(processor_model(name)[1] for name in processors):
            message = "they differ, and hvlab does not know the features of all"
            report.add("processors", message, Unknown.PROCESSORS)

    def assign_sites(self, names: Namespace) -> dict[str, dict[str, Any]]:
        """Put the nodes at their sites, and return the section `sites`."""
        sites = list(dict.fromkeys(node.site for node in self.collected.values() if node.site))
        if len({node.site for node in self.collected.values()}) < 2:
            for site in sites:
                self._report.add(f"site {site}", "skipped: all nodes are at it")
            return {}
        given = dict(zip(sites, names.assign("site", sites, host_name(32)), strict=True))
        for name, node in self.collected.items():
            if node.site:
                self.entries[name]["site"] = given[node.site]
        self._report.add("sites", "where the storage and the witness are is unknown", Unknown.SITES)
        return {site: {} for site in given.values()}

    def named(self, name: object) -> str | None:
        """Return the topology's name of a node, or None if the cluster has no such node."""
        return self._names.get(name_key(str(name)))

    def runs_version(self, node: str, version: str | None) -> bool:
        """Return whether a node runs VMs of a version. All run the default, None."""
        release = Personality(self.entries[node].get("personality", self._level.value)).release
        return version is None or version in release.vm_versions

    def _convert(self, name: str, node: Node, hardware: Node) -> dict[str, Any]:
        subject, report = f"node {name}", self._report
        self.memory[name] = (hardware.memory_capacity or 0) // PAGE_BYTES * PAGE_BYTES
        entry: dict[str, Any] = {"memory": exact_size(self.memory[name])}
        entry["memory_reserve_mb"] = usual_reserve_mb(self.memory[name])
        if node.state not in ("Up", "Paused", "Down"):
            report.add(subject, f"it is {node.state} in the cluster, but Down in the lab")
        if (release := release_of(node)) is not self._level:
            entry["personality"] = release.value
        if node.version.rpartition(".")[2] not in (release.release.version.split(".")[2], "7600"):
            report.add(subject, f"Windows {node.version} is replaced by {release.release.title}")
        if node.node_weight == 0 and self._cluster.quorum_type != "DiskOnly":
            entry["weight"] = 0
        model, is_guess = processor_model(hardware.processor)
        if is_guess:
            processor = hardware.processor or "an unknown processor"
            report.add(subject, f"{processor} is replaced by the model {model}")
        if model != DEFAULT_PROCESSOR.name:
            entry["processor"] = model
        processors = {"LogicalProcessorCount": hardware.logical_processor_count}
        entry |= report.carry(subject, processors, HARDWARE)
        types = {switch_name(switch): switch.switch_type for switch in hardware.switches}
        entry["switches"] = list({name_key(switch): switch for switch in types}.values())
        entry["switch_types"] = {
            switch: types[switch] for switch in entry["switches"] if types[switch] != "External"
        }
        entry |= report.carry(subject, hardware.settings, SETTINGS)
        entry["migration_networks"] = self._migration_networks(subject, hardware)
        return {key: value for key, value in entry.items() if value not in ("", [], {})}

    def _migration_networks(self, subject: str, node: Node) -> str:
        priorities: dict[str, int] = {}
        for network in node.migration_networks:
            try:
                ip_network(network.subnet, strict=False)
                priorities.setdefault(network.subnet, network.priority)
            except ValueError:
                self._report.add(subject, f"the migration network {network.subnet} is invalid")
        return " ".join(f"{subnet}={priority}" for subnet, priority in priorities.items())
