from ipaddress import IPv4Address

import pytest

from lab.common.errors import TopologyError
from lab.topology.networks import Nic, addresses, nic
from lab.topology.topology import Topology, dump_topology, parse_topology

LAB = """\
name: small
networks:
  lan: {subnet: 10.0.1.0/24, rate: 1Gbit/s}
  storage: {subnet: 10.0.2.0/24, role: None}
nodes:
  node1: {networks: {lan: {rate: 100Mbit/s, address: 10.0.1.77}, storage: }, switches: [external]}
  node2: {site: east}
  node3: {site: west}
sites:
  east: {wan: {rate: 1Gbit/s, delay: 2ms, jitter: 1ms}}
  west:
coordinator: {networks: [lan]}
vms:
  sql01: {memory: 1GiB, switch: external}
"""
LAN = "lan: {subnet: 10.0.1.0/24, rate: 1Gbit/s}"
NODE1 = "{networks: {lan: {rate: 100Mbit/s, address: 10.0.1.77}, storage: }, switches: [external]}"


def with_lan(words: str) -> Topology:
    return parse_topology(LAB.replace(LAN, f"lan: {{subnet: 10.0.1.0/24, {words}}}"), "small.yaml")


def test_nic_settings_override_network_defaults() -> None:
    topology = with_lan("rate: 1Gbit/s, delay: 500us, jitter: 0.1ms, loss: 1%, mtu: 9000")

    plain = Nic.model_construct(rate=125_000_000, delay=0.0005, jitter=0.0001, loss=0.01, mtu=9000)
    own = {"rate": 12_500_000, "address": IPv4Address("10.0.1.77")}
    assert nic(topology, "node1", "lan") == plain.model_copy(update=own)
    assert nic(topology, "node2", "lan") == plain
    assert nic(topology, "coordinator", "lan").rate == 125_000_000
    assert topology.networks_of("node1") == ("lan", "storage")


def test_omitted_addresses_get_the_next_free_ones() -> None:
    given = addresses(parse_topology(LAB.replace("1.77", "1.2")), "lan")

    assert {host: str(address) for host, address in given.items()} == {
        "node1": "10.0.1.2",
        "node2": "10.0.1.1",
        "node3": "10.0.1.3",
        "coordinator": "10.0.1.4",
    }


@pytest.mark.parametrize(
    ("rate", "bytes_per_s"),
    [
        ("1Gbit/s", 125_000_000),
        ("100 Mbit/s", 12_500_000),
        ("118MB/s", 118_000_000),
        ("2.5Gbit/s", 312_500_000),
        ("100MiB/s", 104_857_600),
        ("20kB/s", 20_000),
    ],
)
def test_rates_parse_in_bits_and_bytes_and_round_trip(rate: str, bytes_per_s: int) -> None:
    topology = with_lan(f"rate: {rate}")
    assert topology.networks["lan"].rate == bytes_per_s
    assert parse_topology(dump_topology(topology)) == topology


def test_all_link_settings_round_trip() -> None:
    topology = with_lan(
        "rate: 1Gbit/s, delay: 1ms, jitter: 300us, loss: 0.3%, mtu: 1400, duplex: half, "
        "classes: {heartbeat: {priority: 7, minimum: 1Mbit/s}, migration: {maximum: 800Mbit/s}}"
    )
    assert parse_topology(dump_topology(topology)) == topology


