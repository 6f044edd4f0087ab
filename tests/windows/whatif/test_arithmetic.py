"""Where plain arithmetic can decide, `hvlab whatif` gives no false pass and no false failure."""

import itertools
import json
import os
from collections import Counter
from random import Random

import pytest

from lab.topology.topology import parse_topology
from tests.windows.whatif import arithmetic
from tests.windows.whatif.arithmetic import GIB, PASS, UNDECIDED
from windows.whatif.answers import answer_cases
from windows.whatif.cases import cases_of

pytestmark = pytest.mark.slow

SEEDS = range(int(os.environ.get("HVLAB_WHATIF_SEEDS", "16")))
CASES_PER_SEED = 4
PERSONALITIES = ("2008r2", "2012r2", "2022")
QUORUMS = (
    {"mode": "NodeMajority"},
    {"mode": "NodeAndFileShareMajority", "witness": {"share": "w"}},
    {"mode": "NodeAndDiskMajority", "witness": {"disk": "w"}},
)


def random_node(random, number, carried):
    return {
        "memory": random.choice([16, 24, 64]) * GIB,
        "memory_reserve_mb": 2048,
        "logical_processors": random.choice([4, 8]),
        "site": f"s{number % 2}",
        "switches": ["out"],
        "uplinks": {"out": {"adapters": random.choice([1, 1, 2]), "networks": carried}},
    }


def random_vm(random, node, nodes):
    size = random.randint(1, 5) * GIB
    vm = {"node": node, "memory": size, "switch": "out"}
    vm["processor_count"] = nodes[node]["logical_processors"] if random.random() < 0.2 else 1
    if random.random() < 0.3:
        vm |= {"memory": GIB, "dynamic_memory": True, "memory_demand": size}
    elif random.random() < 0.3:
        vm["memory"] = 7 * GIB
    if random.random() < 0.1:
        vm["resource"] = {"PossibleOwners": sorted({node, random.choice(list(nodes))})}
    return vm


def random_cluster(random):
    networks = {
        "lan": {"subnet": "10.0.1.0/24", "gateway": True},
        "iscsi": {"subnet": "10.0.3.0/24", "role": "None"},
    }
    if random.random() < 0.5:
        networks["csv"] = {"subnet": "10.0.2.0/24"}
    carried = ["lan", "csv"] if "csv" in networks and random.random() < 0.4 else ["lan"]
    count = random.choice([2, 2, 3, 4])
    nodes = {f"n{number}": random_node(random, number, carried) for number in range(count)}
    down = list(nodes)[-1:] if count > 2 and random.random() < 0.3 else []
    hosts = [node for node in nodes if node not in down]
    if random.random() < 0.2:
        private = nodes[hosts.pop()]
        del private["uplinks"]
        private["switch_types"] = {"out": "Private"}
    vms = {
        node + letter: random_vm(random, node, nodes)
        | {"start": letter == "a" or random.random() < 0.7}
        for node, letter in itertools.product(hosts, "ab")
    }
    quorum = random.choice(QUORUMS)
    return {
        "name": "random",
        "personality": random.choice(PERSONALITIES),
        "timing": {"delay": "2s", "threshold": 3},
        "networks": networks,
        "quorum": quorum,
        "sites": {"s0": {}, "s1": {}},
        "nodes": nodes,
        "san": {
            "bus": random.choice(["iSCSI", "iSCSI", "SAS"]),
            "networks": random.choice([["iscsi"], ["lan"], ["iscsi", "lan"]]),
            "luns": [{"name": "data", "size": GIB, "use": "volume"}, {"name": "w", "size": GIB}],
        },
        "vms": vms,
        "condition": {
            "down": down,
            "paused": hosts[:1] if random.random() < 0.15 else [],
            "witness_failed": "witness" in quorum and random.random() < 0.2,
        },
    }


def choose_cases(random, cluster, seen):
    """Return the expected verdicts of a few cases, of the sorts that were tried least."""
    by_sort = {}
    events = list(arithmetic.events(cluster).items())
    for name, event in random.sample(events, len(events)):
        expected = arithmetic.verdict(cluster, event)
        is_split = len(arithmetic.groups(cluster, event)) > 1
        if expected != UNDECIDED:
            by_sort[expected, event.kind if expected == PASS else "", is_split] = name
    sorts = sorted(by_sort, key=seen.__getitem__)[:CASES_PER_SEED]
    seen.update(sorts)
    return {by_sort[sort]: sort[0] for sort in sorts}


def test_verdict_is_that_of_arithmetic():
    seen, wrong = Counter(), []
    for seed in SEEDS:
        random = Random(seed)
        cluster = random_cluster(random)
        expected = choose_cases(random, cluster, seen)
        topology = parse_topology(json.dumps(cluster))
        for answer in answer_cases(topology, "t", cases_of(topology, list(expected))):
            reason = expected[answer.case.name]
            if answer.verdict.value != ("pass" if reason == PASS else "fail"):
                causes = [finding.cause for finding in answer.findings]
                wrong.append(f"seed {seed}, {answer.case.name}: expected {reason}, got {causes}")

    assert not wrong, "\n".join(wrong)
    obstacles = {"votes", "witness", "paths", "owners", "processors", "switch", "memory"}
    assert {reason for reason, _, _ in seen} >= {*obstacles, "choice of votes"}
    kinds = {"node", "link", "network", "witness", "drain", "site", "maintenance"}
    assert {kind for _, kind, _ in seen} >= kinds
    assert seen[PASS, "link", True] > 0
