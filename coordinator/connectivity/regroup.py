"""Regroup: reduce a membership with broken links to a fully connected subset.

A view works only if every member can reach every other. When links break, regroup first waits for
reports (opening), then for links to recover (pruning), and then removes the members outside the
best clique. The caller supplies the time and the quorum rule.
"""

import enum
from collections.abc import Callable, Iterator, Sequence, Set
from dataclasses import dataclass

from protocol.names import Incarnation, NetworkName, NodeName

EXACT_MAX = 16
"""Up to this many members, the clique search is exhaustive."""

STEPS_MAX = 20_000
"""Step limit of the search with more members. The best subset found so far is used."""


class Phase(enum.Enum):
    """The phase of a regroup."""

    QUIET = "all members are fully connected"
    OPENING = "a link is broken; waiting for reports (ClusSvcRegroupOpeningTimeout)"
    PRUNING = "waiting for links to recover (ClusSvcRegroupPruningTimeout)"
    DONE = "members outside the fully connected subset are removed"
    STUCK = "no fully connected subset has quorum, so no member is removed"


@dataclass(frozen=True, slots=True)
class Peer:
    """The attributes of a member that are used to rank subsets.

    `reported_at` is the time of its last route report, or None while it is silent.
    """

    node: NodeName
    id: int
    votes: int
    reported_at: float | None
    has_witness: bool = False


@dataclass(frozen=True, slots=True)
class LinkGraph:
    """The connectivity graph: the members, each with a bit mask of the peers it is linked to."""

    peers: tuple[Peer, ...]
    links: tuple[int, ...]

    @property
    def full_mask(self) -> int:
        return (1 << len(self.peers)) - 1

    @property
    def is_complete(self) -> bool:
        return is_fully_connected(self.links)

    @property
    def is_clean_partition(self) -> bool:
        """Whether the graph consists of disjoint cliques, so that no member spans two sides."""
        neighbourhoods = [mask | 1 << index for index, mask in enumerate(self.links)]
        return all(
            neighbourhoods[index] == neighbourhood
            for neighbourhood in neighbourhoods
            for index in _bits(neighbourhood)
        )

    def nodes(self, mask: int) -> frozenset[NodeName]:
        return frozenset(self.peers[index].node for index in _bits(mask))


def is_fully_connected(links: tuple[int, ...]) -> bool:
    """Return whether every member is linked to every other."""
    all_nodes = (1 << len(links)) - 1
    return all(mask | 1 << index == all_nodes for index, mask in enumerate(links))


Report = dict[NodeName, set[NetworkName]]
"""One member's report of the networks on which it reaches each peer."""


def is_link_up(
    node: NodeName, report: Report | None, other: NodeName, peer_report: Report | None
) -> bool | None:
    """Return whether some network works in both directions, or None if neither end reports."""
    if report is None or peer_report is None:
        if report is None and peer_report is None:
            return None
        return other in (report or ()) or node in (peer_report or ())
    return not report.get(other, set()).isdisjoint(peer_report.get(node, ()))


class ReportedLinks:
    """The link masks that follow from the reports. A new report costs one step per member."""

    def __init__(self) -> None:
        self._nodes: Sequence[NodeName] = ()
        self._reports: Sequence[Report | None] = ()
        self._masks: list[int] = []

    def update(self, nodes: Sequence[NodeName], reports: Sequence[Report | None]) -> list[int]:
        """Return each node's mask of the peers to which its link is not known to be down.

        A report that is the same object as in the last call counts as unchanged.
        """
        count = len(nodes)
        if nodes == self._nodes:
            changed = [
                position
                for position in range(count)
                if reports[position] is not self._reports[position]
            ]
        else:
            changed, self._masks = list(range(count)), [0] * count
        self._nodes, self._reports, masks = nodes, reports, self._masks
        others = set(range(count))
        for index in changed:
            others.remove(index)
            for other in others:
                if is_link_up(nodes[index], reports[index], nodes[other], reports[other]) is False:
                    masks[index] &= ~(1 << other)
                    masks[other] &= ~(1 << index)
                else:
                    masks[index] |= 1 << other
                    masks[other] |= 1 << index
        return list(masks)


Quorate = Callable[[Set[NodeName]], bool]
"""Whether the responsive members of a set have quorum. Must be monotonic in the set."""


