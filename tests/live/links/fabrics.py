"""Plain sockets on the nodes of a topology, for each fabric.

Another fabric needs a context manager in `FABRICS` that yields a `Wire`.
"""

import asyncio
import contextlib
import secrets
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import yaml

from lab.containers.compose_file import RELAY_MODULE
from lab.containers.detour import Detour
from lab.containers.interfaces import Interfaces
from lab.deploy.launch import Programs
from lab.deploy.supervisor import start_lab, stop_lab
from lab.faults.wires.faults import listeners, replace_all
from lab.faults.wires.probing import Endpoint
from lab.net.compose import DETOUR_SOCKET
from lab.net.compose.addressing import largest_mtu
from lab.net.fabric.cuts import Cut
from lab.net.loopback.fabric import Loopback
from lab.net.netns.fabric import NetnsFabric
from lab.net.relay.plan import PROBES
from lab.net.traffic import container_traffic, read_class_traffic, totals_by_class
from lab.process.home import Home
from lab.process.namespaces import run_in_namespace
from lab.topology.topology import parse_topology
from tests.support.fabric_settings import document

FAKE = (sys.executable, str(Path(__file__).parent.parent / "fake_program.py"))
IDLE_PROGRAMS = Programs((*FAKE, "agent"), (*FAKE, "coordinator"))
"""They bind nothing, which leaves the ports of all classes to the test."""

PORTS = {
    "heartbeat": 3343,
    "management": 3343,
    "storage": 3260,
    "csv": 3344,
    "migration": 6600,
    "client": 5001,
}
RELAY_PORTS = PORTS | {
    kind.value: port
    for kind, port in PROBES.items()
    if kind.value in ("management", "storage", "client")
}
"""The relay forwards only the ports that a node serves, and one more for each class."""


@dataclass(frozen=True, kw_only=True)
class Wire:
    """The network `lan` between the nodes n1, n2 and n3."""

    bind: Callable[[str, socket.SocketKind, int], socket.socket]
    """Returns a socket on a node's port."""

    addresses: dict[str, str]
    ports: dict[str, int]
    """A port of each traffic class."""

    read_counters: Callable[[], dict]
    namespaces: dict[str, str]
    set_faults: Callable[[tuple[Cut, ...]], None]
    """Puts exactly these faults in force."""


def _topology(network, nodes, sites):
    name = f"links-{secrets.token_hex(4)}"
    relay = not network  # other networks are shaped, and so have the relay anyway
    data = document(name, network, nodes, sites=sites or {}, relay=relay)
    return parse_topology(yaml.safe_dump(data))


@contextlib.contextmanager
def _local_wire(fabric, ports, network, nodes=None, sites=None):
    topology = _topology(network, nodes, sites)
    with tempfile.TemporaryDirectory() as folder:
        lab = asyncio.run(start_lab(topology, Home(Path(folder)), fabric, IDLE_PROGRAMS))
        try:
            addresses = {node.name: node.addresses["lan"] for node in lab.nodes}
            behind = {listener.address: listener.behind for listener in listeners(lab)}
            endpoints = {
                node: Endpoint(address, behind.get(address, address), lab.node(node).namespace)
                for node, address in addresses.items()
            }
            yield Wire(
                bind=lambda node, kind, port: endpoints[node].socket(kind, port),
                addresses=addresses,
                ports=ports,
                read_counters=partial(read_class_traffic, lab, "lan"),
                namespaces={node.name: node.namespace for node in lab.nodes},
                set_faults=partial(replace_all, lab),
            )
        finally:
            asyncio.run(stop_lab(lab))


RP_FILTER = Path("/proc/sys/net/ipv4/conf/all/rp_filter")


@contextlib.contextmanager
def _link_relay():
    """Yield the socket of a relay for containers."""
    with tempfile.TemporaryDirectory() as folder:
        with subprocess.Popen([sys.executable, "-m", RELAY_MODULE, folder]) as relay:
            try:
                yield Path(folder, DETOUR_SOCKET)
            finally:
                relay.kill()


@contextlib.contextmanager
def _container_wire(network, nodes=None, sites=None):
    """The supervisors' shaping, on veth pairs and a plain bridge like Docker's."""
    topology = _topology(network, nodes, sites)
    mtu = largest_mtu(topology, "lan")
    with contextlib.ExitStack() as stack:
        wire = stack.enter_context(_local_wire(NetnsFabric(), PORTS, {"mtu": mtu} if mtu else {}))
        relay = stack.enter_context(_link_relay())
        hosts = {}
        for node, namespace in wire.namespaces.items():
            detour = run_in_namespace(namespace, partial(Detour, relay))
            stack.callback(detour.close)
            hosts[namespace] = Interfaces(topology, node, detour)

        def set_faults(cuts):
            for namespace, interfaces in hosts.items():
                run_in_namespace(namespace, partial(interfaces.configure, cuts))

        def counts():
            for namespace, interfaces in hosts.items():
                counters = run_in_namespace(namespace, partial(interfaces.counters, "lan"))
                yield from container_traffic(counters)

        for namespace in hosts:  # containers inherit this from some hosts
            run_in_namespace(namespace, partial(RP_FILTER.write_text, "1"))
        set_faults(())
        yield replace(wire, set_faults=set_faults, read_counters=lambda: totals_by_class(counts()))


FABRICS = {
    "loopback": partial(_local_wire, Loopback(), RELAY_PORTS),
    "netns": partial(_local_wire, NetnsFabric(), PORTS),
    "compose": _container_wire,
}
