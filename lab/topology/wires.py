"""Whether a topology's wires fit each other: addresses, classes, heartbeats, sites, switches."""

import itertools
from collections.abc import Iterator
from typing import TYPE_CHECKING

from lab.topology.marked_yaml import Place, did_you_mean
from lab.topology.networks import Nic, Wire, hosts_on, nic, own_words, site_of
from protocol.units import exact_bit_rate, exact_seconds

if TYPE_CHECKING:
    from lab.topology.topology import Topology

Problem = tuple[Place, str]

INTERFACE_CHARS_MAX = 15
"""A network gives its name to an interface of each node, and Linux has no room for more."""

HEARTBEAT_WIRE_BYTES = 256
"""Of a heartbeat, or of its answer, with all headers, where names are as long as they may be."""


def check_wires(topology: "Topology") -> Iterator[Problem]:
    yield from _interfaces(topology)
    yield from _addresses(topology)
    yield from _numbers(topology)
    yield from _classes(topology)
    yield from _site_names(topology)


def check_paths(topology: "Topology") -> Iterator[Problem]:
    """What is asked only once each wire is sound by itself."""
    yield from _heartbeat_rates(topology)
    yield from _heartbeat_delays(topology)


def check_switches(topology: "Topology") -> Iterator[Problem]:
    everywhere = {name for node in topology.nodes.values() for name in node.switches}
    for name, node in topology.nodes.items():
        for index, switch in enumerate(node.switches):
            if switch in node.switches[:index]:
                place: Place = ("nodes", name, "switches", index)
                yield place, f"node {name!r} has the switch {switch!r} twice: name it once"
    for name, vm in topology.vms.items():
        place = ("vms", name, "switch")
        if vm.switch is None:
            continue
        if vm.switch not in everywhere:
            hint = did_you_mean(vm.switch, sorted(everywhere))
            yield place, f"VM {name!r} names the switch {vm.switch!r} that no node has: {hint}"
        elif (
            vm.node
            and vm.node in topology.nodes
            and vm.switch not in topology.nodes[vm.node].switches
        ):
            have = [node for node, has in topology.nodes.items() if vm.switch in has.switches]
            yield (
                place,
                f"node {vm.node!r} of VM {name!r} has no switch {vm.switch!r}: "
                f"give it one, or place the VM on {' or '.join(have)}",
            )


def _interfaces(topology: "Topology") -> Iterator[Problem]:
    for name in topology.networks:
        if len(name) > INTERFACE_CHARS_MAX:
            yield (
                ("networks", name),
                f"{name!r} is too long for an interface, which is called as its network: "
                f"use at most {INTERFACE_CHARS_MAX} characters",
            )


def _particular(topology: "Topology") -> Iterator[tuple[Place, str, str, Nic]]:
    """Every NIC that has words of its own: where they stand, its node, its network, the words."""
    for node in topology.nodes:
        for network in topology.networks_of(node):
            words = own_words(topology, node, network)
            if words.model_fields_set:
                yield ("nodes", node, "networks", network), node, network, words


def _addresses(topology: "Topology") -> Iterator[Problem]:
    owners: dict[object, str] = {}
    for place, node, network, words in _particular(topology):
        address, subnet = words.address, topology.networks[network].subnet
        if address is None:
            continue
        if address not in subnet or address in (subnet.network_address, subnet.broadcast_address):
            yield (
                (*place, "address"),
                f"{address} is no address of a NIC on {subnet} of {network!r}: "
                f"choose {subnet[1]} to {subnet[-2]}",
            )
        elif address in owners:
            yield (
                (*place, "address"),
                f"{address} is already the address of {owners[address]!r}: choose another",
            )
        owners[address] = node


def _numbers(topology: "Topology") -> Iterator[Problem]:
    """Jitter within the delay, and a rate where only a rate makes sense."""
    places: list[tuple[Place, Wire]] = [
        (("networks", name), network) for name, network in topology.networks.items()
    ]
    places += [
        (place, nic(topology, node, network)) for place, node, network, _ in _particular(topology)
    ]
    places += [(("sites", name, "wan"), site.wan) for name, site in topology.sites.items()]
    for place, wire in places:
        if (wire.jitter or 0) > (wire.delay or 0):
            yield (
                (*place, "jitter"),
                f"a jitter of {exact_seconds(wire.jitter or 0)} around a delay of "
                f"{exact_seconds(wire.delay or 0)} lets packets arrive before they are sent: "
                "make the delay at least as long",
            )
    for name, network in topology.networks.items():
        if network.duplex == "half" and network.rate is None:
            yield (
                ("networks", name, "duplex"),
                f"network {name!r} has no rate that its directions could share: "
                "add a rate, or leave duplex out",
            )


