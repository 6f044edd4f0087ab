"""The rates, classes and link faults of one container, in its own network namespace.

A Docker bridge is out of reach, so an `inbound_device` stands for the switch port and shapes what
the container receives. Packets are dropped by their receiver, so that the sender sees no error.
Only the VM switch has no supervisor to do that, so what a node sends to it is dropped by the node.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkError

from lab.common.errors import LabError
from lab.containers.guests import guest_networks
from lab.containers.inbound_device import inbound_device, inbound_name
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.netns import nftables, provision
from lab.net.netns.cuts import Cut, Rule, rules
from lab.net.netns.shaping import Shape
from lab.net.netns.wiring import link_shape
from lab.topology.networks import addresses, hosts_on
from lab.topology.topology import Topology
from protocol.io.local_addresses import is_absent


class Interfaces:
    """A host's interfaces. The methods block, and need a thread without an event loop."""

    def __init__(self, topology: Topology, host: str, warn: Callable[[str], None]) -> None:
        self._topology = topology
        self._host = host
        self._warn = warn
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
        """Apply the topology's rates with these faults. Raises LabError if the kernel cannot."""
        self._cuts = cuts
        try:
            for network in self._topology.networks:
                if interface := self._find(network):
                    self._shape(network, interface, cuts)
            wanted = tuple(filter(self._can_match, rules(cuts, DEFAULT_PORTS, self._address)))
            if wanted != self._rules:
                nftables.replace_in_host(wanted, self._towards_vm_switch(wanted))
                self._rules = wanted
        except NetlinkError as error:
            raise LabError(
                f"the host's kernel refused to change a link ({error}): it needs the modules "
                "sch_htb, cls_u32, act_mirred and nf_tables"
            ) from error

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

    def _shape(self, network: str, interface: tuple[int, str], cuts: Sequence[Cut]) -> None:
        index, name = interface
        for direction in ("out", "in"):
            shape = link_shape(self._topology, self._host, network, direction, cuts)
            if shape == self._shapes.get((index, direction)):
                continue
            try:
                provision.reshape(name if direction == "out" else inbound_device(index), shape)
            except NetlinkError as error:
                # A lab still starts on such a kernel, but a fault must have its effect.
                if shape != link_shape(self._topology, self._host, network, direction, ()):
                    raise
                self._warn(
                    f"{network}: the host's kernel cannot limit {direction}bound traffic ({error})"
                )
            else:
                self._shapes[index, direction] = shape
