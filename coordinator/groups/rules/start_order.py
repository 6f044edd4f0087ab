"""Start order: a group starts once the group sets on which it depends are ready."""

from functools import partial

from coordinator.groups.rules.plans import with_providers
from coordinator.store.cache import StoreCache
from coordinator.store.rows import VmRow
from coordinator.store.rule_rows import GroupSet, StartupSetting
from coordinator.txn.state import CoreState


def _providers(cache: StoreCache, vm: VmRow) -> list[GroupSet]:
    """Return the sets on which the VM depends, directly or not."""
    if not (cache.rules.sets and vm.clustered):
        return []
    own = cache.set_of(vm.name)
    names = with_providers(cache, () if own is None else own.providers)
    first = with_providers(
        cache, (group_set.name for group_set in cache.rules.sets.values() if group_set.is_global)
    )
    if own is None or own.name not in first:
        names |= first
    return [cache.rules.sets[GroupSet.key_of(name)] for name in sorted(names)]


def _counts_since(state: CoreState, group_set: GroupSet, vm: VmRow) -> float:
    """Return the steady time from which the VM counts for its set, or infinity."""
    if not (vm.live and state.in_committed_view(vm.owner, vm.owner_incarnation)):
        return float("inf")
    started_at = vm.started_at or 0.0
    if group_set.startup_setting is StartupSetting.DELAY:
        return started_at
    owner = state.agents.last_known(vm.owner, vm.owner_incarnation)
    if vm.attempt is None and (owner is None or not owner.is_online(vm.name, vm.epoch)):
        return float("inf")
    return max(started_at, state.online_at.get(vm.name, 0.0))


def _is_ready(state: CoreState, group_set: GroupSet) -> bool:
    members = (state.cache.vms[name] for name in state.cache.members(group_set.key))
    times = sorted(_counts_since(state, group_set, vm) for vm in members if vm.on)
    needed = times[: group_set.startup_count]
    return not needed or state.steady >= needed[-1] + group_set.startup_delay


def obstacle(state: CoreState, vm: VmRow) -> str:
    """Return why the VM must not start yet, or an empty string."""
    cache = state.cache
    inputs = cache, cache.changes.version, state.agents.vm_changes.version, state.now
    for provider in _providers(cache, vm):
        if not state.memoized(provider.key, inputs, partial(_is_ready, state, provider)):
            return f"it is waiting for the group set {provider.name} to be ready"
    return ""


def stopped_providers(cache: StoreCache, vm: VmRow) -> list[VmRow]:
    """Return the groups that are set to be off in the sets on which the VM depends."""
    names = sorted(
        name for provider in _providers(cache, vm) for name in cache.members(provider.key)
    )
    return [cache.vms[name] for name in names if not cache.vms[name].on]