class Regroup:
    """The regroup state machine. `advance` is idempotent for the same graph and time."""

    def __init__(self) -> None:
        self.phase = Phase.QUIET
        self.to_remove: frozenset[NodeName] = frozenset()
        """The members to remove, once the phase is DONE."""

        self.member_since: dict[Incarnation, float] = {}
        """When each incarnation became a member."""

        self.confirmed: set[Incarnation] = set()
        """Incarnations whose links to all other members were confirmed once. Only these are Up."""

        self.reported_links = ReportedLinks()
        self._since = 0.0
        self._last_graph: tuple[frozenset[NodeName], tuple[int, ...]] | None = None
        self._graph_changed_at = 0.0

    def advance(
        self, graph: LinkGraph, quorate: Quorate, opening_s: float, pruning_s: float, now: float
    ) -> frozenset[NodeName]:
        """Advance the regroup and return the members to remove. Empty while it is waiting."""
        seen = (graph.nodes(graph.full_mask), graph.links)
        changed = seen != self._last_graph
        if changed:
            self._last_graph, self._graph_changed_at = seen, now
        if graph.is_complete:
            self._enter(Phase.QUIET, now)
        elif self.phase is Phase.QUIET or (changed and self.phase in (Phase.STUCK, Phase.DONE)):
            self._enter(Phase.OPENING, now)
        if self.phase is Phase.OPENING:
            if graph.is_clean_partition and self._all_reported(graph):
                self._prune(graph, quorate, now)
            elif now - self._since >= opening_s:
                self._enter(Phase.PRUNING, now)
        if self.phase is Phase.PRUNING and now - self._since >= pruning_s:
            self._prune(graph, quorate, now)
        return self.to_remove

    def reset(self, now: float) -> frozenset[NodeName]:
        """Like `advance` for a fully connected graph: end the regroup and remove nobody."""
        self._last_graph = None
        self._enter(Phase.QUIET, now)
        return self.to_remove

    def is_confirmed(self, incarnation: Incarnation) -> bool:
        """Return whether the incarnation's links are confirmed, or cannot be confirmed at all."""
        return incarnation in self.confirmed or not self.member_since or self.phase is Phase.STUCK

    def _all_reported(self, graph: LinkGraph) -> bool:
        """Return whether every responsive member has reported since the graph last changed."""
        report_times = [peer.reported_at for peer in graph.peers if peer.reported_at is not None]
        return bool(report_times) and min(report_times) > self._graph_changed_at

    def _prune(self, graph: LinkGraph, quorate: Quorate, now: float) -> None:
        survivors = best_clique(graph, quorate)
        self._enter(Phase.STUCK if survivors is None else Phase.DONE, now)
        if survivors is not None:
            self.to_remove = graph.nodes(graph.full_mask) - survivors

    def _enter(self, phase: Phase, now: float) -> None:
        if phase is not self.phase:
            self._since = now
        self.phase, self.to_remove = phase, frozenset()


def best_clique(graph: LinkGraph, quorate: Quorate) -> frozenset[NodeName] | None:
    """Return the fully connected subset with quorum and the most votes, or None.

    Ties go to more members, then more responsive members, then the witness holder, then the lowest
    node ids.
    """
    best: tuple[tuple[int, int, int, bool, tuple[int, ...]], int] | None = None
    for mask in _candidates(graph):
        ranked = (_rank(graph, mask), mask)
        if (best is None or ranked > best) and quorate(graph.nodes(mask)):
            best = ranked
    return None if best is None else graph.nodes(best[1])


def _rank(graph: LinkGraph, mask: int) -> tuple[int, int, int, bool, tuple[int, ...]]:
    peers = [graph.peers[index] for index in _bits(mask)]
    return (
        sum(peer.votes for peer in peers),
        len(peers),
        sum(peer.reported_at is not None for peer in peers),
        any(peer.has_witness for peer in peers),
        tuple(sorted(-peer.id for peer in peers))[::-1],
    )


def _candidates(graph: LinkGraph) -> Iterator[int]:
    """Yield all maximal cliques, or for large graphs those from greedy and bounded search."""
    exact = len(graph.peers) <= EXACT_MAX
    if not exact:
        yield from (_greedy(graph, start) for start in range(len(graph.peers)))
    for steps, mask in enumerate(maximal_cliques(graph.links)):
        if mask is not None:
            yield mask
        if not exact and steps >= STEPS_MAX:
            return


def _greedy(graph: LinkGraph, start: int) -> int:
    """Grow a clique from `start`, adding the peer with the most votes, then the most links."""
    clique, left = 1 << start, graph.links[start]
    while left:
        index = max(
            _bits(left),
            key=lambda index: (
                graph.peers[index].votes,
                (graph.links[index] & left).bit_count(),
                -graph.peers[index].id,
            ),
        )
        clique |= 1 << index
        left &= graph.links[index]
    return clique


def maximal_cliques(links: Sequence[int]) -> Iterator[int | None]:
    """Run Bron-Kerbosch with pivoting on bit masks. Yield None for steps without a result."""
    stack = [(0, (1 << len(links)) - 1, 0)]
    while stack:
        clique, candidates, done = stack.pop()
        if not candidates:
            yield None if done or not clique else clique
            continue
        yield None
        pivot = max(
            _bits(candidates | done), key=lambda index: (links[index] & candidates).bit_count()
        )
        for index in _bits(candidates & ~links[pivot]):
            near = links[index]
            stack.append((clique | 1 << index, candidates & near, done & near))
            candidates &= ~(1 << index)
            done |= 1 << index


def _bits(mask: int) -> Iterator[int]:
    while mask:
        lowest = mask & -mask
        yield lowest.bit_length() - 1
        mask ^= lowest
