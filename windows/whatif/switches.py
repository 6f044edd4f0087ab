"""What a case does to the VMs' connections to their virtual switches."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from lab.topology.topology import Topology
from lab.topology.uplinks import uplinks_of
from lab.verify.scenarios.lab_state import Placement
from lab.verify.simulation.topology.model import name_list
from protocol.naming import name_key
from protocol.vm_settings.switches import EXTERNAL
from windows.whatif import wiring
from windows.whatif.cases import Case
from windows.whatif.remedies import Finding, Level


def switch_findings(
    topology: Topology,
    case: Case,
    used: Mapping[str, Sequence[str]],
    before: Placement,
    after: Placement,
    targets: Sequence[str],
) -> Iterator[Finding]:
    """`used` has the switches of each running VM, and `targets` the nodes that accept VMs."""
    types = {node: _types(topology, node) for node in topology.members}
    without_link = {
        (node, name_key(switch))
        for node in topology.members
        for switch, uplink in uplinks_of(topology, node).items()
        if not wiring.has_link(topology, case, node, uplink)
    }
    moves = {vm: (before.get(vm, after[vm])[0], after[vm][0]) for vm in used}
    destinations: dict[tuple[str, str], set[str]] = defaultdict(set)
    for vm, (source, target) in moves.items():
        for switch in used[vm]:
            destinations[source, name_key(switch)].add(target)
    for vm, (source, target) in moves.items():
        if any((target, name_key(switch)) in without_link for switch in used[vm]):
            yield Finding("no-clients", vm, "It runs, but its virtual switch has no link.")
        for switch in used[vm] if source != target else ():
            key = name_key(switch)
            kinds = {node: own[key] for node, own in types.items() if key in own}
            is_separated = len(destinations[source, key]) > 1
            if problem := _move_problem(switch, kinds, source, target, targets, is_separated):
                yield Finding("other-switch-type", vm, *problem)


def _types(topology: Topology, node: str) -> dict[str, str]:
    entry = topology.nodes[node]
    return {name_key(name): entry.switch_types.get(name, EXTERNAL) for name in entry.switches}


def _move_problem(
    switch: str,
    kinds: Mapping[str, str],
    source: str,
    target: str,
    targets: Sequence[str],
    is_separated: bool,
) -> tuple[str, Level] | None:
    """Return the cause and level of what a move does. A cluster looks only at a switch's name."""
    old, new = kinds.get(source, ""), kinds.get(target, "")
    if old != new:
        cause = f"Its switch {switch} is {old.lower()} on {source}, but {new.lower()} on {target}."
        return cause, Level.FAIL if old == EXTERNAL else Level.WARNING
    if old != EXTERNAL:
        cause = f"It is separated from other VMs on the {old.lower()} switch {switch}."
        return (cause, Level.WARNING) if is_separated else None
    if others := [node for node in targets if kinds.get(node, EXTERNAL) != EXTERNAL]:
        cause = f"Windows may also choose {name_list(others)}, where {switch} is not external."
        return cause, Level.WARNING
    return None
