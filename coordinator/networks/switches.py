"""Virtual switches: a VM is on one by its name, and goes only where one of that name is."""

from coordinator.requests import Declined
from coordinator.txn.state import CoreState
from protocol.names import NodeName, VmName, VmSpec


def has(state: CoreState, node: NodeName, spec: VmSpec) -> bool:
    """`node` says that it has the VM's switch; who cannot be asked has none."""
    if not spec.switch:
        return True
    agent = state.agents.at(node)
    return agent is not None and spec.switch in agent.hello.switches


def without(state: CoreState, spec: VmSpec) -> set[NodeName]:
    """The nodes that lack the VM's switch."""
    return {node for node in state.cache.nodes if not has(state, node, spec)}


def check(state: CoreState, node: NodeName, vm: VmName, spec: VmSpec) -> Declined | None:
    """Why the VM cannot be on `node`, as far as its network is concerned."""
    if has(state, node, spec):
        return None
    there = sorted(set(state.cache.nodes) - without(state, spec))
    choose = f"choose {' or '.join(there)}" if there else "no other node has one either"
    message = (
        f"Node {node} has no virtual switch {spec.switch!r}, which VM {vm} is on (21502): "
        f"make one of that name there, or {choose}."
    )
    return Declined(409, "no-switch", message)


def why_nowhere(state: CoreState, spec: VmSpec, but: NodeName | None = None) -> str:
    """Why no node but `but` can have the VM, if that is for want of its switch; else empty."""
    if not set(state.cache.nodes) - without(state, spec) - {but}:
        other = "other " if but else ""
        return f"no {other}node has a virtual switch {spec.switch!r}, which it is on"
    return ""


def check_anywhere(
    state: CoreState, vm: VmName, spec: VmSpec, but: NodeName | None = None
) -> Declined | None:
    """Why nobody but `but` can have the VM, as far as its network is concerned."""
    if not spec.switch or not (why := why_nowhere(state, spec, but)):
        return None
    message = f"VM {vm} can go nowhere: {why} (21502): make one of that name elsewhere."
    return Declined(409, "no-switch", message)
