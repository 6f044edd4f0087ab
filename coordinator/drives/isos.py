"""Which nodes can open the ISO files in a VM's DVD drives, by their latest reports.

A file that a node has not reported on yet counts as readable. The node checks it again when the VM
starts or migrates there.
"""

from coordinator.requests import Declined
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmName, VmSpec


def _has_drives(spec: VmSpec) -> bool:
    return bool(spec.dvds) or any(disk.drive for disk in spec.disks)


def problem(state: CoreState, node: NodeName, spec: VmSpec, source: NodeName | None = None) -> str:
    """Return why a connected node cannot give the VM its drives, or an empty string.

    A guest that runs on `source` needs the same files as there, which is judged by their sizes.
    """
    agent = state.agents.by_node(node) if _has_drives(spec) else None
    if agent is None:
        return ""
    other = None if source is None else state.agents.by_node(source)
    for iso in spec.isos:
        here, there = agent.isos.get(iso), other and other.isos.get(iso)
        if here and here.problem:
            return f"cannot open the ISO {iso} ({here.problem})"
        if here and there and not there.problem and here.size_bytes != there.size_bytes:
            return f"has another file than {source} as the ISO {iso}"
    return ""


def remedy(vm: VmName, spec: VmSpec) -> str:
    if not spec.isos:
        return "upgrade the agent"
    return f"eject it (`{advise('vm eject', vm)}`), or put it on a shared volume"


def refusal(node: NodeName, vm: VmName, spec: VmSpec, reason: str) -> Declined:
    """Return the refusal for a `problem`."""
    message = f"Node {node} {reason}, which VM {vm} uses: {remedy(vm, spec)}."
    return Declined(ErrorCode.NO_ISO, message)


def refusals(state: CoreState, vm: VmRow) -> list[str]:
    """Return a sentence for each other node that the VM's ISOs keep it from."""
    source = vm.owner if vm.live else None
    return [
        refusal(node, vm.name, vm.spec, reason).message
        for node in sorted(state.cache.nodes.keys() - {vm.owner})
        if (reason := problem(state, node, vm.spec, source))
    ]
