"""Selection of the links to measure, and comparison of each measurement with the link's
settings.
"""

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
    """The measurement of one direction of a link, and which of its values match the settings."""

    way: Way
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
    """Return a probe for each direction of each link between nodes that has an impairment, or for
    all links of `network` if it is given.
    """
    topology = load_topology(record.topology_path)
    if network is not None and network not in topology.networks:
        known = did_you_mean(network, topology.networks)
        raise LabError(f"unknown network {network!r}: {known}")
    if word is not None and word not in CLASSES:
        raise LabError(f"unknown traffic class {word!r}: {did_you_mean(word, CLASSES)}")
    if word is not None and record.fabric == network_faults.NETNS:
        raise LabError("the netns fabric can measure only unclassified traffic: omit --class")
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
    """Run the probes one at a time, since they share links.

    Retry one that was short of CPU time.
    """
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
    """Return the relay's counters for a class at both ends of a link; empty without a relay."""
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