def _classes(topology: "Topology") -> Iterator[Problem]:
    for name, network in topology.networks.items():
        place: Place = ("networks", name, "classes")
        if not network.classes:
            continue
        if network.rate is None:
            yield (
                place,
                f"network {name!r} has classes and no rate, and where nothing waits nothing goes "
                "first: add a rate, or leave classes out",
            )
            continue
        yield from _mixed(topology, name)
        for kind, queue in network.classes.items():
            for key in ("minimum", "maximum"):
                rate = getattr(queue, key)
                if rate is not None and rate > network.rate:
                    yield (
                        (*place, kind, key),
                        f"the {key} of {kind}, {exact_bit_rate(rate)}, is more than network "
                        f"{name!r} has: choose at most {exact_bit_rate(network.rate)}",
                    )
            if queue.maximum is not None and queue.minimum and queue.minimum > queue.maximum:
                yield (
                    (*place, kind, "minimum"),
                    f"the minimum of {kind}, {exact_bit_rate(queue.minimum)}, is more than its "
                    f"maximum: choose at most {exact_bit_rate(queue.maximum)}",
                )
        yield from _sums(topology, name)


def _mixed(topology: "Topology", name: str) -> Iterator[Problem]:
    """A wire goes by priorities or by weights: with both nobody could say who goes first."""
    place: Place = ("networks", name, "classes")
    classes = topology.networks[name].classes
    for kind, queue in classes.items():
        if queue.priority is not None and queue.weight is not None:
            yield (
                (*place, kind, "weight"),
                f"{kind} has a priority and a weight, which exclude each other: keep one of them",
            )
            return
    by_priority = [kind for kind, queue in classes.items() if queue.priority is not None]
    by_weight = [kind for kind, queue in classes.items() if queue.weight is not None]
    if by_priority and by_weight:
        yield (
            (*place, by_weight[0], "weight"),
            f"{by_weight[0]} has a weight and {by_priority[0]} a priority on one wire: "
            "give all classes of a network priorities, or all weights",
        )


def _sums(topology: "Topology", name: str) -> Iterator[Problem]:
    classes = topology.networks[name].classes
    together = sum(queue.minimum or 0 for queue in classes.values())
    rates: list[tuple[Place, str, int | None]] = [
        (("networks", name, "classes"), f"network {name!r}", topology.networks[name].rate)
    ]
    rates += [
        ((*place, "rate"), f"the NIC of {node!r} on {name!r}", words.rate)
        for place, node, network, words in _particular(topology)
        if network == name and words.rate is not None
    ]
    for place, who, rate in rates:
        if rate is not None and together > rate:
            yield (
                place,
                f"the minimums of the classes are {exact_bit_rate(together)} together, but {who} "
                f"has {exact_bit_rate(rate)}: lower one of them, or raise the rate",
            )


def _site_names(topology: "Topology") -> Iterator[Problem]:
    used = set()
    places: list[tuple[Place, str, str | None]] = [
        (("nodes", name, "site"), f"node {name!r}", node.site)
        for name, node in topology.nodes.items()
    ]
    places.append((("coordinator", "site"), "the coordinator", topology.coordinator.site))
    places += [
        (("coordinators", name, "site"), f"coordinator {name!r}", one.site)
        for name, one in topology.coordinators.items()
    ]
    if topology.san is not None:
        places.append((("san", "site"), "the san", topology.san.site))
    for place, who, site in places:
        used.add(site)
        if site is not None and site not in topology.sites:
            hint = did_you_mean(site, topology.sites)
            yield place, f"{who} stands at the unknown site {site!r}: {hint}"
    for name in topology.sites:
        if name not in used:
            yield (
                ("sites", name),
                f"nothing stands at site {name!r}: give it a node, or leave it out",
            )


