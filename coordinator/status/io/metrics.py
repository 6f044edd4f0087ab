"""Prometheus metrics, computed from the status snapshot.

Migration counters come from the store, so they continue after a coordinator restart or failover.
They include the records that retention has deleted.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import accumulate, takewhile
from operator import attrgetter
from typing import NamedTuple

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.metrics_core import Metric

from coordinator.eventlog.io.log_query import LEVELS
from coordinator.history.summary import Histogram, Summary, Totals
from coordinator.status import disk_io
from coordinator.status.snapshot import Data, StatusSnapshot
from coordinator.status.summary import vm_counts
from coordinator.status.vms import vm_activity
from coordinator.store.rows import VmRow
from protocol.api.attempts import Attempt
from protocol.api.disk_io import DiskIo
from protocol.api.nodes import NodeFacts
from protocol.names import PAGE_BYTES, NodeState, Outcome

Samples = Iterable[tuple[Sequence[str], float]]


class VmSample(NamedTuple):
    name: str
    node: str
    steps: int | None
    dirty_bytes_per_s: float | None
    running: bool | None
    disk_io: DiskIo | None


class DiskMetric(NamedTuple):
    """A figure of disk I/O, which VMs, volumes and nodes all have."""

    name: str
    help_text: str
    samples: Callable[[DiskIo], Samples]
    labels: tuple[str, ...] = ()
    is_counter: bool = True

    def build(
        self,
        subject: str,
        labels: Sequence[str],
        rows: Iterable[tuple[Sequence[str], DiskIo | None]],
    ) -> Metric:
        """Build the metric of a kind of `subject`. Each row starts with the values of `labels`."""
        samples = (
            ((*names, *more_names), value)
            for names, io in rows
            if io is not None
            for more_names, value in self.samples(io)
        )
        make = _counter if self.is_counter else _gauges
        name = f"hvlab_{subject}_disk_{self.name}"
        return make(name, self.help_text, (*labels, *self.labels), samples)


DISK_METRICS = (
    DiskMetric(
        "operations",
        "Completed disk requests.",
        lambda io: [(["read"], io["reads"]), (["write"], io["writes"]), (["flush"], io["flushes"])],
        labels=("operation",),
    ),
    DiskMetric(
        "bytes",
        "Bytes read and written.",
        lambda io: [(["read"], io["read_bytes"]), (["write"], io["written_bytes"])],
        labels=("operation",),
    ),
    DiskMetric(
        "latency_seconds",
        "Sum of the times that completed disk requests took.",
        lambda io: [((), io["total_latency_s"])],
    ),
    DiskMetric(
        "redirected_bytes",
        "Bytes read or written through a volume's owner.",
        lambda io: [([network], size) for network, size in io["redirected_bytes"].items()],
        labels=("network",),
    ),
    DiskMetric(
        "stall_seconds",
        "Time for which the oldest unfinished disk request has waited.",
        lambda io: [((), io["stall_s"])],
        is_counter=False,
    ),
    DiskMetric(
        "longest_stall_seconds",
        "Longest wait of a disk request.",
        lambda io: [((), io["longest_stall_s"])],
        is_counter=False,
    ),
)


def collect_metrics(
    snapshot: StatusSnapshot, events: Mapping[str, int], summary: Summary | None = None
) -> Iterator[Metric]:
    """Yield all metrics but those with a sample for each VM. `events` has the counts by level.

    `summary` counts the attempts that are not in the cache. A follower reports only leadership and
    the term, so that a sum over all coordinators counts nothing twice.
    """
    leads_help = "1 if this coordinator is the leader, else 0."
    yield _gauge("hvlab_coordinator_leads", leads_help, snapshot.leads)
    yield _gauge("hvlab_term", "Term of the current leader.", snapshot.overview["term"])
    if snapshot.state.is_mirror:
        return
    yield from _quorum_metrics(snapshot)
    yield from _node_metrics(snapshot.node_facts)
    yield _route_metric(snapshot)
    yield _vm_counts(snapshot)
    yield from _volume_metrics(snapshot.volumes)
    yield from _disk_metrics(snapshot)
    yield from _migration_metrics(_migration_totals(snapshot, summary or Summary()))
    yield from _active_migration_metrics(snapshot.open_attempts)
    yield _counter(
        "hvlab_events",
        "Events logged since the first scrape of this coordinator.",
        ("level",),
        (([level], events.get(level, 0)) for level in LEVELS),
    )


def _quorum_metrics(snapshot: StatusSnapshot) -> Iterator[Metric]:
    votes, view = snapshot.quorum, snapshot.view
    has_quorum = votes["has_quorum"] if votes["known"] else None
    present = votes["present"] if votes["known"] else None
    yield _gauge("hvlab_quorum", "1 if the cluster has quorum, else 0.", has_quorum)
    yield _gauge("hvlab_votes", "Total votes in the cluster.", votes["votes"])
    yield _gauge("hvlab_votes_present", "Votes currently present.", present)
    yield _gauge("hvlab_votes_needed", "Votes needed for quorum.", votes["needed"])
    yield _gauge(
        "hvlab_view", "Number of the latest membership view.", view["number"] if view else 0
    )


def _node_metrics(nodes: Sequence[NodeFacts]) -> Iterator[Metric]:
    states = Counter(node["state"] for node in nodes)
    yield _gauges(
        "hvlab_nodes",
        "Number of nodes by state.",
        ("state",),
        (([state.value], states[state.value]) for state in NodeState),
    )
    yield _gauges(
        "hvlab_node_memory_bytes",
        "Total node memory for VMs.",
        ("node",),
        (([node["name"]], node["memory_bytes"]) for node in nodes),
    )
    yield _gauges(
        "hvlab_node_memory_free_bytes",
        "Node memory available for VMs.",
        ("node",),
        (([node["name"]], node["memory_free_bytes"]) for node in nodes),
    )
    yield _gauges(
        "hvlab_node_lease_seconds",
        "Time left on the node's lease.",
        ("node",),
        (([node["name"]], node["lease_s"]) for node in nodes if node["lease_s"] is not None),
    )
    yield _gauges(
        "hvlab_node_silent_seconds",
        "Time since a connected node last reported.",
        ("node",),
        (([node["name"]], node["silent_s"]) for node in nodes if node["silent_s"] is not None),
    )


def _route_metric(snapshot: StatusSnapshot) -> Metric:
    routes = Counter[tuple[str, bool]]()
    for agent in filter(None, map(snapshot.state.agents.by_node, snapshot.node_names)):
        routes.update(map(attrgetter("network", "up"), agent.routes))
    networks = sorted({network for network, _ in routes})
    return _gauges(
        "hvlab_heartbeat_routes",
        "Number of node-to-node heartbeat routes by network and state.",
        ("network", "state"),
        (
            ([network, state], routes[network, up])
            for network in networks
            for state, up in (("up", True), ("down", False))
        ),
    )


def _vm_counts(snapshot: StatusSnapshot) -> Metric:
    samples = (
        ((node, state), count)
        for node in sorted(snapshot.state.cache.ownership.nodes())
        for state, count in vm_counts(snapshot.table, node).items()
    )
    return _gauges("hvlab_vms", "Number of VMs by node and state.", ("node", "state"), samples)


def vm_sample(snapshot: StatusSnapshot, row: VmRow) -> VmSample:
    now = vm_activity(snapshot.state, row)
    return VmSample(
        name=row.name,
        node=row.owner,
        steps=now.steps,
        dirty_bytes_per_s=now.dirty_bytes_per_s,
        running=now.running,
        disk_io=disk_io.of_vm(snapshot.state, row),
    )


def _vm_dirty_rates(vms: Sequence[VmSample]) -> Metric:
    return _gauges(
        "hvlab_vm_dirty_bytes_per_second",
        "Rate at which the guest dirties memory.",
        ("vm",),
        (([vm.name], vm.dirty_bytes_per_s) for vm in vms if vm.dirty_bytes_per_s is not None),
    )


def _vms_running(vms: Sequence[VmSample]) -> Metric:
    return _gauges(
        "hvlab_vm_running",
        "1 if the guest is running on this node, 0 if it is paused or off.",
        ("vm", "node"),
        (([vm.name, vm.node], vm.running) for vm in vms if vm.running is not None),
    )


def _vm_steps(vms: Sequence[VmSample]) -> Metric:
    # Steps are unreported for a moment after a migration; 0 would look like a counter reset.
    return _counter(
        "hvlab_vm_steps",
        "Workload steps completed by the guest; for a service, requests answered.",
        ("vm",),
        (([vm.name], vm.steps) for vm in vms if vm.steps),
    )


def _vm_disk_metric(metric: DiskMetric, vms: Sequence[VmSample]) -> Metric:
    return metric.build("vm", ("vm",), (([vm.name], vm.disk_io) for vm in vms))


VM_METRICS: tuple[Callable[[Sequence[VmSample]], Metric], ...] = (
    _vm_dirty_rates,
    _vms_running,
    _vm_steps,
    *(partial(_vm_disk_metric, metric) for metric in DISK_METRICS),
)
"""The metrics with a sample for each VM, which can be built for a few VMs at a time."""


def _volume_metrics(volumes: Sequence[Data]) -> Iterator[Metric]:
    yield _gauges(
        "hvlab_volume_owner",
        "1 for the node that owns the shared volume.",
        ("volume", "node"),
        (
            ([volume["name"], volume["owner"]], 1)
            for volume in volumes
            if volume["owner"] is not None
        ),
    )
    for name, help_text, key in (
        ("hvlab_volume_size_bytes", "Size of the shared volume.", "size_bytes"),
        ("hvlab_volume_free_bytes", "Free space on the shared volume.", "free_bytes"),
    ):
        samples = (([volume["name"]], volume[key]) for volume in volumes if volume[key] is not None)
        yield _gauges(name, help_text, ("volume",), samples)


def _disk_metrics(snapshot: StatusSnapshot) -> Iterator[Metric]:
    nodes = [([node["name"]], node["disk_io"]) for node in snapshot.node_facts]
    # By node, because a volume's sum falls when a node leaves, which would look like a reset.
    volumes = [
        ([volume["name"], node["node"]], node["disk_io"])
        for volume in snapshot.volumes
        for node in volume["nodes"]
    ]
    for metric in DISK_METRICS:
        yield metric.build("node", ("node",), nodes)
        yield metric.build("volume", ("volume", "node"), volumes)


def _migration_totals(snapshot: StatusSnapshot, summary: Summary) -> Totals:
    """Return the summary's totals plus the attempts that it has not counted."""
    totals, cached = Totals.read(summary.totals.data()), snapshot.state.cache.attempts
    later = takewhile(lambda row: row.id > summary.through, cached.newest_first())
    for number in summary.uncounted.union(row.id for row in later):
        if (row := cached.get(number)) is not None:
            active = snapshot.active.get(number)
            totals.add(row if active is None else active.measurements.merge_into(row))
    return totals


