"""A simulated cluster has what its topology describes."""

import pytest

from cli.errors import RequestRefused
from coordinator.migration.migrate_request import MigrateVm
from lab.common.errors import TopologyError
from lab.topology.isos import iso_files
from lab.topology.topology import builtin, builtin_names, parse_topology
from lab.verify.simulation.cuts import cut_links
from lab.verify.simulation.topology.cluster import TopologyCluster
from lab.verify.simulation.topology.model import left_out
from protocol.names import Verify

GIB = 2**30
OFFICE = r"""
name: office
personality: 2012r2
properties: {QuorumGraceTime: 7}
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true}
  csv: {subnet: 10.0.3.0/24, rate: 1Gbit/s}
  iscsi-a: {subnet: 10.0.8.0/24, role: None}
  iscsi-b: {subnet: 10.0.9.0/24, role: None}
quorum: {witness: {disk: vote}}
san: {luns: [{name: vote, size: 1GiB}, {name: data, size: 2048GiB, use: volume}]}
isos: {'C:\ISO\setup.iso': [hv1]}
nodes:
  HV1: {memory: 64GiB, switches: [dmz]}
  HV2: {memory: 48GiB, networks: [lan, iscsi-a, iscsi-b], processor: Xeon 5600}
vms:
  SQL 1: {memory: 32GiB, node: HV1, disk: 100GiB, group: {Priority: 3000}, workload: uniform}
  proxy: {memory: 1GiB, node: HV1, switch: dmz}
  setup: {memory: 1GiB, node: HV1, iso: 'C:\iso\SETUP.iso'}
  spare: {memory: 1GiB, node: HV2, start: false}
  tools: {memory: 1GiB, node: HV2, local: true, disk: 1GiB, checkpoints: [clean]}
"""


def started(text=OFFICE):
    cluster = TopologyCluster(0, parse_topology(text))
    cluster.start()
    return cluster


def migrate(cluster, vm):
    answers = []
    cluster.submit(MigrateVm(vm, "HV2", "2008r2", Verify.OFF), answers.append)
    cluster.run(2.0)
    return answers[0]


@pytest.mark.parametrize("name", [name for name in builtin_names() if "sixteen" not in name])
def test_builtin_topology_forms_a_healthy_cluster(name):
    cluster = TopologyCluster(0, builtin(name))
    cluster.start()

    assert cluster.settle(5.0) == []


def test_cluster_has_the_nodes_networks_quorum_and_vms_of_the_topology():
    status = started().core.snapshot()
    cache = status.state.cache

    assert {a.node: a.hello.memory_bytes for a in status.state.agents} == {
        "HV1": 64 * GIB,
        "HV2": 48 * GIB,
    }
    assert [network["name"] for network in status.networks] == ["lan", "csv", "iscsi-a", "iscsi-b"]
    assert status.quorum["mode"] == "NodeAndDiskMajority"
    assert (cache.timing.threshold, cache.timing.grace_s) == (10, 7)
    assert [volume["name"] for volume in status.volumes] == ["Volume1"]
    assert {name: (row.owner, row.live) for name, row in cache.vms.items()} == {
        "SQL 1": ("HV1", True),
        "proxy": ("HV1", True),
        "setup": ("HV1", True),
        "spare": ("HV2", False),
        "tools": ("HV2", True),
    }
    assert cache.vms["SQL 1"].spec.memory_bytes == 32 * GIB
    assert cache.group("SQL 1").number("Priority") == 3000


def test_migration_needs_the_switch_and_the_iso_on_the_target():
    cluster = started()

    assert migrate(cluster, "proxy").code == "no-switch"
    assert migrate(cluster, "setup").code == "no-iso"
    migrate(cluster, "SQL 1")
    assert cluster.checker.vms["SQL 1"]["owner"] == "HV2"


def test_vm_with_an_iso_that_no_node_has_is_refused():
    with pytest.raises(RequestRefused, match="cannot open the ISO"):
        started(OFFICE.replace("isos:", "# isos:"))


def test_node_loses_the_san_only_with_its_last_storage_link():
    cluster = started()
    cuts = [cut_links(cluster, network, "HV2") for network in ("iscsi-a", "iscsi-b")]

    def access_after(change):
        change()
        cluster.run(20.0)
        nodes = cluster.core.snapshot().volumes[0]["nodes"]
        return {row["node"]: row["access"] for row in nodes}["HV2"]

    changes = (cuts[0].inject, cuts[1].inject, cuts[0].heal)
    assert [access_after(change) for change in changes] == ["direct", "redirected", "direct"]


def test_parts_that_are_not_simulated_are_listed_with_their_names():
    assert [text.rpartition(": ")[2] for text in left_out(parse_topology(OFFICE))] == [
        *("SQL 1.", "tools.", "data.", "tools.", "csv.")
    ]


def test_live_lab_gets_iso_files_on_the_listed_nodes_or_the_shared_drive():
    text = OFFICE.replace("isos: {", r"isos: {'C:\ClusterStorage\Volume1\a.iso': , 'C:\b.iso': , ")

    assert list(map(str, iso_files(parse_topology(text)))) == [
        "drives/shared/ClusterStorage/Volume1/a.iso",
        *("drives/nodes/HV1/b.iso", "drives/nodes/HV2/b.iso", "drives/nodes/HV1/ISO/setup.iso"),
    ]


@pytest.mark.parametrize(
    ("entry", "fragment"),
    [
        (r"'C:\a.iso': [HV3]", "unknown node 'HV3'"),
        (r"'C:\..\a.iso': ", "no folder `..`"),
        ("/tmp/a.iso: ", "drive C:"),
        (r"'C:\ClusterStorage\Volume1\a.iso': [HV1]", "list no nodes"),
    ],
)
def test_invalid_iso_entry_is_rejected(entry, fragment):
    with pytest.raises(TopologyError, match=fragment):
        parse_topology(OFFICE.replace("isos: {", f"isos: {{{entry}, "))
