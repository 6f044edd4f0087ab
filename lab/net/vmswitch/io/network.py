"""The Ethernet segment of one network's Linux guests, with its uplink to the lab."""

import asyncio
from collections.abc import Callable
from ipaddress import IPv4Address, IPv4Interface, IPv4Network

from lab.net.fabric.switch_config import GuestNetwork
from lab.net.vmswitch import dhcp
from lab.net.vmswitch.forwarding import (
    is_group,
    target_of,
)
from lab.net.vmswitch.io.adapter import AdapterPort
from lab.net.vmswitch.io.bridge import open_bridge_port
from lab.net.vmswitch.io.faults import FaultDriver
from lab.net.vmswitch.io.named_client import ClientPort
from lab.net.vmswitch.io.uplink import Uplink
from protocol.errors import BadFrame
from protocol.vm_settings.adapter_list import LEGACY_MAX, SYNTHETIC_MAX
from protocol.vm_switch import (
    GUEST_SUBNET,
    PLAIN_PLUG,
    Attach,
    Guests,
    guest_address,
    host_label,
)


class Segment:
    """Switches frames between the guests of one network and their uplink."""

    def __init__(
        self, network: GuestNetwork, authorized_key: Callable[[], str], faults: FaultDriver
    ) -> None:
        self.name = network.name
        self.faults = faults
        self.is_in_container = bool(network.workers)
        self._network, self._authorized_key = network, authorized_key
        self._subnet = IPv4Network(network.subnet)
        self.is_forwarded = self._subnet.is_loopback
        self.guest_subnet = GUEST_SUBNET if self.is_forwarded else self._subnet
        self.server = GUEST_SUBNET[1] if self.is_forwarded else IPv4Address(network.address)
        self.probe_source = self.guest_subnet.network_address
        """No host has this address, and Linux 5.14 and later treat it like any other."""

        self._addresses: dict[str, str] = {}
        self.uplink: Uplink | None = None
        self.ports: dict[tuple[str, int], AdapterPort] = {}
        self._by_mac: dict[bytes, list[AdapterPort]] = {}
        self._announced: Guests | None = None

    def port_for(self, attach: Attach) -> AdapterPort:
        """Return an adapter's port. Raises BadFrame if there can be no such port, or OSError."""
        address, index = attach.address, attach.plug.index
        if not 0 <= index < SYNTHETIC_MAX + LEGACY_MAX:
            raise BadFrame(f"a VM has no adapter {index}")
        try:
            is_ours = IPv4Address(address) in self._subnet
        except ValueError:
            is_ours = False
        if not is_ours:
            raise BadFrame(f"{address[:40]!r} is not a VM address in {self._subnet}")
        return self._port_of_kind(AdapterPort, address, index)

    def port_for_client(self, attach: Attach) -> AdapterPort:
        """As `port_for`, for a named client."""
        if not attach.identity or attach.node or attach.plug != PLAIN_PLUG:
            raise BadFrame(f"{attach.vm[:40]!r} is not a named client")
        if IPv4Address(attach.address) not in self.guest_subnet:
            raise BadFrame(f"{attach.address} is not in {self.guest_subnet}")
        return self._port_of_kind(ClientPort, attach.address, 0)

    def _port_of_kind(self, kind: type[AdapterPort], address: str, index: int) -> AdapterPort:
        if self.uplink is None and self._network.bridge_namespace:
            sock = open_bridge_port(self._network.bridge_namespace, self._network.name)
            self.uplink = Uplink(sock, self._from_bridge)
        port = self.ports.get((address, index))
        if port is None or type(port) is not kind:
            if port is not None:  # on netns, VMs and clients share a subnet
                port.disconnect()
            port = self.ports[address, index] = kind(self, address, index)
        return port

    def announce_guests(self) -> None:
        """Tell the named clients which VMs are on the switch, if that has changed."""
        forwarded_ports = {
            address: port.forwarded_ports
            for (address, index), port in self.ports.items()
            if index == 0 and port.link_count and not isinstance(port, ClientPort)
            if port.addresses.announced == port.addresses.outer
        }
        guests = Guests(tuple(forwarded_ports.items()))
        if guests != self._announced:
            self._announced = guests
            for port in self.ports.values():
                if isinstance(port, ClientPort):
                    port.announce(guests)

    def index_ports(self) -> None:
        """Note the ports' MAC addresses. Static ones need not be unique."""
        self._by_mac = {}
        for port in self.ports.values():
            self._by_mac.setdefault(port.mac, []).append(port)

    def register(self, name: str, address: str) -> None:
        """Note a VM's name. Its address may have been that of a deleted or renamed VM."""
        self.unregister(address)
        self._addresses[name.lower()] = address
        self._announced = None
        asyncio.get_running_loop().call_soon(self.announce_guests)  # once its link counts

    def unregister(self, address: str) -> None:
        self._addresses = {vm: at for vm, at in self._addresses.items() if at != address}

    def look_up(self, name: str, *, takes_outer: bool = True) -> IPv4Address | None:
        """Return the address of the guest that has this VM name, or else this host name.

        That is the address which it announces, unless the asker cannot use one in 127/8.
        """
        by_host_name = {host_label(vm): at for vm, at in self._addresses.items()}
        address = self._addresses.get(name.lower()) or by_host_name.get(name.lower())
        if not address:
            return None
        port = self.ports.get((address, 0))
        return port.addresses.announced if port and takes_outer else guest_address(address)

    def name_of(self, asked: str) -> str | None:
        """Return the host name of the guest or client that has this address, in either form."""
        for name, address in self._addresses.items():
            if asked in (address, str(guest_address(address))):
                return host_label(name)
        return None

    def settings(self, address: str, name: str) -> dhcp.GuestSettings:
        interface = IPv4Interface((guest_address(address), self.guest_subnet.prefixlen))
        outer_address = address if self.is_forwarded else ""
        key = self._authorized_key()
        return dhcp.GuestSettings(interface, self.server, name, key, outer_address)

    def is_outer_frame(self, frame: bytes) -> bool:
        """Return whether a guest addresses another as clients do, in 127/8."""
        target = target_of(frame)
        return self.is_forwarded and target is not None and target in self._subnet

    def forward_to_guests(self, frame: bytes, sender: AdapterPort | None, vlan: int = 0) -> bool:
        """Deliver a frame to the guests that it is for. Return whether it is for others too.

        A guest's frame for an unknown address goes to the ports that may use other addresses.
        """
        destination = frame[:6]
        owners = [port.receive(frame, sender, vlan) for port in self._by_mac.get(destination, ())]
        if any(owners):
            return False
        is_flooded = is_group(destination)
        for port in self.ports.values() if is_flooded or sender else ():
            if is_flooded or port.port.plug.may_spoof:
                port.receive(frame, sender, vlan)
        return True

    def _from_bridge(self, frames: list[bytes]) -> None:
        for frame in frames:
            self.forward_to_guests(frame, None)

    def close(self) -> None:
        if self.uplink is not None:
            self.uplink.close()
        for port in self.ports.values():
            port.close_gateway()
