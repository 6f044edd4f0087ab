"""Requests and plans that create, change and delete affinity rules and group sets."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, fields, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.requests import Declined, Request
from coordinator.store.cache import StoreCache
from coordinator.store.group_rows import group_key
from coordinator.store.rule_rows import SITES, AffinityRule, GroupSet, Rule
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, WriteSet
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmName
from protocol.naming import VM_NAME_HINT, is_vm_name, resolve, same_name
from protocol.records import to_plain
from protocol.suggestions import unknown_name_message


@dataclass(frozen=True, slots=True)
class SetRule(Request):
    """Create or change a rule of `kind`. `settings` has values for the fields of its row."""

    kind: type[Rule]
    name: str
    is_new: bool = False
    settings: tuple[tuple[str, Any], ...] = ()
    add_groups: tuple[str, ...] = ()
    remove_groups: tuple[str, ...] = ()
    add_providers: tuple[str, ...] = ()
    remove_providers: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class DeleteRule(Request):
    kind: type[Rule]
    name: str


@dataclass(frozen=True, slots=True)
class SetSites(Request):
    """Replace the sites of the nodes, which are the fault domains of affinity rules."""

    sites: tuple[tuple[NodeName, str], ...]


def find_rule(state: CoreState, kind: type[Rule], name: str) -> Rule | Declined:
    if refusal := preconditions.require_feature(state, kind.feature):
        return refusal
    rules: dict[str, Rule] = {row.name: row for row in state.cache.rules.of_kind(kind).values()}
    if rule := rules.get(resolve(name, rules)):
        return rule
    message = unknown_name_message(kind.label, name, rules, "list them to see their names")
    return Declined(kind.unknown_code, message)


def rule_data(cache: StoreCache, rule: Rule) -> dict[str, Any]:
    plain = {field.name: to_plain(getattr(rule, field.name)) for field in fields(rule)}
    return {**plain, "groups": sorted(cache.members(rule.key))}


def with_providers(cache: StoreCache, names: Iterable[str]) -> set[str]:
    """Return the named sets and all on which they depend, directly or not."""
    reached, unvisited = set(), list(names)
    while unvisited:
        row = cache.rules.sets.get(GroupSet.key_of(unvisited.pop()))
        if row is not None and row.name not in reached:
            reached.add(row.name)
            unvisited += row.providers
    return reached


def _write(cache: StoreCache, key: str, members: Collection[VmName], last: WriteSet) -> WriteSet:
    """Make `members` the groups of a rule, in parts if they are many. `last` ends the change."""
    changed = sorted(set(cache.members(key)) ^ set(members))
    groups = [cache.group(name) for name in changed[:PART_ROWS]]
    rows = [replace(group, rules=tuple(sorted({*group.rules} ^ {key}))) for group in groups]
    puts = tuple((group_key(row.name), row.data()) for row in rows)
    if len(changed) > PART_ROWS:
        return WriteSet(puts=puts, is_partial=True)
    return replace(last, puts=(*puts, *last.puts))


class SetRulePlan(Operation[SetRule]):
    """No group moves or stops here: a rule applies from the next placement on."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        body, cache = self.body, core_state.cache
        rule = (self._new_rule if body.is_new else find_rule)(core_state, body.kind, body.name)
        if isinstance(rule, Declined):
            return rule
        rule = replace(rule, **dict(body.settings))
        if isinstance(rule, GroupSet):
            rule = self._with_providers(core_state, rule)
        if isinstance(rule, Declined):
            return rule
        if isinstance(rule, AffinityRule) and rule.type.is_by_site and not cache.rules.sites:
            message = (
                f"A rule of the type {rule.type.value} needs fault domains, but no node has a "
                "site: set the nodes' sites in the topology, or use a rule for nodes."
            )
            return Declined(ErrorCode.NO_SITES, message, is_lab_limit=True)
        members = self._members(core_state, rule)
        if isinstance(members, Declined):
            return members
        change = "created" if body.is_new else "changed"
        log_entry = entries.core_changed(f"The {rule.label} {rule.name}", change)
        last = WriteSet(puts=((rule.key, to_plain(rule)),), log_entries=(log_entry,))
        return _write(cache, rule.key, members, last)

    def _new_rule(self, state: CoreState, kind: type[Rule], name: str) -> Rule | Declined:
        if state.cache.cluster is None:
            return preconditions.NO_CLUSTER
        if not is_vm_name(name):
            return Declined(ErrorCode.BAD_NAME, f"Invalid name {name!r}: {VM_NAME_HINT}.")
        if isinstance(existing := find_rule(state, kind, name), Rule):
            message = f"The {kind.label} {existing.name!r} already exists: choose another name."
            return Declined(ErrorCode.RULE_EXISTS, message)
        return preconditions.require_feature(state, kind.feature) or kind(name)

    def _with_providers(self, state: CoreState, rule: GroupSet) -> GroupSet | Declined:
        providers = set(rule.providers)
        for name in (*self.body.add_providers, *self.body.remove_providers):
            provider = rule if same_name(name, rule.name) else find_rule(state, GroupSet, name)
            if isinstance(provider, Declined):
                return provider
            if name in self.body.remove_providers:
                providers.discard(provider.name)
            elif provider is rule or rule.name in with_providers(state.cache, [provider.name]):
                message = (
                    f"Group set {rule.name} cannot depend on {provider.name}, because it would "
                    "then wait for itself: remove a dependency of the cycle first."
                )
                return Declined(ErrorCode.CIRCULAR_DEPENDENCY, message)
            else:
                providers.add(provider.name)
        return replace(rule, providers=tuple(sorted(providers)))

    def _members(self, state: CoreState, rule: Rule) -> set[VmName] | Declined:
        cache = state.cache
        members = set() if self.body.is_new else set(cache.members(rule.key))
        for name in (*self.body.add_groups, *self.body.remove_groups):
            vm = cache.vms.get(VmName(resolve(name, cache.spellings_of(name))))
            if vm is None or not vm.clustered:
                groups = (row.name for row in cache.vms.values() if row.clustered)
                hint = "specify a highly available VM"
                message = unknown_name_message("VM group", name, groups, hint)
                return Declined(ErrorCode.UNKNOWN_GROUP, message)
            other = cache.set_of(vm.name)
            if name in self.body.remove_groups:
                members.discard(vm.name)
            elif isinstance(rule, GroupSet) and other is not None and other.name != rule.name:
                message = f"Group {vm.name} is in the set {other.name}: remove it from there first."
                return Declined(ErrorCode.GROUP_IN_SET, message)
            else:
                members.add(vm.name)
        return members

    def answer(self, state: CoreState) -> dict[str, Any]:
        rule = find_rule(state, self.body.kind, self.body.name)
        assert isinstance(rule, Rule)
        return rule_data(state.cache, rule)


