"""The placement rules: all that can keep a VM off a node, in one ordered list.

A rule is a function of a `Need` and a node that returns an `Obstacle` or None. `placement.py`
derives every choice, refusal and explanation from `RULES`, so a new rule is added here alone.
"""

import enum
from collections.abc import Callable, Mapping, Set
from dataclasses import dataclass, replace

from coordinator.drives import isos
from coordinator.groups import (
    capabilities,
    capacity,
    machine_types,
    migration_slots,
    processors,
    releases,
)
from coordinator.groups.rules import affinity
from coordinator.networks import links, mac_addresses, switches
from coordinator.networks.networks import migration_networks
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.vm import files, requirements
from coordinator.storage.volumes import reserve
from coordinator.store.disk_rows import DiskRow
from coordinator.store.group_rows import GroupRow
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, NodeState, VmName
from protocol.units import format_size
from protocol.windows.personalities import Feature


class Arrival(enum.Enum):
    """How a VM comes to a node."""

    NEW = enum.auto()
    """It is created there. Its row is not stored yet, and `on` says whether it starts."""

    START = enum.auto()
    """It starts, or resumes from its saved state, on its owner or on another node."""

    RESTART = enum.auto()
    """It has failed, and starts again on its owner."""

    COLD = enum.auto()
    """It is stopped on its owner and cold-started on another node."""

    QUICK = enum.auto()
    """It is saved on its owner and resumed on another node."""

    LIVE = enum.auto()
    """It is live migrated."""

    AT_REST = enum.auto()
    """It is not running, and is given to another node."""

    STRANDED = enum.auto()
    """It stays off, and needs an owner because its own was lost or evicted."""


STARTS = frozenset({Arrival.START, Arrival.RESTART, Arrival.COLD})
MOVES = frozenset({Arrival.COLD, Arrival.QUICK, Arrival.LIVE, Arrival.AT_REST})
"""The arrivals for which the VM's owner is no candidate."""


@dataclass(slots=True)
class Need:
    """What a VM needs of a node, with the facts that are the same for all nodes."""

    state: CoreState
    vm: VmRow
    group: GroupRow
    arrival: Arrival
    memory_bytes: int
    reserved_bytes: Mapping[NodeName, int]
    barred_nodes: Mapping[NodeName, str]
    kept_slots: Mapping[NodeName, int]
    """The migration slots that are held for migrations ahead in the queue."""

    disk: DiskRow | None
    """The disk from Available Storage on which a new VM is created."""

    policy: str
    """The policy of a live migration, with its parameters."""

    @property
    def keeps_memory(self) -> bool:
        return self.vm.spec.saved is not None or self.arrival in (Arrival.LIVE, Arrival.QUICK)

    def lacking_bytes(self, node: NodeName) -> int:
        """Return how much more memory the node would need, or less than 1 if it has enough."""
        free = capacity.unowned_bytes(self.state, node) - self.reserved_bytes.get(node, 0)
        if node != self.vm.owner or self.arrival in MOVES or self.arrival is Arrival.NEW:
            return self.memory_bytes - free
        # The stored row counts, because `vm` may be released or resized in the same transaction.
        more = self.memory_bytes - capacity.held_bytes(
            self.state, self.state.cache.vms[self.vm.name]
        )
        if self.arrival is Arrival.RESTART and more <= 0:
            return more  # it keeps what it had, even on a node that is overcommitted
        return more - free


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Why one node cannot take a VM."""

    refusal: Declined
    """The answer to a request that names the node."""

    reason: str
    """The words that follow "node b" in a list of nodes, such as "is Paused".

    It names neither the VM nor a figure that keeps changing: a waiting VM stores it, and VMs that
    wait for equal reasons share one placement attempt.
    """

    remedy: str
    """The advice if no node can take the VM."""

    is_brief: bool = False
    """Whether it ends when a migration does, or when the node has reconnected to a volume."""

    loses_memory: bool = False
    """Whether the remedy gives up a guest that runs or is saved."""

    hides_others: bool = False
    """Whether too little is known of the node to apply the later rules."""


Check = Callable[[Need, NodeName], Obstacle | None]


@dataclass(frozen=True, slots=True)
class Rule:
    check: Check
    skips: Set[Arrival] = frozenset({Arrival.STRANDED})
    """By default only a stranded VM is exempt: it needs an owner, even one that cannot run it."""

    is_setting: bool = False
    """Whether an operator can lift it at once. A node that nothing else excludes is then named as
    the cause of a refusal, rather than another node that lacks memory.
    """

    suggests_nodes: bool = False
    """Whether the refusal for a named node goes on to list the nodes that would be accepted."""

    is_checked_at_commit: bool = False
    """Whether a live migration fails if a setting has changed under it, and now breaks the rule."""


def _when_off(need: Need, change: str) -> str:
    """Return advice to change a setting, after the step that the VM's stored state requires."""
    stored = need.state.cache.vms.get(need.vm.name)
    if stored is not None and stored.spec.saved is not None:
        return f"discard its saved state and {change}"
    return change if stored is None or stored.is_off else f"turn it off and {change}"


