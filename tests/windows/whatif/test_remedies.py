"""Each remedy of `hvlab whatif` cures its case: applied to the topology, it removes the finding."""

import json
import math
from dataclasses import dataclass, field

import pytest

from lab.topology.topology import parse_topology
from windows.whatif import remedies
from windows.whatif.answers import answer_cases
from windows.whatif.cases import cases_of
from windows.whatif.findings import condition_findings
from windows.whatif.remedies import REMEDIES, Level, Remedy

pytestmark = pytest.mark.slow

BASE = {
    "name": "lab",
    "personality": "2012r2",
    "timing": {"delay": "2s", "threshold": 3},
    "networks": {
        "lan": {"subnet": "10.0.1.0/24", "gateway": True},
        "csv": {"subnet": "10.0.2.0/24"},
    },
    "quorum": {"witness": {"share": "w"}},
    "nodes": {"a": {"memory": "16GiB"}, "b": {"memory": "16GiB"}},
    "vms": {"web": {"memory": "4GiB", "node": "a"}},
}
VOLUME = {"name": "data", "size": "1GiB", "use": "volume"}
SWITCH = {"nodes.a.switches": ["out"], "nodes.b.switches": ["out"], "vms.web.switch": "out"}
SECOND_VM = {"vms.db": {"memory": "1GiB", "node": "b"}}
ONE_CLASS = SECOND_VM | {f"vms.{vm}.group.AntiAffinityClassNames": ["x"] for vm in ("web", "db")}
SITES = {"sites": {"east": {}, "west": {}}, "nodes.a.site": "east", "nodes.b.site": "west"}
ONE_PATH = {"san": {"networks": ["csv"], "luns": [VOLUME]}}
SECOND_PATH = {"san.networks": ["csv", "lan"]}
THIRD_NODE = {"nodes.c": {"memory": "16GiB"}}
ISO = "C:\\setup.iso"


@dataclass(frozen=True)
class Cure:
    """`fault` and `change` set keys of the topology by their paths. None removes a key."""

    remedy: Remedy
    case: str
    fault: dict
    change: dict
    max_down_s: float = field(default=math.inf)


def undone(code, case, key, value, more=None):
    """Return the cure of a fault that is one key, which the remedy removes."""
    return Cure(REMEDIES[code], case, {**(more or {}), key: value}, {key: None})


