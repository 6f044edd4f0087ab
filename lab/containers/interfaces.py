"""The link settings and link faults of one container, in its own network namespace.

A Docker bridge is out of reach, so an `inbound_device` stands for the switch port and shapes what
the container receives. Packets are dropped and sent on a `detour` by their receiver, so that the
sender sees no error. Only the VM switch cannot do that, so a node handles what it sends there.
"""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkError

from lab.containers.detour import Detour, Route
from lab.containers.guests import guest_networks
from lab.containers.inbound_device import inbound_device, inbound_name
from lab.net.compose.addressing import dump_links, largest_mtu
from lab.net.fabric.cuts import Cut, Rule, rules
from lab.net.fabric.layout import COMPOSE, DEFAULT_PORTS
from lab.net.fabric.shaping import Shape
from lab.net.netns import nftables, provision
from lab.net.netns.relayed import relayed_faults, relayed_paths
from lab.net.netns.wiring import link_shape, losses
from lab.net.relay.faults import NetworkPath
from lab.topology.fabric_support import DEFAULT_MTU, SETTINGS
from lab.topology.networks import addresses, hosts_on, nic
from lab.topology.topology import Topology
from protocol.io.local_addresses import is_absent


class Interfaces:
    """A host's interfaces. The methods block, and need a thread without an event loop."""

    def __init__(self, topology: Topology, host: str, detour: Detour) -> None:
        self._topology = topology
        self._host = host
        self._detour = detour
        self._own = {
            network: self._address(host, network)
            for network in topology.networks
            if host in hosts_on(topology, network)
        }
        self._shapes: dict[tuple[int, str], Shape | None] = {}
        """By interface index and direction. A network that Docker reconnects has a new index."""

        self._rules: tuple[Rule, ...] = ()
        self._cuts: Sequence[Cut] = ()

    def configure(self, cuts: Sequence[Cut]) -> None:
        """Apply the topology's links with these faults. Raises LabError if the kernel cannot."""
        self._cuts = cuts
        connected = {name: interface for name in self._own if (interface := self._find(name))}
        for network, interface in connected.items():
            self._set_mtu(network, interface[0])
            self._shape(network, interface, cuts)
        with _naming_modules("delay"):
            self._divert(connected, cuts)
        with _naming_modules("loss"):
            self._filter(cuts)

    def reconfigure(self) -> None:
        """Apply the rates and the current faults to interfaces that Docker has connected since."""
        self.configure(self._cuts)

    def absent_addresses(self) -> dict[str, str]:
        return {network: address for network, address in self._own.items() if is_absent(address)}

    def counters(self, network: str) -> dict[str, dict[str, tuple[int, int]]]:
        """Return the sent bytes and dropped packets, by direction and class."""
        interface = self._find(network)
        if interface is None:
            return {}
        index, name = interface
        return {
            direction: {
                kind.value: counts for kind, counts in provision.read_queue_counters(device).items()
            }
            for direction, device in (("out", name), ("in", inbound_name(index)))
            if self._shapes.get((index, direction))
        }

    def matched_flows(self) -> list[str]:
        """Return the flows of which a packet has met a fault since the faults last changed."""
        return nftables.matched_flows("", of_input=True) if self._rules else []

    def _can_match(self, rule: Rule) -> bool:
        return not rule.out_port or rule.out_port in self._own.values()

    def _towards_vm_switch(self, wanted: Sequence[Rule]) -> list[Rule]:
        """Return the rules for all that this node sends, narrowed to the tunnels of its VMs."""
        return [
            replace(rule, out_port=switch.address)
            for network, switch in guest_networks(self._topology).items()
            for rule in wanted
            if rule.in_port == self._own.get(network) and rule.in_port in switch.workers
        ]

    def _address(self, host: str, network: str) -> str:
        return str(addresses(self._topology, network)[host])

    def _find(self, network: str) -> tuple[int, str] | None:
        """Return the index and name of the interface, unless it is absent or disconnected."""
        if network not in self._own:
            return None
        with IPRoute() as kernel:
            entries = list(kernel.get_addr(address=self._own[network]))
        return (entries[0]["index"], entries[0].get("label")) if entries else None

    def _set_mtu(self, network: str, index: int) -> None:
        """Docker gives each interface the MTU of its bridge."""
        wanted = nic(self._topology, self._host, network).mtu or DEFAULT_MTU
        if largest_mtu(self._topology, network) not in (None, wanted):
            with IPRoute() as kernel:
                kernel.link("set", index=index, mtu=wanted)

    def _shape(self, network: str, interface: tuple[int, str], cuts: Sequence[Cut]) -> None:
        index, name = interface
        for direction in ("out", "in"):
            shape = link_shape(self._topology, self._host, network, direction, cuts)
            if shape == self._shapes.get((index, direction)):
                continue
            with _naming_modules("classes" if shape and shape.matches else "rate"):
                provision.reshape(name if direction == "out" else inbound_device(index), shape)
            self._shapes[index, direction] = shape

    def _filter(self, cuts: Sequence[Cut]) -> None:
        lossy = losses(self._topology)
        wanted = tuple(
            filter(self._can_match, rules((*cuts, *lossy), DEFAULT_PORTS, self._address))
        )
        wanted += tuple(
            Rule(in_port=switch, share=loss.share)
            for network, (host, switch) in self._vm_switches().items()
            for loss in lossy
            if (loss.host, loss.network) == (host, network)
        )
        if wanted != self._rules:
            nftables.replace_in_host(wanted, self._towards_vm_switch(wanted))
            self._rules = wanted

    def _divert(self, connected: dict[str, tuple[int, str]], cuts: Sequence[Cut]) -> None:
        switches = self._vm_switches()
        routes: list[Route] = []
        for path in relayed_paths(self._topology, cuts, DEFAULT_PORTS):
            if path.network in connected and self._host in (path.sender, path.receiver):
                routes += self._routes(path, connected[path.network], switches.get(path.network))
        faults = relayed_faults(self._topology, cuts, DEFAULT_PORTS)
        self._detour.configure(dump_links(self._topology), routes, faults)

    def _routes(
        self, path: NetworkPath, interface: tuple[int, str], vm_switch: tuple[str, str] | None
    ) -> Iterator[Route]:
        index, name = interface
        own = self._own[path.network]
        switch_host, switch = vm_switch or ("", "")
        route = partial(Route, interface_index=index, path=path)
        if path.sender == self._host and path.receiver == switch_host:
            yield route(source=own, destination=switch, is_inbound=False, device=name)
        if path.receiver == self._host:
            inbound = partial(route, destination=own, is_inbound=True, device=inbound_device(index))
            yield inbound(source=self._address(path.sender, path.network))
            if path.sender == switch_host:
                yield inbound(source=switch)

    def _vm_switches(self) -> dict[str, tuple[str, str]]:
        """Return, for each client network of a node, the VM switch's host and its address.

        As on the other fabrics, the switch has the link of the network's first coordinator. If
        there is none, it has that of another host.
        """
        switches = {}
        for network, switch in guest_networks(self._topology).items():
            members = hosts_on(self._topology, network)
            coordinators = [name for name in self._topology.all_coordinators if name in members]
            hosts = coordinators or [name for name in members if name != self._host]
            if hosts and self._own.get(network) in switch.workers:
                switches[network] = (hosts[0], switch.address)
        return switches


@contextlib.contextmanager
def _naming_modules(setting: str) -> Iterator[None]:
    try:
        yield
    except NetlinkError as error:
        raise SETTINGS[setting].kernel_refusal(COMPOSE, error.args[-1]) from error