# ---- The rules


def may_leave_its_node(need: Need, node: NodeName) -> Obstacle | None:
    pinned = requirements.pinned_node(need.state, need.vm)
    if pinned is None or pinned == node:
        return None
    if need.arrival in MOVES:
        refusal = requirements.check_may_migrate(need.state, need.vm, node)
    else:
        refusal = requirements.check_may_leave(need.state, need.vm)
    if refusal is None:
        return None
    reason = f"is not node {pinned}, which alone can run it"
    return Obstacle(refusal, reason, "make the VM highly available")


def is_in_service(need: Need, node: NodeName) -> Obstacle | None:
    state = need.state
    if capacity.accepts_groups(state, node):
        return None
    if need.arrival is Arrival.RESTART and _keeps_its_groups(state, node):
        return None
    refusal = capacity.check_accepts_vms(state, node, need.vm.clustered)
    assert refusal is not None, node
    agent = state.agents.by_node(node)
    node_state = state.node_state(node)
    remedy = f"bring node {node} back, or add a node"
    if node_state is NodeState.PAUSED:
        reason = "is Paused"
        remedy = f"resume node {node}"
    elif node_state is not NodeState.UP:
        reason = "is not Up"  # one reason for Down and Joining, so that a return logs no failure
        if node_state is NodeState.JOINING:
            remedy = f"wait until node {node} is Up"
    else:
        reason = capacity.unavailable_reason(state, node)
    return Obstacle(refusal, reason, remedy, hides_others=agent is None)


def _keeps_its_groups(state: CoreState, node: NodeName) -> bool:
    """Return whether the node may restart its own groups. It may be paused, but not stopping."""
    agent = state.agents.by_node(node)
    if node not in state.cache.nodes or agent is None or state.stops_its_vms(node):
        return False
    return agent.welcomed and state.may_own(node, agent.incarnation)


def allows_migrations(need: Need, node: NodeName) -> Obstacle | None:
    refusal = migration_slots.check_enabled(need.state, node)
    if refusal is None:
        return None
    return Obstacle(
        refusal, "has live migration disabled", f"turn on migration_enabled on node {node}"
    )


def has_protected_links(need: Need, node: NodeName) -> Obstacle | None:
    refusal = links.check(need.state, node, need.vm)
    if refusal is None:
        return None
    switch = links.lost_switch(need.state, node, need.vm)
    return Obstacle(refusal, f"has no link on the virtual switch {switch!r}", "repair the link")


def shares_a_migration_network(need: Need, node: NodeName) -> Obstacle | None:
    """A VM that is not clustered migrates only over the target's own migration networks."""
    state = need.state
    vm = need.vm
    source = state.agents.by_node(vm.owner)
    target = state.agents.by_node(node)
    if vm.clustered or source is None or target is None:
        return None
    sender = source.as_member()
    receiver = target.as_member()
    if migration_networks(state, source=sender, target=receiver, vm=vm.name):
        return None
    if not migration_networks(state, source=sender, target=receiver):
        return None
    remedy = "add one with Add-VMMigrationNetwork, or set UseAnyNetworkForMigration"
    message = f"Node {vm.owner} is on none of the migration networks of node {node}: {remedy}."
    reason = f"has no migration network that node {vm.owner} is on"
    return Obstacle(Declined(ErrorCode.NO_NETWORK, message), reason, remedy)


def has_a_migration_slot(need: Need, node: NodeName) -> Obstacle | None:
    refusal = migration_slots.check_slot(need.state, node, need.kept_slots)
    if refusal is None:
        return None
    return Obstacle(refusal, "is busy with other migrations", "wait for them", is_brief=True)


def is_a_possible_owner(need: Need, node: NodeName) -> Obstacle | None:
    if need.group.is_possible_owner(node):
        return None
    message = f"Node {node} is not a possible owner of {need.vm.name}: choose one that is."
    refusal = Declined(ErrorCode.NOT_POSSIBLE_OWNER, message)
    return Obstacle(refusal, "is not a possible owner", "add a node to its PossibleOwners")