def _heartbeat_rates(topology: "Topology") -> Iterator[Problem]:
    """In each direction a NIC carries a heartbeat and an answer to each peer in each period."""
    beats = _bytes_per_s(topology)
    for name, network in topology.networks.items():
        if topology.role(name) == "None":
            continue
        peers = sum(name in topology.networks_of(node) for node in topology.nodes) - 1
        needed = round(peers * beats)
        places: list[tuple[Place, str, int | None]] = [
            (("networks", name, "rate"), f"network {name!r}", network.rate)
        ]
        places += [
            ((*place, "rate"), f"the NIC of {node!r} on {name!r}", words.rate)
            for place, node, on, words in _particular(topology)
            if on == name
        ]
        if "heartbeat" in network.classes:
            most = network.classes["heartbeat"].maximum
            place: Place = ("networks", name, "classes", "heartbeat", "maximum")
            places.append((place, f"the class heartbeat of {name!r}", most))
        for place, who, rate in places:
            if rate is not None and rate < needed:
                yield place, _too_slow(who, rate, needed)
    for name, site in topology.sites.items():
        needed = round(_pairs_beyond(topology, name) * beats)
        if site.wan.rate is not None and site.wan.rate < needed:
            yield (
                ("sites", name, "wan", "rate"),
                _too_slow(f"the WAN of {name!r}", site.wan.rate, needed),
            )


def _bytes_per_s(topology: "Topology") -> float:
    delay_s = topology.properties.get("SameSubnetDelay", topology.clocks.delay_s * 1000)
    return 2 * HEARTBEAT_WIRE_BYTES / (float(delay_s) / 1000)


def _pairs_beyond(topology: "Topology", site: str) -> int:
    """Between how many pairs, on all networks, heartbeats leave this site."""
    pairs = 0
    for name in topology.networks:
        if topology.role(name) != "None":
            on = [node for node in topology.nodes if name in topology.networks_of(node)]
            here = sum(topology.nodes[node].site == site for node in on)
            pairs += here * (len(on) - here)
    return pairs


def _too_slow(who: str, rate: int, needed: int) -> str:
    return (
        f"{who} has {exact_bit_rate(rate)}, but the heartbeats alone need "
        f"{exact_bit_rate(needed)}: raise the rate, or let them be sent less often (timing)"
    )


def _heartbeat_delays(topology: "Topology") -> Iterator[Problem]:
    """A lease is counted from when a heartbeat was sent: the answer must come before it ends."""
    clocks = topology.clocks
    delay_s = float(topology.properties.get("SameSubnetDelay", clocks.delay_s * 1000)) / 1000
    limit_s = delay_s * int(topology.properties.get("SameSubnetThreshold", clocks.threshold))
    for name in topology.networks:
        if topology.role(name) == "None":
            continue
        hosts = [host for host in hosts_on(topology, name) if host in topology.nodes]
        for here, there in itertools.combinations(hosts, 2):
            both_s = _delay_s(topology, name, here, there) + _delay_s(topology, name, there, here)
            if both_s >= limit_s:
                yield (
                    _place_of_delay(topology, name, here, there),
                    f"a heartbeat of {here!r} to {there!r} on {name!r} and its answer take "
                    f"{exact_seconds(both_s)}, but a route is down after {exact_seconds(limit_s)}: "
                    "shorten the delays, or lengthen timing",
                )
                return


def _delay_s(topology: "Topology", network: str, sender: str, receiver: str) -> float:
    wires: list[Wire] = [nic(topology, sender, network)]
    places = site_of(topology, sender), site_of(topology, receiver)
    if places[0] is not places[1]:
        wires += [site.wan for site in places if site is not None]
    return sum((wire.delay or 0) + (wire.jitter or 0) for wire in wires)


def _place_of_delay(topology: "Topology", network: str, *nodes: str) -> Place:
    """Where the longest of the delays between two nodes is written."""
    found: list[tuple[float, Place]] = []
    for node in nodes:
        mine = own_words(topology, node, network)
        place: Place = (
            ("networks", network) if mine.delay is None else ("nodes", node, "networks", network)
        )
        found.append((nic(topology, node, network).delay or 0, (*place, "delay")))
        site = topology.nodes[node].site
        if site is not None:
            found.append((topology.sites[site].wan.delay or 0, ("sites", site, "wan", "delay")))
    return max(found, key=lambda one: one[0])[1]
