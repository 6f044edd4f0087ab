"""Read how much each traffic class has sent on a network of a running lab."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from lab.common.errors import LabError
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.netns import records
from lab.net.netns.plan import plan
from lab.net.relay.client import request_relay
from lab.process.home import Home, LabRecord
from lab.process.namespaces import run_in_namespace
from lab.topology.networks import CLASSES
from lab.topology.topology import load_topology
from protocol.io.os_errors import in_words

ALL_CLASSES = "all"
"""Stands for a class where the kernel has one queue, and so cannot tell the classes apart."""


@dataclass(slots=True)
class ClassTraffic:
    """The totals of one class over all NICs of a network."""

    sent_bytes: int = 0
    """In whole frames."""

    dropped_packets: int = 0
    """Dropped by a full queue at either end. Random loss and cuts do not count."""


def read_class_traffic(record: LabRecord, network: str) -> dict[str, ClassTraffic]:
    """Return the traffic by class name; empty if the fabric does not count on this network.

    For a rootless lab, the process must have joined its namespaces. Raises LabError or Inconclusive
    if the counters cannot be read.
    """
    read = _read_kernel if record.fabric == "netns" else _read_relay
    return totals_by_class(read(record, network))


def totals_by_class(counts: Iterable[tuple[str, ClassTraffic]]) -> dict[str, ClassTraffic]:
    totals: dict[str, ClassTraffic] = {}
    for name, traffic in counts:
        total = totals.setdefault(name, ClassTraffic())
        total.sent_bytes += traffic.sent_bytes
        total.dropped_packets += traffic.dropped_packets
    return {name: totals[name] for name in (*CLASSES, ALL_CLASSES) if name in totals}


def _read_relay(record: LabRecord, network: str) -> Iterator[tuple[str, ClassTraffic]]:
    if not record.relays or network not in record.relays[0].networks:
        return
    for name in CLASSES:
        yield name, ClassTraffic()
    for row in request_relay(record, {"do": "counters"})["wires"]:
        if row["network"] == network:
            sent_bytes = row["delivered_bytes"] if row["direction"] == "out" else 0
            yield row["kind"], ClassTraffic(sent_bytes, row["dropped"])


def container_traffic(
    counters: Mapping[str, Mapping[str, Sequence[int]]],
) -> Iterator[tuple[str, ClassTraffic]]:
    """Convert the result of `Interfaces.counters`."""
    for direction, queues in counters.items():
        for kind, (sent_bytes, dropped_packets) in queues.items():
            traffic = ClassTraffic(sent_bytes if direction == "out" else 0, dropped_packets)
            yield kind if len(queues) > 1 else ALL_CLASSES, traffic


def _read_kernel(record: LabRecord, network: str) -> Iterator[tuple[str, ClassTraffic]]:
    allocation = records.find_by_lab(Home.containing(record), record.name)
    if allocation is None:
        return
    topology = load_topology(record.topology_path)
    net_plan = plan(topology, allocation.names, "", allocation.operators, DEFAULT_PORTS)
    for nic in net_plan.nics:
        if nic.network == network and nic.shape is not None:
            yield from _read_interface(nic.namespace, nic.name)
            for name, inbound in _read_interface(net_plan.switch, nic.port):
                yield name, ClassTraffic(dropped_packets=inbound.dropped_packets)


def _read_interface(namespace: str, interface: str) -> Iterator[tuple[str, ClassTraffic]]:
    from pyroute2.netlink.exceptions import NetlinkError  # deferred: slow to import

    from lab.net.netns.provision import read_queue_counters

    try:
        queues = run_in_namespace(namespace, partial(read_queue_counters, interface))
    except (OSError, NetlinkError) as exc:
        raise LabError(
            f"cannot read the counters of {interface} in {namespace} ({in_words(exc)}): run the "
            "command as the user who started the lab"
        ) from exc
    for kind, (sent_bytes, dropped_packets) in queues.items():
        name = kind.value if len(queues) > 1 else ALL_CLASSES
        yield name, ClassTraffic(sent_bytes, dropped_packets)
