"""What a node needs to run a Linux guest, and to receive a VM by post-copy."""

from coordinator.txn.state import CoreState
from protocol.names import MAP_TRACKER, LinuxTracking, NodeName, VmSpec

_NOT_PROBED = "its agent has not looked for QEMU"


def linux_problem(state: CoreState, node: NodeName, spec: VmSpec) -> str:
    """Return why a connected node cannot run the VM's guest, or an empty string."""
    agent = None if spec.guest is None else state.agents.by_node(node)
    if agent is None:
        return ""
    return _NOT_PROBED if agent.hello.linux_problem is None else agent.hello.linux_problem


def post_copy_problem(state: CoreState, node: NodeName, spec: VmSpec) -> str:
    """Return what a connected node lacks to make the guest wait for missing pages, if anything."""
    agent = state.agents.by_node(node)
    if agent is None or spec.workload.name == "idle":  # an idle guest touches no page
        return ""
    if agent.hello.tracker == MAP_TRACKER:
        return (
            "the kernel's dirty tracking, which needs Linux 6.7 and userfaultfd; in containers, "
            "set userfaultfd: true in the topology"
        )
    if spec.guest is None or agent.linux_tracking is LinuxTracking.KERNEL:
        return ""
    if agent.linux_tracking is LinuxTracking.COMPARISON:
        return "the kernel's dirty tracking for Linux guests"
    return "CAP_SYS_PTRACE or vm.unprivileged_userfaultfd=1, which a Linux guest needs"
