"""Records the faults of a live lab: whom they hit, and what they may do there."""

import itertools
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from lab.common.errors import LabError
from lab.deploy.launch import ROLE_NUMBERS
from lab.faults.active import ActiveFaults
from lab.faults.impact import LOSES_ANY, LOSES_SAN
from lab.faults.listing import ListedFault
from lab.faults.live import LIVE_FAULTS, TargetKind
from lab.faults.network import parse_groups
from lab.faults.options import FIELDS
from lab.process.clock import STEADY_OFFSET_S, steady_time
from lab.process.home import LabRecord
from lab.topology.networks import nic
from lab.topology.san import SAN
from lab.topology.topology import load_stored_topology
from lab.verify.checker.causes import AFTERMATH_S
from lab.verify.checker.outside import impact_as_data
from lab.verify.checker.record import Fault
from lab.verify.recording.fault_impacts import Layout, NamedFault, fault_impact
from lab.verify.recording.file import ChangeFilter
from protocol.naming import resolve

FAST_BYTES_PER_S = 10**9 // 8
CLIENT_ROLE = ROLE_NUMBERS["ClusterAndClient"]


def layout_of(lab: LabRecord, networks: Sequence[Mapping[str, Any]]) -> Layout:
    in_use = [network for network in networks if network["role"]]
    in_use.sort(key=lambda network: network["metric"])
    return Layout(
        nodes=[node.name for node in lab.nodes],
        coordinators=[coordinator.name for coordinator in lab.coordinators],
        stores=[store.name for store in lab.stores],
        cluster_networks=[network["name"] for network in in_use],
        client_networks=[network["name"] for network in in_use if network["role"] == CLIENT_ROLE],
        san_networks=list(lab.san.addresses) if lab.sans else [],
    )


def find_sides(
    lab: LabRecord, fault: NamedFault, victims: Sequence[str]
) -> tuple[Sequence[str], Sequence[str]]:
    """Return the hosts or VMs that a fault has hit, and those on the other side of a cut."""
    peers = [str(fault.options["peer"])] if "peer" in fault.options else []
    match LIVE_FAULTS[fault.name].target_kind:
        case TargetKind.NETWORK:
            victims = [str(fault.options["node"])] if "node" in fault.options else []
        case TargetKind.GROUPS:
            groups = sorted(parse_groups(lab, " ".join(victims)), key=len)
            peers = groups.pop() if len(groups) > 1 else []
            victims = [host for group in groups for host in group]
    return victims, peers


def has_slow_links(lab: LabRecord) -> bool:
    """Return whether a link loses or delays packets, or is so slow that guests can fill it."""
    try:
        topology = load_stored_topology(lab.topology_path)
    except (LabError, OSError):
        return True
    nics = [
        nic(topology, node, name) for node in topology.nodes for name in topology.networks_of(node)
    ]
    wires = [*nics, *(site.wan for site in topology.sites.values())]
    return any(
        wire.loss or wire.delay or (wire.rate or FAST_BYTES_PER_S) < FAST_BYTES_PER_S
        for wire in wires
    )


class FaultRecorder:
    """Follows the history of the lab's list, which also has faults that lasted only a moment."""

    def __init__(self, changes: ChangeFilter) -> None:
        self.layout = Layout()
        self._changes = changes
        self._from_s = steady_time() - AFTERMATH_S
        self._lines: dict[int, Fault] = {}

    def sample(self, lab: LabRecord) -> None:
        try:
            listing = ActiveFaults(lab).stored()
        except LabError:  # every command on faults reports a damaged list
            return
        began_s: dict[int, float] = {}
        ended_s: dict[int, float] = {}
        for row in listing.history:
            at_s = row["boottime_s"] + STEADY_OFFSET_S if "boottime_s" in row else row["at"]
            (ended_s if row["change"] == "ended" else began_s)[row["id"]] = at_s
        new = {
            row["id"]: _parse_fault(row)
            for row in reversed(listing.history)
            if row["id"] not in self._lines and ended_s.get(row["id"], 0.0) > self._from_s
        }
        new |= {
            each.id: each for each in listing.faults if each.since and each.id not in self._lines
        }
        for fault in new.values():
            if not (fault.is_detected and fault.name in ("kill", "pause")):  # see `program` lines
                self._lines[fault.id] = self._line(lab, fault, began_s.get(fault.id, self._from_s))
        for number, line in self._lines.items():
            if line.ended_s is None:
                self._lines[number] = replace(line, at=steady_time(), ended_s=ended_s.get(number))
                self._changes.write_if_changed(str(number), self._lines[number])

    def _line(self, lab: LabRecord, fault: ListedFault, began_s: float) -> Fault:
        line = Fault(
            at=began_s, id=fault.id, text=str(fault), began_s=began_s, is_detected=fault.is_detected
        )
        if fault.name == "clock":
            return line
        row = LIVE_FAULTS.get(fault.name)
        if row is None:
            return replace(line, impact=impact_as_data(LOSES_ANY), is_detected=True)
        is_one = row.target_kind in (TargetKind.VM, TargetKind.GROUPS)
        targets = [fault.target] if is_one else list(filter(None, fault.target.split(",")))
        programs = [program.name for program in lab.programs]
        victims, peers = (
            tuple(resolve(name, programs) for name in side)
            for side in find_sides(lab, fault, targets)
        )
        impact = fault_impact(fault, [*victims, *peers], self.layout)
        is_narrowed = not fault.options.keys().isdisjoint(FIELDS.keys() - {"agent-only"})
        return replace(
            line,
            victims=(SAN,) if impact is LOSES_SAN else victims,
            peers=peers,
            impact=impact_as_data(impact),
            silences=bool(row.stops_guests) and impact.is_loss and not is_narrowed,
        )


def _parse_fault(row: Mapping[str, Any]) -> ListedFault:
    """The history has each fault as the words of its command line."""
    name, *words = shlex.split(row["fault"])
    target = itertools.takewhile(lambda word: not word.startswith("--"), words)
    options: dict[str, str | bool] = {
        word.removeprefix("--"): value.startswith("--") or value
        for word, value in itertools.pairwise([*words, "--"])
        if word.startswith("--")
    }
    return ListedFault(
        id=row["id"],
        name=name,
        target=" ".join(target),
        options=options,
        is_detected=row["change"] == "detected",
    )
