"""Admission checks for live migrations. Each `check_*` returns a refusal, or None if it passes."""

from collections.abc import Mapping

from coordinator.groups import holding
from coordinator.groups.migration_slots import NO_RESERVED_SLOTS, check_enabled, check_slot
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import RULES, Arrival, connects_its_adapters
from coordinator.preconditions import unknown_node, unknown_vm
from coordinator.requests import Declined
from coordinator.storage.vm import requirements
from coordinator.storage.vm.requirements import check_source
from coordinator.store.rows import VmPhase, VmRow
from coordinator.txn.state import CoreState
from coordinator.vms.group_operations import already_moving
from protocol.error_codes import ErrorCode
from protocol.errors import Refused
from protocol.migration_options import MigrationOptions
from protocol.names import POLICIES, NodeName, VmName


def check_policy(policy: str) -> Declined | None:
    """Check a policy name. An empty name means the default.

    Plug-in policies (names with a dot) and parameters (after a colon) are checked by the source,
    after the target has reserved memory.
    """
    name = policy.partition(":")[0]
    if not policy or name.lower() in POLICIES or "." in name:
        return None
    message = (
        f"There is no migration policy {name!r}: choose one of {', '.join(POLICIES)}, or a "
        "plug-in policy by its dotted name."
    )
    return Declined(ErrorCode.UNKNOWN_POLICY, message)


def same_node_error(vm: VmRow) -> Declined:
    message = f"VM {vm.name} is already on node {vm.owner}: choose another node."
    return Declined(ErrorCode.SAME_NODE, message)


def check_options(migration_options: MigrationOptions) -> Declined | None:
    """Check that the migration options are valid."""
    try:
        migration_options.validate()
    except Refused as exc:
        return Declined(ErrorCode.BAD_TRANSFER_OPTIONS, str(exc))
    return None


def migration_target(
    state: CoreState,
    vm: VmName,
    target: NodeName | None,
    kept: Mapping[NodeName, int] = NO_RESERVED_SLOTS,
    row: VmRow | None = None,
    policy: str = "",
) -> tuple[VmRow, NodeName] | Declined:
    """Run all admission checks, and return the VM and its target or the most relevant refusal.

    Without `target`, the best node is chosen. `row` is the VM as it will arrive, if that differs.
    """
    row = row or state.cache.vms.get(vm)
    if row is None:
        return unknown_vm(state, vm)
    if target is not None and target not in state.cache.nodes:
        return unknown_node(state, target)
    if holding.is_stopped_with_cluster(state, row):
        return Declined(ErrorCode.CLUSTER_STOPPED, "The cluster is stopped: start it first.")
    if row.phase is VmPhase.ASSIGNED and state.cache.group(vm).move_to is not None:
        return already_moving(row)
    if target is not None and target == row.owner and row.live:
        return check_source(state, row) or same_node_error(row)
    if refusal := check_source(state, row) or check_enabled(state, row.owner):
        return refusal
    if refusal := check_slot(state, row.owner, kept):
        return refusal
    if refusal := requirements.check_may_migrate(state, row, target):
        return refusal
    chosen = Candidates(state, row, Arrival.LIVE, kept_slots=kept, policy=policy).choose(target)
    return chosen if isinstance(chosen, Declined) else (row, chosen)


def check_soft_rules(state: CoreState, vm: VmRow, target: NodeName) -> Declined | None:
    if Candidates(state, vm, Arrival.LIVE, soon=True).is_among_best(target):
        return None
    message = f"Another node suits the affinity of VM {vm.name} better than {target}: choose that."
    return Declined(ErrorCode.AFFINITY_CONFLICT, message)


def check_at_commit(state: CoreState, vm: VmRow, target: NodeName) -> Declined | None:
    """Check the rules whose settings may have changed since the migration was admitted."""
    ignoring = {rule.check for rule in RULES if not rule.is_checked_at_commit}
    if state.agents.by_node(target) is None:  # its switches are unknown until it reconnects
        ignoring.add(connects_its_adapters)
    candidates = Candidates(state, vm, Arrival.LIVE, ignoring=ignoring)
    rejection = next(candidates.rejections(target), None)
    if rejection is None:
        return None
    message = f"a setting changed during the migration: node {target} {rejection.obstacle.reason}"
    return Declined(rejection.obstacle.refusal.code, message)
