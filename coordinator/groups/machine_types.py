"""QEMU's machine type, which a Linux guest gets at a cold start and keeps with its memory."""

from dataclasses import replace

from coordinator.requests import Declined
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.checkpoints.tree import Checkpoint
from protocol.error_codes import ErrorCode
from protocol.messages.reports import Hello
from protocol.names import NodeName, VmSpec

REMEDY = "use a QEMU that has it, or cold-start the VM without its saved state"


def with_machine_type(state: CoreState, spec: VmSpec, host: Hello) -> VmSpec:
    """Choose the host's first type that all connected nodes have, so that the VM can migrate."""
    if spec.guest is None or not host.machine_types:
        return spec
    offers = [agent.hello.machine_types for agent in state.agents if agent.hello.machine_types]
    common = (name for name in host.machine_types if all(name in offer for offer in offers))
    return replace(spec, guest=replace(spec.guest, machine=next(common, host.machine_types[0])))


def missing_type(state: CoreState, node: NodeName, spec: VmSpec) -> str:
    """Return the guest's type if a connected node lacks it, or else an empty string."""
    agent = state.agents.by_node(node)
    if agent is None or spec.guest is None or spec.guest.machine in agent.hello.machine_types:
        return ""
    return spec.guest.machine


def check_revert(state: CoreState, vm: VmRow, checkpoint: Checkpoint) -> Declined | None:
    """Decline to give up a running guest for one that no node could resume."""
    guest = checkpoint.spec.guest
    if not vm.live or guest is None or checkpoint.spec.saved is None:
        return None
    if any(guest.machine in agent.hello.machine_types for agent in state.agents):
        return None
    message = (
        f"Checkpoint {checkpoint.name!r} of VM {vm.name} needs the machine type {guest.machine}, "
        "which no node's QEMU has: use a QEMU that has it. To get only its disks, stop the VM, "
        "apply it, and discard its saved state."
    )
    return Declined(ErrorCode.NO_LINUX, message, is_lab_limit=True)
