"""What a rehearsal changes in a topology to make its labs light."""

import pytest

from lab.topology.topology import parse_topology
from windows.rehearsal.labs import IN_USE_BYTES, SLOW_IN_USE_BYTES, shortened


def lightened(keys, slow_vm=""):
    topology = parse_topology(
        "name: c1\n"
        "networks: {management: {subnet: 10.0.1.0/24, gateway: true}}\n"
        "nodes: {node1: {memory: 1GiB, switches: [external]}}\n"
        "san: {luns: [{name: data, size: 1GiB, use: volume}]}\n"
        f"vms: {{vm1: {{memory: 64MiB, node: node1, {keys}}}}}"
    )
    return dict(shortened(topology, is_patient=False, slow_vm=slow_vm).vms["vm1"])


def test_guest_that_writes_its_memory_idles_but_reports_its_load():
    vm = lightened("workload: 'sweep:rate=100MB/s', processor_count: 2")

    assert vm["workload"] == "idle"
    assert vm["memory_in_use"] == IN_USE_BYTES
    assert vm["processor_demand"] == 25


def test_stated_load_is_kept():
    assert lightened("workload: sweep, processor_demand: 80")["processor_demand"] == 80


def test_guest_whose_migration_must_last_has_more_pages():
    assert lightened("workload: sweep", slow_vm="vm1")["memory_in_use"] == SLOW_IN_USE_BYTES


@pytest.mark.parametrize("workload", ["service", "ledger"])
def test_workload_that_a_script_can_see_is_kept(workload):
    assert lightened(f"workload: {workload}, switch: external, disk: 8MiB")["workload"] == workload
