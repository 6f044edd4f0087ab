"""`hvlab whatif` judges the cluster that was collected, or says why it cannot."""

import pytest

from tests.windows.importing.clusters import GIB, disk, imported, network, node, vm
from windows.whatif.answers import answer_cases
from windows.whatif.cases import cases_of

pytestmark = pytest.mark.slow

THREE_NODES = [node(1), node(2), node(3)]
NETWORKS = [network("lan", "ClusterAndClient"), network("csv", "Cluster")]
S2D = {"S2DEnabled": 1, "ResiliencyDefaultPeriod": 0}
GOLD, BROADWELL = "Intel(R) Xeon(R) Gold 6226R CPU", "Intel(R) Xeon(R) CPU E5-2650 v4 @ 2.20GHz"


def with_switch(**fields):
    return {
        "BusTypes": "SAS",
        "Nodes": [node(n, Switches={"Name": "set", **fields}) for n in (1, 2)],
        "VMs": [vm("a", "n1", 4, Adapters={"SwitchName": "set"})],
    }


# The fields of the collected file, and for some cases the verdict and the codes that decide it.
CLUSTERS = {
    "third node down": (
        {
            "Nodes": [node(1), node(2), node(3, State="Down")],
            "VMs": [vm("a", "n1", 50), vm("b", "n2", 50)],
        },
        {"fail-n1": "fail no-memory"},
    ),
    "other node paused": (
        {"Nodes": [node(1), node(2, State="Paused")]},
        {"drain-n1": "fail no-other-node", "fail-n1": "fail no-other-node", "fail-n2": "pass"},
    ),
    "failed link": (
        {
            "Networks": [NETWORKS[0], network("csv", "Cluster", FailedNodes=["n1"])],
            "MigrationExcludeNetworks": ["lan"],
            "BusTypes": ["SAS"],
        },
        {"drain-n1": "fail no-migration-network"},
    ),
    "two generations of processors": (
        {"Nodes": [node(1, Processor=GOLD), node(2, Processor=BROADWELL)]},
        {"drain-n1": "fail other-processor", "fail-n1": "pass"},
    ),
    "unknown processor": (
        {"Nodes": [node(1, Processor="Intel(R) Xeon(R) 6740E"), node(2, Processor=GOLD)]},
        {"drain-n1": "inconclusive unknown-processors", "fail-n1": "pass"},
    ),
    "disk on a node's drive": (
        {"VMs": [vm("a", "n1", 4, Disks=[disk(Location="Local")])]},
        {"fail-n1": "fail local-disk", "drain-n1": "fail local-disk", "fail-n2": "pass"},
    ),
    "disk in an unknown place": (
        {"VMs": [vm("a", "n1", 4, Disks=[disk()])]},
        {"fail-n1": "inconclusive unknown-files", "drain-n2": "pass"},
    ),
    "more demand than memory": (
        {"VMs": [vm(f"v{n}", f"n{n % 2 + 1}", 2, demand_gib=22) for n in range(4)]},
        {"fail-n1": "fail short-of-memory"},
    ),
    "no room beside Windows": (
        {
            "Nodes": [node(n, MemoryCapacity=int(63.65 * GIB)) for n in (1, 2)],
            "VMs": [vm("a", "n1", 31.5), vm("b", "n2", 32)],
        },
        {"fail-n1": "fail no-memory"},
    ),
    "no network for migration": (
        {"MigrationExcludeNetworks": ["lan", "csv"]},
        {"drain-n1": "fail migration-disabled", "fail-n1": "pass"},
    ),
    "VMs that are off": (
        {"VMs": [vm("a", "n1", 24), vm("b", "n2", 24), vm("old", "n2", 48, State="Off")]},
        {"drain-n1": "pass", "drain-n2": "pass"},
    ),
    "VMs below their startup memory": (
        {"VMs": [vm(f"v{n}", f"n{n % 2 + 1}", 8, demand_gib=2) for n in range(20)]},
        {"fail-n1": "pass"},
    ),
    "Storage Spaces Direct": (
        {"Properties": S2D, "Nodes": THREE_NODES, "Networks": [*NETWORKS, network("bmc", "None")]},
        {"fail-bmc": "pass", "fail-n2": "inconclusive unknown-node-storage"},
    ),
    "no storage switch": (
        {
            "Properties": S2D,
            "Nodes": THREE_NODES,
            "Networks": [
                NETWORKS[0],
                *(
                    network(f"s{a}{b}", "Cluster", [f"n{a}", f"n{b}"])
                    for a, b in ("12", "13", "23")
                ),
            ],
        },
        {"fail-lan": "inconclusive unknown-node-storage"},
    ),
    "sites with their own subnets": (
        {
            "Nodes": [node(1, Site="east"), node(2, Site="west")],
            "Networks": [network(f"lan{n}", "ClusterAndClient", [f"n{n}"]) for n in (1, 2)],
        },
        {
            "fail-lan1": "inconclusive unknown-routes",
            "fail-site-west": "inconclusive unknown-sites",
        },
    ),
    "unknown paths to the SAN": (
        {"Networks": [*NETWORKS, network("bmc", "None")]},
        {"fail-bmc": "inconclusive unknown-storage-paths", "fail-san": "fail storage-lost"},
    ),
    "one path to the SAN": (
        {"BusTypes": "iSCSI", "Nodes": [node(n, IscsiNetworks="csv") for n in (1, 2)]},
        {"fail-csv": "fail no-storage", "fail-lan": "pass"},
    ),
    "unknown adapters of a switch": (with_switch(), {"fail-lan": "inconclusive unknown-uplinks"}),
    "management on a team": (
        with_switch(ConnectedAdapters=2, Networks="lan"),
        {"fail-lan": "pass", "fail-link-n1-lan": "pass"},
    ),
    "all networks on one adapter": (
        with_switch(ConnectedAdapters=1, Networks=["csv", "lan"]),
        {"fail-csv": "fail no-quorum"},
    ),
    "one adapter that only VMs use": (
        with_switch(ConnectedAdapters=1),
        {"fail-lan": "pass", "fail-Switch-set": "fail no-clients"},
    ),
    "SAS and one network": (
        {"BusTypes": "SAS", "Networks": NETWORKS[:1]},
        {"fail-link-n1-lan": "pass", "fail-link-n2-lan": "pass"},
    ),
    "a host with few processors": (
        {
            "Nodes": [node(1, LogicalProcessorCount=96), node(2, LogicalProcessorCount=48)],
            "VMs": [vm("a", "n1", 4, Settings={"ProcessorCount": 64})],
        },
        {"fail-n1": "fail too-many-processors", "drain-n1": "fail too-many-processors"},
    ),
    "unusual names": (
        {
            "VMs": [
                vm(name, "n1", 1, Disks=[disk(Volume="data")], Resource={"RestartThreshold": 3})
                for name in ('a/b #1 "x"', "Relay", "<b> {0}")
            ]
        },
        {"fail-n1": "pass", "drain-n1": "pass"},
    ),
    "unread VMs": (
        {"Problems": {"Subject": "the VMs of node n2", "Reason": "denied"}},
        {"fail-n1": "inconclusive unknown-everything"},
    ),
}


def verdicts(topology, names):
    results = {}
    for answer in answer_cases(topology, "prod.yaml", cases_of(topology, list(names))):
        verdict = answer.verdict.value
        codes = {finding.code for finding in answer.findings if finding.level == verdict}
        results[answer.case.name] = " ".join([verdict, *sorted(codes)])
    return results


@pytest.mark.parametrize(("fields", "expected"), CLUSTERS.values(), ids=CLUSTERS)
def test_answer_is_right_or_inconclusive_with_its_reason(fields, expected):
    topology = imported(**fields)

    assert all(topology.vms[given["Name"]].node == given["Node"] for given in fields.get("VMs", ()))
    assert verdicts(topology, expected) == expected


@pytest.mark.parametrize("kind", ["File Share Witness", "Physical Disk"])
def test_two_nodes_with_a_failed_witness_survive_the_loss_of_neither(kind):
    """Windows keeps at least three votes while it has a witness. The source is Microsoft's
    "Behavior of Dynamic Witness on Windows Server 2012 R2 Failover Clustering" (Ask the Core Team).
    """
    topology = imported(Witness={"ResourceType": kind, "State": "Failed"})

    assert set(verdicts(topology, ["fail-n1", "fail-n2"]).values()) == {"fail no-quorum"}
