"""Provisioning gives the same cluster wherever it is interrupted, on a simulated cluster."""

from dataclasses import replace

import pytest

from lab.common.errors import NotEmulated
from lab.deploy.provisioning import has_cluster
from lab.topology.topology import Topology, parse_topology
from lab.verify.simulation.topology.api import run_client
from lab.verify.simulation.topology.cluster import TopologyCluster
from tests.support.provisioning import Interrupted, InterruptingClient, lasting, provisioned

EVERYTHING = r"""
name: office
personality: 2022
strict: true
timing: {delay: 1s, threshold: 5}
properties: {AutoBalancerMode: 0, DrainOnShutdown: 0}
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true, display_name: Clients}
  csv: {subnet: 10.0.3.0/24}
migration_networks: {order: [csv], exclude: [lan]}
sites: {east: , west: }
quorum: {witness: {share: vote}}
san:
  luns:
    - {name: data, size: 1GiB, use: volume, folder: Data}
    - {name: more, size: 1GiB, use: volume}
    - {name: plain, size: 1GiB, use: disk}
isos: {'C:\ISO\setup.iso': }
nodes:
  hv1: {memory: 8GiB, site: east, switches: [dmz], switch_types: {dmz: Private}}
  hv2: {memory: 3GiB, site: west, migrations_max: 4}
  hv3: {memory: 8GiB, site: west, weight: 0}
  hv4: {memory: 8GiB, site: east, switches: [dmz], switch_types: {dmz: Internal}, migrations_max: 3}
vhds: {Data/base.vhd: {size: 4MiB, kind: dynamic}, Data/spare.vhd: {size: 1MiB}}
vms:
  web: {memory: 1GiB, node: hv1, switch: dmz, iso: 'C:\ISO\setup.iso', volume: Data}
  clone: {memory: 1GiB, node: hv1, parents: [Data/base.vhd], volume: Data}
  sql:
    memory: 1GiB
    node: hv3
    volume: Data
    disk: 1MiB
    disks: [{size: 2MiB}, {size: 3MiB}]
    group: {Priority: 3000, PersistentState: 0}
    resource: {RestartThreshold: 3}
    configuration: {PossibleOwners: [hv1, hv3]}
  spare: {memory: 1GiB, node: hv1, volume: Data, start: false, group: {Priority: 1000}}
  loose: {memory: 1GiB, node: hv1, volume: Data, ha: false}
  small: &dynamic
    memory: 2GiB
    node: hv2
    volume: Data
    dynamic_memory: true
    memory_in_use: 2MiB
    memory_demand: 600MiB
  tight: *dynamic
affinity_rules:
  apart: {type: DifferentNode, groups: [web, sql]}
  together: {type: SameFaultDomain, groups: [web, clone]}
group_sets: {front: {groups: [web], providers: [back]}, back: {groups: [sql]}}
condition: {down: [hv4], paused: [hv3]}
"""
NOT_PROVISIONED = {
    "accelerator",
    "coordinator",
    "coordinators",
    "hosts",
    "not_carried_over",
    "policies",
    "relay",
    "store",
    "userfaultfd",
    "winrm",
}
"""The keys that only say which programs are started, and how."""


@pytest.fixture(scope="module")
def uninterrupted():
    return provisioned(EVERYTHING, lambda _, provisioner: provisioner.provision())


def test_topology_uses_every_key():
    unused = Topology.model_fields.keys() - parse_topology(EVERYTHING).model_fields_set

    assert unused == NOT_PROVISIONED


def test_rules_sites_and_condition_take_effect(uninterrupted):
    states = {node["name"]: node["state"] for node in uninterrupted["nodes"]}

    assert states == {"hv1": "Up", "hv2": "Up", "hv3": "Paused", "hv4": "Down"}
    assert [rule["name"] for rule in uninterrupted["affinity-rules"]] == ["apart", "together"]
    assert [group_set["name"] for group_set in uninterrupted["group-sets"]] == ["back", "front"]
    assert uninterrupted["sites"]["sites"]["hv2"] == "west"


@pytest.mark.parametrize("pause_s", [0.0, 2.0])
def test_interruption_after_each_request_changes_nothing(pause_s, uninterrupted):
    interruptions = []

    async def start_until_done(cluster, provisioner):
        provisioner = replace(provisioner, api=InterruptingClient(provisioner.api))
        while True:
            try:
                return await provisioner.provision()
            except Interrupted as interruption:
                interruptions.append(interruption)
                cluster.run(pause_s)

    facts = provisioned(EVERYTHING, start_until_done)

    assert len(interruptions) > 50
    assert lasting(facts) == lasting(uninterrupted)


def test_journal_has_the_keys_that_earlier_releases_stored():
    journal = set()

    provisioned(
        EVERYTHING, lambda _, provisioner: replace(provisioner, journal=journal).provision()
    )

    assert journal >= {
        "report_unused_keys",
        "set_properties",
        "configure_nodes",
        "configure_networks",
        "stop_nodes",
        "add_disks",
        "build_linux_image",
        "create_vhds",
        "create_vms",
        "set_sites",
        "create_rules",
        "pause_nodes",
    }


def test_strict_topology_forms_no_cluster_on_a_lenient_coordinator():
    lenient = EVERYTHING.replace("strict: true", "")
    cluster = TopologyCluster(0, parse_topology(lenient))
    cluster.start_programs()

    async def form(api):
        provisioner = replace(cluster.provisioner(api), topology=parse_topology(EVERYTHING))
        with pytest.raises(NotEmulated, match="--strict"):
            await provisioner.provision()
        assert not await has_cluster(api)

    run_client(cluster, form)


def test_deleted_vm_of_the_journal_is_left_out_of_its_rules():
    def without_web(_, provisioner):
        return replace(provisioner, journal={"vm web"}).provision()

    facts = provisioned(EVERYTHING, without_web)

    assert "web" not in {vm["name"] for vm in facts["vms"]}
    assert [rule["groups"] for rule in facts["affinity-rules"]] == [["sql"], ["clone"]]


THREE_NODES = """\
name: three
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {hv1: , hv2: , hv3: }
quorum: {witness: {share: vote}}
"""


def formed(text):
    """Return the quorum of a new cluster."""
    cluster = TopologyCluster(0, parse_topology(text))
    cluster.start_programs()
    quorum = {}

    async def form(api):
        await cluster.provisioner(api).provision()
        quorum.update(await api.get("/quorum"))

    run_client(cluster, form)
    return quorum


@pytest.mark.parametrize("personality", ["2008r2", "2012r2", "2022"])
def test_odd_number_of_nodes_gets_the_witness_that_the_topology_names(personality):
    quorum = formed(f"{THREE_NODES}personality: {personality}\n")

    assert quorum["mode"] == "NodeAndFileShareMajority"
    assert quorum["witness"]["name"] == "vote"