def has_cleaned_up(need: Need, node: NodeName) -> Obstacle | None:
    """The node may still have a guest from the VM's last migration, so this is not brief."""
    if node not in nodes_cleaning_up(need.state, need.vm.name):
        return None
    reason = "is still cleaning up its last migration"
    message = f"Node {node} is still cleaning up the last migration of {need.vm.name}: try again."
    return Obstacle(Declined(ErrorCode.VM_BUSY, message), reason, "try again")


def nodes_cleaning_up(state: CoreState, vm: VmName) -> set[NodeName]:
    """Return the nodes on which a migration of `vm` has not been cleaned up yet."""
    return {
        node
        for attempt in state.cache.unclosed.values()
        if attempt.vm == vm
        for node in (attempt.source, attempt.target)
        if node is not None
    }


def keeps_anti_affinity(need: Need, node: NodeName) -> Obstacle | None:
    conflict = need.barred_nodes.get(node)
    if conflict is None:
        return None
    refusal = affinity.refusal(need.vm.name, conflict)
    reason = f"has an anti-affinity conflict ({conflict})"
    return Obstacle(refusal, reason, "move that group, or add a node")


def runs_its_version(need: Need, node: NodeName) -> Obstacle | None:
    if releases.runs(need.state, node, need.vm.settings):
        return None
    version = releases.version_of(need.state, need.vm.settings)
    reason = (
        f"{releases.describe_host(need.state, node)} but not its configuration version {version}"
    )
    remedy = "use a node that has this version"
    may_update = releases.runs_updated(need.state, node)
    if may_update:
        update = f"update its version with {advise('vm upgrade', need.vm.name)}"
        remedy += f", or {_when_off(need, update)}"
    cause = releases.mismatch(need.state, node, need.vm.settings)
    refusal = Declined(
        ErrorCode.VM_VERSION, f"VM {need.vm.name} cannot run there: {cause}; {remedy}."
    )
    return Obstacle(refusal, reason, remedy, loses_memory=may_update and need.keeps_memory)


def runs_its_guest(need: Need, node: NodeName) -> Obstacle | None:
    problem = capabilities.linux_problem(need.state, node, need.vm.spec)
    if not problem:
        return None
    message = f"Node {node} cannot run Linux guests such as {need.vm.name}: {problem}."
    reason = f"cannot run Linux guests ({problem})"
    return Obstacle(
        Declined(ErrorCode.NO_LINUX, message, is_lab_limit=True),
        reason,
        "prepare a node for Linux guests",
    )


def can_do_post_copy(need: Need, node: NodeName) -> Obstacle | None:
    """A plug-in policy cannot be known in advance. Its post-copy fails before the guest pauses."""
    if need.policy.partition(":")[0].lower() != "post-copy":
        return None
    lack = capabilities.post_copy_problem(need.state, node, need.vm.spec)
    if not lack:
        return None
    remedy = "choose another policy, such as auto-converge, or see hvlab doctor"
    message = (
        f"Node {node} cannot take {need.vm.name} by post-copy, because it lacks {lack}: {remedy}."
    )
    refusal = Declined(ErrorCode.POST_COPY_UNAVAILABLE, message, is_lab_limit=True)
    return Obstacle(refusal, f"cannot do post-copy (it lacks {lack})", remedy)


def connects_its_adapters(need: Need, node: NodeName) -> Obstacle | None:
    spec = need.vm.spec
    if need.arrival in STARTS and mac_addresses.has_own_range(need.state, node):
        spec = mac_addresses.without_foreign(need.state, node, spec)
    refusal = switches.check(need.state, node, need.vm.name, spec)
    if refusal is None:
        return None
    if missing := switches.missing(need.state, node, spec):
        reason = f"has no virtual switch {switches.quoted(missing)}"
        return Obstacle(refusal, reason, "create a switch with that name")
    reason = f"cannot connect its adapters ({switches.adapter_problem(need.state, node, spec)})"
    return Obstacle(refusal, reason, f"correct that on node {node}")


def opens_its_isos(need: Need, node: NodeName) -> Obstacle | None:
    vm = need.vm
    spec = vm.spec
    if need.arrival is Arrival.NEW and not vm.on and spec.dvds:
        spec = replace(spec, dvds=())  # they can still be ejected or copied
    # A guest that goes on running must find the same files as before.
    source = vm.owner if need.arrival in (Arrival.LIVE, Arrival.QUICK) else None
    problem = isos.problem(need.state, node, spec, source)
    if not problem:
        return None
    return Obstacle(isos.refusal(node, vm.name, spec, problem), problem, isos.remedy(vm.name, spec))


