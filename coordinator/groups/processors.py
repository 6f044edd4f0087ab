"""Processor compatibility: the features that a guest gets, and the nodes that can run it.

A guest detects processor features at boot and relies on them until it is turned off. A live
migration therefore needs all of them on the target, whereas a cold start works anywhere.
"""

from dataclasses import replace

from coordinator.requests import Declined
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.checkpoints.tree import Checkpoint
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmSpec
from protocol.processors import KVM_FEATURE, PROCESSORS, Accelerator, Maker, Processor
from protocol.remedies import Action, Remedy

COMMON_FEATURES = {
    maker: frozenset.intersection(
        *(
            frozenset(processor.features)
            for processor in PROCESSORS.values()
            if processor.maker is maker
        )
    )
    for maker in Maker
}
"""The features common to all hypervisor-capable processors of each vendor."""

DISCARD_SAVED_STATE = "discard its saved state and cold-start it"
USE_KVM = "start the nodes with the setting accelerator: kvm"


def with_host_processor(spec: VmSpec, host: Processor) -> VmSpec:
    """Return `spec` with the host's features, or only the common ones in compatibility mode."""
    features = host.features
    if spec.compatible:
        features = tuple(feature for feature in features if feature in COMMON_FEATURES[host.maker])
    accelerator: Accelerator = "tcg" if spec.guest is None else host.accelerator
    return replace(spec, processor=replace(host, features=features).with_accelerator(accelerator))


def is_compatible(given: Processor | None, host: Processor) -> bool:
    """Return whether a guest started on `given` can run on `host`. None has no requirements."""
    return given is None or (given.maker is host.maker and not missing_features(given, host))


def missing_features(given: Processor, host: Processor) -> tuple[str, ...]:
    return tuple(feature for feature in given.features if feature not in host.features)


def lacks_kvm(given: Processor, host: Processor) -> bool:
    return KVM_FEATURE in missing_features(given, host)


def describe_host(given: Processor, host: Processor) -> str:
    """Return the words that follow the name of a node whose processor is not compatible."""
    if lacks_kvm(given, host):
        return "does not use KVM, under which the guest booted"
    if given.maker is not host.maker:
        return f"has a processor from {host.maker.value}, not {given.maker.value} (21502)"
    return f"lacks the processor features {', '.join(missing_features(given, host))} (21502)"


def remedy_for(spec: VmSpec, host: Processor) -> str:
    """Return what to do with a VM that keeps its memory, if no node has a better processor."""
    assert spec.processor is not None, "it has been started"
    if lacks_kvm(spec.processor, host):
        return f"{USE_KVM}, or {DISCARD_SAVED_STATE if spec.saved else 'cold-start the VM'}"
    if spec.saved is not None:
        return DISCARD_SAVED_STATE
    return "cold-start it on another node, or turn it off and make it compatible"


def check(state: CoreState, node: NodeName, vm: VmRow) -> Declined | None:
    """Decline if the processor of `node` cannot run the VM."""
    agent = state.agents.by_node(node)
    given = vm.spec.processor
    if agent is None or given is None or is_compatible(given, agent.hello.processor):
        return None
    host = agent.hello.processor
    is_saved = vm.spec.saved is not None
    verb = "was saved" if is_saved else "runs"
    remedy = DISCARD_SAVED_STATE if is_saved else ""
    host_of_vm = vm.owner if state.agents.by_node(vm.owner) else ""
    discard = (Remedy((Action.DISCARD_STATE,), vm.name, host_of_vm),) if is_saved else ()
    if lacks_kvm(given, host):
        message = (
            f"VM {vm.name} {verb} under KVM, which node {node} does not use: "
            f"{remedy_for(vm.spec, host)}."
        )
        return Declined(ErrorCode.OTHER_PROCESSOR, message, is_lab_limit=True, remedies=discard)
    if given.maker is not host.maker:
        message = (
            f"VM {vm.name} {verb} on a processor from {given.maker.value}, but node {node} has "
            f"one from {host.maker.value} (21502): "
            f"{remedy or 'turn it off and start it there'}."
        )
    else:
        message = (
            f"VM {vm.name} uses {', '.join(missing_features(given, host))}, which the processor "
            f"of node {node} lacks (21502): "
            f"{remedy or 'turn it off and make it compatible'}."
        )
    return Declined(ErrorCode.OTHER_PROCESSOR, message, remedies=discard)


def check_revert(state: CoreState, vm: VmRow, checkpoint: Checkpoint) -> Declined | None:
    """Decline to give up a running guest for one that no node could resume."""
    held = checkpoint.spec
    if not vm.live or held.saved is None or held.accelerator != "kvm":
        return None
    hellos = [agent.hello for agent in state.agents]
    if any(hello.processor.accelerator == "kvm" and not hello.linux_problem for hello in hellos):
        return None
    message = (
        f"Checkpoint {checkpoint.name!r} of VM {vm.name} was taken under KVM, which no node uses: "
        f"{USE_KVM}. To get only its disks, stop the VM, apply it, and {DISCARD_SAVED_STATE}."
    )
    return Declined(ErrorCode.OTHER_PROCESSOR, message, is_lab_limit=True)
