"""The loopback fabric: one address in 127/8 for each node and network. Needs no privileges.

Each lab reserves a second octet A, so labs can run side by side. A NIC is 127.A.NET.HOST, where NET
and HOST number the topology's networks and nodes from 1. Coordinators are hosts 250, 249 and so on,
and the SAN is host 240. VMs that serve clients are at 127.A.(100 + NET).HOST. On a relayed network
the relay owns these addresses and forwards to the programs.
"""

import dataclasses
import errno
import socket
import zlib
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from lab.common.errors import LabError
from lab.net.fabric.layout import DEFAULT_PORTS, Layout, Ports, VmNetwork
from lab.net.fabric.switch_config import GuestNetwork
from lab.net.relay.plan import (
    backend_address,
    layout_listeners,
    relayed_networks,
)
from lab.net.tcp_table import tcp_sockets
from lab.process.home import Home, LabRecord, find_record
from lab.topology.topology import Topology

FIRST_OCTET, LAST_OCTET = 10, 250
COORDINATOR_HOST = 250
SAN_HOST = 240
VM_SUBNET_OFFSET = 100
"""VMs on network NET use the subnet of network 100 + NET."""


def lay_out(topology: Topology, octet: int, ports: Ports, relayed: Sequence[str] = ()) -> Layout:
    """Compute the addresses of a lab with second octet `octet`, without creating or probing
    anything. `relayed` replaces the networks that the topology sends through the relay.
    """
    subnets = {name: f"127.{octet}.{net}" for net, name in enumerate(topology.networks, start=1)}
    nodes = {
        node: {name: f"{subnets[name]}.{host}" for name in topology.networks_of(node)}
        for host, node in enumerate(topology.nodes, start=1)
    }
    coordinators, api_addresses = {}, {}
    for number, coordinator in enumerate(topology.all_coordinators):
        reached = topology.networks_of_coordinator(coordinator)
        addresses = {name: f"{subnets[name]}.{COORDINATOR_HOST - number}" for name in reached}
        by_role = {topology.role(name): addresses[name] for name in reversed(reached)}
        coordinators[coordinator] = addresses
        api_addresses[coordinator] = by_role.get("ClusterAndClient", addresses[reached[0]])
    direct = Layout(
        nodes=nodes,
        coordinators=coordinators,
        api_addresses=api_addresses,
        loop=f"127.{octet}.0.1",
        ports=ports,
        san={name: f"{subnets[name]}.{SAN_HOST}" for name in topology.networks_of_san},
    )
    relayed = relayed or relayed_networks(topology)
    if relayed:
        hidden = {
            at: backend_address(at)
            for network in relayed
            for at in direct.hosts_on(network).values()
        }
        direct = dataclasses.replace(direct, ports=_fixed_ports(ports), behind=hidden)
    vms = _vm_networks(topology, direct)
    guests = {
        name: GuestNetwork(
            name=name,
            subnet=vm_network.subnet,
            address=vm_network.address,
            behind=vm_network.behind,
            port=ports.frames,
        )
        for name, vm_network in vms.items()
    }
    has_switches = any(node.switches for node in topology.nodes.values())
    return dataclasses.replace(direct, vms=vms if has_switches else {}, guests=guests)


def running_layout(topology: Topology, lab: LabRecord) -> Layout:
    """Return the topology's addresses in a lab that `hvlab up` has started."""
    address = next(iter(lab.coordinators[0].addresses.values()))
    relayed = lab.relays[0].networks if lab.relays else ()
    return lay_out(topology, int(address.split(".")[1]), DEFAULT_PORTS, relayed)


def _vm_networks(topology: Topology, layout: Layout) -> dict[str, VmNetwork]:
    """Return the networks on which VMs can have addresses.

    As on other fabrics, clients of VMs use the address of the network's first coordinator.
    """
    vm_networks = {}
    for number, network in enumerate(topology.networks, start=1 + VM_SUBNET_OFFSET):
        subnet = f"{layout.loop.rsplit('.', 2)[0]}.{number}.0/24"
        at = [own[network] for own in layout.coordinators.values() if network in own]
        if at:
            vm_networks[network] = VmNetwork(
                subnet, at[0], layout.bind_address(at[0]), layout.ports.vms
            )
    return vm_networks


def _fixed_ports(ports: Ports) -> Ports:
    """Replace port 0 with the default, except for the API: the relay listens before the programs
    do.
    """
    chosen = {
        name: port or getattr(DEFAULT_PORTS, name)
        for name, port in dataclasses.asdict(ports).items()
        if name != "api"
    }
    return dataclasses.replace(ports, **chosen)