def has_its_processor_features(need: Need, node: NodeName) -> Obstacle | None:
    """Only a guest that keeps its memory relies on the features that it detected at boot."""
    vm = need.vm
    if not need.keeps_memory:
        return None
    refusal = processors.check(need.state, node, vm)
    if refusal is None:
        return None
    agent = need.state.agents.by_node(node)
    assert agent is not None, node
    assert vm.spec.processor is not None, vm.name
    reason = processors.describe_host(vm.spec.processor, agent.hello.processor)
    remedy = processors.remedy_for(vm.spec, agent.hello.processor)
    return Obstacle(refusal, reason, remedy, loses_memory=True)


def has_its_machine_type(need: Need, node: NodeName) -> Obstacle | None:
    """Only a guest that keeps its memory needs the type with which it was started."""
    vm = need.vm
    if not need.keeps_memory:
        return None
    missing = machine_types.missing_type(need.state, node, vm.spec)
    if not missing:
        return None
    message = (
        f"VM {vm.name} was started with the machine type {missing}, which the QEMU of node {node} "
        f"lacks: {machine_types.REMEDY}."
    )
    refusal = Declined(ErrorCode.NO_LINUX, message, is_lab_limit=True)
    reason = f"lacks the machine type {missing}"
    return Obstacle(refusal, reason, machine_types.REMEDY, loses_memory=True)


def has_enough_processors(need: Need, node: NodeName) -> Obstacle | None:
    """Hyper-V lets a VM have more processors than its host, but does not start it there."""
    vm = need.vm
    needed = vm.settings.processor_count
    stays_off = need.arrival is Arrival.NEW and not vm.on
    if needed == 1 or stays_off or not need.state.cache.supports(Feature.PROCESSOR_LIMIT):
        return None
    present = capacity.logical_processors(need.state, node)
    if present == 0 or needed <= present:
        return None
    change = _when_off(need, "lower the VM's processor_count")
    remedy = f"use a node with more logical_processors, or {change}"
    message = (
        f"VM {vm.name} has {needed} virtual processors, but node {node} has only {present} "
        f"logical processors: {remedy}."
    )
    reason = f"has fewer than {needed} logical processors"
    refusal = Declined(ErrorCode.TOO_MANY_PROCESSORS, message)
    return Obstacle(refusal, reason, remedy, loses_memory=need.keeps_memory)


def has_usable_volumes(need: Need, node: NodeName) -> Obstacle | None:
    """No node may open a VM's files while, for example, a node that has left is not yet fenced."""
    vm = need.vm
    if need.arrival is Arrival.AT_REST and not vm.clustered:
        return None  # only a group is expected to start after its move
    if requirements.may_start(need.state, vm.spec):
        return None
    blocker = requirements.start_blocker(need.state, vm.spec)
    message = f"VM {vm.name} cannot start on node {node} now: {blocker}. See hvlab csv show."
    refusal = Declined(ErrorCode.VOLUME_OFFLINE, message)
    return Obstacle(refusal, f"cannot open its files ({blocker})", "see hvlab csv show")


def reaches_its_files(need: Need, node: NodeName) -> Obstacle | None:
    state = need.state
    vm = need.vm
    if need.disk is not None:
        return _reaches_new_disk(need, node, need.disk)
    if need.arrival is Arrival.NEW and not vm.on:
        return None  # its files are created at its first start
    refusal = files.check_node_access(state, node, vm.spec)
    if refusal is None:
        return None
    reason = f"cannot reach {', '.join(vm.spec.volumes)}, where it has files"
    is_brief = requirements.is_reconnecting(state, node, vm.spec)
    if need.arrival is Arrival.LIVE:
        rows = requirements.rows_for(state, vm.spec)
        is_brief = is_brief and all(row is not None and row.is_served for row in rows)
        if is_brief:
            message = (
                f"A volume of VM {vm.name} is changing its owner: wait until node {node} reaches "
                "it."
            )
            refusal = Declined(ErrorCode.VOLUME_MOVING, message)
    elif vm.clustered and need.arrival is not Arrival.NEW:
        # The cluster's cmdlets repeat a request for a group that is refused with this code.
        message = (
            f"Node {node} cannot reach {', '.join(vm.spec.volumes)}, where VM {vm.name} has files: "
            "see hvlab csv show."
        )
        refusal = Declined(ErrorCode.VOLUME_OFFLINE, message)
    return Obstacle(refusal, reason, "check the storage paths", is_brief=is_brief)


