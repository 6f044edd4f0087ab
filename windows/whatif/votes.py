"""Who may get the deciding vote in a case, and what would have kept quorum."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from coordinator import properties
from coordinator.quorum.assignment import is_dynamic
from coordinator.quorum.majority import has_quorum
from coordinator.txn.state import CoreState
from lab.topology.topology import Topology
from lab.verify.simulation.topology.model import name_list
from protocol.names import NodeName, QuorumMode, VoteConfig
from windows.whatif import remedies, wiring
from windows.whatif.cases import Case
from windows.whatif.remedies import Remedy

TIE_BREAKER = "LowerQuorumPriorityNodeID"


@dataclass(frozen=True, slots=True)
class Choice:
    """One way in which Windows may settle a case, as commands of a scenario."""

    clause: str = ""
    """What was chosen, as a clause that can follow "if". Empty if there is no choice."""

    preparation: Sequence[str] = ()
    faults: Sequence[str] = ()
    """These follow the faults of the case."""


@dataclass(frozen=True, slots=True)
class Votes:
    """The votes of a formed cluster, before any case."""

    topology: Topology
    config: VoteConfig
    weights: dict[str, int]
    """Of the nodes that count: under dynamic quorum, those that are down do not."""

    ids: dict[str, int]
    tie_breaker: str
    """The node that has lost its vote to keep the total odd, unless a setting names it."""

    @classmethod
    def of(cls, topology: Topology, state: CoreState) -> "Votes":
        assert state.committed_view is not None, "the cluster is formed"
        config = state.committed_view.votes
        counted = topology.members_up if is_dynamic(state) else topology.members
        weights = {node: int(topology.nodes[node].weight) for node in counted}
        ids = {node: state.cache.nodes[NodeName(node)].id for node in counted}
        zeroed = [node for node, vote in config.votes if weights.get(node) and not vote]
        tie_breaker = zeroed[0] if zeroed and config.witness is None else ""
        if ids.get(tie_breaker) == properties.number(state.cache, TIE_BREAKER):
            tie_breaker = ""
        return cls(topology, config, weights, ids, tie_breaker)

    def choices(self, case: Case) -> list[Choice]:
        """Return one choice for each outcome that the case may have."""
        groups = wiring.partitions(self.topology, case)
        if self.tie_breaker:
            return self._tie_breaks(groups)
        if self.config.witness is None or wiring.has_lost_witness(self.topology, case):
            return [Choice()]
        return self._arbitrations(case, groups)

    def _tie_breaks(self, groups: list[list[str]]) -> list[Choice]:
        by_winner: dict[tuple[str, ...], Choice] = {}
        voters = [node for node, weight in self.weights.items() if weight]
        for loser in sorted(voters, key=lambda node: node != self.tie_breaker):
            votes = tuple((NodeName(node), int(node != loser)) for node in voters)
            config = replace(self.config, votes=votes)
            winner = next((tuple(group) for group in groups if _wins(config, group)), ())
            setting = [] if loser == self.tie_breaker else [f"set {TIE_BREAKER}={self.ids[loser]}"]
            clause = f"{loser} is the node without a vote"
            by_winner.setdefault(winner, Choice(clause, setting))
        first, *others = by_winner.values()
        return [first, *others] if others else [replace(first, clause="")]

    def _arbitrations(self, case: Case, groups: list[list[str]]) -> list[Choice]:
        """A simulated witness is on no network, so it is cut from each group that cannot win it."""
        topology = self.topology
        contenders = [
            group
            for group in groups
            if _wins(self.config, group, with_witness=True) and not _wins(self.config, group)
        ]
        able = [
            group
            for group in contenders
            if any(wiring.has_path_to_witness(topology, case, node) for node in group)
        ]
        # The simulation itself keeps a node without a path to the SAN from a disk witness.
        to_cut = contenders if wiring.is_witness_on_network(topology) else able

        def cuts(winner: Sequence[str]) -> list[str]:
            return [f"cut-witness {node}" for group in to_cut if group != winner for node in group]

        if len(able) > 1:
            return [
                Choice(f"the witness goes to {name_list(group)}", faults=cuts(group))
                for group in able
            ]
        if able:
            return [Choice(faults=cuts(able[0]))]
        return [Choice(faults=["witness down"] if to_cut else [])]

    def remedy(self, case: Case) -> Remedy:
        """Return what keeps quorum in a case that loses it."""
        topology = self.topology
        groups = wiring.partitions(topology, case)
        if len(groups) > 1:
            return remedies.ONE_NETWORK
        left = groups[0] if groups else []
        if left and self.config.mode is QuorumMode.DISK_ONLY:
            return remedies.ONE_WITNESS
        witness_decides = _wins(self.config, left, with_witness=True)
        if witness_decides and topology.condition.witness_failed:
            return remedies.NO_WITNESS_VOTE
        has_half = 2 * self._weight(left) >= sum(self.weights.values())
        if has_half and self.config.witness is None:
            return remedies.NO_WITNESS
        returning = [node for node in topology.condition.down if not _is_at(topology, node, case)]
        if returning and 2 * self._weight([*left, *returning]) > self._weight(topology.members):
            return remedies.NODES_DOWN
        if witness_decides and self.config.witness is not None:
            return remedies.WITNESS_LOST_TOO
        return remedies.TOO_FEW_VOTES

    def _weight(self, nodes: Iterable[str]) -> int:
        return sum(self.topology.nodes[node].weight for node in nodes)


def _wins(config: VoteConfig, group: Iterable[str], *, with_witness: bool = False) -> bool:
    return has_quorum(config, set(map(NodeName, group)), with_witness)


def _is_at(topology: Topology, node: str, case: Case) -> bool:
    """Return whether the node is at a site that fails. Sites and nodes never share a name."""
    return topology.nodes[node].site == case.subject
