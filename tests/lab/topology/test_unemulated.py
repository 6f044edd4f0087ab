"""A topology with a value that hvlab cannot apply parses, but starts or changes no lab."""

import pytest

from lab.common.errors import NotEmulated
from lab.topology.topology import parse_topology
from lab.topology.unemulated import require_emulated


def topology(more="", lan="", node2=""):
    text = f"""\
name: lab
personality: "2019"
networks: {{lan: {{subnet: 10.0.1.0/24, gateway: true, {lan}}}}}
nodes: {{node1: {{memory: 1GiB}}, node2: {{{node2}}}}}
{more}
"""
    return parse_topology(text, "lab.yaml")


@pytest.mark.parametrize(
    ("edit", "named"),
    [
        ({"more": "vms: {a: {memory: 1MiB, processor_weight: 5}}"}, "processor_weight 5"),
        ({"more": "vms: {a: {memory: 1MiB, adapters: [{router_guard: true}]}}"}, "router_guard"),
        ({"more": "vms: {a: {memory: 1MiB, workload: 'idle:rate=1MB/s'}}"}, "uniform"),
        ({"more": "vms: {a: {memory: 1MiB, workload: 'uniform:set=64'}}"}, "set=64MiB"),
        ({"more": "vms: {a: {memory: 128MiB, guest: linux, com1_path: p}}"}, "com1_path"),
        ({"more": "properties: {CrossSubnetDelay: 3000}"}, "SameSubnetDelay"),
        ({"lan": "mtu: 9000"}, "netns"),
        ({"more": "vms: {a: {memory: 128MiB, guest: linux, dynamic_memory: true}}"}, "balloon"),
        ({"more": "vms: {a: {memory: 1MiB, configuration: {OfflineAction: 0}}}"}, "OfflineAction"),
        ({"node2": "migration_performance: SMB"}, "nodes.node2.*SMB"),
        ({"node2": "failover_clustering: false, weight: 0"}, "nodes.node2.weight"),
    ],
)
def test_value_is_refused_unless_the_lab_has_it_already(edit, named):
    edited = topology(**edit)

    with pytest.raises(NotEmulated, match=named):
        require_emulated(edited, "loopback")
    with pytest.raises(NotEmulated, match=named):
        require_emulated(edited, "loopback", stored=topology())
    require_emulated(edited, "loopback", stored=edited)


@pytest.mark.parametrize(
    ("edit", "fabric"),
    [
        ({"lan": "mtu: 9000"}, "netns"),
        ({"lan": "mtu: 1500"}, "loopback"),
        ({"more": "vms: {a: {memory: 1MiB, com1_path: p}}"}, "loopback"),
        ({"more": "timing: {threshold: 33}\nproperties: {CrossSubnetThreshold: 33}"}, "loopback"),
    ],
)
def test_value_that_asks_for_what_the_lab_does_is_accepted(edit, fabric):
    assert require_emulated(topology(**edit), fabric) is None


def test_node_without_a_path_to_a_direct_bus_is_refused():
    edited = parse_topology("""
name: lab
networks: {lan: {subnet: 10.0.1.0/24}, disks: {subnet: 10.0.2.0/24, role: None}}
nodes: {a: , b: {networks: [lan]}}
san: {bus: SAS, luns: [{name: a, size: 1GiB}]}
""")

    with pytest.raises(NotEmulated, match=r"san\.networks: node b"):
        require_emulated(edited, "loopback")
