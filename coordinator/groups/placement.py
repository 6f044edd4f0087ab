"""VM placement: apply the placement rules, then pick the node with the fewest groups.

That is the choice of Windows Server 2008 R2. Refusals and explanations come from the same rules.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Set
from dataclasses import replace
from itertools import chain
from typing import NamedTuple

from coordinator.groups import capacity, placement_rules
from coordinator.groups.migration_slots import NO_RESERVED_SLOTS
from coordinator.groups.open_moves import OpenMoves
from coordinator.groups.placement_rules import MOVES, Arrival, Check, Need, Obstacle, Rule
from coordinator.groups.rules import affinity
from coordinator.preconditions import unknown_node
from coordinator.requests import Declined
from coordinator.store.disk_rows import DiskRow
from coordinator.store.group_rows import GroupRow
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmName
from protocol.naming import name_key

NO_GROUP = GroupRow(VmName(""))
"""A group without owners, classes or rules."""

NAMED_NODES_MAX = 8
"""How many nodes a message lists for one reason."""


def node_list(state: CoreState, group: GroupRow) -> list[NodeName]:
    """Return the preferred owners in order, followed by the other nodes by id."""
    nodes = state.cache.nodes
    preferred = [node for node in group.preferred if node in nodes]
    others = sorted(nodes.keys() - set(preferred), key=lambda node: (nodes[node].id, node))
    return preferred + others


class Rejection(NamedTuple):
    """A rule that a node breaks."""

    node: NodeName
    rule: Rule
    obstacle: Obstacle


class Candidates:
    """The nodes that can take a VM for one kind of arrival, and what keeps it off the others.

    With `soon`, brief obstacles do not count. `ignoring` leaves out the rules that the caller's
    question is not about. `group` and `memory_bytes` replace the VM's own. `kept_slots` and `disk`
    are explained in `Need`, and `planned` in `OpenMoves`. An empty `policy` is the cluster's.

    Nodes are checked on demand, because the first choice is usually eligible.
    """

    def __init__(
        self,
        state: CoreState,
        vm: VmRow,
        arrival: Arrival,
        *,
        soon: bool = False,
        ignoring: Collection[Check] = (),
        group: GroupRow | None = None,
        memory_bytes: int | None = None,
        kept_slots: Mapping[NodeName, int] = NO_RESERVED_SLOTS,
        disk: DiskRow | None = None,
        planned: Mapping[VmName, NodeName] | None = None,
        policy: str = "",
    ) -> None:
        self._moves = OpenMoves(state, vm.name, planned or {})
        will_run = arrival is Arrival.START or not vm.is_off
        self.need = Need(
            state=state,
            vm=vm,
            group=group or state.cache.group(vm.name),
            arrival=arrival,
            memory_bytes=_size(state, vm, arrival) if memory_bytes is None else memory_bytes,
            reserved_bytes=self._moves.reserved_bytes,
            barred_nodes=affinity.barred_nodes(state.cache, vm.name) if will_run else {},
            kept_slots=kept_slots,
            disk=disk,
            policy=policy or state.config.policy,
        )
        self._soon = soon
        self._rules = [
            rule
            for rule in placement_rules.RULES
            if arrival not in rule.skips and rule.check not in ignoring
        ]
        self._counts_memory = placement_rules.has_memory not in ignoring
        self._preferences = affinity.Preferences(state.cache, self.need.group)

    # ---- One node

    def rejections(self, node: NodeName) -> Iterator[Rejection]:
        """Yield the rules that the node breaks, in the order of the list."""
        for rule in self._rules:
            obstacle = rule.check(self.need, node)
            if obstacle is None or (self._soon and obstacle.is_brief):
                continue
            yield Rejection(node, rule, obstacle)
            if obstacle.hides_others:
                return

    def accepts(self, node: NodeName) -> bool:
        if self._counts_memory and self.need.lacking_bytes(node) > 0:
            return False  # a late rule first: in a full cluster, this saves trying the others
        return next(self.rejections(node), None) is None

    def check(self, node: NodeName) -> Declined | None:
        """Return the refusal of a request that names the node, or None."""
        if node not in self.need.state.cache.nodes:
            return unknown_node(self.need.state, node)
        rejection = next(self.rejections(node), None)
        return None if rejection is None else self._with_alternatives(rejection)

    def refusals(self, node: NodeName) -> list[Declined]:
        """Return a refusal for each rule that the node breaks."""
        return list(map(self._with_alternatives, self.rejections(node)))

    def _with_alternatives(self, rejection: Rejection) -> Declined:
        refusal = rejection.obstacle.refusal
        others = list(filter(self.accepts, self.nodes())) if rejection.rule.suggests_nodes else []
        if not others:
            return refusal
        choices = " or ".join(sorted(others)[:NAMED_NODES_MAX])
        message = f"{refusal.message.removesuffix('.')}, or choose {choices}."
        return replace(refusal, message=message)

    # ---- Choosing

    def nodes(self) -> list[NodeName]:
        """Return the nodes to choose from, in node list order."""
        nodes = node_list(self.need.state, self.need.group)
        if self.need.arrival in MOVES and self.need.vm.owner in nodes:
            nodes.remove(self.need.vm.owner)
        return nodes

    def among(self, nodes: Iterable[NodeName]) -> Iterator[NodeName]:
        """Yield the accepted nodes that break the fewest soft rules, in the order of `nodes`."""
        penalties = {}
        for node in filter(self.accepts, nodes):
            penalties[node] = self.penalty(node)
            if not penalties[node]:
                yield node
        if least := min(penalties.values(), default=0):
            yield from (node for node, penalty in penalties.items() if penalty == least)

    def penalty(self, node: NodeName) -> int:
        """Return 2 for each soft rule that `node` breaks, and 1 if followers would not fit."""
        broken = len(self._preferences.broken_on(node))
        broken += self._shares_a_class(node)
        following_bytes = self._preferences.following_bytes(node)
        lacks_room = following_bytes > 0 and self.need.lacking_bytes(node) + following_bytes > 0
        return 2 * broken + lacks_room

    def _shares_a_class(self, node: NodeName) -> bool:
        """Return whether `node` has or is getting another group of an anti-affinity class."""
        group = self.need.group
        owned = self.need.state.cache.ownership.owned_by(node).classes
        return any(
            owned.get(key, frozenset()) - {group.name}
            or (node, key) in self._moves.arriving_classes
            for key in map(name_key, group.names("AntiAffinityClassNames"))
        )

    def is_among_best(self, node: NodeName) -> bool:
        """Return whether the node is accepted, and no node, even the owner, has less penalty."""
        nodes = self.need.state.cache.nodes
        return node in nodes and next(self.among(chain([node], nodes)), None) == node

    def best_node(self, allows: Callable[[NodeName], bool] | None = None) -> NodeName | None:
        """Return the first eligible preferred owner, else the eligible node with the fewest groups.

        Ties are broken by node list order. `allows` is a further condition, checked on demand.
        """
        ownership = self.need.state.cache.ownership
        preferred = set(self.need.group.preferred)
        owner = self.need.vm.owner

        def rank(node: NodeName) -> int:
            if node in preferred:
                return -2
            groups = len(ownership.owned_by(node).groups) + self._moves.gained_groups[node]
            return groups - (node == owner)

        return next(self.among(filter(allows, sorted(self.nodes(), key=rank))), None)

    def next_node(self) -> NodeName | None:
        """Return the failover target: the next eligible node after the owner, wrapping around."""
        nodes = node_list(self.need.state, self.need.group)
        if self.need.vm.owner in nodes:
            at = nodes.index(self.need.vm.owner)
            nodes = nodes[at + 1 :] + nodes[:at]
        return next(self.among(nodes), None)

    def choose(self, node: NodeName | None) -> NodeName | Declined:
        """Answer a request: the node that it names or else the best one, or the refusal."""
        if node is not None:
            return self.check(node) or node
        return self.best_node() or self.refusal()

    # ---- Explaining

    def explain(self, nodes: Iterable[NodeName] | None = None) -> list[Rejection]:
        """Return the main obstacle of each node that has any. The first is the cause to report.

        An obstacle that all nodes in service share is their main one, since nothing else helps
        while it lasts. The nodes that come closest to taking the VM are listed first.
        """
        by_node = [
            list(self.rejections(node)) for node in (self.nodes() if nodes is None else nodes)
        ]
        shared = _shared_checks(by_node)
        ranked = [self._main_rejection(rejections, shared) for rejections in by_node if rejections]
        ranked.sort(key=lambda pair: pair[0])
        return [rejection for _, rejection in ranked]

    def _main_rejection(
        self, rejections: list[Rejection], shared: Set[Check]
    ) -> tuple[tuple[int, int], Rejection]:
        """Return how far a node is from taking the VM, and its main obstacle.

        Closest is a node that only has to be waited for, then one that only settings exclude, and
        then the one that passes the most rules.
        """
        lasting = [rejection for rejection in rejections if not rejection.obstacle.is_brief]
        if not lasting:
            return (0, len(rejections)), rejections[-1]
        main = lasting[0]
        if main.rule.check is not placement_rules.is_in_service:
            main = next((other for other in lasting if other.rule.check in shared), main)
        position = self._rules.index(main.rule)
        if all(rejection.rule.is_setting for rejection in lasting):
            return (1, position), main
        return (2, -position), main

    def memory_shortage(self) -> Rejection | None:
        """Return a node's lack of memory if all nodes in service share it, and it alone stops one.

        This is quicker than `explain`, which matters when a node of a full cluster fails.
        """
        state = self.need.state
        in_service = [node for node in self.nodes() if capacity.accepts_groups(state, node)]
        if not all(self.need.lacking_bytes(node) > 0 for node in in_service):
            return None
        for node in in_service:
            rejection = next(self.rejections(node))
            if rejection.rule.check is placement_rules.has_memory:
                return rejection
        return None

    def refusal(self) -> Declined:
        """Return the refusal of a request for which `best_node` found no node."""
        name = self.need.vm.name
        rejections = self.explain()
        if not rejections:
            message = f"The cluster has no other node that could take VM {name}: add a node."
            return Declined(ErrorCode.NO_OTHER_OWNER, message)
        cause = rejections[0].obstacle
        if cause.is_brief:
            return cause.refusal
        other = "other " if self.need.arrival in MOVES else ""
        summary = f"No {other}node can take VM {name}: {describe(rejections)}."
        return self.refuse(summary, rejections[0])

    def refuse(self, summary: str, cause: Rejection) -> Declined:
        """Return the refusal for `cause`, with what would let some node take the VM."""
        outages = self.explain(self._absent())
        returns = [each for outage in outages for each in outage.obstacle.refusal.remedies]
        is_out_of_service = cause.rule.check is placement_rules.is_in_service
        own = () if is_out_of_service else cause.obstacle.refusal.remedies
        message = f"{summary} {self.advice(cause)}"
        return replace(cause.obstacle.refusal, message=message, remedies=(*returns[:1], *own))

    def advice(self, cause: Rejection) -> str:
        """Return a sentence with the remedy. A node's return comes before a loss of memory."""
        remedy = cause.obstacle.remedy
        if cause.obstacle.loses_memory and self._absent():
            return f"Bring back a node that can run it, which keeps its memory, or else {remedy}."
        return f"{remedy[0].upper()}{remedy[1:]}."

    def _absent(self) -> list[NodeName]:
        """Return the nodes that are out of service, and are not known to break another rule."""
        # A node reaches the volumes only once it is back.
        ending = {placement_rules.is_in_service, placement_rules.reaches_its_files}
        return [
            node
            for node in self.nodes()
            if not capacity.accepts_groups(self.need.state, node)
            and all(rejection.rule.check in ending for rejection in self.rejections(node))
        ]


