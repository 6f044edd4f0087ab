"""Affinity: the nodes that a group must not run on, and those that it should not.

Hard rules count only groups that run or are arriving, so one that is off is in nobody's way.
"""

from collections.abc import Iterable, Iterator

from coordinator import properties
from coordinator.requests import Declined
from coordinator.store.cache import StoreCache
from coordinator.store.group_rows import GroupRow
from coordinator.store.rule_rows import AffinityRule
from protocol.error_codes import ErrorCode
from protocol.names import Decision, NodeName, VmName
from protocol.naming import name_key

ENFORCED = "ClusterEnforcedAntiAffinity"


def rules_of(cache: StoreCache, group: GroupRow) -> list[AffinityRule]:
    return [rule for rule in map(cache.rules.affinity.get, group.rules) if rule and rule.enabled]


def domain(cache: StoreCache, rule: AffinityRule, node: NodeName) -> list[NodeName]:
    """Return the nodes that are one place with `node` for this rule."""
    if not rule.type.is_by_site:
        return [node]
    sites = cache.rules.sites
    return [other for other in cache.nodes if sites.get(other) == sites.get(node)]


def _places(cache: StoreCache, vms: Iterable[VmName]) -> Iterator[tuple[VmName, NodeName]]:
    """Yield each VM with the node where it runs, and with any that it is moving to."""
    for vm in (cache.vms[name] for name in sorted(vms) if cache.vms[name].live):
        attempt = None if vm.attempt is None else cache.unclosed.get(vm.attempt)
        target = attempt.target if attempt and attempt.decision is Decision.OPEN else None
        for node in filter(None, (vm.owner, target, cache.group(vm.name).move_to)):
            yield vm.name, node


def _occupied(cache: StoreCache, rule: AffinityRule, vm: VmName) -> dict[NodeName, VmName]:
    """Return the nodes in whose domain another group of the rule is, each with such a group."""
    nodes = {node: peer for peer, node in _places(cache, set(cache.members(rule.key)) - {vm})}
    return {near: peer for node, peer in nodes.items() for near in domain(cache, rule, node)}


def barred_nodes(cache: StoreCache, vm: VmName) -> dict[NodeName, str]:
    """Return the nodes on which a hard rule forbids the VM to run, each with the reason."""
    group, barred = cache.group(vm), {}
    classes = group.names("AntiAffinityClassNames")
    for name in classes if classes and properties.number(cache, ENFORCED) else ():
        owned = map(cache.ownership.owned_by, cache.ownership.nodes())
        peers = {peer for groups in owned for peer in groups.classes.get(name_key(name), ())}
        for peer, node in _places(cache, peers - {vm}):
            barred[node] = (
                f"{ENFORCED} keeps it off node {node}, because of {peer} in its class {name}"
            )
    for rule in rules_of(cache, group):
        if not (rule.soft or rule.type.keeps_together):
            for node, peer in _occupied(cache, rule, vm).items():
                barred[node] = (
                    f"the affinity rule {rule.name} keeps it off node {node}, because of {peer}"
                )
    return barred


def refusal(vm: VmName, reason: str) -> Declined:
    message = f"Group {vm} has an anti-affinity conflict: {reason}. Move that group, or add a node."
    return Declined(ErrorCode.AFFINITY_CONFLICT, message)


class Preferences:
    """The soft affinity rules of one group."""

    def __init__(self, cache: StoreCache, group: GroupRow) -> None:
        self._cache, self._vm = cache, group.name
        soft = (rule for rule in rules_of(cache, group) if rule.soft or rule.type.keeps_together)
        self._occupied = {rule: _occupied(cache, rule, group.name) for rule in soft}

    def broken_on(self, node: NodeName) -> list[AffinityRule]:
        return [
            rule
            for rule, occupied in self._occupied.items()
            if occupied and (node in occupied) != rule.type.keeps_together
        ]

    def describe(self, node: NodeName) -> str:
        """Say, for the event log, what the rules have to do with the choice of `node`."""
        if broken := self.broken_on(node):
            return f"No node that satisfies the affinity rule {broken[0].name} could take it."
        kept = [rule.name for rule, occupied in self._occupied.items() if node in occupied]
        return f"The affinity rule {kept[0]} keeps it with its other groups." if kept else ""

    def following_bytes(self, node: NodeName) -> int:
        """Return the memory of the groups that would follow this one to `node`."""
        cache = self._cache
        rules = (rule for rule in self._occupied if rule.type.keeps_together)
        names = {vm for rule in rules if not rule.type.is_by_site for vm in cache.members(rule.key)}
        peers = (cache.vms[name] for name in names - {self._vm})
        return sum(vm.counted_bytes for vm in peers if not vm.is_off and vm.owner != node)
