"""Creating a topology's VMs, on a simulated cluster."""

from lab.deploy.form_vms import create_vms
from lab.topology.topology import parse_topology
from lab.verify.simulation.topology.api import run_client
from lab.verify.simulation.topology.cluster import TopologyCluster

NODES = """\
name: office
networks: {lan: {subnet: 10.0.0.0/24}}
nodes: {hv1: {memory: 8GiB}}
san: {luns: [{name: data, size: 1GiB, use: volume}]}
vms:
"""


def started(vms):
    cluster = TopologyCluster(0, parse_topology(NODES + vms))
    cluster.start()
    return cluster


def test_guest_with_dynamic_memory_leaves_room_for_later_vms():
    cluster = started("""
  greedy: {memory: 1GiB, dynamic_memory: true, memory_in_use: 2MiB, memory_demand: 6GiB}
  slow: {memory: 1GiB, disks: [{size: 1MiB}, {size: 1MiB}], group: {PersistentState: 0}}
  last: {memory: 4GiB}
""")

    cluster.run(10.0)

    cache = cluster.core.snapshot().state.cache
    assigned = {name: vm.counted_bytes >> 30 for name, vm in cache.vms.items() if vm.live}
    assert assigned == {"greedy": 3, "slow": 1, "last": 4}
    assert cache.group("slow").number("PersistentState") == 0


def test_vm_whose_creation_was_interrupted_is_finished():
    cluster = started("  sql: {memory: 1GiB, start: false, disks: [{size: 1MiB}]}")
    whole = "  sql: {memory: 1GiB, disks: [{size: 1MiB}, {size: 2MiB}], group: {Priority: 3000}}"

    run_client(cluster, lambda api: create_vms(api, parse_topology(NODES + whole), print, set()))

    cache = cluster.core.snapshot().state.cache
    assert [disk.size_bytes >> 20 for disk in cache.vms["sql"].spec.disks] == [1, 2]
    assert (cache.vms["sql"].live, cache.group("sql").number("Priority")) == (True, 3000)