def _shared_checks(by_node: list[list[Rejection]]) -> set[Check]:
    """Return the rules that every node in service breaks, other than briefly."""
    broken = [
        {rejection.rule.check for rejection in rejections if not rejection.obstacle.is_brief}
        for rejections in by_node
    ]
    in_service = [checks for checks in broken if placement_rules.is_in_service not in checks]
    return set.intersection(*in_service) if in_service else set()


def describe(rejections: Iterable[Rejection]) -> str:
    """Return a clause such as "each of b and c is Paused; node d is not a possible owner"."""
    by_reason: dict[str, list[NodeName]] = {}
    for rejection in rejections:
        by_reason.setdefault(rejection.obstacle.reason, []).append(rejection.node)
    return "; ".join(f"{_subject(nodes)} {reason}" for reason, nodes in by_reason.items())


def _subject(nodes: list[NodeName]) -> str:
    if len(nodes) == 1:
        return f"node {nodes[0]}"
    names: list[str] = list(nodes)
    if len(names) > NAMED_NODES_MAX:
        names[NAMED_NODES_MAX - 1 :] = [f"{len(names) - NAMED_NODES_MAX + 1} more nodes"]
    return f"each of {', '.join(names[:-1])} and {names[-1]}"


def _size(state: CoreState, vm: VmRow, arrival: Arrival) -> int:
    """Return the memory that the VM takes on its new node."""
    if arrival in (Arrival.NEW, Arrival.AT_REST):
        return capacity.needed_bytes(state, vm)
    return vm.spec.memory_bytes if arrival is Arrival.COLD else vm.counted_bytes
