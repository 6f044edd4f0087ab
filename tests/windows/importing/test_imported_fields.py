"""Each collected field reaches the topology, or its list of what was not carried over."""

import copy
import re
from random import Random

import pytest

from tests.windows.importing.clusters import GIB, collected, disk, network, node, vm
from windows.importing.cluster import import_cluster
from windows.importing.collected import Cluster, Record, collector_script

pytestmark = pytest.mark.slow

BOTH = ["n1", "n2"]
CLUSTER = collected(
    CollectedOn="2025-01-01",
    ClusterFunctionalLevel=11,
    PreferredSite="",
    Witness={"ResourceType": "Physical Disk", "State": "Online"},
    Networks=[
        network(
            "csv", "Cluster", BOTH, Subnet="10.0.1.0/24", Metric=9, State="Up", FailedNodes=["n1"]
        ),
        network("lan", "ClusterAndClient"),
    ],
    MigrationNetworkOrder=["csv"],
    MigrationExcludeNetworks=["lan"],
    BusTypes=["iSCSI"],
    Nodes=[
        node(
            1,
            State="Up",
            NodeWeight=1,
            Processor="Xeon X5650",
            Site="east",
            IscsiNetworks=["lan"],
            Settings={},
            Switches=[
                {
                    "Name": "out",
                    "SwitchType": "External",
                    "ConnectedAdapters": 1,
                    "Networks": ["lan"],
                }
            ],
            LogicalProcessorCount=8,
            MigrationNetworks=[{"Subnet": "10.0.1.0/24", "Priority": 1}],
        ),
        node(2, IscsiNetworks=["lan"]),
    ],
    VMs=[
        vm(
            "web",
            "n1",
            4,
            MemoryAssigned=GIB,
            Volume="",
            Location="Share",
            Settings={"DynamicMemoryEnabled": True},
            Disks=[disk(Volume="", Location="Share")],
            Adapters=[{"SwitchName": "out", "ClusterMonitored": True, "AccessVlanId": 1}],
            Isos=["C:\\a.iso"],
            Extras=["checkpoints"],
            Group={},
            Resource={},
            Configuration={},
        )
    ],
    Isos=[{"Path": "C:\\a.iso", "Nodes": BOTH}],
    AffinityRules=[
        {
            "Name": "apart",
            "RuleType": "DifferentNode",
            "Groups": ["web"],
            "Enabled": True,
            "SoftAntiAffinity": False,
        }
    ],
    GroupSets=[
        {
            "Name": name,
            "GroupNames": groups,
            "ProviderNames": providers,
            "StartupDelayTrigger": "Delay",
            "StartupCount": 1,
            "StartupDelay": 5,
            "IsGlobal": False,
        }
        for name, groups, providers in (("late", ["web"], ["early"]), ("early", [], []))
    ],
    Others=[{"Name": "files", "Type": "FileServer"}],
    Problems=[{"Subject": "a disk", "Reason": "denied"}],
)
OTHER_VALUES = {
    "CollectedOn": ["2025-02-02"],
    "ClusterFunctionalLevel": [10],
    "QuorumType": ["DiskOnly"],
    "Role": ["None", "ClusterAndClient"],
    "State": ["Down", "Partitioned"],
    "Version": ["10.0.26100", "10.0.25398"],
    "NodeWeight": [0],
    "SwitchType": ["Private", "Internal"],
    "Volume": ["data"],
    "Location": ["Local", "ClusterDisk", ""],
}
"""For the fields in which not every other value is valid, or means something else."""

SETTINGS = {
    "ClusterProperties": ("Properties",),
    "HostSettings": ("Nodes", 0, "Settings"),
    "VMSettings": ("VMs", 0, "Settings"),
    "GroupProperties": ("VMs", 0, "Group"),
    "ResourceProperties": ("VMs", 0, "Configuration"),
    "ResourceParameters": ("VMs", 0, "Resource"),
}
"""The collector's lists of names, and where it writes their values."""


def field_paths(record, path=()):
    """Yield the path and value of each field that the format has, through the first list items."""
    for name, field in type(record).model_fields.items():
        value, here = getattr(record, name), (*path, field.alias)
        assert name in record.model_fields_set, f"add {here} to CLUSTER"
        if isinstance(value, Record):
            yield from field_paths(value, here)
        elif isinstance(value, tuple) and isinstance(value[0], Record):
            yield from field_paths(value[0], (*here, 0))
        elif here not in (("Format",), ("Version",)):
            yield here, value


def other_value(random, name, value):
    if name in OTHER_VALUES:
        return random.choice(OTHER_VALUES[name])
    match value:
        case bool():
            return not value
        case int():
            return value * random.randint(3, 9)
        case tuple():
            return value[1:]
        case dict():
            return {**value, "Later": 1}
    return f"x{random.randrange(1000)}"


def text_with(path, value):
    data = part = copy.deepcopy(CLUSTER)
    for key in path[:-1]:
        part = part[key]
    part[path[-1]] = list(value) if isinstance(value, tuple) else value
    if path == ("ClusterFunctionalLevel",):
        del data["AffinityRules"]  # earlier levels have none
    if path[-1] == "IsGlobal":
        del part["ProviderNames"]  # a global set has none
    return import_cluster(Cluster.model_validate(data), "cluster.json")[0]


def test_change_of_any_field_shows_in_the_topology():
    random = Random(0)
    for path, value in field_paths(Cluster.model_validate(CLUSTER)):
        assert text_with(path, other_value(random, path[-1], value)) != text_with(path, value), path


@pytest.mark.parametrize(("variable", "path"), SETTINGS.items())
def test_each_setting_that_the_collector_names_shows_in_the_topology(variable, path):
    listed = re.search(rf"^\${variable} = ([^$]+)", collector_script(), re.MULTILINE)[1]
    pairs = {"SameSubnetDelay": (500, 1000), "SameSubnetThreshold": (5, 6)}
    for name in re.findall(r"'(\w+)'", listed):
        first, second = pairs.get(name, (0, 2))
        assert text_with((*path, name), first) != text_with((*path, name), second), name