def _migration_metrics(totals: Totals) -> Iterator[Metric]:
    yield _counter(
        "hvlab_migrations",
        "Finished live migrations by outcome.",
        ("outcome",),
        (([outcome.value], totals.outcomes[outcome.value]) for outcome in Outcome),
    )
    yield _counter(
        "hvlab_migration_wire_bytes",
        "Bytes sent over the network by migration rounds.",
        (),
        [((), totals.wire_bytes)],
    )
    yield _histogram(
        "hvlab_migration_seconds",
        "Duration of completed migrations, from request to end.",
        totals.duration_s,
    )
    yield _histogram(
        "hvlab_migration_blackout_seconds",
        "Guest downtime of completed migrations.",
        totals.blackout_s,
    )


def _active_migration_metrics(attempts: Sequence[Attempt]) -> Iterator[Metric]:
    """Yield the metrics of migrations in progress."""
    active = [(attempt, live) for attempt in attempts if (live := attempt["live"]) is not None]
    labels = ("vm", "source", "target")

    def samples(values: Iterable[tuple[Attempt, float]]) -> Samples:
        return (
            ([attempt["vm"], attempt["source"], attempt["target"] or ""], value)
            for attempt, value in values
        )

    yield _gauges(
        "hvlab_migration_sent_bytes",
        "Memory sent so far by a migration in progress.",
        labels,
        samples((attempt, live["pages_sent"] * PAGE_BYTES) for attempt, live in active),
    )
    yield _gauges(
        "hvlab_migration_sent_bytes_per_second",
        "Average send rate of a migration in progress.",
        labels,
        samples(
            (attempt, live["pages_sent"] * PAGE_BYTES / live["seconds"])
            for attempt, live in active
            if live["seconds"] > 0
        ),
    )


def _gauge(name: str, help_text: str, value: float | None) -> Metric:
    return _gauges(name, help_text, (), [] if value is None else [((), value)])


def _gauges(name: str, help_text: str, labels: Sequence[str], samples: Samples) -> Metric:
    family = GaugeMetricFamily(name, help_text, labels=labels)
    for values, value in samples:
        family.add_metric(values, float(value))
    return family


def _counter(name: str, help_text: str, labels: Sequence[str], samples: Samples) -> Metric:
    """Build a counter, which is exposed as `name` plus `_total`."""
    family = CounterMetricFamily(name, help_text, labels=labels)
    for values, value in samples:
        family.add_metric(values, float(value))
    return family


def _histogram(name: str, help_text: str, values: Histogram) -> Metric:
    ends = (*map(str, values.bounds), "+Inf")
    buckets = list(zip(ends, accumulate(values.counts), strict=True))
    return HistogramMetricFamily(name, help_text, buckets=buckets, sum_value=values.total)
