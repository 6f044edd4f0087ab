"""A topology's condition, and the memory that its VMs need to start."""

import pytest

from cli.errors import RequestRefused
from lab.common.errors import TopologyError
from lab.topology.topology import dump_topology, parse_topology
from lab.verify.simulation.topology.api import run_client
from lab.verify.simulation.topology.cluster import TopologyCluster

LAB = """
name: lab
networks: {lan: {subnet: 10.0.1.0/24}, csv: {subnet: 10.0.2.0/24}}
nodes: {a: {memory: 8GiB, memory_reserve_mb: 1024}, b: }
"""
TOO_MANY = "vms: {x: {memory: 5GiB, node: a}, y: {memory: 5GiB, node: a, start: false}}\n"


@pytest.mark.parametrize(
    ("lines", "problem"),
    [
        ("condition: {down: [c]}", "unknown member 'c'"),
        ("condition: {down: [a, b]}", "all nodes are down"),
        ("condition: {down: [a], paused: [A]}", "down and paused"),
        ("condition: {dwon: [a]}", "did you mean 'down'"),
        ("condition: {witness_failed: true}", "has no witness"),
        ("condition: {failed_links: {a: [wan]}}", "no link to 'wan'"),
        ("condition: {down: [a]}\nvms: {x: {memory: 1GiB, node: a}}", "which is down"),
        ("not_carried_over: [{message: m, unknown: all}]", "storage-paths"),
        ("vms: {x: {memory: 8GiB, node: a}}", "it has 7GiB"),
        (TOO_MANY, "need 10GiB"),
    ],
)
def test_impossible_topology_is_refused_with_its_cause(lines, problem):
    with pytest.raises(TopologyError, match=problem):
        parse_topology(LAB + lines)


def test_new_keys_are_dumped_only_where_they_are_used():
    lines = (
        "condition: {failed_links: {A: [CSV]}}\nnot_carried_over: [{message: m, unknown: files}]"
    )
    topology, plain = parse_topology(LAB + lines), parse_topology(LAB).model_dump()

    assert parse_topology(dump_topology(topology)) == topology
    assert topology.condition.links == [("a", "csv")]
    assert not {"condition", "not_carried_over", "memory_reserve_mb"} & {
        *plain,
        *plain["nodes"]["b"],
    }


@pytest.mark.parametrize("line", ["strict: true", "properties: {OfflineVmsHoldMemory: 0}"])
def test_vm_that_is_off_takes_no_memory_until_it_starts(line):
    cluster = TopologyCluster(0, parse_topology(LAB + TOO_MANY + line))
    cluster.start()

    async def check(api):
        assert (await api.get("/nodes"))[0]["memory_free_bytes"] == 2 << 30
        with pytest.raises(RequestRefused) as refusal:
            await api.post("/vms/y/start")
        assert refusal.value.code == "no-memory"
        await api.patch("/vms/y", {"memory": "6GiB"})
        await api.patch("/vms/y", {"memory": "2GiB"})
        assert (await api.post("/vms/y/start"))["node"] == "a"

    run_client(cluster, check)