def _reaches_new_disk(need: Need, node: NodeName, disk: DiskRow) -> Obstacle | None:
    if queries.is_candidate(need.state, disk, node):
        return None
    message = (
        f"Node {node} cannot reach {disk.name}, which VM {need.vm.name} needs: choose another "
        "node, or check its storage paths."
    )
    refusal = Declined(ErrorCode.DISK_NOT_REACHED, message)
    return Obstacle(refusal, f"cannot reach {disk.name}", "check the storage paths")


def has_room_to_save(need: Need, node: NodeName) -> Obstacle | None:
    state = need.state
    vm = need.vm
    needed = reserve.start_bytes(state, vm)
    if not needed or (need.arrival is Arrival.NEW and not vm.on):
        return None
    row = need.disk or queries.volume_row(state, vm.spec.home)
    if row is None:
        return None
    free = row.size_bytes if need.disk else reserve.known_free_bytes(state, row)
    if free is None or needed <= free:
        return None
    place = row.volume or row.name
    remedy = "free up space, use a larger volume"
    if state.cache.supports(Feature.OPTIONAL_SAVE_RESERVE):
        remedy += ", set its stop_action to ShutDown"
    remedy += f", or {_when_off(need, 'give the VM less memory')}"
    message = (
        f"{place} has {format_size(free)} free, but VM {vm.name} needs {format_size(needed)}, "
        f"which includes the room to save its memory: {remedy}."
    )
    reason = f"lacks {format_size(needed)} on {place}, which includes the room to save it"
    return Obstacle(Declined(ErrorCode.NO_SPACE, message), reason, remedy)


def has_memory(need: Need, node: NodeName) -> Obstacle | None:
    lacking = need.lacking_bytes(node)
    if lacking <= 0:
        return None
    needed = format_size(need.memory_bytes)
    free = format_size(max(0, need.memory_bytes - lacking))
    message = (
        f"Node {node} has {free} of memory free, but {needed} is needed: choose another node or "
        "free up memory."
    )
    reason = f"has less than {needed} of memory free"
    return Obstacle(Declined(ErrorCode.NO_MEMORY, message), reason, "free up memory or add a node")


_ALL_BUT_LIVE = frozenset(Arrival) - {Arrival.LIVE}

RULES: tuple[Rule, ...] = (
    Rule(may_leave_its_node),
    Rule(is_in_service, skips=frozenset()),
    Rule(allows_migrations, skips=_ALL_BUT_LIVE, is_setting=True),
    # A start is better than none, even without a link. The VM then migrates if it can.
    Rule(has_protected_links, skips=_ALL_BUT_LIVE, is_setting=True),
    Rule(shares_a_migration_network, skips=_ALL_BUT_LIVE),
    Rule(has_a_migration_slot, skips=_ALL_BUT_LIVE),
    Rule(is_a_possible_owner, skips=frozenset(), is_checked_at_commit=True),
    # A new VM has had no migration, and a live migration begins only after the last has closed.
    Rule(has_cleaned_up, skips={Arrival.NEW, Arrival.LIVE, Arrival.STRANDED}),
    Rule(keeps_anti_affinity, is_setting=True, is_checked_at_commit=True),
    Rule(runs_its_version),
    Rule(runs_its_guest),
    Rule(can_do_post_copy, skips=_ALL_BUT_LIVE, suggests_nodes=True),
    Rule(connects_its_adapters, suggests_nodes=True, is_checked_at_commit=True),
    Rule(opens_its_isos),
    # An import may bring a saved state that the node cannot resume. It can be discarded later.
    Rule(has_its_processor_features, skips={Arrival.NEW, Arrival.STRANDED}, suggests_nodes=True),
    Rule(has_its_machine_type, skips={Arrival.NEW, Arrival.STRANDED}, suggests_nodes=True),
    Rule(
        has_enough_processors,
        skips={Arrival.AT_REST, Arrival.STRANDED},
        suggests_nodes=True,
        is_checked_at_commit=True,
    ),
    # A creation checks its volumes when it chooses them. A running VM has its files open already.
    Rule(has_usable_volumes, skips={Arrival.NEW, Arrival.LIVE, Arrival.STRANDED}),
    Rule(reaches_its_files),
    # Memory is late, so that it is blamed only where more of it would help.
    Rule(has_memory, skips=frozenset()),
    # A VM that is too large for both its node and its volume is refused for its memory.
    Rule(has_room_to_save, skips=frozenset(Arrival) - {Arrival.NEW, Arrival.START}),
)
"""A named node is refused for the first rule that it breaks."""

ON_FILES = frozenset({may_leave_its_node, has_usable_volumes, reaches_its_files, has_room_to_save})
"""The rules to ignore for a VM whose files would move with it to a place that is not known."""
