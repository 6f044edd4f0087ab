"""Network partitions as data, with the expected outcome and time bounds of each.

A partition lists the blocked host pairs, the nodes that cannot reach the witness and the
coordinator's host. They are generated up to symmetry. Nodes differ only in their names, which break
ties, so each split comes with the low and with the high names on the coordinator's side.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import combinations

from protocol.names import QuorumMode, Timing

OWN_HOST = "c1"
"""The coordinator's host if it does not run on a node."""

Pair = tuple[str, str]
"""A blocked direction: (sender, receiver)."""


@dataclass(frozen=True, slots=True)
class Shape:
    """A set of cuts between hosts, and the nodes that cannot reach the witness."""

    name: str
    nodes: tuple[str, ...]
    cuts: frozenset[Pair]
    blind: frozenset[str] = frozenset()
    home: str = OWN_HOST
    one_network_only: bool = False
    """The cuts apply only to the first of two networks; the second stays fully connected."""

    flaps_s: float = 0.0
    """Interval at which the cuts are toggled; 0 if they are permanent."""

    def is_joined(self, one: str, other: str) -> bool:
        """Return whether the two hosts can communicate in both directions."""
        if one == other or self.one_network_only:
            return True
        return not {(one, other), (other, one)} & self.cuts

    def is_steady(self) -> bool:
        return not self.flaps_s


def names(count: int) -> tuple[str, ...]:
    return tuple(f"node{number}" for number in range(1, count + 1))


def apart(*groups: Iterable[str]) -> frozenset[Pair]:
    """Return the cuts that separate all `groups` from each other."""
    lists = [list(group) for group in groups]
    return frozenset(
        pair
        for one, other in combinations(lists, 2)
        for here in one
        for there in other
        for pair in ((here, there), (there, here))
    )


def one_way(senders: Iterable[str], receivers: Iterable[str]) -> frozenset[Pair]:
    """Return the cuts that block traffic from `senders` to `receivers` but not back."""
    to = list(receivers)
    return frozenset((sender, receiver) for sender in senders for receiver in to)


# ---- partitions


def splits(nodes: Sequence[str]) -> Iterator[Shape]:
    """Yield two-way splits of every size, with the coordinator on a dedicated host or on a node."""
    for count in range(len(nodes)):
        for word, ours in (("low", nodes[:count]), ("high", nodes[len(nodes) - count :])):
            if not ours and word == "high":
                continue
            others = [node for node in nodes if node not in ours]
            name = f"{count} of {len(nodes)}, {word} names, with the coordinator"
            cuts = apart([OWN_HOST, *ours], others)
            yield Shape(name, tuple(nodes), cuts)
            if ours:
                at_home = f"{name} on {ours[-1]}"
                yield Shape(at_home, tuple(nodes), apart(ours, others), home=ours[-1])


def thirds(nodes: Sequence[str]) -> Iterator[Shape]:
    size = len(nodes) // 3
    first, second, rest = nodes[:size], nodes[size : 2 * size], nodes[2 * size :]
    for word, with_us in (("a small", first), ("the big", rest)):
        groups = [[*g, OWN_HOST] if g is with_us else list(g) for g in (first, second, rest)]
        yield Shape(f"thirds, the coordinator in {word} one", tuple(nodes), apart(*groups))


def bridges(nodes: Sequence[str]) -> Iterator[Shape]:
    """Yield two separated sides and one node that is connected to both."""
    half = (len(nodes) - 1) // 2
    left, bridge, right = nodes[:half], nodes[half], nodes[half + 1 :]
    for home, word in (
        (OWN_HOST, "reaches all nodes"),
        (bridge, "is on the bridge"),
        (left[0], "is on the left"),
        (right[-1], "is on the right"),
    ):
        yield Shape(
            f"bridge {bridge}, the coordinator {word}",
            tuple(nodes),
            apart(left, right),
            home=home,
        )


