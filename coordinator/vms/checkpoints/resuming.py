"""Decides whether some node could resume a running VM from one of its checkpoints."""

from dataclasses import replace

from coordinator.groups import placement_rules
from coordinator.groups.placement import Candidates, describe
from coordinator.groups.placement_rules import Arrival
from coordinator.groups.rules import preemption
from coordinator.networks import mac_addresses
from coordinator.preconditions import ways_to_turn_off
from coordinator.requests import Declined
from coordinator.storage.vm import requirements
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from coordinator.vms.checkpoints import configuration
from protocol.checkpoints.tree import Checkpoint
from protocol.names import NodeName, SavedState

_ONLY_DISKS = "stop the VM, apply the checkpoint, and discard its saved state to get only its disks"

_IGNORED_RULES = frozenset(
    {
        placement_rules.has_cleaned_up,  # it ends by itself
        placement_rules.has_usable_volumes,  # the choice of the job's node has checked that
        placement_rules.has_room_to_save,  # the running guest has its room already
    }
)


def check_can_resume(
    state: CoreState, vm: VmRow, checkpoint: Checkpoint, committer: NodeName
) -> Declined | None:
    """Decline to give up a running guest for one that the placement rules would leave off.

    A VM without a home gets its saved state on `committer`, and can resume only there.
    """
    if checkpoint.spec.saved is None or not vm.should_run:
        return None
    spec = configuration.applied_spec(vm.spec, checkpoint)
    spec = mac_addresses.without_taken(state, vm.name, spec)
    saved = SavedState(vm.epoch, NodeName("") if spec.home else committer)
    applied = replace(
        vm,
        spec=replace(spec, saved=saved),
        settings=configuration.applied_settings(vm, checkpoint),
        live=False,
        assigned_bytes=0,
    )
    candidates = Candidates(state, applied, Arrival.START, soon=True, ignoring=_IGNORED_RULES)
    if candidates.best_node() is not None or preemption.choose(state, applied):
        return None
    pinned = requirements.pinned_node(state, applied)
    rejections = candidates.explain(None if pinned is None else [pinned])
    cause = rejections[0]
    if cause.obstacle.loses_memory:
        # The rule's remedy is for a VM with a saved state, which this one does not have yet.
        refusal = replace(cause.obstacle.refusal, remedies=ways_to_turn_off(vm))
        obstacle = replace(cause.obstacle, refusal=refusal, remedy=_ONLY_DISKS)
        cause = cause._replace(obstacle=obstacle)
    only = "" if pinned is None else f"only node {pinned} can resume it, and "
    summary = (
        f"Checkpoint {checkpoint.name!r} was not applied, because VM {vm.name} would stay off: "
        f"{only}{describe(rejections)}."
    )
    return replace(candidates.refuse(summary, cause), is_lab_limit=True)
