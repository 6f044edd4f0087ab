"""Link faults for `hvlab fault cut`, `packet-loss`, `slow` and `heal`.

They are applied as kernel rules on the netns and container fabrics, and in the relay on loopback.
The VM switch applies them to the frames of Linux guests.
"""

import itertools
import json
import os
from collections.abc import Callable
from dataclasses import asdict, replace
from pathlib import Path

from lab.common.errors import LabError, UnknownNode
from lab.deploy import shared_folder
from lab.net.fabric.cuts import Cut, Direction, host_cuts, spare_tunnels, with_cut
from lab.net.fabric.layout import DEFAULT_PORTS, SUPERVISED
from lab.net.fabric.switch_config import container_folder
from lab.net.netns import records
from lab.net.netns import relayed as detours
from lab.net.netns.plan import hosts
from lab.net.relay.client import request_relay
from lab.net.relay.faults import Fault, classes_of, dump, faults_of
from lab.net.relay.plan import Listener, load
from lab.net.vmswitch import control
from lab.process.home import Home, LabRecord, locked
from lab.topology.fabric_support import KERNEL_RATE_MIN
from lab.topology.marked_yaml import did_you_mean
from lab.topology.networks import CLASSES, hosts_on
from lab.topology.topology import load_topology
from protocol.remedies import Action, Remedy
from protocol.units import exact_bit_rate

NETNS = "netns"
DIRECTIONS = ("both", "out", "in")


def check_has_links(record: LabRecord) -> None:
    if not _has_rules(record) and not record.relays:
        raise LabError(
            f"links of lab {record.name!r} cannot be cut or slowed: start it with a relay, or on "
            f"the fabric {NETNS}",
            remedies=(Remedy((Action.USE_RELAY,)), Remedy((Action.USE_NETNS,))),
        )


def parse_direction(direction: str) -> Direction:
    if direction not in DIRECTIONS:
        raise LabError(f"invalid direction {direction!r}: {did_you_mean(direction, DIRECTIONS)}")
    return "out" if direction == "out" else "in" if direction == "in" else "both"


def build_cuts(
    record: LabRecord,
    host: str,
    *,
    network: str | None = None,
    peer: str | None = None,
    direction: str = "both",
    kind: str | None = None,
    port: int | None = None,
    share: float = 1.0,
) -> tuple[Cut, ...]:
    """Validate the arguments and return one cut for each matching network.

    Raises LabError if invalid.
    """
    check_has_links(record)
    topology = load_topology(record.topology_path)
    for name in (host, *((peer,) if peer else ())):
        if name not in hosts(topology):
            known = ", ".join(hosts(topology))
            raise UnknownNode(f"lab {record.name!r} has no host {name!r}: its hosts are {known}")
    if peer == host:
        raise LabError(f"{host} has no link to itself: name another node, or omit --peer")
    if network is not None and network not in topology.networks:
        raise LabError(f"unknown network {network!r}: {did_you_mean(network, topology.networks)}")
    if kind is not None and kind not in CLASSES:
        raise LabError(f"unknown traffic class {kind!r}: {did_you_mean(kind, CLASSES)}")
    direction = parse_direction(direction)
    networks = [
        net
        for net in (topology.networks if network is None else (network,))
        if host in hosts_on(topology, net) and (not peer or peer in hosts_on(topology, net))
    ]
    if not networks:
        others = f" in common with {peer}" if peer else ""
        raise LabError(f"{host} has no matching network{others}: there is nothing to cut")
    return tuple(
        Cut(
            host=host,
            network=net,
            peer=peer or "",
            direction=direction,
            kind=kind or "",
            port=port or 0,
            share=share,
        )
        for net in networks
    )


def build_slowdowns(
    record: LabRecord, where: tuple[Cut, ...], rate_bytes_per_s: int, delay_s: float
) -> tuple[Cut, ...]:
    """Return faults that limit the rate of these links, add a delay, or both, as separate
    faults.
    """
    if _has_rules(record) and host_cuts(where) and 0 < rate_bytes_per_s < KERNEL_RATE_MIN:
        raise LabError(
            f"{exact_bit_rate(rate_bytes_per_s)} is below the minimum rate of this fabric: "
            f"choose at least {exact_bit_rate(KERNEL_RATE_MIN)}"
        )
    rates = [replace(cut, rate_bytes_per_s=rate_bytes_per_s) for cut in where if rate_bytes_per_s]
    return (*rates, *(replace(cut, delay_s=delay_s) for cut in where if delay_s))


def cut(record: LabRecord, added: tuple[Cut, ...]) -> tuple[Cut, ...]:
    """Add faults, and return all that are now active."""
    check_applicable(record, added)

    def change(active: tuple[Cut, ...]) -> tuple[Cut, ...]:
        for cut in added:
            active = with_cut(active, cut)
        return active

    return _update_cuts(record, change)


def reapply(record: LabRecord) -> None:
    """Give a restarted relay the rules that are in force."""
    _update_cuts(record, lambda active: active)


