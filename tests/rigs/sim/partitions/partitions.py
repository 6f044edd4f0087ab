"""Network partitions as data, with the expected outcome and time bounds of each.

A partition lists the blocked host pairs, the nodes that cannot reach the witness and the
coordinator's host. They are generated up to symmetry. Nodes differ only in their names, which break
ties, so each split comes with the low and with the high names on the coordinator's side.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import combinations

from lab.verify.simulation.net import cuts_between
from protocol.names import QuorumMode, Timing

DEDICATED_HOST = "c1"
"""The coordinator's host if it does not run on a node."""

Pair = tuple[str, str]
"""A blocked direction: (sender, receiver)."""


@dataclass(frozen=True, slots=True)
class Partition:
    """A set of cuts between hosts, and the nodes that cannot reach the witness."""

    name: str
    nodes: tuple[str, ...]
    cuts: frozenset[Pair]
    no_witness: frozenset[str] = frozenset()
    coordinator_host: str = DEDICATED_HOST
    one_network_only: bool = False
    """The cuts apply only to the first of two networks; the second stays fully connected."""

    flap_interval_s: float = 0.0
    """Interval at which the cuts are toggled; 0 if they are permanent."""

    def is_connected(self, host: str, other: str) -> bool:
        """Return whether the two hosts can communicate in both directions."""
        if host == other or self.one_network_only:
            return True
        return not {(host, other), (other, host)} & self.cuts

    def is_steady(self) -> bool:
        return not self.flap_interval_s


def node_names(count: int) -> tuple[str, ...]:
    return tuple(f"node{number}" for number in range(1, count + 1))


def one_way_cuts(senders: Iterable[str], receivers: Iterable[str]) -> frozenset[Pair]:
    """Return the cuts that block traffic from `senders` to `receivers` but not back."""
    to = list(receivers)
    return frozenset((sender, receiver) for sender in senders for receiver in to)


# ---- partitions


def splits(nodes: Sequence[str]) -> Iterator[Partition]:
    """Yield two-way splits of every size, with the coordinator on a dedicated host or on a node."""
    for count in range(len(nodes)):
        for label, near in (("low", nodes[:count]), ("high", nodes[len(nodes) - count :])):
            if not near and label == "high":
                continue
            others = [node for node in nodes if node not in near]
            name = f"{count} of {len(nodes)}, {label} names, with the coordinator"
            cuts = cuts_between([DEDICATED_HOST, *near], others)
            yield Partition(name, tuple(nodes), cuts)
            if near:
                colocated = f"{name} on {near[-1]}"
                yield Partition(
                    colocated, tuple(nodes), cuts_between(near, others), coordinator_host=near[-1]
                )


def thirds(nodes: Sequence[str]) -> Iterator[Partition]:
    size = len(nodes) // 3
    first, second, rest = nodes[:size], nodes[size : 2 * size], nodes[2 * size :]
    for label, coordinator_group in (("a small", first), ("the big", rest)):
        groups = [
            [*g, DEDICATED_HOST] if g is coordinator_group else list(g)
            for g in (first, second, rest)
        ]
        yield Partition(
            f"thirds, the coordinator in {label} one", tuple(nodes), cuts_between(*groups)
        )


def bridges(nodes: Sequence[str]) -> Iterator[Partition]:
    """Yield two separated sides and one node that is connected to both."""
    half = (len(nodes) - 1) // 2
    left, bridge, right = nodes[:half], nodes[half], nodes[half + 1 :]
    for home, label in (
        (DEDICATED_HOST, "reaches all nodes"),
        (bridge, "is on the bridge"),
        (left[0], "is on the left"),
        (right[-1], "is on the right"),
    ):
        yield Partition(
            f"bridge {bridge}, the coordinator {label}",
            tuple(nodes),
            cuts_between(left, right),
            coordinator_host=home,
        )


def rings(nodes: Sequence[str]) -> Iterator[Partition]:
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
        yield Partition("majorities ring, the coordinator reaches all nodes", tuple(nodes), cuts)
        yield Partition(
            "majorities ring, the coordinator on node1",
            tuple(nodes),
            cuts,
            coordinator_host=nodes[0],
        )


