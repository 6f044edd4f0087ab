"""What a node's agent needs to run a VM at all: a release that knows it, and QEMU for Linux."""

from collections.abc import Iterator

from coordinator.connectivity.capabilities import Capability
from coordinator.requests import Declined
from coordinator.storage.vm.requirements import has_growing_disks
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import MAP_TRACKER, LinuxTracking, NodeName, VmName, VmSpec

_NO_SUPPORT = "its agent has no support for them: upgrade it"


def linux_problem(state: CoreState, node: NodeName, spec: VmSpec) -> str:
    """Return why a connected node cannot run the VM's guest, or an empty string."""
    agent = None if spec.guest is None else state.agents.by_node(node)
    if agent is None:
        return ""
    return _NO_SUPPORT if agent.hello.linux_problem is None else agent.hello.linux_problem


def post_copy_problem(state: CoreState, node: NodeName, spec: VmSpec) -> str:
    """Return what a connected node lacks to make the guest wait for missing pages, if anything."""
    agent = state.agents.by_node(node)
    if agent is None or spec.workload.name == "idle":  # an idle guest touches no page
        return ""
    if agent.hello.tracker == MAP_TRACKER:
        return "the kernel's dirty tracking, which needs Linux 6.7 and userfaultfd"
    if spec.guest is None or agent.linux_tracking is LinuxTracking.KERNEL:
        return ""
    if agent.linux_tracking is LinuxTracking.COMPARISON:
        return "the kernel's dirty tracking for Linux guests"
    return "CAP_SYS_PTRACE or vm.unprivileged_userfaultfd=1, which a Linux guest needs"


def is_too_old(state: CoreState, node: NodeName, spec: VmSpec) -> bool:
    """Return whether the node's agent is a released one, and would reject the specification."""
    agent = state.agents.by_node(node)
    return agent is not None and not all(map(agent.supports, _needed_capabilities(spec)))


def _needed_capabilities(spec: VmSpec) -> Iterator[Capability]:
    if spec.memory_in_use:
        yield Capability.DYNAMIC_MEMORY
    if has_growing_disks(spec):
        yield Capability.GROWING_DISKS
    if spec.booted_processors > 1:
        yield Capability.MULTIPLE_PROCESSORS
    if spec.booted_bytes:
        yield Capability.HOT_PLUG
    if spec.workload.trace:
        yield Capability.WRITE_TRACES
    if spec.workload.others:
        yield Capability.COMBINED_WORKLOADS
    if spec.program or spec.ports:
        yield Capability.CONTAINER_IMAGES
    if spec.program_files:
        yield Capability.PROGRAM_FILES


def may_use_released_agent(state: CoreState, spec: VmSpec) -> bool:
    """Return whether a connected node with a released agent could be asked to run the VM."""
    released = (
        agent.node for agent in state.agents if not agent.supports(Capability.SPARSE_SAVED_STATE)
    )
    return not all(is_too_old(state, node, spec) for node in released)


def check_agent(state: CoreState, node: NodeName, vm: VmName, spec: VmSpec) -> Declined | None:
    """Decline if the node's agent is too old for the VM."""
    if not is_too_old(state, node, spec):
        return None
    if spec.workload.others:
        detail = "which combines workloads: upgrade the node"
    elif spec.program_files:
        detail = "whose program is given files: upgrade the node"
    elif spec.program or spec.ports:
        detail = "which has a container image or ports: upgrade the node"
    elif has_growing_disks(spec):
        detail = "which has a dynamic or differencing disk: upgrade the node, or use fixed disks"
    elif spec.workload.trace:
        detail = "which replays a trace: upgrade the node"
    elif spec.booted_bytes:
        detail = "whose memory was resized after its last boot: upgrade the node, or restart the VM"
    elif spec.booted_processors > 1:
        detail = f"which has booted with {spec.booted_processors} processors: upgrade the node"
    else:
        detail = (
            "which uses only a part of its memory: upgrade the node, or set the VM's memory in use "
            "to 0"
        )
    return Declined(ErrorCode.OLD_AGENT, f"The agent of node {node} is too old for {vm}, {detail}.")
