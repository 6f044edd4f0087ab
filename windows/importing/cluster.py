"""Converts a collected cluster into the text of a topology."""

import random
import re
from typing import Any

import yaml

from coordinator.properties import EARLIER_VALUES, PROPERTIES
from coordinator.vms.vm_checks import CORE_GROUPS
from lab.common.errors import TopologyError
from lab.topology.checks import RESERVED
from lab.topology.condition import Unknown
from lab.topology.marked_yaml import ENTRIES_MAX, FILE_CHARS_MAX
from lab.topology.parts import check_property
from lab.topology.topology import Topology, find_problems, parse_topology
from protocol.naming import escape_controls, name_key
from protocol.windows.personalities import Feature, Personality
from windows.importing import hosts
from windows.importing.collected import Cluster
from windows.importing.naming import Namespace, host_name, vm_name
from windows.importing.networks import convert_networks, direct_bus, storage_networks
from windows.importing.report import Report
from windows.importing.storage import Storage
from windows.importing.uplinks import add_uplinks, with_switch_networks
from windows.importing.vms import VmConverter

WITNESSES = {
    "Physical Disk": ("NodeAndDiskMajority", "disk"),
    "File Share Witness": ("NodeAndFileShareMajority", "share"),
    "Cloud Witness": ("NodeAndFileShareMajority", "cloud"),
}
"""The quorum mode and the key for each type of witness resource."""

NODE_RULES = ("SameNode", "DifferentNode")
SITE_RULES = ("SameFaultDomain", "DifferentFaultDomain")
WITNESS_NAME = "quorum"
ROUNDS_MAX = 20
"""How often an import begins again without the VMs that the topology has refused."""

SAMPLE_VMS = 500
SAMPLE_MARGIN = 1.25
"""A sample decides only if it puts the VMs this far above a topology's limits."""


def import_cluster(
    cluster: Cluster, source: str, *, strict: bool = False
) -> tuple[str, Topology, Report]:
    """Return the topology as text and parsed, and what it lacks.

    Raises TopologyError if the cluster cannot be described at all.
    """
    try:
        return _import_valid_part(cluster, strict=strict)
    except TopologyError as error:
        reason = re.sub(r"^topology, line \d+: ", "", str(error))
        raise TopologyError(f"cannot import {source}: {escape_controls(reason)}") from error


def _import_valid_part(cluster: Cluster, *, strict: bool) -> tuple[str, Topology, Report]:
    day = f" on {cluster.collected_on}" if cluster.collected_on else ""
    heading = f"# The cluster {escape_controls(cluster.name)}, as it was collected{day}.\n"
    _check_sample(cluster, strict=strict)
    refused: dict[str, str] = {}
    for _ in range(ROUNDS_MAX):
        report = Report()
        data = _convert(cluster, report, refused, strict=strict)
        text = heading + _as_yaml(data)
        if (share := _share_of_limits(data, text)) > 1:
            raise _too_large(data, len(cluster.vms), int(len(cluster.vms) / share))
        problems = find_problems(data)
        of_vms = {
            str(place[1]): reason
            for place, reason in problems
            if len(place) > 1 and place[0] == "vms"
        }
        if not of_vms:
            break
        refused |= of_vms
    return text, parse_topology(text), report


def _check_sample(cluster: Cluster, *, strict: bool) -> None:
    """Refuse a cluster that has clearly too many VMs, without the time to convert them all."""
    count = len(cluster.vms)
    if count <= 2 * SAMPLE_VMS:
        return
    vms = tuple(random.Random(0).sample(cluster.vms, SAMPLE_VMS))
    sample = cluster.model_copy(update={"vms": vms, "affinity_rules": (), "group_sets": ()})
    data = _convert(sample, Report(), {}, strict=strict)
    only_vms = {"vms": data.get("vms")}
    if _share_of_limits(only_vms, _as_yaml(only_vms)) * count / SAMPLE_VMS > SAMPLE_MARGIN:
        raise _too_large(data, count, int(SAMPLE_VMS / _share_of_limits(data, _as_yaml(data))))


def _as_yaml(data: dict[str, Any]) -> str:
    return yaml.safe_dump(
        data, sort_keys=False, allow_unicode=True, default_flow_style=None, width=1000
    )


def _share_of_limits(data: dict[str, Any], text: str) -> float:
    """Return the size of a topology as a share of the largest one that can be read."""
    return max(len(text) / FILE_CHARS_MAX, _count_entries(data) / ENTRIES_MAX)


def _count_entries(data: object) -> int:
    """Count the keys and list items at all levels."""
    if isinstance(data, dict):
        data = list(data.values())
    return len(data) + sum(map(_count_entries, data)) if isinstance(data, list | tuple) else 0