def one_way_partitions(nodes: Sequence[str]) -> Iterator[Partition]:
    every = [*nodes, DEDICATED_HOST]
    for node in (nodes[0], nodes[-1]):
        others = [host for host in every if host != node]
        yield Partition(
            f"inbound traffic of {node} is dropped", tuple(nodes), one_way_cuts(others, [node])
        )
        yield Partition(
            f"outbound traffic of {node} is dropped", tuple(nodes), one_way_cuts([node], others)
        )
    half = len(nodes) // 2
    low, high = nodes[:half], nodes[half:]
    for label, senders, receivers in (("low", low, high), ("high", high, low)):
        cuts = one_way_cuts(senders, [*receivers, DEDICATED_HOST])
        yield Partition(
            f"traffic from the {label} names to all others is dropped", tuple(nodes), cuts
        )
    yield Partition(
        "outbound traffic of the coordinator is dropped",
        tuple(nodes),
        one_way_cuts([DEDICATED_HOST], nodes),
    )
    yield Partition(
        "inbound traffic of the coordinator is dropped",
        tuple(nodes),
        one_way_cuts(nodes, [DEDICATED_HOST]),
    )
    yield Partition(
        "one pair of nodes is cut",
        tuple(nodes),
        cuts_between([nodes[0]], [nodes[-1]]),
        coordinator_host=DEDICATED_HOST,
    )


def flapping_partitions(nodes: Sequence[str], timing: Timing) -> Iterator[Partition]:
    """Yield flapping cuts, with intervals just below and above the route failure timeout."""
    others = [*nodes[:-1], DEDICATED_HOST]
    for share in (0.8, 1.2):
        yield Partition(
            f"{nodes[-1]} flaps every {share:g} leases",
            tuple(nodes),
            cuts_between([nodes[-1]], others),
            flap_interval_s=share * timing.grant_s,
        )