def follow_topology(record: LabRecord) -> None:
    """Give the links of a running lab the settings of its stored topology. Faults stay."""
    with locked(_lock_path(record)):
        if record.relays:
            request_relay(record, {"do": "reload"})
        if record.fabric == NETNS:
            from lab.faults.wires.rewiring import rewire  # deferred: it loads the netlink library

            cuts = _for_fabric(record, records.cuts(record.state_dir))
            rewire(record, cuts, cuts, reshapes_all=True)


def replace_all(record: LabRecord, cuts: tuple[Cut, ...]) -> None:
    """Put exactly these rules in force."""
    _update_cuts(record, lambda _active: cuts)


def matched_flows(record: LabRecord) -> set[str]:
    """Return the `Cut.flows` of which a packet has met a rule since the rules last changed."""
    if record.fabric == SUPERVISED:
        return shared_folder.matched_flows(record)
    if _has_rules(record):
        from lab.net.netns import nftables  # deferred: it loads the netlink library

        allocation = records.find_by_lab(Home.containing(record), record.name)
        return set(nftables.matched_flows(allocation.names.switch if allocation else ""))
    known = listeners(record)
    with locked(_lock_path(record)):
        cuts = records.cuts(record.state_dir)
        counts = request_relay(record, {"do": "hits"})["hits"]
    flows = [flow for cut in cuts if any(faults_of(cut, known)) for flow in cut.flows.values()]
    return set(itertools.compress(flows, counts))


def hits_on_frames(record: LabRecord) -> set[Cut]:
    """Return the cuts that have dropped or delayed a guest's frame since the rules last changed."""
    return control.read_hits(_switch_folder(record))


def _switch_folder(record: LabRecord) -> Path:
    in_container = container_folder(os.environ) if record.fabric == SUPERVISED else None
    return in_container or record.state_dir


def _has_rules(record: LabRecord) -> bool:
    """Return whether the fabric can drop packets with kernel rules."""
    return record.fabric in (NETNS, SUPERVISED)


def check_applicable(record: LabRecord, cuts: tuple[Cut, ...]) -> None:
    """Raise LabError unless all cuts can be applied.

    On loopback, only relayed traffic can be affected. The cuts of VMs need nothing of the fabric.
    """
    cuts = host_cuts(cuts)
    if not cuts:
        return
    if not _has_rules(record):
        relayed = record.relays[0].networks
        if direct := [cut.network for cut in cuts if cut.network not in relayed]:
            other = f"choose the network {relayed[0]}, or " if relayed else ""
            raise LabError(
                f"lab {record.name!r} has no relay on {', '.join(direct)}: {other}start the lab "
                "with a relay",
                remedies=(Remedy((Action.USE_RELAY,)),),
            )
    by_class = [cut for cut in cuts if cut.slowdown or not _has_rules(record)]
    if any(cut.port and not classes_of(cut, listeners(record)) for cut in by_class):
        of_class = f" for {cuts[0].kind} traffic" if cuts[0].kind else ""
        raise LabError(
            f"no program of the lab listens on port {cuts[0].port}{of_class}: use --class without "
            "--port"
        )


def _update_cuts(
    record: LabRecord, change: Callable[[tuple[Cut, ...]], tuple[Cut, ...]]
) -> tuple[Cut, ...]:
    with locked(_lock_path(record)):
        before = records.all_cuts(record.state_dir)
        after = change(before)
        _set_in_fabric(record, _for_fabric(record, before), _for_fabric(record, after))
        records.write_cuts(record.state_dir, after)
        control.reload_cuts(_switch_folder(record))
    return after


def _for_fabric(record: LabRecord, cuts: tuple[Cut, ...]) -> tuple[Cut, ...]:
    """Return the cuts that the fabric applies. Those of containers spare no tunnel."""
    if record.fabric == SUPERVISED:
        return host_cuts(cuts)
    return spare_tunnels(host_cuts(cuts), [node.name for node in record.nodes])


def _set_in_fabric(record: LabRecord, before: tuple[Cut, ...], after: tuple[Cut, ...]) -> None:
    if not before and not after:
        return  # only VMs have faults, and the lab may have no relay
    if record.fabric == NETNS:
        from lab.faults.wires.rewiring import rewire  # deferred: it loads the netlink library

        rewire(record, before, after)
    elif record.fabric == SUPERVISED:
        shared_folder.rewire(record, before, after)
    else:
        request_relay(record, {"do": "hurt", "faults": dump(link_faults(record, after))})


def link_faults(record: LabRecord, cuts: tuple[Cut, ...]) -> list[Fault]:
    """Translate cuts into faults on the links between hosts."""
    known = listeners(record)
    return [fault for cut in cuts for fault in faults_of(cut, known)]


def listeners(record: LabRecord) -> list[Listener]:
    """Return the listeners whose ports identify the traffic classes; none on loopback without a
    relay.
    """
    if record.fabric in (NETNS, SUPERVISED):
        return detours.class_listeners(DEFAULT_PORTS)
    if not record.relays:
        return []
    return load(json.loads((record.state_dir / "relay.json").read_text(encoding="utf-8")))


def _lock_path(record: LabRecord) -> Path:
    return record.state_dir / "cuts.lock"


def cuts_as_data(active: tuple[Cut, ...]) -> list[dict[str, object]]:
    return [asdict(cut) for cut in active]