def rings(nodes: Sequence[str]) -> Iterator[Shape]:
    """Yield rings in which each node reaches only its neighbours, so each sees a different
    majority.
    """
    count = len(nodes)
    reach = -(-(count // 2) // 2)
    cuts = frozenset(
        (nodes[i], nodes[j])
        for i in range(count)
        for j in range(count)
        if min((i - j) % count, (j - i) % count) > reach
    )
    if cuts:
        yield Shape("majorities ring, the coordinator reaches all nodes", tuple(nodes), cuts)
        yield Shape("majorities ring, the coordinator on node1", tuple(nodes), cuts, home=nodes[0])


def one_ways(nodes: Sequence[str]) -> Iterator[Shape]:
    every = [*nodes, OWN_HOST]
    for node in (nodes[0], nodes[-1]):
        others = [host for host in every if host != node]
        yield Shape(f"inbound traffic of {node} is dropped", tuple(nodes), one_way(others, [node]))
        yield Shape(f"outbound traffic of {node} is dropped", tuple(nodes), one_way([node], others))
    half = len(nodes) // 2
    low, high = nodes[:half], nodes[half:]
    for word, senders, receivers in (("low", low, high), ("high", high, low)):
        deaf = one_way(senders, [*receivers, OWN_HOST])
        yield Shape(f"traffic from the {word} names to all others is dropped", tuple(nodes), deaf)
    yield Shape(
        "outbound traffic of the coordinator is dropped", tuple(nodes), one_way([OWN_HOST], nodes)
    )
    yield Shape(
        "inbound traffic of the coordinator is dropped", tuple(nodes), one_way(nodes, [OWN_HOST])
    )
    yield Shape(
        "one pair of nodes is cut", tuple(nodes), apart([nodes[0]], [nodes[-1]]), home=OWN_HOST
    )


def flappings(nodes: Sequence[str], timing: Timing) -> Iterator[Shape]:
    """Yield flapping cuts, with intervals just below and above the route failure timeout."""
    others = [*nodes[:-1], OWN_HOST]
    for share in (0.8, 1.2):
        yield Shape(
            f"{nodes[-1]} flaps every {share:g} leases",
            tuple(nodes),
            apart([nodes[-1]], others),
            flaps_s=share * timing.support_s,
        )


def shapes(count: int, mode: QuorumMode, timing: Timing) -> Iterator[Shape]:
    """Yield every partition of `count` nodes.

    With a witness, splits, thirds and bridges come in variants where all nodes, one side or none
    reach it.
    """
    nodes = names(count)
    for shape in splits(nodes):
        yield from _sights(shape, mode)
    for shape in (*thirds(nodes), *bridges(nodes)):
        yield from _sights(shape, mode)
    yield from rings(nodes)
    yield from one_ways(nodes)
    yield from flappings(nodes, timing)
    half = apart([OWN_HOST, *nodes[: count // 2]], nodes[count // 2 :])
    yield Shape("halves on one network of two", nodes, half, one_network_only=True)
    if mode is not QuorumMode.NODE_MAJORITY:
        whole = Shape("nothing is cut", nodes, frozenset())
        yield replace(whole, name="no node reaches the witness", blind=frozenset(nodes))
        for node in (nodes[0], nodes[-1]):
            only = f"only {node} reaches the witness"
            yield replace(whole, name=only, blind=frozenset(nodes) - {node})


def _sights(shape: Shape, mode: QuorumMode) -> Iterator[Shape]:
    yield shape
    if mode is QuorumMode.NODE_MAJORITY:
        return
    ours = frozenset(node for node in shape.nodes if shape.is_joined(node, shape.home))
    theirs = frozenset(shape.nodes) - ours
    for word, blind in (
        ("only the coordinator's side reaches the witness", theirs),
        ("only the other side reaches the witness", ours),
        ("no node reaches the witness", ours | theirs),
    ):
        if ours and theirs:
            yield replace(shape, name=f"{shape.name}; {word}", blind=blind)


# ---- expected outcome, computed by brute force


@dataclass(frozen=True, slots=True)
class Promise:
    """The expected outcome of a partition.

    Every VM must end up running exactly once, all on one of `sides`; if that is empty, only safety
    is guaranteed. Nodes outside `may_run` must run nothing once their leases have expired.
    """

    sides: tuple[frozenset[str], ...]
    may_run: frozenset[str]


def promise(shape: Shape, mode: QuorumMode, holder: str) -> Promise:
    """Count the votes from the cuts alone. `holder` held the witness before the partition."""
    nodes = shape.nodes
    has_witness = mode is not QuorumMode.NODE_MAJORITY
    each = 0 if mode is QuorumMode.DISK_ONLY else 1
    total = each * len(nodes) + has_witness

    def friends(node: str) -> frozenset[str]:
        return frozenset(other for other in nodes if shape.is_joined(node, other))

    def enough(voters: Iterable[str], with_witness: bool) -> bool:
        return 2 * (each * len(set(voters)) + with_witness) > total

    keeps = has_witness and holder not in shape.blind and enough(friends(holder), True)
    """The holder's side has quorum with the witness, so the witness stays there."""

    def may_have(voters: frozenset[str]) -> bool:
        if not has_witness:
            return False
        return holder in voters if keeps else bool(voters - shape.blind)

    may_run = frozenset(node for node in nodes if enough(friends(node), may_have(friends(node))))
    strong = [
        side
        for side in _cliques(shape)
        if all(shape.is_joined(node, shape.home) for node in side) and enough(side, may_have(side))
    ]
    # If the holder does not keep the witness, the first side to claim it wins, so a side that
    # depends on it may lose.
    rivals = [
        side
        for side in _cliques(shape)
        if side - shape.blind and enough(side, True) and side not in strong
    ]
    is_contested = has_witness and not keeps and bool(rivals)
    sides = [side for side in strong if enough(side, False) or not is_contested]
    return Promise(tuple(sides), may_run)


def _cliques(shape: Shape) -> list[frozenset[str]]:
    """Return the maximal fully connected sets of nodes, by brute force."""
    found: list[frozenset[str]] = []
    for count in range(len(shape.nodes), 0, -1):
        for chosen in combinations(shape.nodes, count):
            side = frozenset(chosen)
            if all(shape.is_joined(one, other) for one, other in combinations(chosen, 2)) and not (
                any(side < larger for larger in found)
            ):
                found.append(side)
    return found


def is_whole(shape: Shape, side: Iterable[str]) -> bool:
    """Return whether all nodes of `side` are connected to each other."""
    return all(shape.is_joined(one, other) for one, other in combinations(list(side), 2))


# ---- time bounds


def needs_pruning(shape: Shape) -> bool:
    """Return whether the cliques overlap, so that a regroup must choose between them."""
    return sum(len(side) for side in _cliques(shape)) > len(shape.nodes)


def failover_max_s(
    timing: Timing, nodes: int, mode: QuorumMode, with_pruning: bool = False
) -> float:
    """Return the upper bound on failover time.

    It is the sum of failure detection, expiry of a lease that lost its votes, expiry of lease
    grants, regroup, reconnection, witness arbitration if there is a witness, and VM start.
    """
    detection = timing.support_s + timing.delay_s
    helpless = timing.support_s + timing.delay_s
    regroup = 3 * timing.delay_s + (PRUNING_MAX_S if with_pruning else 0.0)
    anew = 2 * timing.delay_s + REDIAL_MAX_S
    arbitration = 0.0
    if mode is not QuorumMode.NODE_MAJORITY:
        drift = (1 + timing.drift_rate) / (1 - timing.drift_rate)
        arbitration = timing.witness_hold_s * drift + nodes * timing.delay_s + ANSWER_MAX_S
        arbitration += timing.outlast_s
    return detection + helpless + timing.outlast_s + regroup + anew + arbitration + START_MAX_S


def heal_max_s(timing: Timing, nodes: int, mode: QuorumMode) -> float:
    """Return the upper bound on recovery time after healing.

    It is the sum of two failure detections, a rejoin, in which the new incarnation waits for the
    grants of the previous one to expire, and a failover.
    """
    detection = timing.support_s + timing.delay_s
    rejoin = REDIAL_MAX_S + timing.outlast_s + 3 * timing.delay_s
    return 2 * detection + rejoin + failover_max_s(timing, nodes, mode)


PRUNING_MAX_S = 10.0
"""The default opening and pruning time of a regroup."""

REDIAL_MAX_S = 6.0
"""An agent tries two coordinators on each network in turn, with a timeout of 2 s each."""

ANSWER_MAX_S = 4.0
"""Two witness requests that time out."""

START_MAX_S = 3.0
"""Allocating memory and starting a worker, including first tries on a node that is leaving."""
