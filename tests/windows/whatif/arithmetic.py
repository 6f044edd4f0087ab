"""Says by plain arithmetic whether a cluster survives an event, where that can be said.

It reads only the plain data of a topology, and uses no code of hvlab.
"""

import itertools
from collections import Counter
from dataclasses import dataclass

GIB = 1 << 30
PASS, UNDECIDED = "pass", "undecided"


@dataclass(frozen=True)
class Event:
    kind: str
    failed: tuple = ()
    drained: str = ""
    cuts: frozenset = frozenset()


def up_nodes(cluster):
    return [node for node in cluster["nodes"] if node not in cluster["condition"]["down"]]


def uplink(cluster, node):
    return cluster["nodes"][node].get("uplinks", {}).get("out", {"adapters": 1, "networks": []})


def lost_with(cluster, node, network):
    """Return the links that go with the node's link to a network."""
    own = uplink(cluster, node)
    shares_adapter = own["adapters"] == 1 and network in own["networks"]
    return {(node, name) for name in (own["networks"] if shares_adapter else [network])}


def events(cluster):
    """Return the event of each case, by the case's name."""
    up, found = up_nodes(cluster), {}
    for node in up:
        found[f"fail-{node}"] = Event("node", failed=(node,))
        found[f"drain-{node}"] = Event("drain", drained=node)
        site = cluster["nodes"][node]["site"]
        at_site = tuple(other for other in up if cluster["nodes"][other]["site"] == site)
        found[f"fail-site-{site}"] = Event("site", failed=at_site)
    for network in cluster["networks"]:
        cuts = {node: frozenset(lost_with(cluster, node, network)) for node in up}
        found[f"fail-{network}"] = Event("network", cuts=frozenset().union(*cuts.values()))
        for node in up:
            own = uplink(cluster, node)
            is_teamed = own["adapters"] > 1 and network in own["networks"]
            lost = frozenset() if is_teamed else cuts[node]
            found[f"fail-link-{node}-{network}"] = Event("link", cuts=lost)
    if "witness" in cluster["quorum"] and not cluster["condition"]["witness_failed"]:
        found["fail-witness"] = Event("witness")
    for drained, failed in itertools.permutations(up if len(up) > 2 else (), 2):
        found[f"drain-{drained}-fail-{failed}"] = Event("maintenance", (failed,), drained)
    return found


def has_storage_path(cluster, event, node):
    san = cluster["san"]
    return san["bus"] != "iSCSI" or any((node, net) not in event.cuts for net in san["networks"])


def reaches_witness(cluster, event, node):
    if event.kind == "witness" or cluster["condition"]["witness_failed"]:
        return False
    if "share" in cluster["quorum"]["witness"]:
        return (node, "lan") not in event.cuts
    return has_storage_path(cluster, event, node)


def groups(cluster, event):
    """All nodes are on all networks, and an event cuts one node, or all from the same network."""
    running = [node for node in up_nodes(cluster) if node not in event.failed]
    heartbeats = cluster["networks"].keys() - {"iscsi"}
    alone = [node for node in running if all((node, net) in event.cuts for net in heartbeats)]
    others = [node for node in running if node not in alone]
    return [[node] for node in alone] + ([others] if others else [])


def winners(cluster, event):
    """Return the nodes that keep quorum, for each choice that Windows has. They may be none."""
    is_static = cluster["personality"] == "2008r2"
    voters = set(cluster["nodes"] if is_static else up_nodes(cluster))
    is_even, sides = len(voters) % 2 == 0, groups(cluster, event)

    def majority(voting, total, extra=0):
        return [side for side in sides if 2 * (len(voting & set(side)) + extra) > total]

    if "witness" in cluster["quorum"] and (is_static or is_even):
        total = len(voters) + 1
        with_witness = [
            side
            for side in majority(voters, total, extra=1)
            if any(reaches_witness(cluster, event, node) for node in side)
        ]
        return majority(voters, total) or with_witness or [[]]
    if is_even and not is_static:
        return [(majority(voters - {node}, len(voters) - 1) or [[]])[0] for node in sorted(voters)]
    return majority(voters, len(voters)) or [[]]


def verdict(cluster, event):
    """Return `PASS`, `UNDECIDED`, or what makes it impossible that all VMs work."""
    outcomes = [outcome(cluster, event, side) for side in winners(cluster, event)]
    obstacles = [found for found in outcomes if found not in (PASS, UNDECIDED)]
    if obstacles:
        return f"choice of {obstacles[0]}" if PASS in outcomes else obstacles[0]
    return UNDECIDED if UNDECIDED in outcomes else PASS


def outcome(cluster, event, side):
    if not side:
        return "witness" if "witness" in cluster["quorum"] and event.cuts else "votes"
    if not any(has_storage_path(cluster, event, node) for node in side):
        return "paths"
    nodes, paused = cluster["nodes"], cluster["condition"]["paused"]
    hosts = [node for node in side if node != event.drained]

    def is_owner(vm, node):
        may_own = node in vm.get("resource", {}).get("PossibleOwners", nodes)
        return may_own and (node == vm["node"] or node not in paused)

    def has_processors(vm, node):
        return vm["processor_count"] <= nodes[node]["logical_processors"]

    def has_clients(_, node):
        is_linked = uplink(cluster, node)["adapters"] > 1 or (node, "lan") not in event.cuts
        return is_linked and "switch_types" not in nodes[node]

    running = [vm for vm in cluster["vms"].values() if vm["start"]]
    choices = [hosts for _ in running]
    for name, rule in (
        ("owners", is_owner),
        ("processors", has_processors),
        ("switch", has_clients),
    ):
        placeable = choices
        choices = [
            [node for node in own if rule(vm, node)]
            for vm, own in zip(running, choices, strict=True)
        ]
        if not all(choices):
            return name
    if not any(fits(cluster, running, placement) for placement in itertools.product(*choices)):
        return "memory"
    pairs = list(zip(running, placeable, strict=True))
    displaced = [(vm, own) for vm, own in pairs if vm["node"] not in hosts]
    staying = [vm for vm in running if vm["node"] in hosts]
    if not all(has_clients(vm, vm["node"]) for vm in staying):
        return UNDECIDED  # it may be moved to a node with a link
    if not all(has_clients(vm, node) for vm, own in displaced for node in own):
        return UNDECIDED  # the cluster does not look at a switch's type
    idle = [vm for vm in cluster["vms"].values() if vm["node"] == event.drained and not vm["start"]]
    if not all(any(is_owner(vm, node) for node in hosts) for vm in idle):
        return UNDECIDED
    return PASS if fits_in_any_order(cluster, staying, displaced) else UNDECIDED


def demand(vm):
    return vm.get("memory_demand", vm["memory"])


def usable(cluster, node):
    return cluster["nodes"][node]["memory"] - 2 * GIB


def fits(cluster, vms, placement):
    taken = Counter()
    for vm, node in zip(vms, placement, strict=True):
        taken[node] += demand(vm)
    return all(size <= usable(cluster, node) for node, size in taken.items())


def fits_in_any_order(cluster, staying, displaced):
    """Return whether each displaced VM has a node with room for all that may go there."""

    def has_room(node):
        vms = [vm for vm in staying if vm["node"] == node]
        vms += [vm for vm, own in displaced if node in own]
        with_buffers = (demand(vm) * (1.25 if "dynamic_memory" in vm else 1) for vm in vms)
        return sum(with_buffers) <= usable(cluster, node)

    return all(any(map(has_room, own)) for _, own in displaced)
