"""Each starting state really hinders what it is meant to hinder. They share one lab."""

import contextlib

import pytest

from cli.errors import RequestRefused
from lab.common.polling import until
from lab.process.home import Home
from lab.topology.topology import parse_topology
from windows.rehearsal.faults.injector import Injector
from windows.rehearsal.faults.starting_states import (
    NoRoom,
    NoShutdown,
    VmOff,
    VmPinned,
    WitnessFailed,
)
from windows.rehearsal.faults.storage import VolumeFull
from windows.rehearsal.labs import new_cluster
from windows.rehearsal.observer import ClusterObserver

WITHIN_S = 120
TOPOLOGY = """
name: states
timing: {delay: 500ms, threshold: 20}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
quorum: {witness: {disk: quorum}}
san: {luns: [{name: quorum, size: 64MiB}, {name: data, size: 8GiB, use: volume}]}
vms:
  vm1: {memory: 8MiB, node: node1}
  vm2: {memory: 8MiB, node: node1}
  stopped: {memory: 64MiB, node: node2, start: false}
"""


async def refusal_of(request):
    with pytest.raises(RequestRefused) as refused:
        await request
    return refused.value.code


async def test_each_starting_state_has_its_effect(tmp_path):
    topology = WitnessFailed().adapt(parse_topology(TOPOLOGY))
    async with (
        new_cluster(topology, Home(tmp_path / "home")) as cluster,
        contextlib.AsyncExitStack() as resources,
    ):
        api = cluster.api
        observer = ClusterObserver(cluster, lease_s=topology.clocks.grant_s)

        async def is_at_rest():
            return await observer.look() or None

        injector = Injector(
            cluster=cluster,
            topology=topology,
            resources=resources,
            settle=lambda: until("the cluster did not settle", is_at_rest, WITHIN_S),
            kill_script=None,
        )
        await injector.settle()

        await WitnessFailed().arm(injector)
        assert not (await api.get("/quorum"))["witness"]["counted"]

        await VmPinned(vm="vm1").arm(injector)
        move = api.post("/vms/vm1/migrate", {"to": "node2"})
        assert await refusal_of(move) == "not-possible-owner"

        await NoRoom(node="node1").arm(injector)
        assert await refusal_of(api.post("/vms/vm2/migrate", {"to": "node2"})) == "no-memory"
        assert (await api.get("/nodes/node2"))["memory_reserve_mb"] == 1024

        await VolumeFull().arm(injector)
        creation = api.post("/vhds", {"path": "Volume1/new.vhd", "size": "4MiB"})
        assert await refusal_of(creation) == "no-space"

        await NoShutdown(vm="vm2").arm(injector)
        assert await refusal_of(api.post("/vms/vm2/shut-down", {})) == "shutdown-disabled"

        await VmOff(vm="vm2").arm(injector)
        assert (await api.get("/vms/vm2"))["power_state"] == "Off"
