"""Which wires of a lab are measured, what was set on them, and what came of it."""

import os
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from typing import Any

from lab.errors import LabError
from lab.home import LabRecord
from lab.links.impairment import CLEAN
from lab.links.measured import Measured, as_set, hindered
from lab.netns import records
from lab.process.procfs import waited_s
from lab.relay.asking import ask_relay
from lab.relay.faults import Way
from lab.relay.plan import PROBES
from lab.relay.wires import Wires
from lab.topology.marked_yaml import did_you_mean
from lab.topology.networks import CLASSES, TrafficClass
from lab.topology.topology import load_topology
from lab.wires import faults as network_faults
from lab.wires.probing import End, Probe

TRIES = 3
RELAY = "the relay"


@dataclass(frozen=True, slots=True)
class Row:
    """One way: what it was seen to do, and what of that is as it was set."""

    way: Way
    kind: TrafficClass
    probe: Probe
    measured: Measured
    as_set: dict[str, bool]
    sent_bytes: int | None
    received_bytes: int | None
    """Of this class by the sender's and the receiver's end meanwhile; None: nobody counts them."""

    late: tuple[str, ...]
    """Who had too little time, where a figure is off: it says nothing then. Want of time spoils no
    figure that is as it was set.
    """

    def public(self) -> dict[str, Any]:
        return {
            **asdict(self.way),
            "class": self.kind.value,
            "set": asdict(self.probe.was_set),
            "measured": {**asdict(self.measured), "loss": self.measured.loss},
            "as_set": self.as_set,
            "sent_bytes": self.sent_bytes,
            "received_bytes": self.received_bytes,
            "valid": not self.late,
            "late": list(self.late),
        }


def probes(
    record: LabRecord, network: str | None, word: str | None
) -> list[tuple[Way, TrafficClass, Probe]]:
    """Every way between two nodes on which something is to happen; all ways of a named network."""
    topology = load_topology(record.topology_path)
    if network is not None and network not in topology.networks:
        known = did_you_mean(network, topology.networks)
        raise LabError(f"there is no network {network!r}: {known}")
    if word is not None and word not in CLASSES:
        raise LabError(f"{word!r} is no class of traffic: {did_you_mean(word, CLASSES)}")
    if word is not None and record.fabric == network_faults.NETNS:
        raise LabError("on the fabric netns only traffic of no class is measured: leave it out")
    usual = "client" if record.fabric == network_faults.NETNS else "migration"
    kind = TrafficClass(word or usual)
    wires = Wires(topology)
    wires.hurt(network_faults.faults(record, records.cuts(record.state_dir)), 0.0)
    found = []
    for way in wires.ways():
        was_set = wires.whole(way, kind)
        if not {way.sender, way.receiver} <= topology.nodes.keys():
            continue
        if way.network == network or (network is None and was_set != CLEAN):
            ends = _end(record, way.sender, way.network), _end(record, way.receiver, way.network)
            found.append((way, kind, Probe(*ends, PROBES[kind], was_set)))
    return found


def _end(record: LabRecord, node: str, network: str) -> End:
    one = record.node(node)
    address = one.addresses[network]
    behind = {door.address: door.behind for door in network_faults.doors(record)}
    return End(address, behind.get(address, address), one.namespace)


def measure(record: LabRecord, chosen: list[tuple[Way, TrafficClass, Probe]]) -> Iterator[Row]:
    """One after the other, since they share wires; again if the machine had no time just then."""
    for way, kind, probe in chosen:
        row = _measured(record, way, kind, probe)
        for _ in range(TRIES - 1):
            if row.late:
                row = _measured(record, way, kind, probe)
        yield row


def _measured(record: LabRecord, way: Way, kind: TrafficClass, probe: Probe) -> Row:
    pids = {"hvlab": os.getpid()}
    if record.relays:
        pids[RELAY] = record.relays[0].pid
    begun_s, before = time.monotonic(), _counted(record, way, kind)
    waited = {who: waited_s(pid) for who, pid in pids.items()}
    measured = probe.measure()
    waited = {who: waited_s(pid) - waited[who] for who, pid in pids.items()}
    took_s, after = time.monotonic() - begun_s, _counted(record, way, kind)
    passed = {name: after[name] - before[name] for name in after}
    timers = {"hvlab": (probe.timers.late, probe.timers.count)}
    if passed:
        timers[RELAY] = passed["late"], passed["delivered"]
    found = as_set(probe.was_set, measured)
    return Row(
        way=way,
        kind=kind,
        probe=probe,
        measured=measured,
        as_set=found,
        sent_bytes=passed.get("out"),
        received_bytes=passed.get("in"),
        late=() if all(found.values()) else hindered(timers, waited, took_s),
    )


def _counted(record: LabRecord, way: Way, kind: TrafficClass) -> dict[str, int]:
    """What the relay has counted of a class at both ends of a way; empty where it does not."""
    if not record.relays:
        return {}
    answer = ask_relay(record, {"do": "counters"})
    found = {"late": answer["late"], "delivered": answer["delivered"]}
    if record.fabric == network_faults.NETNS or way.network not in record.relays[0].networks:
        return found
    found.update({"out": 0, "in": 0})
    for row in answer["wires"]:
        end = way.sender if row["way"] == "out" else way.receiver
        if (row["network"], row["host"], row["kind"]) == (way.network, end, kind.value):
            found[row["way"]] = row["delivered_bytes"]
    return found
