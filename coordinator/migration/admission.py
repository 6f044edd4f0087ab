"""Admission checks for live migrations. Each `check_*` returns a refusal, or None if it passes."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from coordinator.drives import isos
from coordinator.groups import capabilities, holding, processors
from coordinator.groups.placement import (
    affinity_conflict,
    best_node,
    free_bytes,
)
from coordinator.groups.rules import affinity
from coordinator.migration import options
from coordinator.networks import links
from coordinator.networks.networks import migration_networks
from coordinator.preconditions import attempts_involving, check_can_pause, unknown_node, unknown_vm
from coordinator.requests import Declined
from coordinator.storage.vm import files, requirements
from coordinator.storage.vm.requirements import check_source
from coordinator.store.rows import AttemptRow, VmPhase, VmRow
from coordinator.txn.state import CoreState
from coordinator.vms.group_operations import already_moving
from coordinator.vms.vm_checks import check_accepts_vms, insufficient_memory, no_node_with_memory
from protocol.errors import Refused
from protocol.migration_options import MigrationOptions
from protocol.names import POLICIES, NodeName, VmName

NO_RESERVED_SLOTS: Mapping[NodeName, int] = {}
VOLUME_MOVING = "volume-moving"


def blocking_attempt(state: CoreState, node: NodeName) -> AttemptRow | None:
    """Return an attempt that must end before `node` can join another, or None if it has a free
    slot.

    Windows Server 2008 R2 allows one migration per node at a time.
    """
    attempts = attempts_involving(state, node)
    return attempts[0] if len(attempts) >= options.slots_per_node(state.cache, node) else None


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
    return Declined(422, "unknown-policy", message)


def same_node_error(vm: VmRow) -> Declined:
    message = f"VM {vm.name} is already on node {vm.owner}: choose another node."
    return Declined(409, "same-node", message)


def check_options(migration_options: MigrationOptions) -> Declined | None:
    """Check that the migration options are valid."""
    try:
        migration_options.validate()
    except Refused as exc:
        return Declined(422, "bad-travel", str(exc))
    return None


def check_slot(
    state: CoreState, node: NodeName, kept: Mapping[NodeName, int] = NO_RESERVED_SLOTS
) -> Declined | None:
    """Check that `node` has a free migration slot.

    `reserved` counts slots held for queued migrations.
    """
    slots = options.slots_per_node(state.cache, node)
    attempt = blocking_attempt(state, node)
    if attempt is not None:
        limit = "one" if slots == 1 else str(slots)
        message = (
            f"Node {node} is busy with migration attempt {attempt.id} of VM {attempt.vm}, and its "
            f"limit is {limit} at a time: wait for that migration to end."
        )
        return Declined(409, "node-busy", message)
    if kept.get(node) and len(attempts_involving(state, node)) + kept[node] >= slots:
        message = (
            f"Node {node} is reserved for a migration that is ahead in the queue: wait for it."
        )
        return Declined(409, "node-busy", message)
    return None


def check_enabled(state: CoreState, node: NodeName) -> Declined | None:
    """Check that the node's Hyper-V settings allow live migrations."""
    row = state.cache.nodes.get(node)
    if row is None or row.host_settings["migration_enabled"]:
        return None
    message = f"Live migration is disabled on node {node}: run Enable-VMMigration {node}."
    return Declined(409, "migration-disabled", message)


def _check_host(state: CoreState, target: NodeName, vm: VmRow) -> Declined | None:
    return check_enabled(state, target) or links.check(state, target, vm)


def _check_network(state: CoreState, vm: VmRow, target: NodeName) -> Declined | None:
    """Check that one of the target's own migration networks leads to a VM that is not clustered."""
    source, other = state.agents.by_node(vm.owner), state.agents.by_node(target)
    if vm.clustered or source is None or other is None:
        return None
    sender, receiver = source.as_member(), other.as_member()
    if migration_networks(state, source=sender, target=receiver, vm=vm.name):
        return None
    if not migration_networks(state, source=sender, target=receiver):
        return None
    message = (
        f"Node {vm.owner} is on none of the migration networks of node {target}: add one with "
        "Add-VMMigrationNetwork, or set UseAnyNetworkForMigration."
    )
    return Declined(409, "no-network", message)


def check_target(
    state: CoreState, vm: VmRow, target: NodeName, kept: Mapping[NodeName, int] = NO_RESERVED_SLOTS
) -> Declined | None:
    """Check that `vm` can migrate to `target` now."""
    return next(filter(None, target_checks(state, vm, target, kept)), None)


