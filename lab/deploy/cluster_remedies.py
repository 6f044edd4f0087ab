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
from lab.deploy.remedy import ONLY_NEW_LAB, Command, Remedy, by_commands, hvlab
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


def eviction(node: str, *, is_up: bool) -> list[Command]:
    drain = [hvlab("node pause", node, "--drain")] if is_up else []
    return [*drain, hvlab("node evict", node, "--yes")]


def _find(rows: list[Row], name: str) -> Row:
    return next((row for row in rows if row["name"] == name), {})


def _quorum(lab: Provisioner, _change: Change, quorum: Row) -> Remedy | None:
    topology = lab.topology
    witness = topology.quorum.witness
    mode = quorum_mode(topology)
    has_majority = quorum["mode"] == "NodeMajority"
    if witness is None:
        return None if has_majority else by_commands([hvlab("quorum set NodeMajority")])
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
    options = ["--witness", location]
    if witness.cloud:
        options += ["--cloud-account", witness.cloud]
        options += ["--cloud-endpoint", witness.endpoint] if witness.endpoint else []
    else:
        options += ["--witness-name", witness.name]
    folder: list[Command] = [("mkdir", "-p", location)] if lun is None else []
    return by_commands([*folder, hvlab("quorum set", mode, *options)])


def _personality(lab: Provisioner, _change: Change, cluster: Row) -> Remedy | None:
    level = Personality(cluster["personality"])
    wanted = Personality(lab.topology.personality)
    if level is wanted:
        return None
    if level.successor is None or level.is_at_least(wanted):
        return ONLY_NEW_LAB
    commands = []
    for node in cluster["nodes"]:
        commands += _node_upgrade(node["name"], level.successor.value)
    reason = "this takes a rolling upgrade to each next release, which cannot be undone"
    return Remedy(reason, [*commands, hvlab("cluster upgrade --yes")])


def _node_upgrade(node: str, release: str) -> list[Command]:
    upgrade = hvlab("node upgrade", node, "--to", release)
    return [hvlab("node pause", node, "--drain"), upgrade, hvlab("node resume", node)]


def _installation(lab: Provisioner, change: Change, row: Row) -> Remedy | None:
    _, name, key = change.path
    node = lab.topology.nodes[name]
    if key == "personality":
        release = node.personality or lab.topology.personality
        if row[key] == release:
            return None
        upgrade = [hvlab("node upgrade", name, "--to", release)]
        return by_commands(_node_upgrade(name, release) if row["member"] else upgrade)
    if key == "remote_management":
        enabled = {method for method, is_on in row[key].items() if is_on}
        is_made = enabled == {method.value for method in node.installation.managed_by}
    else:
        is_made = row[key] == node.installation.clustering
    return None if is_made else by_commands([hvlab("sconfig", name)])


def _removed_node(_lab: Provisioner, change: Change, clusters: list[Row]) -> Remedy | None:
    node = _find([node for cluster in clusters for node in cluster["nodes"]], change.path[1])
    if not node:
        return None
    # In a stopped lab all nodes are down, and this one returns with the others.
    is_stopped = not any(cluster["has_quorum"] for cluster in clusters)
    commands = eviction(node["name"], is_up=is_stopped or node["state"] in ("Up", "Paused"))
    return Remedy("it is still a member, and only it can run VMs on its local storage", commands)


def _condition(_lab: Provisioner, change: Change, nodes: list[Row]) -> Remedy | None:
    is_pause = change.path[1] == "paused"
    commands = []
    for node in nodes:
        name = node["name"]
        is_out = node["paused" if is_pause else "stopped"]
        if name in (change.now or ()):
            commands += [] if is_out else [hvlab("node pause" if is_pause else "node stop", name)]
        elif name in (change.before or ()) and is_out:
            commands.append(hvlab("node resume" if is_pause else "node start", name))
    return by_commands(commands)


def _switches(_lab: Provisioner, change: Change, switches: list[Row]) -> Remedy | None:
    node = change.path[1]
    actual = {row["name"] for row in switches}
    wanted = set(change.now or ())
    surplus = (actual - wanted) & set(change.before or ())
    commands = [hvlab("switch create", node, name) for name in sorted(wanted - actual)]
    return by_commands(commands + [hvlab("switch remove", node, name) for name in sorted(surplus)])


def _switch(lab: Provisioner, change: Change, switches: list[Row]) -> Remedy | None:
    _, node, key, name = change.path[:4]
    if name not in lab.topology.nodes[node].switches:
        return None  # the change of `switches` covers it
    row = _find(switches, name)
    words = "switch set" if row else "switch create"
    kind = lab.topology.nodes[node].switch_types.get(name, EXTERNAL)
    if row.get("type") != kind:
        return by_commands([hvlab(words, node, name, "--type", kind)])
    uplink = uplinks_of(lab.topology, node).get(name)
    if key == "uplinks" and uplink and uplink.networks and row["network"] != uplink.networks[0]:
        return by_commands([hvlab(words, node, name, "--net-adapter", uplink.networks[0])])
    return None


def _network(lab: Provisioner, change: Change, networks: list[Row]) -> Remedy | None:
    _, name, key = change.path
    row = _find(networks, name)
    value = ROLE_NUMBERS[lab.topology.role(name)] if key == "role" else change.now
    is_made = row.get("auto_metric") if value is None else row.get(key) == value
    options = ["--auto-metric"] if value is None else [f"--{key}", value]
    return None if is_made else by_commands([hvlab("network set", name, *options)])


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
