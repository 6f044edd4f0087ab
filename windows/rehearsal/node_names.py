"""Gives the default topology the nodes that a script expects."""

import itertools
from collections.abc import Sequence

from cli.errors import UsageError
from lab.topology.checks import check
from lab.topology.parts import Quorum
from lab.topology.topology import Topology
from lab.topology.values import check_name
from protocol.naming import same_name
from protocol.windows.personalities import Feature


def with_node_names(topology: Topology, names: Sequence[str]) -> Topology:
    """Return a copy with one node for each name. Its VMs are dealt out in turn.

    Only the VMs of the topology may refer to its nodes.
    """
    for index, name in enumerate(names):
        try:
            check_name(name)
        except ValueError as exc:
            raise UsageError(f"--node-names: {exc}") from None
        if any(same_name(name, earlier) for earlier in names[:index]):
            raise UsageError(f"--node-names: {name} is given twice")
    nodes = dict(zip(names, itertools.cycle(topology.nodes.values())))
    vms = {
        name: vm.model_copy(update={"node": node})
        for (name, vm), node in zip(topology.vms.items(), itertools.cycle(names))
    }
    renamed = topology.model_copy(update={"nodes": nodes, "vms": vms})
    is_witness_static = not renamed.supports(Feature.DYNAMIC_WITNESS)
    if is_witness_static and renamed.quorum.mode is None and len(renamed.members) % 2:
        # Its vote would make the total even.
        renamed = renamed.model_copy(update={"quorum": Quorum()})
    if problems := list(check(renamed)):
        raise UsageError(f"--node-names: {problems[0][1]}")
    return renamed
