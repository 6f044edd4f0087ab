import dataclasses
import ipaddress
import socket
from pathlib import Path

import pytest

from lab.common.errors import LabError
from lab.net.fabric.layout import Ports, VmNetwork
from lab.net.loopback.fabric import Loopback, first_in_use, lay_out
from lab.net.relay.plan import layout_listeners
from lab.process.home import Home
from lab.topology.networks import TrafficClass
from lab.topology.topology import Topology, builtin, parse_topology

ANY = Ports(heartbeat=0, control=0, migration=0, api=0)


@pytest.fixture
def home(tmp_path: Path) -> Home:
    return Home(tmp_path)


def take(home: Home, topology: Topology, ports: Ports = ANY) -> int:
    """Allocate a lab's addresses as the launcher does, and return the second octet."""
    with home.starting(topology.name):
        layout = Loopback(ports).allocate(topology, home)
        return int(layout.api_addresses["coordinator"].split(".")[1])


def test_nic_addresses_are_unique_and_encode_network_and_host() -> None:
    layout = lay_out(builtin("demo"), 42, Ports())

    assert layout.nodes["node3"] == {
        "management": "127.42.1.3",
        "migration": "127.42.2.3",
        "csv": "127.42.3.3",
    }
    assert layout.coordinators["coordinator"]["csv"] == "127.42.3.250"
    assert layout.api_addresses["coordinator"] == "127.42.1.250"
    everyone = [*layout.coordinators["coordinator"].values()]
    for addresses in layout.nodes.values():
        everyone += addresses.values()
    assert len(everyone) == len(set(everyone)) == 15
    assert all(ipaddress.IPv4Address(address).is_loopback for address in everyone)


def test_nodes_get_addresses_on_their_networks_and_api_on_the_gateway_network() -> None:
    topology = parse_topology(
        "name: lab\n"
        "networks: {csv: {subnet: 10.0.1.0/24}, lan: {subnet: 10.0.2.0/24, gateway: true}}\n"
        "nodes: {node1: {}, node2: {networks: [lan]}}\n"
    )
    layout = lay_out(topology, 10, Ports())

    assert layout.nodes["node2"] == {"lan": "127.10.2.2"}
    assert layout.api_addresses["coordinator"] == "127.10.2.250"


@pytest.mark.live
def test_labs_of_one_home_get_different_octets_while_they_start(home: Home) -> None:
    demo = builtin("demo")
    with home.starting("one"), home.starting("two"):
        fabric = Loopback(ANY)
        first = fabric.allocate(demo.with_name("one"), home)
        second = fabric.allocate(demo.with_name("two"), home)
    assert first.api_addresses != second.api_addresses


@pytest.mark.live
def test_octet_of_a_starting_lab_of_another_home_is_skipped(home, tmp_path):
    demo, other = builtin("demo"), Home(tmp_path / "other")
    first = take(home, demo)

    with other.starting("demo"):
        assert other.claim_on_machine("demo", f"octet/{first}")
        assert take(home, demo) != first


@pytest.mark.live
def test_octet_is_freed_on_release_or_when_its_lab_is_gone(home: Home) -> None:
    demo = builtin("demo")
    marks = home.root / "octets"

    first = take(home, demo)
    assert (marks / str(first)).read_text() == "demo"
    assert take(home, demo) == first

    Loopback(ANY).release(home, "other")
    assert [mark.name for mark in marks.iterdir()] == [str(first)]
    Loopback(ANY).release(home, "demo")
    assert list(marks.iterdir()) == []


@pytest.mark.live
def test_octet_with_a_port_in_use_is_skipped(home: Home) -> None:
    demo = builtin("demo")
    octet = take(home, demo)
    with socket.create_server((f"127.{octet}.2.1", 0)) as taken:
        port = taken.getsockname()[1]
        ports = Ports(heartbeat=0, control=0, migration=port, api=0)
        assert take(home, demo, ports) != octet


@pytest.mark.live
@pytest.mark.parametrize("ports", [Ports(), Ports.any()], ids=["fixed", "chosen"])
def test_octet_of_a_running_lab_of_another_home_is_skipped_whatever_its_ports(home, ports):
    """Otherwise one lab takes the ports of the other's node while that is off."""
    demo = builtin("demo")
    octet = take(home, demo, ports)

    with socket.create_server((f"127.{octet}.1.250", 0)):
        assert take(home, demo, ports) != octet


@pytest.mark.parametrize(
    ("which", "kind"),
    [("heartbeat", "UDP"), ("control", "TCP"), ("migration", "TCP"), ("api", "TCP")],
)
@pytest.mark.live
def test_a_port_that_is_in_use_on_all_addresses_is_named(home: Home, which: str, kind: str) -> None:
    transport = socket.SOCK_DGRAM if kind == "UDP" else socket.SOCK_STREAM
    with socket.socket(socket.AF_INET, transport) as taken:
        taken.bind(("0.0.0.0", 0))
        if kind == "TCP":
            taken.listen()
        port = taken.getsockname()[1]
        ports = dataclasses.replace(ANY, **{which: port})
        with pytest.raises(LabError) as refused:
            take(home, builtin("two-nodes"), ports)

    assert f"{kind} port {port}: end the program that listens there" in str(refused.value)
    assert list((home.root / "octets").iterdir()) == []


@pytest.mark.live
def test_port_check_reports_only_a_conflict_on_the_same_address() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", 0))
        port = taken.getsockname()[1]
        assert first_in_use([("UDP", "127.0.0.1", port)]) == f"UDP port {port}"
        assert first_in_use([("UDP", "127.0.0.2", port), ("UDP", "127.0.0.1", 0)]) is None


@pytest.mark.live
def test_unbindable_address_gives_a_clear_error() -> None:
    with pytest.raises(LabError, match=r"cannot use TCP port 80 of 192\.0\.2\.1"):
        first_in_use([("TCP", "192.0.2.1", 80)])


def test_where_nodes_have_virtual_switches_the_relay_has_addresses_for_vms() -> None:
    topology = parse_topology(
        "name: lab\n"
        "networks: {lan: {subnet: 10.0.1.0/24}, slow: {subnet: 10.0.2.0/24, rate: 100Mbit/s}}\n"
        "nodes: {node1: {switches: [external]}}\n"
    )
    layout = lay_out(topology, 10, Ports())

    assert layout.vms == {
        "lan": VmNetwork("127.10.101.0/24", "127.10.1.250", "127.10.1.250", 3345),
        "slow": VmNetwork("127.10.102.0/24", "127.10.2.250", "127.10.2.200", 3345),
    }
    listener = next(candidate for candidate in layout_listeners(layout) if candidate.port == 3345)
    assert (listener.address, listener.kind) == ("127.10.2.250", TrafficClass.CLIENT)


def test_shaped_network_uses_backend_addresses_and_fixed_ports() -> None:
    topology = parse_topology(
        "name: lab\n"
        "networks: {lan: {subnet: 10.0.1.0/24}, slow: {subnet: 10.0.2.0/24, rate: 100Mbit/s}}\n"
        "nodes: {node1: }\n"
    )
    layout = lay_out(topology, 10, ANY)

    assert layout.nodes["node1"] == {"lan": "127.10.1.1", "slow": "127.10.2.1"}
    assert layout.behind == {"127.10.2.1": "127.10.2.101", "127.10.2.250": "127.10.2.200"}
    assert layout.bind_address("127.10.1.1") == "127.10.1.1"
    assert (layout.ports.migration, layout.ports.api) == (Ports().migration, 0)