CURES = [
    undone("witness-failed", "", "condition.witness_failed", True),
    undone("node-down", "", "condition.down", ["b"]),
    undone("node-paused", "", "condition.paused", ["b"]),
    undone("link-failed", "", "condition.failed_links", {"b": ["csv"]}),
    Cure(REMEDIES["no-memory"], "fail-a", {"nodes.b.memory": "3GiB"}, {"vms.web.memory": "1GiB"}),
    undone("no-other-node", "drain-a", "condition.paused", ["b"]),
    Cure(
        REMEDIES["short-of-memory"],
        "fail-a",
        {"vms.web.dynamic_memory": True, "vms.web.memory_demand": "9GiB", "nodes.b.memory": "8GiB"},
        {"nodes.b.memory": "16GiB"},
    ),
    Cure(REMEDIES["no-reserve"], "drain-a", {"nodes.b.memory": "4GiB"}, {"nodes.b.memory": "8GiB"}),
    Cure(
        REMEDIES["local-disk"],
        "drain-a",
        {"san.luns": [VOLUME], "vms.web.disks": [{"size": "16MiB", "local": True}]},
        {"vms.web.disks": [{"size": "16MiB"}]},
    ),
    Cure(REMEDIES["no-switch"], "drain-a", SWITCH | {"nodes.b.switches": []}, SWITCH),
    undone("other-switch-type", "drain-a", "nodes.b.switch_types", {"out": "Private"}, SWITCH),
    undone("switch-disconnected", "drain-a", "condition.failed_links", {"b": ["lan"]}, SWITCH),
    Cure(
        REMEDIES["too-many-processors"],
        "fail-a",
        {"vms.web.processor_count": 8, "nodes.b.logical_processors": 4},
        {"vms.web.processor_count": 4},
    ),
    undone("no-iso", "drain-a", "vms.web.iso", ISO, {"isos": {ISO: ["a"]}}),
    Cure(
        REMEDIES["other-processor"],
        "drain-a",
        {"nodes.a.processor": "Xeon 5600"},
        {"vms.web.compatible": True},
    ),
    undone("not-possible-owner", "drain-a", "vms.web.resource.PossibleOwners", ["a"]),
    undone("affinity-conflict", "drain-a", "properties.ClusterEnforcedAntiAffinity", 1, ONE_CLASS),
    Cure(
        remedies.HARD_RULE,
        "drain-a",
        SECOND_VM
        | {
            "personality": "2022",
            "affinity_rules.apart": {"type": "DifferentNode", "groups": ["web", "db"]},
        },
        {"affinity_rules.apart.enabled": False},
    ),
    Cure(REMEDIES["same-node"], "drain-a", ONE_CLASS, THIRD_NODE),
    undone("migration-disabled", "drain-a", "nodes.b.migration_enabled", False),
    undone("no-migration-network", "fail-csv", "migration_networks.exclude", ["lan"]),
    Cure(
        REMEDIES["vm-version"],
        "drain-a",
        {"personality": "2019", "nodes.b.personality": "2022", "vms.web.version": "5.0"},
        {"vms.web.version": "9.0"},
    ),
    undone("not-highly-available", "fail-a", "vms.web.ha", False),
    Cure(
        REMEDIES["no-auto-start"],
        "fail-a",
        {"vms.web.group.Priority": 0},
        {"vms.web.group.Priority": 2000},
    ),
    Cure(REMEDIES["no-storage"], "fail-csv", ONE_PATH, SECOND_PATH),
    Cure(REMEDIES["redirected"], "fail-link-a-csv", ONE_PATH, SECOND_PATH),
    Cure(
        REMEDIES["no-clients"],
        "fail-lan",
        SWITCH,
        {"nodes.a.uplinks.out.adapters": 2},
    ),
    Cure(
        REMEDIES["resiliency-wait"],
        "fail-a",
        {"personality": "2016"},
        {"properties.ResiliencyDefaultPeriod": 0},
    ),
    Cure(
        remedies.OWN_RESILIENCY_PERIOD,
        "fail-a",
        {"personality": "2016", "vms.web.group.ResiliencyPeriod": 20},
        {"vms.web.group.ResiliencyPeriod": 0},
    ),
    Cure(
        REMEDIES["not-live"],
        "drain-a",
        {"personality": "2012", "san.luns": [VOLUME], "vms.web.group.Priority": 1000},
        {"vms.web.resource.DefaultMoveType": 4},
    ),
    Cure(
        REMEDIES["too-long"],
        "fail-a",
        {"personality": "2016", "timing.threshold": 15},
        {"properties.ResiliencyDefaultPeriod": 0, "timing.threshold": 3},
        max_down_s=30,
    ),
    Cure(remedies.NO_WITNESS, "fail-a", {"quorum": {}}, {"quorum": BASE["quorum"]}),
    Cure(
        remedies.NO_WITNESS_VOTE, "fail-a", {"condition.witness_failed": True}, {"condition": None}
    ),
    Cure(
        remedies.WITNESS_LOST_TOO,
        "fail-site-east",
        SITES
        | {
            "san": {"site": "east", "luns": [{"name": "w", "size": "1GiB"}]},
            "quorum.witness": {"disk": "w"},
        },
        {"quorum": BASE["quorum"]},
    ),
    Cure(
        remedies.NODES_DOWN,
        "fail-a",
        THIRD_NODE | {"personality": "2008r2", "quorum": {}, "condition.down": ["c"]},
        {"condition": None},
    ),
    Cure(
        remedies.TOO_FEW_VOTES,
        "fail-a",
        THIRD_NODE | {"nodes.b.weight": 0, "nodes.c.weight": 0},
        {"nodes.b.weight": 1, "nodes.c.weight": 1},
    ),
    Cure(
        remedies.ONE_NETWORK,
        "fail-lan",
        {"networks.csv.role": "None"},
        {"networks.csv.role": "Cluster"},
    ),
    Cure(
        remedies.ONE_WITNESS,
        "fail-witness",
        {"quorum": {"mode": "DiskOnly", "witness": {"disk": "w"}}},
        {"quorum.mode": "NodeAndDiskMajority"},
    ),
]


def findings(cure, *changes):
    data = json.loads(json.dumps(BASE))
    for path, value in (pair for change in changes for pair in change.items()):
        *parents, key = path.split(".")
        part = data
        for parent in parents:
            part = part.setdefault(parent, {})
        part[key] = json.loads(json.dumps(value))
        if value is None:
            del part[key]
    topology = parse_topology(json.dumps(data))
    if not cure.case:
        return list(condition_findings(topology))
    (answer,) = answer_cases(topology, "lab", cases_of(topology, [cure.case]), cure.max_down_s)
    return answer.findings


@pytest.mark.parametrize("cure", CURES, ids=lambda cure: cure.remedy.heading)
def test_remedy_cures_its_case(cure):
    before = findings(cure, cure.fault)
    after = findings(cure, cure.fault, cure.change)

    assert cure.remedy in [finding.remedy for finding in before]
    assert cure.remedy not in [finding.remedy for finding in after]
    assert [finding for finding in after if finding.level is not Level.WARNING] == []


def test_every_remedy_has_a_cure():
    named = [value for value in vars(remedies).values() if isinstance(value, Remedy)]
    printed = {remedy for remedy in (*REMEDIES.values(), *named) if remedy.is_cure}

    assert printed == {cure.remedy for cure in CURES}
