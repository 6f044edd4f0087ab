"""The core's picture as metrics: names and units by Prometheus' conventions, each with a meaning.

Migrations are counted over all records that the store has, so that a coordinator that is started
again, or another that takes over, goes on where the last one was.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.metrics_core import Metric

from coordinator.io.api.log_query import LEVELS
from coordinator.status.snapshot import Data, Picture
from protocol.names import PAGE_BYTES, NodeState, Outcome

TOTAL_S = (0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0)
BLACKOUT_S = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 60.0)
"""Up to where each bucket of a histogram goes; the last one has no end."""

Samples = Iterable[tuple[Sequence[str], float]]


def families(picture: Picture, events: Mapping[str, int]) -> Iterator[Metric]:
    """All metrics of this moment; `events` by level. A coordinator that follows tells no more than
    that: the leader tells the rest, and a sum over all coordinators counts nothing twice.
    """
    decides = "1 if this coordinator decides now, else 0."
    yield _gauge("hvlab_coordinator_leads", decides, picture.leads)
    yield _gauge("hvlab_term", "The term of the coordinator that leads.", picture.status["term"])
    if picture.status["followers"]:
        return
    yield from _of_quorum(picture)
    yield from _of_nodes(picture.nodes)
    yield from _of_vms(picture.vms)
    yield from _of_volumes(picture.volumes)
    yield from _of_migrations(picture.attempts)
    yield from _under_way([one for one in picture.attempts if "since_s" in one])
    yield _counter(
        "hvlab_events",
        "Events of the log since this coordinator was first asked for metrics.",
        ("level",),
        (([level], events.get(level, 0)) for level in LEVELS),
    )


def _of_quorum(picture: Picture) -> Iterator[Metric]:
    votes, view = picture.quorum, picture.view
    yield _gauge("hvlab_quorum", "1 while enough votes are there, else 0.", votes["has_quorum"])
    yield _gauge("hvlab_votes", "All votes of the cluster.", votes["votes"])
    yield _gauge("hvlab_votes_present", "The votes that are there.", votes["present"])
    yield _gauge("hvlab_votes_needed", "The votes that make a quorum.", votes["needed"])
    yield _gauge("hvlab_view", "The number of the newest view.", view["number"] if view else 0)


def _of_nodes(nodes: Sequence[Data]) -> Iterator[Metric]:
    states = Counter(node["state"] for node in nodes)
    yield _gauges(
        "hvlab_nodes",
        "Nodes by their state.",
        ("state",),
        (([state.value], states[state.value]) for state in NodeState),
    )
    heard = [node for node in nodes if node["silent_s"] is not None]
    for name, meaning, key, of in (
        ("hvlab_node_memory_bytes", "Memory that a node has for VMs.", "memory_bytes", nodes),
        ("hvlab_node_memory_free_bytes", "Memory free for VMs.", "memory_free_bytes", nodes),
        ("hvlab_node_lease_seconds", "How long a node may run guests yet.", "lease_s", heard),
        ("hvlab_node_silent_seconds", "Since a connected node last reported.", "silent_s", heard),
    ):
        yield _gauges(name, meaning, ("node",), (([node["name"]], node[key]) for node in of))
    routes = Counter((route["network"], route["up"]) for node in nodes for route in node["routes"])
    networks = sorted({network for network, _ in routes})
    yield _gauges(
        "hvlab_heartbeat_routes",
        "From a node to another: whether heartbeats arrive.",
        ("network", "state"),
        (
            ([network, state], routes[network, up])
            for network in networks
            for state, up in (("up", True), ("down", False))
        ),
    )


def _of_vms(vms: Sequence[Data]) -> Iterator[Metric]:
    counted = Counter((vm["node"] or "", vm["state"]) for vm in vms)
    yield _gauges("hvlab_vms", "VMs by node and state.", ("node", "state"), counted.items())
    yield _gauges(
        "hvlab_vm_dirty_bytes_per_second",
        "How much memory the guest writes.",
        ("vm",),
        (([vm["name"]], vm["dirty_bytes_per_s"]) for vm in vms),
    )
    yield _gauges(
        "hvlab_vm_running",
        "1 while the guest runs on this node, 0 while it stands still.",
        ("vm", "node"),
        (([vm["name"], vm["node"] or ""], vm["running"]) for vm in vms),
    )
    # For a moment after a migration nobody has told them yet: 0 would be a guest that begins anew.
    yield _counter(
        "hvlab_vm_steps",
        "Steps of the guest; of a service, requests that it has answered.",
        ("vm",),
        (([vm["name"]], vm["steps"]) for vm in vms if vm["steps"]),
    )


def _of_volumes(volumes: Sequence[Data]) -> Iterator[Metric]:
    yield _gauges(
        "hvlab_volume_owner",
        "1 for the node that owns the shared volume.",
        ("volume", "node"),
        (([one["name"], one["owner"]], 1) for one in volumes if one["owner"] is not None),
    )
    for name, meaning, key in (
        ("hvlab_volume_size_bytes", "The size of a shared volume.", "size_bytes"),
        ("hvlab_volume_free_bytes", "What is free on a shared volume.", "free_bytes"),
    ):
        told = (([one["name"]], one[key]) for one in volumes if one[key] is not None)
        yield _gauges(name, meaning, ("volume",), told)


def _of_migrations(attempts: Sequence[Data]) -> Iterator[Metric]:
    outcomes = Counter(one["outcome"] for one in attempts)
    yield _counter(
        "hvlab_migrations",
        "Live migrations that have ended.",
        ("outcome",),
        (([outcome.value], outcomes[outcome.value]) for outcome in Outcome),
    )
    wire_bytes = sum(one["wire_bytes"] for one in attempts)
    yield _counter(
        "hvlab_migration_wire_bytes",
        "What rounds of migrations have sent over networks.",
        (),
        [((), wire_bytes)],
    )
    done = [one for one in attempts if one["outcome"] == Outcome.COMPLETED.value]
    yield _histogram(
        "hvlab_migration_seconds",
        "Completed migrations, from the request to the end.",
        TOTAL_S,
        [one["total_s"] for one in done if one["total_s"] is not None],
    )
    yield _histogram(
        "hvlab_migration_blackout_seconds",
        "How long their guests stood still, of those completed.",
        BLACKOUT_S,
        [one["blackout_s"] for one in done if one["blackout_s"] is not None],
    )


def _under_way(attempts: Sequence[Data]) -> Iterator[Metric]:
    """What is seen of a migration while it lasts."""
    sent = [(one, float(one["pages_sent"] * PAGE_BYTES)) for one in attempts]
    labels = ("vm", "source", "target")

    def told(values: Iterable[tuple[Data, float]]) -> Samples:
        return (([one["vm"], one["source"], one["target"] or ""], value) for one, value in values)

    yield _gauges(
        "hvlab_migration_sent_bytes",
        "Memory that a migration under way has sent so far.",
        labels,
        told(sent),
    )
    yield _gauges(
        "hvlab_migration_sent_bytes_per_second",
        "What it has sent per second since it began.",
        labels,
        told((one, n / one["since_s"]) for one, n in sent if one["since_s"] > 0),
    )


def _gauge(name: str, meaning: str, value: float) -> Metric:
    return GaugeMetricFamily(name, meaning, value=float(value))


def _gauges(name: str, meaning: str, labels: Sequence[str], samples: Samples) -> Metric:
    family = GaugeMetricFamily(name, meaning, labels=labels)
    for values, value in samples:
        family.add_metric(values, float(value))
    return family


def _counter(name: str, meaning: str, labels: Sequence[str], samples: Samples) -> Metric:
    """Told as `name` with `_total` behind it."""
    family = CounterMetricFamily(name, meaning, labels=labels)
    for values, value in samples:
        family.add_metric(values, float(value))
    return family


def _histogram(name: str, meaning: str, bounds: Sequence[float], values: Sequence[float]) -> Metric:
    """A value that is exactly a bound belongs below it."""
    found = Counter(bisect_left(bounds, value) for value in values)
    below = accumulate(found[number] for number in range(len(bounds) + 1))
    ends = (*map(str, bounds), "+Inf")
    return HistogramMetricFamily(
        name, meaning, buckets=list(zip(ends, below, strict=True)), sum_value=sum(values)
    )