def _too_large(data: dict[str, Any], vms: int, vms_that_fit: int) -> TopologyError:
    """Blame the largest section of the topology."""
    section = max(data, key=lambda key: len(str(data[key])))
    if section != "vms":
        return TopologyError(
            f"its topology would be too large, mostly in {section}: the limits are "
            f"{FILE_CHARS_MAX:,} characters and {ENTRIES_MAX:,} entries; remove some from the file"
        )
    rounded_down = vms_that_fit // 100 * 100 or vms_that_fit
    return TopologyError(
        f"it has {vms:,} VMs, and a topology has room for about {rounded_down:,} such VMs: "
        "remove some from the file"
    )


def _convert(
    cluster: Cluster, report: Report, refused: dict[str, str], *, strict: bool
) -> dict[str, Any]:
    _report_losses(cluster, report)
    cluster = with_switch_networks(cluster, report)
    level = hosts.functional_level(cluster)
    names = Namespace(report, (*RESERVED, *CORE_GROUPS))
    nodes = hosts.Nodes(cluster, level, names, report)
    vm_names = _name_vms(cluster, Namespace(report, (*CORE_GROUPS, *nodes.entries)))
    names.taken.update(map(name_key, vm_names))
    sites = nodes.assign_sites(names)
    networks = convert_networks(cluster, nodes, names, report)
    add_uplinks(nodes, networks)
    storage = Storage(cluster, report)
    converter = VmConverter(cluster, level, nodes, storage, report)
    vms = converter.convert(vm_names, refused)
    quorum = _quorum(cluster, report)
    luns = storage.luns(quorum.get("witness", {}).get("disk"))
    # The lab's SAN may hold only files that are elsewhere in the cluster.
    has_san = cluster.volumes or "disk" in quorum.get("witness", {})
    paths = (
        storage_networks(cluster, nodes, networks, report) if has_san else list(networks.entries)
    )
    san: dict[str, Any] = {"networks": paths, "luns": luns}
    if bus := direct_bus(cluster):
        san["bus"] = bus
    condition = {
        "down": nodes.down,
        "paused": nodes.paused,
        "witness_failed": cluster.witness is not None and cluster.witness.state != "Online",
        "failed_links": networks.failed_links,
    }
    data = {
        "name": Namespace(report).assign("cluster", [cluster.name], host_name(32))[0],
        "personality": level.value,
        "strict": strict,
        "condition": {key: value for key, value in condition.items() if value},
        **_properties(cluster, level, nodes, report),
        "quorum": quorum,
        "networks": networks.entries,
        "migration_networks": networks.migration,
        "sites": sites,
        "nodes": nodes.entries,
        "san": luns and san,
        "isos": converter.isos,
        "vms": vms,
        **_placement_rules(cluster, level, converter.groups, report, has_sites=bool(sites)),
    }
    converter.report_unknown_processors(vms)
    for name, node in nodes.entries.items():
        if node.get("numa_spanning") is False:
            report.add(f"node {name}", "it has one NUMA node in the lab, which a VM may fill")
    data["not_carried_over"] = report.section()
    return {key: value for key, value in data.items() if value}


def _report_losses(cluster: Cluster, report: Report) -> None:
    down = tuple(f" of node {node.name}" for node in cluster.nodes if node.state == "Down")
    for problem in cluster.problems:
        if problem.subject.endswith(down):
            report.add(problem.subject, f"not read, because the node is down ({problem.reason})")
        else:
            message = f"this could not be read ({problem.reason})"
            report.add(problem.subject, message, Unknown.EVERYTHING)
    for field in cluster.unknown_fields():
        report.add(field, "an unknown field, which is skipped")
    for other in cluster.others:
        reason = f"skipped: hvlab imports only VMs and shared volumes, not {other.type}"
        if other.type in ("VirtualMachine", "111"):
            reason = "skipped: no node lists its VM, so bring its configuration resource online"
        report.add(other.name, reason)
    if cluster.preferred_site:
        report.add("PreferredSite", "skipped: hvlab's placement prefers no site")


def _name_vms(cluster: Cluster, names: Namespace) -> list[str]:
    # "Configuration x" would have a resource with the same name as one of "x".
    names.taken |= {name_key(f"Configuration {vm.name}") for vm in cluster.vms}
    return names.assign("VM", [vm.name for vm in cluster.vms], vm_name)


