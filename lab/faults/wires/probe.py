"""Selection of the links to measure, and comparison of each measurement with the link's
settings.
"""

import contextlib
import os
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from functools import partial
from typing import Any

import psutil

from agent.migration.io.load_meter import listener_pid
from lab.common.errors import LabError
from lab.deploy.shared_folder import borrow_socket
from lab.faults.wires import faults as network_faults
from lab.faults.wires.probing import Endpoint, Probe
from lab.net.compose import RELAY_LOAD_SOCKET
from lab.net.fabric.layout import SUPERVISED
from lab.net.links.impairment import CLEAN
from lab.net.links.measured import CpuUse, Measured, compare_with_settings, starved_processes
from lab.net.netns import records
from lab.net.relay.client import request_relay
from lab.net.relay.faults import NetworkPath
from lab.net.relay.network import NetworkModel
from lab.net.relay.plan import PROBES
from lab.process.home import LabRecord
from lab.process.procfs import cpu_times, run_queue_wait_s
from lab.topology.marked_yaml import did_you_mean
from lab.topology.networks import CLASSES, TrafficClass
from lab.topology.topology import load_topology

MAX_TRIES = 3
RELAY = "the relay"


@dataclass(frozen=True, slots=True)
class LinkMeasurement:
    """The measurement of one direction of a link, and which of its values match the settings."""

    path: NetworkPath
    kind: TrafficClass
    probe: Probe
    measured: Measured
    as_set: dict[str, bool]
    sent_bytes: int | None
    received_bytes: int | None
    """The bytes of this class that the relay counted at each end; None if it does not count
    them.
    """

    late: tuple[str, ...]
    """The processes that were short of CPU time, which makes a mismatch inconclusive.

    Empty if all values match, since those are valid regardless.
    """

    def as_data(self) -> dict[str, Any]:
        return {
            **asdict(self.path),
            "class": self.kind.value,
            "set": asdict(self.probe.impairment),
            "measured": {**asdict(self.measured), "loss": self.measured.loss},
            "as_set": self.as_set,
            "sent_bytes": self.sent_bytes,
            "received_bytes": self.received_bytes,
            "valid": not self.late,
            "late": list(self.late),
        }


def select_probes(
    record: LabRecord, network: str | None, class_name: str | None
) -> list[tuple[NetworkPath, TrafficClass, Probe]]:
    """Return a probe for each direction of each link between nodes that has an impairment, or for
    all links of `network` if it is given.
    """
    topology = load_topology(record.topology_path)
    if network is not None and network not in topology.networks:
        known = did_you_mean(network, topology.networks)
        raise LabError(f"unknown network {network!r}: {known}")
    if class_name is not None and class_name not in CLASSES:
        raise LabError(f"unknown traffic class {class_name!r}: {did_you_mean(class_name, CLASSES)}")
    # The kernel tells the classes apart by the ports that the lab's programs already use.
    has_classes = record.fabric not in (network_faults.NETNS, SUPERVISED)
    if class_name is not None and not has_classes:
        where = "a Compose lab" if record.fabric == SUPERVISED else "the netns fabric"
        raise LabError(f"{where} can measure only unclassified traffic: omit --class")
    default_class = "migration" if has_classes else "client"
    kind = TrafficClass(class_name or default_class)
    wires = NetworkModel(topology)
    wires.set_faults(network_faults.link_faults(record, records.cuts(record.state_dir)), 0.0)
    probes = []
    for path in wires.paths():
        impairment = wires.path_impairment(path, kind)
        if not {path.sender, path.receiver} <= topology.nodes.keys():
            continue
        if path.network == network or (network is None and impairment != CLEAN):
            probes.append(
                (
                    path,
                    kind,
                    Probe(
                        sender=_endpoint(record, path.sender, path.network),
                        receiver=_endpoint(record, path.receiver, path.network),
                        port=PROBES[kind],
                        impairment=impairment,
                    ),
                )
            )
    return probes


def _endpoint(record: LabRecord, node: str, network: str) -> Endpoint:
    node_record = record.node(node)
    address = node_record.addresses[network]
    if record.fabric == SUPERVISED:
        return Endpoint(address, address, borrow=partial(borrow_socket, record, node))
    behind = {listener.address: listener.behind for listener in network_faults.listeners(record)}
    return Endpoint(address, behind.get(address, address), node_record.namespace)


def measure(
    record: LabRecord, chosen: list[tuple[NetworkPath, TrafficClass, Probe]]
) -> Iterator[LinkMeasurement]:
    """Run the probes one at a time, since they share links.

    Retry one that was short of CPU time.
    """
    for path, kind, probe in chosen:
        row = _measure_once(record, path, kind, probe)
        for _ in range(MAX_TRIES - 1):
            if row.late:
                row = _measure_once(record, path, kind, probe)
        yield row


def _measure_once(
    record: LabRecord, path: NetworkPath, kind: TrafficClass, probe: Probe
) -> LinkMeasurement:
    pids = {"hvlab": os.getpid()}
    if record.relays:
        pids[RELAY] = record.relays[0].pid
    elif in_containers := listener_pid(record.state_dir / RELAY_LOAD_SOCKET):
        pids[RELAY] = in_containers
    begun_s, before = time.monotonic(), _relay_counters(record, path, kind)
    uses = {name: _cpu_use(pid) for name, pid in pids.items()}
    measured = probe.measure()
    uses = {name: _cpu_use(pid).since(uses[name]) for name, pid in pids.items()}
    elapsed_s, after = time.monotonic() - begun_s, _relay_counters(record, path, kind)
    passed = {name: after[name] - before[name] for name in after}
    as_set = compare_with_settings(probe.impairment, measured)
    return LinkMeasurement(
        path=path,
        kind=kind,
        probe=probe,
        measured=measured,
        as_set=as_set,
        sent_bytes=passed.get("out"),
        received_bytes=passed.get("in"),
        late=starved_processes(probe.impairment, measured, uses, elapsed_s),
    )


def _cpu_use(pid: int) -> CpuUse:
    ran_s = 0.0
    with contextlib.suppress(psutil.Error):  # a relay that has ended is reported by its client
        times = psutil.Process(pid).cpu_times()
        ran_s = times.user + times.system
    return CpuUse(ran_s, run_queue_wait_s(pid) + cpu_times().stolen_s)


def _relay_counters(record: LabRecord, path: NetworkPath, kind: TrafficClass) -> dict[str, int]:
    """Return the relay's counters for a class at both ends of a link; empty without a relay."""
    if not record.relays:
        return {}
    reply = request_relay(record, {"do": "counters"})
    if record.fabric == network_faults.NETNS or path.network not in record.relays[0].networks:
        return {}
    counters = {"out": 0, "in": 0}
    for row in reply["wires"]:
        if row["direction"] not in counters:
            continue
        end = path.sender if row["direction"] == "out" else path.receiver
        if (row["network"], row["host"], row["kind"]) == (path.network, end, kind.value):
            counters[row["direction"]] = row["delivered_bytes"]
    return counters