@pytest.mark.parametrize(
    ("words", "fragment"),
    [
        ("rate: fast", "invalid rate 'fast': expected a value such as 1Gbit/s"),
        ("rate: 1000", "invalid rate 1000"),
        ("rate: 1Tbit/s", "invalid rate"),
        ("rate: 0Mbit/s", "out of range: choose 8bit/s to 1000GB/s"),
        ("rate: 1kbit/s", "has 1kbit/s, but heartbeats alone need 8192bit/s"),
        ("delay: 5", "invalid duration 5: expected a value such as 2ms"),
        ("delay: 11s", "choose 0ms to 10s"),
        ("delay: 3s", "takes 6.006s, but a route is down after 5s"),
        ("delay: 1ms, jitter: 2ms", "packets would arrive before they are sent"),
        ("loss: 2", "out of range: choose 0% to less than 100%"),
        ("loss: -0.1", "out of range"),
        ("loss: 100%", "out of range"),
        ("loss: some", "invalid fraction 'some': expected a value such as 1% or 0.01"),
        ("mtu: 500", "invalid MTU 500: expected 576 to 9000 bytes"),
        ("mtu: big", "invalid MTU 'big'"),
        ("duplex: half", "half duplex but has no rate"),
        ("duplex: both", "should be 'full' or 'half'"),
        ("classes: {csv: {priority: 1}}", "has classes but no rate"),
        ("classes: {csv: {minimum: 10%}}", "has classes but no rate"),
        ("rate: 1Gbit/s, classes: {cvs: {}}", "unknown traffic class 'cvs': did you mean 'csv'?"),
        ("rate: 1Gbit/s, classes: {csv: {priority: 8}}", "0 (lowest) to 7 (highest)"),
        ("rate: 1Gbit/s, classes: {csv: {weight: 0}}", "invalid weight 0: expected 1 to 1000"),
        ("rate: 1Gbit/s, classes: {csv: {prio: 1}}", "unknown key 'prio' in networks.lan.classes"),
        (
            "rate: 1Gbit/s, classes: {csv: {weight: 1, priority: 1}}",
            "csv has both a priority and a weight",
        ),
        (
            "rate: 1Gbit/s, classes: {csv: {weight: 1}, client: {priority: 1}}",
            "either priorities or weights for all classes",
        ),
        ("rate: 1Gbit/s, classes: {csv: {maximum: 2Gbit/s}}", "choose at most 1Gbit/s"),
        (
            "rate: 1Gbit/s, classes: {csv: {minimum: 2Mbit/s, maximum: 1Mbit/s}}",
            "exceeds its maximum: choose at most 1Mbit/s",
        ),
        (
            "rate: 1Gbit/s, classes: {csv: {minimum: 600Mbit/s}, client: {minimum: 500Mbit/s}}",
            "add up to 1100Mbit/s, but network 'lan' has 1Gbit/s",
        ),
        (
            "rate: 1Gbit/s, classes: {csv: {minimum: 60%}, client: {minimum: 50%}}",
            "add up to 1100Mbit/s, but network 'lan' has 1Gbit/s",
        ),
        ("rate: 1Gbit/s, classes: {csv: {minimum: 101%}}", "choose at most 1Gbit/s"),
        (
            "rate: 1Gbit/s, classes: {csv: {minimum: 200Mbit/s}}",
            "200Mbit/s, but the NIC of 'node1' on 'lan' has 100Mbit/s",
        ),
        (
            "rate: 1Gbit/s, classes: {heartbeat: {maximum: 1kbit/s}}",
            "the heartbeat class of 'lan' has 1kbit/s, but heartbeats alone need",
        ),
    ],
)
def test_invalid_link_settings_are_rejected_with_line_and_hint(words: str, fragment: str) -> None:
    with pytest.raises(TopologyError) as refused:
        with_lan(words)

    message = str(refused.value)
    assert fragment in message, message
    assert message.startswith("small.yaml, line "), message
    assert "[listed]" not in message
    assert "[each]" not in message


@pytest.mark.parametrize(
    ("old", "new", "line", "fragment"),
    [
        ("10.0.1.77", "10.0.3.1", 6, "not a host address in 10.0.1.0/24 of 'lan'"),
        ("10.0.1.77", "10.0.1.255", 6, "choose 10.0.1.1 to 10.0.1.254"),
        ("10.0.1.77", "me", 6, "invalid address 'me': expected a value such as 10.0.1.11"),
        ("{site: east}", "{networks: {lan: {address: 10.0.1.77}}}", 7, "already the address of"),
        ("storage: }", "storge: }", 6, "unknown network 'storge': did you mean 'storage'?"),
        ("rate: 100Mbit/s", "rte: 100Mbit/s", 6, "unknown key 'rte' in nodes.node1.networks.lan"),
        ("rate: 100Mbit/s", "rate: 8kbit/s", 6, "the NIC of 'node1' on 'lan' has 8kbit/s"),
        (NODE1, "{networks: {}}", 6, "node 'node1' has no NIC"),
        ("storage:", "a-network-with-a-name:", 4, "too long for an interface name"),
        ("{site: west}", "{site: wset}", 8, "unknown site 'wset': did you mean 'west'?"),
        ("{site: west}", "{}", 11, "site 'west' is empty"),
        ("west", "lan", 11, "'lan' is already the name of one of the networks"),
        ("jitter: 1ms", "jitter: 3ms", 10, "packets would arrive before they are sent"),
        ("east: {wan: {rate: 1Gbit/s", "east: {wan: {rate: 8kbit/s", 10, "the WAN of 'east' has"),
        ("delay: 2ms", "delay: 2.5s", 10, "a route is down after 5s"),
        ("wan: {", "wna: {", 10, "unknown key 'wna' in sites.east: did you mean 'wan'?"),
        ("switch: external", "switch: extrenal", 14, "no node has: did you mean 'external'?"),
        ("switch: external", "switch: ''", 14, "invalid virtual switch name"),
        ("switch: external", "switch: external, node: node2", 14, "place the VM on node1"),
        ("[external]", "[external, external]", 6, "lists switch 'external' twice"),
    ],
)
def test_inconsistent_settings_are_rejected_with_their_line(
    old: str, new: str, line: int, fragment: str
) -> None:
    assert old in LAB
    with pytest.raises(TopologyError) as refused:
        parse_topology(LAB.replace(old, new), "small.yaml")

    assert fragment in str(refused.value), str(refused.value)
    assert str(refused.value).startswith(f"small.yaml, line {line}: "), str(refused.value)
