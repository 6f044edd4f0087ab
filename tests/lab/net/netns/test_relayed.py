import pytest

from lab.net.fabric.cuts import Cut
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.fabric.shaping import RATE_MAX, Shape
from lab.net.netns.naming import Names
from lab.net.netns.plan import plan
from lab.net.netns.relayed import mark, relay_topology, relayed_paths, rules
from lab.net.netns.wiring import LinkConfig, LinkEnd, link_config
from lab.net.relay.faults import NetworkPath
from lab.net.relay.network import NetworkModel
from lab.topology.networks import TrafficClass
from lab.topology.topology import Topology, builtin, parse_topology

TOPOLOGY = parse_topology("""
name: small
networks:
  lan: {subnet: 10.0.1.0/24}
  fast: {subnet: 10.0.2.0/24, rate: 1Gbit/s, loss: 1%, classes: {csv: {priority: 3}}}
  late: {subnet: 10.0.3.0/24, rate: 1Gbit/s}
coordinator: {networks: [lan]}
nodes: {n1: {networks: {lan: , fast: , late: {delay: 5ms, rate: 100Mbit/s}}}, n2: , n3: }
""")


def wired(*cuts: Cut, topology: Topology = TOPOLOGY) -> LinkConfig:
    made = plan(topology, Names("3f2a"), "", "169.254.77", DEFAULT_PORTS)
    return link_config(topology, made, cuts, DEFAULT_PORTS)


def changed(*cuts: Cut) -> dict[LinkEnd, Shape | None]:
    """Return the interfaces whose traffic shaping these faults change."""
    before, after = wired().shapes, wired(*cuts).shapes
    return {end: after[end] for end in after if after[end] != before[end]}


def test_only_impairments_the_kernel_cannot_apply_use_the_relay() -> None:
    assert relayed_paths(TOPOLOGY, (), DEFAULT_PORTS) == (
        NetworkPath("late", "n1", "n2"),
        NetworkPath("late", "n1", "n3"),
    )
    wires = NetworkModel(relay_topology(TOPOLOGY))
    whole = wires.path_impairment(NetworkPath("late", "n1", "n2"), TrafficClass.CLIENT)
    assert (whole.delay_s, whole.rate_bytes_per_s) == (0.005, 0)


def test_only_paths_between_sites_use_the_relay() -> None:
    ways = relayed_paths(builtin("stretched"), (), DEFAULT_PORTS)
    seen = {(way.sender, way.receiver) for way in ways}
    assert ("node1", "node3") in seen
    assert ("node1", "coordinator") in seen
    assert ("node1", "node2") not in seen


def test_every_path_has_a_unique_32_bit_mark() -> None:
    topology = builtin("sixteen-nodes")
    ways = list(NetworkModel(topology).paths())
    marks = {mark(topology, way) for way in ways}
    assert len(marks) == len(ways)
    assert all(0 < value < 1 << 32 for value in marks)
    (rule,) = rules(TOPOLOGY, [NetworkPath("lan", "n1", "n2")])
    assert (rule.in_port, rule.out_port, rule.mark) == ("p.1.1", "p.2.1", 1101 << 16 | 1201)


def test_delay_fault_relays_only_the_paths_it_names() -> None:
    delay = Cut(host="n1", network="lan", peer="n2", direction="out", delay_s=0.02)
    now = wired(delay)
    assert set(now.detours) - set(wired().detours) == {NetworkPath("lan", "n1", "n2")}
    assert [fault.impairment.delay_s for fault in now.faults] == [0.02]
    assert changed(delay) == {}


def test_drop_rules_precede_relay_rules() -> None:
    cut = Cut(host="n2", network="late", direction="in")
    marks = [rule.mark for rule in wired(cut, Cut(host="n1", network="late", delay_s=1)).rules]
    assert marks[0] == 0
    assert marks == sorted(marks, key=bool)


def test_nic_rate_limit_is_applied_by_the_kernel_per_direction() -> None:
    ends = changed(Cut(host="n1", network="lan", direction="out", rate_bytes_per_s=1_000_000))
    assert {end.interface: shape and shape.rate for end, shape in ends.items()} == {
        "lan": 1_000_000
    }
    both = changed(Cut(host="n1", network="lan", rate_bytes_per_s=1_000_000))
    assert {end.interface for end in both} == {"lan", "p.1.1"}


def test_rate_fault_never_raises_the_rate_and_keeps_traffic_classes() -> None:
    assert changed(Cut(host="n1", network="late", rate_bytes_per_s=125_000_000)) == {}
    ends = changed(Cut(host="n1", network="fast", direction="out", rate_bytes_per_s=1_000_000))
    (shape,) = ends.values()
    assert shape is not None
    assert len(shape.classes) == len(TrafficClass)


@pytest.mark.parametrize("fields", [{"kind": "migration"}, {"port": 6600}])
def test_class_rate_limit_affects_only_that_class(fields: dict[str, str]) -> None:
    cut = Cut.from_dict(
        {"host": "n1", "network": "lan", "direction": "out", "rate_bytes_per_s": 10**6, **fields}
    )
    (shape,) = changed(cut).values()
    assert shape is not None
    assert shape.rate == RATE_MAX
    assert sorted({leaf.ceiling for leaf in shape.classes}) == [10**6, RATE_MAX]
    assert sum(leaf.ceiling == 10**6 for leaf in shape.classes) == 1


def test_rate_limit_between_two_hosts_is_applied_by_the_relay() -> None:
    cut = Cut(host="n1", network="lan", peer="n2", rate_bytes_per_s=1_000_000)
    assert changed(cut) == {}
    assert [fault.impairment.rate_bytes_per_s for fault in wired(cut).faults] == [1_000_000] * 2