def target_checks(
    state: CoreState, vm: VmRow, target: NodeName, kept: Mapping[NodeName, int] = NO_RESERVED_SLOTS
) -> Iterator[Declined | None]:
    """Yield the result of each check of `target`, the most relevant first."""
    if target == vm.owner:
        yield same_node_error(vm)
        return
    yield requirements.check_may_migrate(state, vm, target)
    yield check_accepts_vms(state, target, vm.clustered)
    yield _check_host(state, target, vm)
    yield _check_network(state, vm, target)
    yield check_slot(state, target, kept)
    if not state.cache.group(vm.name).is_possible_owner(target):
        message = f"Node {target} is not a possible owner of {vm.name}: choose one that is."
        yield Declined(409, "not-possible-owner", message)
    yield affinity.check(state.cache, vm, target)
    yield capabilities.check(state, target, vm.name, vm.spec)
    if vm.paused:
        yield check_can_pause(state, target)
    yield processors.check(state, target, vm)
    if refusal := files.check_node_access(state, target, vm.spec):
        yield _volume_moving(state, vm, target) or refusal
    if free_bytes(state, target) < vm.counted_bytes:
        yield insufficient_memory(state, target, vm.counted_bytes)


def migration_target(
    state: CoreState,
    vm: VmName,
    target: NodeName | None,
    kept: Mapping[NodeName, int] = NO_RESERVED_SLOTS,
    row: VmRow | None = None,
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
        return Declined(503, "cluster-stopped", "The cluster is stopped: start it first.")
    if row.phase is VmPhase.ASSIGNED and state.cache.group(vm).move_to is not None:
        return already_moving(row)
    if target is not None and target == row.owner and row.live:
        return check_source(state, row) or check_target(state, row, target) or (row, target)
    if refusal := check_source(state, row) or check_enabled(state, row.owner):
        return refusal
    if refusal := check_slot(state, row.owner, kept):
        return refusal
    if refusal := requirements.check_may_migrate(state, row, target):
        return refusal
    if target is not None:
        return check_target(state, row, target, kept) or (row, target)

    def is_suitable(node: NodeName) -> bool:
        agent = state.agents.by_node(node)
        return (
            agent is not None
            and processors.is_compatible(row.spec.processor, agent.hello.processor)
            and requirements.has_access(state, node, row.spec)
            and not isos.problem(state, node, row.spec, row.owner)
            and not (row.paused and check_can_pause(state, node))
        )

    def is_enabled(node: NodeName) -> bool:
        return _check_host(state, node, row) is None and is_suitable(node)

    def is_free(node: NodeName) -> bool:
        return check_slot(state, node, kept) is None and is_enabled(node)

    group, size = state.cache.group(vm), row.counted_bytes
    chosen = best_node(state, size, {row.owner}, None, group, allows=is_free)
    if chosen is not None:
        return row, chosen
    later = best_node(state, size, {row.owner}, None, group, allows=is_enabled)
    refusal = None if later is None else check_slot(state, later, kept)
    refusal = refusal or _awaits_volume(state, row)
    if refusal is None:
        other = best_node(state, size, {row.owner}, None, group, allows=is_suitable)
        refusal = None if other is None else _check_host(state, other, row)
    refusal = refusal or capabilities.check_anywhere(state, vm, row.spec, row.owner)
    return refusal or processors.check_anywhere(state, row) or _no_target(state, row)


def _volume_moving(state: CoreState, vm: VmRow, node: NodeName) -> Declined | None:
    """Return a temporary refusal if `node` is reconnecting to a volume that changes its owner."""
    rows = requirements.rows_for(state, vm.spec)
    is_served = all(row is not None and row.is_served for row in rows)
    if not is_served or not requirements.is_reconnecting(state, node, vm.spec):
        return None
    message = f"A volume of VM {vm.name} is changing its owner: wait until node {node} reaches it."
    return Declined(409, VOLUME_MOVING, message)


def _awaits_volume(state: CoreState, vm: VmRow) -> Declined | None:
    """Return a temporary refusal if a node can take the VM once it has reconnected."""
    avoid = processors.incompatible_nodes(state, vm.spec) | {vm.owner}
    avoid |= {node for node in state.cache.nodes if _check_host(state, node, vm)}
    group, size = state.cache.group(vm.name), vm.counted_bytes
    node = best_node(state, size, avoid, None, group, soon=True)
    return None if node is None else _volume_moving(state, vm, node)


def _no_target(state: CoreState, vm: VmRow) -> Declined:
    """Explain why no node can take the VM. The code is `no-memory` for any cause but affinity."""
    if reason := affinity_conflict(state, vm, {vm.owner}):
        return affinity.refusal(vm.name, reason)
    refusal, group = no_node_with_memory(state, vm.counted_bytes), state.cache.group(vm.name)
    others = [node for node in state.cache.nodes if node != vm.owner]
    if others and not any(map(group.is_possible_owner, others)):
        message = f"No other node is a possible owner of {vm.name}: add one to its PossibleOwners."
        return replace(refusal, message=message)
    return refusal
