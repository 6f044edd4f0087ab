"""Compare changes of the quorum, nodes and networks that commands can make with the cluster.

Each comparison is a pure function of one response. It returns None if the cluster has the change.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Any

from cli.errors import CliError
from lab.deploy.launch import ROLE_NUMBERS
from lab.deploy.provisioning import Provisioner, cluster_request
from lab.deploy.remedy import ONLY_NEW_LAB, Remedy, by_commands
from lab.topology.changes import Change
from lab.topology.effects import quorum_mode
from lab.topology.san import witness_lun
from lab.topology.uplinks import uplinks_of
from protocol.vm_settings.switches import EXTERNAL
from protocol.windows.personalities import Personality

Row = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class _Comparison:
    route: str
    """`{1}` stands for the second key of the change's path."""

    compare: Callable[[Provisioner, Change, Any], Remedy | None]


def has_command(change: Change) -> bool:
    """Return whether a command may have made the change."""
    if change.matches("personality"):
        before = Personality(change.before or Personality.R2008)
        now = Personality(change.now or Personality.R2008)
        return before.successor is not None and now.is_at_least(before)
    return change.look_up(_COMPARISONS) is not None


async def find_remedy(lab: Provisioner, change: Change) -> Remedy | None:
    """Return None if the cluster has this change of the provisioner's topology."""
    comparison = change.look_up(_COMPARISONS)
    if comparison is None or not has_command(change):
        return ONLY_NEW_LAB
    try:
        response = await lab.api.get(comparison.route.format(*change.path))
    except CliError as error:
        reason = (
            f"this needs an edit of its own, while the whole lab runs ({str(error).rstrip('.')})"
        )
        return Remedy(reason)
    return comparison.compare(lab, change, response)


def _find(rows: list[Row], name: str) -> Row:
    return next((row for row in rows if row["name"] == name), {})


def _quorum(lab: Provisioner, _change: Change, quorum: Row) -> Remedy | None:
    topology = lab.topology
    witness = topology.quorum.witness
    mode = quorum_mode(topology)
    has_majority = quorum["mode"] == "NodeMajority"
    if witness is None:
        return None if has_majority else by_commands("quorum set")
    if has_majority and mode is None and len(topology.members) % 2:
        return None  # a new lab would not use the witness either
    lun = witness_lun(topology)
    if lun is not None and lun.name not in lab.luns:
        return Remedy(f"the LUN {lun.name} must first be added by an edit of its own")
    location = cluster_request(topology, lab.state_dir, lab.luns)["witness"]["path"]
    mode = mode or ("NodeAndDiskMajority" if witness.disk else "NodeAndFileShareMajority")
    actual = quorum["witness"]
    if quorum["mode"] == mode and actual and actual["kind"] == witness.kind.value:
        names = (actual["name"], PurePosixPath(actual["path"]).name)
        if actual["path"] == location or (lun is None and witness.name in names):
            return None
    return Remedy(f"up does not set the quorum to {mode} on {location}", ("quorum set",))


def _personality(lab: Provisioner, _change: Change, cluster: Row) -> Remedy | None:
    level = Personality(cluster["personality"])
    wanted = Personality(lab.topology.personality)
    if level is wanted:
        return None
    if level.successor is None or level.is_at_least(wanted):
        return ONLY_NEW_LAB
    reason = "this takes a rolling upgrade to each next release, which cannot be undone"
    return Remedy(reason, ("node upgrade", "cluster upgrade"))


def _installation(lab: Provisioner, change: Change, row: Row) -> Remedy | None:
    _, name, key = change.path
    node = lab.topology.nodes[name]
    if key == "personality":
        release = node.personality or lab.topology.personality
        return None if row[key] == release else by_commands("node upgrade")
    if key == "remote_management":
        enabled = {method for method, is_on in row[key].items() if is_on}
        is_made = enabled == {method.value for method in node.installation.managed_by}
    else:
        is_made = row[key] == node.installation.clustering
    return None if is_made else by_commands("sconfig")


def _removed_node(_lab: Provisioner, change: Change, clusters: list[Row]) -> Remedy | None:
    node = _find([node for cluster in clusters for node in cluster["nodes"]], change.path[1])
    if not node:
        return None
    reason = "it is still a member, and only it can run VMs on its local storage, so drain it first"
    return Remedy(reason, ("node evict",))


def _condition(_lab: Provisioner, change: Change, nodes: list[Row]) -> Remedy | None:
    is_pause = change.path[1] == "paused"
    members = {node["name"] for node in nodes}
    actual = {node["name"] for node in nodes if node["paused" if is_pause else "stopped"]}
    wanted = members & set(change.now or ())
    if _has_names(actual, wanted, change):
        return None
    if is_pause:
        return by_commands("node pause", "node resume")
    return by_commands("node stop", "node start")


def _switches(_lab: Provisioner, change: Change, switches: list[Row]) -> Remedy | None:
    if _has_names({row["name"] for row in switches}, set(change.now or ()), change):
        return None
    return by_commands("switch create", "switch remove")


def _has_names(actual: set[str], wanted: set[str], change: Change) -> bool:
    """Names that the file has never listed do not count."""
    dropped = set(change.before or ()) - wanted
    return wanted <= actual and actual.isdisjoint(dropped)


def _switch(lab: Provisioner, change: Change, switches: list[Row]) -> Remedy | None:
    _, node, key, name = change.path[:4]
    if name not in lab.topology.nodes[node].switches:
        return None  # the change of `switches` covers it
    row = _find(switches, name)
    remedy = by_commands("switch set" if row else "switch create")
    kind = lab.topology.nodes[node].switch_types.get(name, EXTERNAL)
    if row.get("type") != kind:
        return remedy
    uplink = uplinks_of(lab.topology, node).get(name)
    if key == "uplinks" and uplink and uplink.networks and row["network"] != uplink.networks[0]:
        return remedy
    return None


def _network(lab: Provisioner, change: Change, networks: list[Row]) -> Remedy | None:
    _, name, key = change.path
    row = _find(networks, name)
    value = ROLE_NUMBERS[lab.topology.role(name)] if key == "role" else change.now
    is_made = row.get("auto_metric") if value is None else row.get(key) == value
    return None if is_made else by_commands("network set")


_COMPARISONS = {
    "condition.down": _Comparison("/nodes", _condition),
    "condition.paused": _Comparison("/nodes", _condition),
    "networks.*.metric": _Comparison("/networks", _network),
    "networks.*.role": _Comparison("/networks", _network),
    "nodes.* removed": _Comparison("/clusters", _removed_node),
    "nodes.*.failover_clustering": _Comparison("/nodes/{1}/installation", _installation),
    "nodes.*.personality": _Comparison("/nodes/{1}/installation", _installation),
    "nodes.*.remote_management": _Comparison("/nodes/{1}/installation", _installation),
    "nodes.*.switch_types": _Comparison("/nodes/{1}/switches", _switch),
    "nodes.*.switches": _Comparison("/nodes/{1}/switches", _switches),
    "nodes.*.uplinks.*.networks": _Comparison("/nodes/{1}/switches", _switch),
    "personality": _Comparison("/cluster", _personality),
    "quorum": _Comparison("/quorum", _quorum),
}
