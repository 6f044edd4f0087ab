"""Regroup: reduce a membership with broken links to a fully connected subset.

A view works only if every member can reach every other. When links break, regroup first waits for
reports (opening), then for links to recover (pruning), and then removes the members outside the
best clique. The caller supplies the time and the quorum rule.
"""

import enum
from collections.abc import Callable, Iterator, Sequence, Set
from dataclasses import dataclass

from protocol.names import Incarnation, NodeName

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
class Pattern:
    """The connectivity graph: the members, each with a bit mask of the peers it is linked to."""

    peers: tuple[Peer, ...]
    links: tuple[int, ...]

    @property
    def all(self) -> int:
        return (1 << len(self.peers)) - 1

    @property
    def whole(self) -> bool:
        return is_whole(self.links)

    @property
    def agreed(self) -> bool:
        """Whether the graph consists of disjoint cliques, so that no member spans two sides."""
        circles = [mask | 1 << at for at, mask in enumerate(self.links)]
        return all(circles[at] == mine for mine in circles for at in _bits(mine))

    def nodes(self, mask: int) -> frozenset[NodeName]:
        return frozenset(self.peers[at].node for at in _bits(mask))


def is_whole(links: tuple[int, ...]) -> bool:
    """Return whether every member is linked to every other."""
    everybody = (1 << len(links)) - 1
    return all(mask | 1 << at == everybody for at, mask in enumerate(links))


Quorate = Callable[[Set[NodeName]], bool]
"""Whether the responsive members of a set have quorum. Must be monotonic in the set."""


class Regroup:
    """The regroup state machine. `advance` is idempotent for the same graph and time."""

    def __init__(self) -> None:
        self.phase = Phase.QUIET
        self.cut: frozenset[NodeName] = frozenset()
        """The members to remove, once the phase is DONE."""

        self.lives: dict[Incarnation, float] = {}
        """When each incarnation became a member."""

        self.proven: set[Incarnation] = set()
        """Incarnations whose links to all other members were confirmed once. Only these are Up."""

        self._since = 0.0
        self._seen: tuple[frozenset[NodeName], tuple[int, ...]] | None = None
        self._seen_at = 0.0

    def advance(
        self, pattern: Pattern, quorate: Quorate, opening_s: float, pruning_s: float, now: float
    ) -> frozenset[NodeName]:
        """Advance the regroup and return the members to remove. Empty while it is waiting."""
        seen = (pattern.nodes(pattern.all), pattern.links)
        changed = seen != self._seen
        if changed:
            self._seen, self._seen_at = seen, now
        if pattern.whole:
            self._enter(Phase.QUIET, now)
        elif self.phase is Phase.QUIET or (changed and self.phase in (Phase.STUCK, Phase.DONE)):
            self._enter(Phase.OPENING, now)
        if self.phase is Phase.OPENING:
            if pattern.agreed and self._all_reported(pattern):
                self._prune(pattern, quorate, now)
            elif now - self._since >= opening_s:
                self._enter(Phase.PRUNING, now)
        if self.phase is Phase.PRUNING and now - self._since >= pruning_s:
            self._prune(pattern, quorate, now)
        return self.cut

    def rest(self, now: float) -> frozenset[NodeName]:
        """Like `advance` for a fully connected graph: end the regroup and remove nobody."""
        self._seen = None
        self._enter(Phase.QUIET, now)
        return self.cut

    def is_proven(self, incarnation: Incarnation) -> bool:
        """Return whether the incarnation's links are confirmed, or cannot be confirmed at all."""
        return incarnation in self.proven or not self.lives or self.phase is Phase.STUCK

    def _all_reported(self, pattern: Pattern) -> bool:
        """Return whether every responsive member has reported since the graph last changed."""
        told = [peer.reported_at for peer in pattern.peers if peer.reported_at is not None]
        return bool(told) and min(told) > self._seen_at

    def _prune(self, pattern: Pattern, quorate: Quorate, now: float) -> None:
        stays = largest(pattern, quorate)
        self._enter(Phase.STUCK if stays is None else Phase.DONE, now)
        if stays is not None:
            self.cut = pattern.nodes(pattern.all) - stays

    def _enter(self, phase: Phase, now: float) -> None:
        if phase is not self.phase:
            self._since = now
        self.phase, self.cut = phase, frozenset()


def largest(pattern: Pattern, quorate: Quorate) -> frozenset[NodeName] | None:
    """Return the fully connected subset with quorum and the most votes, or None.

    Ties go to more members, then more responsive members, then the witness holder, then the lowest
    node ids.
    """
    best: tuple[tuple[int, int, int, bool, tuple[int, ...]], int] | None = None
    for mask in _candidates(pattern):
        ranked = (_rank(pattern, mask), mask)
        if (best is None or ranked > best) and quorate(pattern.nodes(mask)):
            best = ranked
    return None if best is None else pattern.nodes(best[1])


def _rank(pattern: Pattern, mask: int) -> tuple[int, int, int, bool, tuple[int, ...]]:
    peers = [pattern.peers[at] for at in _bits(mask)]
    return (
        sum(peer.votes for peer in peers),
        len(peers),
        sum(peer.reported_at is not None for peer in peers),
        any(peer.has_witness for peer in peers),
        tuple(sorted(-peer.id for peer in peers))[::-1],
    )


def _candidates(pattern: Pattern) -> Iterator[int]:
    """Yield all maximal cliques, or for large graphs those from greedy and bounded search."""
    exact = len(pattern.peers) <= EXACT_MAX
    if not exact:
        yield from (_greedy(pattern, start) for start in range(len(pattern.peers)))
    for steps, mask in enumerate(maximal_cliques(pattern.links)):
        if mask is not None:
            yield mask
        if not exact and steps >= STEPS_MAX:
            return


def _greedy(pattern: Pattern, start: int) -> int:
    """Grow a clique from `start`, adding the peer with the most votes, then the most links."""
    clique, left = 1 << start, pattern.links[start]
    while left:
        at = max(
            _bits(left),
            key=lambda at: (
                pattern.peers[at].votes,
                (pattern.links[at] & left).bit_count(),
                -pattern.peers[at].id,
            ),
        )
        clique |= 1 << at
        left &= pattern.links[at]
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
        pivot = max(_bits(candidates | done), key=lambda at: (links[at] & candidates).bit_count())
        for at in _bits(candidates & ~links[pivot]):
            near = links[at]
            stack.append((clique | 1 << at, candidates & near, done & near))
            candidates &= ~(1 << at)
            done |= 1 << at


def _bits(mask: int) -> Iterator[int]:
    while mask:
        lowest = mask & -mask
        yield lowest.bit_length() - 1
        mask ^= lowest