class DeleteRulePlan(Operation[DeleteRule]):
    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        rule = find_rule(core_state, self.body.kind, self.body.name)
        if isinstance(rule, Declined):
            return rule
        sets = core_state.cache.rules.sets.values() if isinstance(rule, GroupSet) else ()
        if dependents := sorted(
            group_set.name for group_set in sets if rule.name in group_set.providers
        ):
            message = (
                f"Group set {rule.name} is a provider of {', '.join(dependents)}: remove that "
                "dependency first."
            )
            return Declined(ErrorCode.SET_IS_PROVIDER, message)
        log_entry = entries.core_changed(f"The {rule.label} {rule.name}", "deleted")
        last = WriteSet(deletes=(rule.key,), log_entries=(log_entry,))
        return _write(core_state.cache, rule.key, (), last)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"name": self.body.name}


class SetSitesPlan(Operation[SetSites]):
    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if refusal := preconditions.require_feature(core_state, AffinityRule.feature):
            return refusal
        nodes = core_state.cache.nodes
        sites = {NodeName(resolve(node, nodes)): site for node, site in self.body.sites}
        if unknown := sites.keys() - nodes.keys():
            return preconditions.unknown_node(core_state, min(unknown))
        return WriteSet(puts=((SITES, {"sites": sites}),))

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"sites": state.cache.rules.sites}
