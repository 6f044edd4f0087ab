"""The keys of a topology for roles, files, votes and names that the cluster shows."""

import pytest

from lab.common.errors import TopologyError
from lab.topology.san import volume_names
from lab.topology.topology import dump_topology, parse_topology

TEXT = """\
name: office
networks: {lan: {subnet: 10.0.0.0/24, display_name: Cluster Network 1}}
nodes: {HV1: {}, HV2: {weight: 0}}
san:
  luns:
    - {name: a, size: 1GiB, use: volume, folder: Volume2}
    - {name: b, size: 1GiB, use: volume}
    - {name: c, size: 1GiB, use: volume}
vms:
  dc01:
    memory: 1MiB
    node: HV1
    volume: Volume3
    disks: [{size: 1GiB, kind: dynamic, volume: Volume1}]
    group: {priority: 3000, PreferredOwners: [hv2]}
    resource: {PossibleOwners: [hv1, hv2]}
"""


def test_role_properties_and_owners_take_their_canonical_spelling():
    topology = parse_topology(TEXT)

    assert topology.vms["dc01"].group == {"Priority": 3000, "PreferredOwners": ["HV2"]}
    assert parse_topology(dump_topology(topology)) == topology


def test_volume_without_folder_gets_lowest_free_number():
    assert volume_names(parse_topology(TEXT)) == {"a": "Volume2", "b": "Volume1", "c": "Volume3"}


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("priority: 3000", "Priority: 2500", "line 15: .*steps of 1000"),
        ("priority:", "Priorty:", "line 15: .*Priority"),
        ("Owners: [hv2]", "Owners: [hv3]", "hv3"),
        ("[hv1, hv2]", "[hv2]", "line 16: .*'HV1' is not a possible owner"),
        ("volume: Volume3", "volume: Volume4", "line 13: .*unknown shared volume 'Volume4'"),
        ("volume: Volume3", "ha: false", "no clustered role"),
        ("volume: Volume3", "local: true", "local storage has no shared volume"),
        ("kind: dynamic", "knd: dynamic", "line 14: .*did you mean 'kind'"),
        ("volume: Volume3", "adapters: [{swich: a}]", "did you mean 'switch'"),
        ("c, size", "c, folder: volume1, size", "two volumes are named 'volume1'"),
        ("folder: Volume2", "folder: a b", "invalid folder"),
        ("HV1: {}", "HV1: {weight: 0}", "no node has a vote"),
        ("vms:", "migration_networks: {order: [wan]}\nvms:", "unknown network 'wan'"),
        ("vms:", "migration_networks: {exclude: [LAN]}\nvms:", "no network is left"),
        ("Cluster Network 1", "a/b", "display_name"),
    ],
)
def test_invalid_key_is_rejected_with_its_cause(old, new, problem):
    with pytest.raises(TopologyError, match=problem):
        parse_topology(TEXT.replace(old, new))