def partitions(count: int, mode: QuorumMode, timing: Timing) -> Iterator[Partition]:
    """Yield every partition of `count` nodes.

    With a witness, splits, thirds and bridges come in variants where all nodes, one side or none
    reach it.
    """
    nodes = node_names(count)
    for partition in splits(nodes):
        yield from _witness_variants(partition, mode)
    for partition in (*thirds(nodes), *bridges(nodes)):
        yield from _witness_variants(partition, mode)
    yield from rings(nodes)
    yield from one_way_partitions(nodes)
    yield from flapping_partitions(nodes, timing)
    half = cuts_between([DEDICATED_HOST, *nodes[: count // 2]], nodes[count // 2 :])
    yield Partition("halves on one network of two", nodes, half, one_network_only=True)
    if mode is not QuorumMode.NODE_MAJORITY:
        whole = Partition("nothing is cut", nodes, frozenset())
        yield replace(whole, name="no node reaches the witness", no_witness=frozenset(nodes))
        for node in (nodes[0], nodes[-1]):
            only = f"only {node} reaches the witness"
            yield replace(whole, name=only, no_witness=frozenset(nodes) - {node})


def _witness_variants(partition: Partition, mode: QuorumMode) -> Iterator[Partition]:
    yield partition
    if mode is QuorumMode.NODE_MAJORITY:
        return
    near = frozenset(
        node for node in partition.nodes if partition.is_connected(node, partition.coordinator_host)
    )
    far = frozenset(partition.nodes) - near
    for label, no_witness in (
        ("only the coordinator's side reaches the witness", far),
        ("only the other side reaches the witness", near),
        ("no node reaches the witness", near | far),
    ):
        if near and far:
            yield replace(partition, name=f"{partition.name}; {label}", no_witness=no_witness)


# ---- expected outcome, computed by brute force


@dataclass(frozen=True, slots=True)
class Expectation:
    """The expected outcome of a partition.

    Every VM must end up running exactly once, all on one of `sides`; if that is empty, only safety
    is guaranteed. Nodes outside `may_run` must run nothing once their leases have expired.
    """

    sides: tuple[frozenset[str], ...]
    may_run: frozenset[str]


def expected_outcome(partition: Partition, mode: QuorumMode, holder: str) -> Expectation:
    """Count the votes from the cuts alone. `holder` held the witness before the partition."""
    nodes = partition.nodes
    has_witness = mode is not QuorumMode.NODE_MAJORITY
    node_weight = 0 if mode is QuorumMode.DISK_ONLY else 1
    total = node_weight * len(nodes) + has_witness

    def neighbours(node: str) -> frozenset[str]:
        return frozenset(other for other in nodes if partition.is_connected(node, other))

    def is_quorum(voters: Iterable[str], with_witness: bool) -> bool:
        return 2 * (node_weight * len(set(voters)) + with_witness) > total

    keeps = (
        has_witness and holder not in partition.no_witness and is_quorum(neighbours(holder), True)
    )
    """The holder's side has quorum with the witness, so the witness stays there."""

    def may_get_witness(voters: frozenset[str]) -> bool:
        if not has_witness:
            return False
        return holder in voters if keeps else bool(voters - partition.no_witness)

    may_run = frozenset(
        node for node in nodes if is_quorum(neighbours(node), may_get_witness(neighbours(node)))
    )
    quorate = [
        side
        for side in _cliques(partition)
        if all(partition.is_connected(node, partition.coordinator_host) for node in side)
        and is_quorum(side, may_get_witness(side))
    ]
    # If the holder does not keep the witness, the first side to claim it wins, so a side that
    # depends on it may lose.
    rivals = [
        side
        for side in _cliques(partition)
        if side - partition.no_witness and is_quorum(side, True) and side not in quorate
    ]
    is_contested = has_witness and not keeps and bool(rivals)
    sides = [side for side in quorate if is_quorum(side, False) or not is_contested]
    return Expectation(tuple(sides), may_run)


def _cliques(partition: Partition) -> list[frozenset[str]]:
    """Return the maximal fully connected sets of nodes, by brute force."""
    cliques: list[frozenset[str]] = []
    for count in range(len(partition.nodes), 0, -1):
        for chosen in combinations(partition.nodes, count):
            side = frozenset(chosen)
            if all(
                partition.is_connected(host, other) for host, other in combinations(chosen, 2)
            ) and not (any(side < larger for larger in cliques)):
                cliques.append(side)
    return cliques


def is_fully_connected(partition: Partition, side: Iterable[str]) -> bool:
    """Return whether all nodes of `side` are connected to each other."""
    return all(partition.is_connected(host, other) for host, other in combinations(list(side), 2))


# ---- time bounds


def needs_pruning(partition: Partition) -> bool:
    """Return whether the cliques overlap, so that a regroup must choose between them."""
    return sum(len(side) for side in _cliques(partition)) > len(partition.nodes)


def failover_max_s(
    timing: Timing, nodes: int, mode: QuorumMode, with_pruning: bool = False
) -> float:
    """Return the upper bound on failover time.

    It is the sum of failure detection, expiry of a lease that lost its votes, expiry of lease
    grants, regroup, reconnection, witness arbitration if there is a witness, and VM start.
    """
    detection = timing.grant_s + timing.delay_s
    lease_expiry = timing.grant_s + timing.delay_s
    regroup = 3 * timing.delay_s + (PRUNING_MAX_S if with_pruning else 0.0)
    reconnect = 2 * timing.delay_s + RECONNECT_MAX_S
    arbitration = 0.0
    if mode is not QuorumMode.NODE_MAJORITY:
        drift = (1 + timing.drift_rate) / (1 - timing.drift_rate)
        arbitration = timing.witness_hold_s * drift + nodes * timing.delay_s + WITNESS_TIMEOUTS_S
        arbitration += timing.grant_expiry_s
    return (
        detection
        + lease_expiry
        + timing.grant_expiry_s
        + regroup
        + reconnect
        + arbitration
        + START_MAX_S
    )


def heal_max_s(timing: Timing, nodes: int, mode: QuorumMode) -> float:
    """Return the upper bound on recovery time after healing.

    It is the sum of two failure detections, a rejoin, in which the new incarnation waits for the
    grants of the previous one to expire, and a failover.
    """
    detection = timing.grant_s + timing.delay_s
    rejoin = RECONNECT_MAX_S + timing.grant_expiry_s + 3 * timing.delay_s
    return 2 * detection + rejoin + failover_max_s(timing, nodes, mode)


PRUNING_MAX_S = 10.0
"""The default opening and pruning time of a regroup."""

RECONNECT_MAX_S = 6.0
"""An agent tries two coordinators on each network in turn, with a timeout of 2 s each."""

WITNESS_TIMEOUTS_S = 4.0
"""Two witness requests that time out."""

START_MAX_S = 3.0
"""Allocating memory and starting a worker, including first tries on a node that is leaving."""
