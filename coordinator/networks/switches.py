"""Virtual switch checks: a VM can run only on nodes that have a switch of the same name."""

from coordinator.requests import Declined
from coordinator.txn.state import CoreState
from protocol.names import NodeName, VmName, VmSpec
from protocol.naming import spellings


def has_switch(state: CoreState, node: NodeName, spec: VmSpec) -> bool:
    """Return whether `node` reports the VM's switch. A disconnected node has no switches."""
    if not spec.switch:
        return True
    agent = state.agents.by_node(node)
    return agent is not None and bool(spellings(spec.switch, agent.hello.switches))


def nodes_without_switch(state: CoreState, spec: VmSpec) -> set[NodeName]:
    """Return the nodes that lack the VM's switch."""
    nodes = state.cache.nodes if spec.switch else {}
    return {node for node in nodes if not has_switch(state, node, spec)}


def check(state: CoreState, node: NodeName, vm: VmName, spec: VmSpec) -> Declined | None:
    """Decline if `node` lacks the VM's switch."""
    if has_switch(state, node, spec):
        return None
    alternatives = sorted(set(state.cache.nodes) - nodes_without_switch(state, spec))
    choose = (
        f"choose {' or '.join(alternatives)}"
        if alternatives
        else "use another switch, since no other node has this one either"
    )
    message = (
        f"Node {node} has no virtual switch {spec.switch!r}, which VM {vm} uses (21502): create a "
        f"switch with that name there, or {choose}."
    )
    return Declined(409, "no-switch", message)


def missing_switch_reason(state: CoreState, spec: VmSpec, exclude: NodeName | None = None) -> str:
    """Return a reason if no node except `exclude` has the VM's switch, or an empty string."""
    if not set(state.cache.nodes) - nodes_without_switch(state, spec) - {exclude}:
        other = "other " if exclude else ""
        return f"no {other}node has a virtual switch {spec.switch!r}, which it uses"
    return ""


def check_anywhere(
    state: CoreState, vm: VmName, spec: VmSpec, exclude: NodeName | None = None
) -> Declined | None:
    """Decline if no node except `exclude` has the VM's switch."""
    if not spec.switch or not (reason := missing_switch_reason(state, spec, exclude)):
        return None
    message = (
        f"VM {vm} cannot be placed: {reason} (21502). Create a switch with that name on another "
        "node."
    )
    return Declined(409, "no-switch", message)
