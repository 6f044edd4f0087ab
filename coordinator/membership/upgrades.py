"""Rolling upgrades: which releases share a cluster, and updating its level and its VMs' versions.

Every member runs the release of the cluster's functional level, or the next one.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from coordinator import preconditions, properties
from coordinator.eventlog import upgrades as entries
from coordinator.eventlog.entries import LogEntry
from coordinator.groups.releases import release_of, version_of
from coordinator.requests import Declined, Request
from coordinator.store.rows import CLUSTER, VIEW, node_key, vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, NodeState, VmName
from protocol.windows.personalities import Feature, Personality


def member_releases(state: CoreState) -> dict[NodeName, Personality]:
    return {node: release_of(state, node) for node in sorted(state.cache.nodes)}


def check_mix(level: Personality, node: NodeName, release: Personality) -> Declined | None:
    """Decline a node whose release cannot be in a cluster of this functional level."""
    problem = level.mix_problem(release)
    return Declined(ErrorCode.MIXED_RELEASES, f"Node {node} {problem}.") if problem else None


def mix_entries(node: NodeName, releases: Mapping[NodeName, Personality]) -> tuple[LogEntry, ...]:
    """Return event 1548 if another of these nodes has a release that differs from `node`'s."""
    own = releases[node]
    for peer, other in releases.items():
        if other is not own:
            return (entries.releases_mixed(node, own.release.title, peer, other.release.title),)
    return ()


def write_release(state: CoreState, node: NodeName, release: Personality) -> WriteSet | Declined:
    """Return the write that installs `release`. A member is upgraded in place, once drained."""
    row, old = state.cache.nodes.get(node), release_of(state, node)
    if release is old:
        return WriteSet()
    installed = entries.release_installed(node, release.release.title)
    if row is None:
        return WriteSet(log_entries=(installed,))
    if refusal := check_mix(state.cache.personality, node, release):
        return refusal
    if release is not old.successor:
        message = (
            f"Node {node} cannot go back to Windows Server {release.release.title} in place: evict "
            "it first."
        )
        return Declined(ErrorCode.NODE_IN_CLUSTER, message)
    if refusal := _check_drained(state, node):
        return refusal
    return WriteSet(
        read_set=(CLUSTER,),
        puts=((node_key(node), replace(row, personality=release).data()),),
        log_entries=(installed, *mix_entries(node, member_releases(state) | {node: release})),
    )


def _check_drained(state: CoreState, node: NodeName) -> Declined | None:
    cache = state.cache
    running = sorted(vm for vm in cache.ownership.owned_by(node).groups if cache.vms[vm].live)
    if running or not cache.nodes[node].paused:
        problem = f"runs {', '.join(running)}" if running else "is not paused"
        message = f"Node {node} {problem}: drain it before you upgrade it."
        return Declined(ErrorCode.NODE_NOT_DRAINED, message)
    return preconditions.check_node_idle(state, node)


def _level_obstacle(state: CoreState, target: Personality) -> str:
    """Return why the cluster cannot take the functional level of `target` now, or ""."""
    if old := [node for node, release in member_releases(state).items() if release is not target]:
        return f"{', '.join(old)} must first be upgraded to Windows Server {target.release.title}"
    up = (NodeState.UP, NodeState.PAUSED)
    down = [
        node
        for node in sorted(state.cache.nodes)
        if state.node_state(node) not in up or state.agents.by_node(node) is None
    ]
    return f"{', '.join(down)} must first be started or evicted" if down else ""


@dataclass(frozen=True, slots=True)
class UpdateFunctionalLevel(Request):
    """End a rolling upgrade (Update-ClusterFunctionalLevel). `dry_run` only checks that it can."""

    dry_run: bool = False


class UpdateFunctionalLevelPlan(Operation[UpdateFunctionalLevel]):
    """Raise the cluster's personality to its nodes' release, if it is not there yet.

    Properties keep their values. Those that the cluster lacked get the new release's defaults.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        cluster = core_state.cache.cluster
        if cluster is None:
            return preconditions.NO_CLUSTER
        if refusal := preconditions.require_feature(core_state, Feature.ROLLING_UPGRADE):
            return refusal
        old, new = cluster.personality, cluster.personality.successor
        if new is None or new not in member_releases(core_state).values():
            return WriteSet()
        if reason := _level_obstacle(core_state, new):
            message = f"The functional level cannot be updated: {reason}."
            refusal = Declined(ErrorCode.FUNCTIONAL_LEVEL, message)
            failed = WriteSet(log_entries=(entries.level_not_updated(reason),), answer=refusal)
            return refusal if self.body.dry_run else failed
        if self.body.dry_run:
            return WriteSet()
        added = {
            name: value
            for name, value in properties.initial_properties(new, strict=cluster.strict)
            if properties.PROPERTIES[name].missing_in(old)
        }
        row = replace(
            cluster,
            personality=new,
            formed_as=cluster.formed_as or old,
            properties=tuple(sorted((added | dict(cluster.properties)).items())),
        )
        log_entry = entries.level_updated(new.release.functional_level, new.release.title)
        return WriteSet(read_set=(VIEW,), puts=((CLUSTER, row.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"personality": state.cache.personality.value}


@dataclass(frozen=True, slots=True)
class UpdateVmVersion(Request):
    """Raise a VM's configuration version to the functional level's newest (Update-VMVersion)."""

    vm: VmName


class UpdateVmVersionPlan(Operation[UpdateVmVersion]):
    """Give a VM that is off the newest configuration version of the functional level."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        level = core_state.cache.personality
        old, new = version_of(core_state, vm.settings), level.release.vm_versions[-1]
        if old == new and release_of(core_state, vm.owner) is not level:
            message = (
                f"VM {vm.name} has version {old}, the newest of functional level "
                f"{level.release.functional_level}: upgrade all nodes, then run hvlab cluster "
                "upgrade."
            )
            return Declined(ErrorCode.FUNCTIONAL_LEVEL, message)
        if old == new:
            return preconditions.require_feature(core_state, Feature.VM_VERSIONS) or WriteSet()
        changeable = preconditions.vm_to_change(core_state, vm.name, "its configuration version")
        if isinstance(changeable, Declined):
            return changeable
        row = replace(vm, settings=replace(vm.settings, version=new))
        log_entry = entries.vm_version_updated(vm.name, vm.owner, old, new)
        return WriteSet(puts=((vm_key(vm.name), row.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"vm": self.body.vm}