@dataclass(frozen=True, slots=True)
class Loopback:
    """A fabric that gives each lab a /16 within 127/8."""

    ports: Ports = DEFAULT_PORTS
    name: str = "loopback"

    def allocate(self, topology: Topology, home: Home) -> Layout:
        """Reserve a second octet that no other lab uses and on which every port is free.

        A lab that is resumed gets its previous octet if possible.
        """
        folder = home.root / "octets"
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        busy: set[str] = set()
        previous = _previous_octets(home, topology.name)
        with home.lock():
            for octet in (*previous, *_octets(f"{home.root}/{topology.name}")):
                reservation = folder / str(octet)
                if reservation.exists() and _in_use(
                    home, reservation.read_text(encoding="utf-8"), topology.name
                ):
                    continue
                # A lab of another home may have chosen it, and not bound its ports yet.
                if not home.claim_on_machine(topology.name, f"octet/{octet}"):
                    continue
                layout = lay_out(topology, octet, self.ports)
                if in_use := first_in_use(_sockets(layout)):
                    busy.add(in_use)
                    continue
                if _has_listener(octet):
                    continue
                reservation.write_text(topology.name, encoding="utf-8")
                return layout
        if busy:
            raise LabError(
                f"in use on every address of 127/8: {', '.join(sorted(busy))}: end the program "
                "that listens there on all addresses"
            )
        raise LabError(
            "every second octet of 127/8 is used by a lab: delete one and its VMs and disks "
            "with hvlab down, or set another HVLAB_HOME"
        )

    def release(self, home: Home, lab: str) -> None:
        with home.lock():
            for reservation in (home.root / "octets").glob("*"):
                if reservation.read_text(encoding="utf-8") == lab:
                    reservation.unlink()

    def clear(self, home: Home) -> tuple[str, ...]:
        """Do nothing: a stale octet reservation is simply reused by the next lab."""
        return ()


def _octets(seed: str) -> Iterator[int]:
    """Yield all second octets from an offset derived from `seed`, so that homes rarely collide."""
    count = LAST_OCTET - FIRST_OCTET + 1
    start = zlib.crc32(seed.encode())
    return (FIRST_OCTET + (start + offset) % count for offset in range(count))


def _previous_octets(home: Home, lab: str) -> set[int]:
    """Return the second octet in the lab's record, if it has one."""
    record = find_record(home.folder(lab))
    if record is None or record.fabric != "loopback":
        return set()
    return {
        int(at.split(".")[1]) for program in record.programs for at in program.addresses.values()
    }


def _in_use(home: Home, lab: str, starting_lab: str) -> bool:
    """Return whether `lab` exists and keeps its octet from `starting_lab`."""
    if lab == starting_lab:
        return False
    try:
        record = find_record(home.folder(lab))
    except LabError:
        return True
    return record is not None or home.is_starting(lab)


def has_listener_near(api: str) -> bool:
    """Return whether the addresses of the lab that had this API are in use."""
    return _has_listener(int(api.split(".")[1]))


def _has_listener(octet: int) -> bool:
    """Return whether a program listens on an address with this second octet.

    Probing our own ports does not detect another lab if the kernel chooses the ports of either.
    """
    return any(
        is_listener and address.startswith(f"127.{octet}.")
        for _peer, (address, _port), is_listener in tcp_sockets().values()
    )


def _sockets(layout: Layout) -> Iterator[tuple[str, str, int]]:
    for listener in layout_listeners(layout):
        for address in (listener.address, listener.behind):
            yield "TCP" if listener.is_stream else "UDP", address, listener.port
    for vms in layout.vms.values():
        yield "TCP", vms.behind, vms.port
    for guests in layout.guests.values():
        yield "TCP", guests.behind, guests.port
    for addresses in layout.nodes.values():
        for address in addresses.values():
            yield "UDP", address, layout.ports.heartbeat
            yield "TCP", address, layout.ports.migration
            if layout.san:
                yield "TCP", address, layout.ports.csv
    for addresses in layout.coordinators.values():
        for address in addresses.values():
            yield "TCP", address, layout.ports.control
    for address in layout.api_addresses.values():
        yield "TCP", address, layout.ports.api
    for address in layout.san.values():
        yield "TCP", address, layout.ports.iscsi


def first_in_use(wanted: Iterable[tuple[str, str, int]]) -> str | None:
    """Return the first (protocol, address, port) that is in use, as in `TCP port 6600`."""
    for kind, address, port in wanted:
        transport = socket.SOCK_DGRAM if kind == "UDP" else socket.SOCK_STREAM
        with socket.socket(socket.AF_INET, transport) as probe:
            if kind == "TCP":  # ignore lingering connections; listeners still collide
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((address, port))
            except OSError as exc:
                if exc.errno == errno.EADDRINUSE:
                    return f"{kind} port {port}"
                raise LabError(
                    f"cannot use {kind} port {port} of {address} ({exc.strerror}): "
                    "choose a port that this user may open"
                ) from exc
    return None