def _properties(
    cluster: Cluster, level: Personality, nodes: hosts.Nodes, report: Report
) -> dict[str, Any]:
    """Return `timing`, and the `properties` that differ from those of a new cluster."""
    given = {name: value for name, value in cluster.properties.items() if value is not None}
    timing = {"threshold": given.pop("SameSubnetThreshold", level.heartbeat_threshold)}
    timing["delay"] = f"{given.pop('SameSubnetDelay', 1000)}ms"
    if given.pop("S2DEnabled", 0):
        message = "replaced by a SAN, which no node's failure affects"
        report.add("Storage Spaces Direct", message, Unknown.NODE_STORAGE)
    if lower := given.get("LowerQuorumPriorityNodeID"):
        given["LowerQuorumPriorityNodeID"] = nodes.new_ids.get(str(lower), 0)
    properties = {"OfflineVmsHoldMemory": 0}
    for name, value in given.items():
        if (entry := PROPERTIES.get(name)) is None:
            report.add(name, "an unknown cluster property, which is skipped")
            continue
        usual = [level.defaults().get(name, entry.default)]
        if entry.feature and not level.supports(entry.feature):
            usual += [EARLIER_VALUES.get(name, entry.default)]
        # The topology may also be run strict, as whatif does, and then has other defaults.
        differs_if_strict = level.defaults(strict=True).get(name, usual[0]) != usual[0]
        if value in usual and not differs_if_strict:
            continue
        problem = check_property(name, value, level.value)
        if problem := problem or entry.refusal(value, level, cluster.properties):
            report.add(name, f"skipped: {problem}")
        else:
            properties[name] = value
    return {"timing": timing, "properties": properties}


def _quorum(cluster: Cluster, report: Report) -> dict[str, Any]:
    if (witness := cluster.witness) is None:
        if cluster.quorum_type not in ("Majority", "NodeMajority"):
            report.add("quorum", f"{cluster.quorum_type} without a witness becomes NodeMajority")
        return {"mode": "NodeMajority"}
    mode, kind = WITNESSES.get(witness.resource_type, WITNESSES["File Share Witness"])
    if witness.resource_type not in WITNESSES:
        report.add("witness", f"its type {witness.resource_type} is replaced by a file share")
    if witness.state not in ("Online", "Failed"):
        report.add("witness", f"it is {witness.state} in the cluster, but Failed in the lab")
    mode = "DiskOnly" if cluster.quorum_type == "DiskOnly" else mode
    return {"mode": mode, "witness": {kind: WITNESS_NAME}}


def _placement_rules(
    cluster: Cluster,
    level: Personality,
    groups: dict[str, list[str]],
    report: Report,
    *,
    has_sites: bool,
) -> dict[str, Any]:
    """Return `affinity_rules` and `group_sets`. `groups` has the imported VMs of each group."""
    for listed, feature in (
        (cluster.affinity_rules, Feature.AFFINITY_RULES),
        (cluster.group_sets, Feature.GROUP_SETS),
    ):
        if listed and (problem := level.missing(feature)):
            raise TopologyError(f"{problem}: correct the file, or collect again")

    listed_groups = [name for rule in cluster.affinity_rules for name in rule.groups]
    listed_groups += [name for group_set in cluster.group_sets for name in group_set.group_names]
    if sum(len(groups.get(name_key(name), ())) for name in listed_groups) > ENTRIES_MAX:
        raise TopologyError(f"its rules and sets have more than {ENTRIES_MAX} members: remove some")

    def members(subject: str, names: tuple[str, ...]) -> list[str]:
        for name in (name for name in names if name_key(name) not in groups):
            report.add(subject, f"its member {name} is skipped: it is no imported VM")
        return [vm for name in names for vm in groups.get(name_key(name), ())]

    rules, sets = {}, {}
    given = Namespace(report).assign(
        "rule", [affinity_rule.name for affinity_rule in cluster.affinity_rules], vm_name
    )
    for name, rule in zip(given, cluster.affinity_rules, strict=True):
        if rule.rule_type not in (*NODE_RULES, *(SITE_RULES if has_sites else ())):
            message = f"skipped: {rule.rule_type} needs sites, which are unknown"
            affected = members(f"rule {name}", rule.groups)
            report.add(f"rule {name}", message, Unknown.PLACEMENT if affected else None, affected)
            continue
        rules[name] = {
            "type": rule.rule_type,
            "groups": members(f"rule {name}", rule.groups),
            "enabled": rule.enabled,
            "soft": rule.soft_anti_affinity,
        }
    given = Namespace(report).assign(
        "set", [group_set.name for group_set in cluster.group_sets], vm_name
    )
    renamed = {
        name_key(group_set.name): new
        for group_set, new in zip(cluster.group_sets, given, strict=True)
    }
    for name, collected_set in zip(given, cluster.group_sets, strict=True):
        trigger = collected_set.startup_delay_trigger
        if trigger not in ("Delay", "Online"):
            report.add(f"set {name}", f"its trigger {trigger} is replaced by Online")
        sets[name] = {
            "groups": members(f"set {name}", collected_set.group_names),
            "providers": [
                renamed.get(name_key(other), other) for other in collected_set.provider_names
            ],
            "startup_setting": "Delay" if trigger == "Delay" else "Online",
            "startup_count": collected_set.startup_count,
            "startup_delay": collected_set.startup_delay,
            "is_global": collected_set.is_global,
        }
    return {"affinity_rules": rules, "group_sets": sets}
