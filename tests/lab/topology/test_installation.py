"""Nodes with non-default installation settings in a topology."""

import sys

import pytest

from agent.__main__ import parse_args
from lab.common.errors import TopologyError
from lab.topology.installation import agent_options
from lab.topology.topology import builtin, dump_topology, parse_topology
from protocol.installation import DEFAULT_INSTALLATION, Edition, Installation, Management

LAB = """\
name: lab
networks: {lan: {subnet: 10.0.1.0/24}}
nodes:
  node1: {edition: Datacenter Core, remote_management: [Server Manager, MMC]}
  node2: {edition: Standard}
  node3: {failover_clustering: false}
  node4:
"""
AGENT = ("agent", "--node", "a", "--state-dir", "a", "--network", "lan=127.0.0.1")
AGENT += ("--coordinator", "127.0.0.1:1", "--memory-bytes", "4096")


def test_installation_follows_the_topology_and_defaults_otherwise() -> None:
    nodes = parse_topology(LAB).nodes

    assert nodes["node1"].installation == Installation(
        Edition.DATACENTER_CORE, True, (Management.MMC, Management.SERVER_MANAGER)
    )
    assert nodes["node2"].installation == Installation(Edition.STANDARD, False)
    assert nodes["node3"].installation == Installation(clustering=False)
    assert nodes["node4"].installation == DEFAULT_INSTALLATION


def test_the_cluster_is_formed_of_nodes_that_have_the_feature() -> None:
    assert parse_topology(LAB).members == ("node1", "node4")


def test_bare_nodes_have_no_cluster_and_no_vms() -> None:
    bare = builtin("demo").with_bare_nodes()

    assert (bare.members, dict(bare.vms)) == ((), {})
    assert bare.nodes["node1"].installation == Installation(clustering=False, managed_by=())
    assert parse_topology(dump_topology(bare)) == bare


@pytest.mark.parametrize(
    "installation",
    [
        DEFAULT_INSTALLATION,
        Installation(Edition.ENTERPRISE, False, (Management.MMC,)),
        Installation(managed_by=()),
    ],
)
def test_installation_round_trips_through_agent_options(
    installation: Installation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "argv", [*AGENT, *agent_options(installation)])

    chosen = parse_args()

    parsed = Installation(Edition(chosen.edition), not chosen.without_clustering, chosen.managed_by)
    assert parsed == installation


@pytest.mark.parametrize(
    ("old", "new", "fragment"),
    [
        ("Datacenter Core", "Datacentre Core", "did you mean 'Datacenter Core'?"),
        ("node4:", "node4: {personality: 2016}", "cannot run Windows Server 2016 in a cluster"),
        ("MMC", "MCM", "unknown remote management method 'MCM': did you mean 'MMC'?"),
        ("edition: Standard", "edition: Standard, failover_clustering: true", "has no Failover"),
        (
            "node4:\n",
            "node4:\nvms: {v: {memory: 1MiB, node: node3}}\n",
            "will not be a cluster member",
        ),
    ],
)
def test_invalid_installation_is_rejected(old: str, new: str, fragment: str) -> None:
    with pytest.raises(TopologyError) as refused:
        parse_topology(LAB.replace(old, new, 1))

    assert fragment in str(refused.value)


def test_vms_require_a_node_with_failover_clustering() -> None:
    text = "name: lab\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nvms: {v: {memory: 1MiB}}\n"

    with pytest.raises(TopologyError, match="no cluster to run the VMs"):
        parse_topology(text + "nodes: {node1: {failover_clustering: false}}\n")
