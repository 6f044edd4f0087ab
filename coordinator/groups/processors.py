"""Processors: what a guest is given of one when it starts, and where it can go on with that.

A guest looks at what its processor can do when it starts, and relies on it until it is turned off.
So a live migration needs all of it on the target; a start gives it anew, wherever that is.
"""

import enum
from collections.abc import Collection
from dataclasses import replace

from coordinator.requests import Declined
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.names import NodeName, VmSpec
from protocol.processors import PROCESSORS, Maker, Processor

COMMON = {
    maker: frozenset.intersection(
        *(frozenset(one.features) for one in PROCESSORS.values() if one.maker is maker)
    )
    for maker in Maker
}
"""What every processor of a maker has that can run a hypervisor."""


def fitted(spec: VmSpec, host: Processor) -> VmSpec:
    """`spec` as it starts on `host`: with all its features or, if compatible, the common ones."""
    features = host.features
    if spec.compatible:
        features = tuple(word for word in features if word in COMMON[host.maker])
    return replace(spec, processor=replace(host, features=features))


def can_go_on(given: Processor | None, host: Processor) -> bool:
    """Whether a guest that was started with `given` runs on `host`, too. None: with nothing that is
    known of.
    """
    return given is None or (given.maker is host.maker and not lacking(given, host))


def lacking(given: Processor, host: Processor) -> tuple[str, ...]:
    return tuple(word for word in given.features if word not in host.features)


class Likeness(enum.Enum):
    """How similar the processors of several nodes are: which running VMs go from each to each."""

    ALIKE = "every VM"
    GENERATIONS = "only those that are compatible"
    MAKERS = "none"


def likeness(processors: Collection[Processor]) -> Likeness:
    if len({one.maker for one in processors}) > 1:
        return Likeness.MAKERS
    return Likeness.GENERATIONS if len({one.features for one in processors}) > 1 else Likeness.ALIKE


def without(state: CoreState, spec: VmSpec) -> set[NodeName]:
    """The connected nodes on which the VM cannot go on."""
    return {
        agent.node for agent in state.agents if not can_go_on(spec.processor, agent.hello.processor)
    }


def fits(state: CoreState, node: NodeName, vm: VmRow) -> bool:
    """Whether `vm` may start on `node`: what was saved goes on with what it was given."""
    return vm.spec.saved is None or node not in without(state, vm.spec)


def check_saved(state: CoreState, vm: VmRow) -> Declined | None:
    """Why no connected node can go on with the saved state of `vm`, if that is for want of a
    processor; it names one of them.
    """
    nodes = [agent.node for agent in state.agents if agent.node in state.cache.nodes]
    if not nodes or any(fits(state, node, vm) for node in nodes):
        return None
    return check(state, vm.owner if vm.owner in nodes else nodes[0], vm)


def _others(state: CoreState, vm: VmRow) -> set[NodeName]:
    """The connected nodes of the cluster but the VM's own."""
    return {agent.node for agent in state.agents} & state.cache.nodes.keys() - {vm.owner}


def check(state: CoreState, node: NodeName, vm: VmRow) -> Declined | None:
    """Why the VM cannot go on on `node`, as far as its processor is concerned."""
    agent, given = state.agents.at(node), vm.spec.processor
    if agent is None or given is None or can_go_on(given, agent.hello.processor):
        return None
    host, there = agent.hello.processor, sorted(_others(state, vm) - without(state, vm.spec))
    choose = f"choose {' or '.join(there)}, or " if there else ""
    is_saved = vm.spec.saved is not None
    ran = "was saved" if is_saved else "runs"
    anew = "discard its saved state and start it anew" if is_saved else ""
    if given.maker is not host.maker:
        message = (
            f"VM {vm.name} {ran} on a processor by {given.maker.value} and node {node} has one by"
            f" {host.maker.value} (21502): {choose}{anew or 'turn it off and start it there'}."
        )
    else:
        message = (
            f"VM {vm.name} uses {', '.join(lacking(given, host))}, which the processor of node"
            f" {node} lacks (21502): {choose}{anew or 'make it compatible while it is off'}."
        )
    return Declined(409, "other-processor", message)


def check_anywhere(state: CoreState, vm: VmRow) -> Declined | None:
    """Why the VM can go on nowhere but where it is, if that is for want of a processor."""
    others = _others(state, vm)
    if not others or others - without(state, vm.spec):
        return None
    message = (
        f"No other node that is connected has a processor with all that VM {vm.name} uses (21502):"
        " start it there anew, or make it compatible while it is off."
    )
    return Declined(409, "other-processor", message)
