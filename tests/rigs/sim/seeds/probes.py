"""Liveness probes: single faults and requests whose outcome is certain on a healthy cluster.

Under overlapping faults hardly any outcome is certain, so a storage seed runs a probe after it has
recovered, on whatever keys, epochs, owners and connections the faults have left. A probe returns
False, having changed nothing, if the cluster does not suit it.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from random import Random
from typing import Any

from agent.storage.csv.client import Phase
from coordinator.requests import Accepted, Request, Response
from coordinator.vms.group_operations import MoveGroup, SetGroup
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.cuts import Cut
from lab.verify.simulation.storage.san import PORTALS
from lab.verify.simulation.violation import Violation
from protocol.names import NodeName, VmName
from protocol.windows.personalities import Feature
from tests.rigs.sim.faults.storage import LosePath, PreemptKey, StallPath
from tests.rigs.sim.invariants import liveness
from tests.rigs.sim.seeds.releases import functional_level

ANSWER_S = 10.0
REDIRECT_S = 20.0


def cut_redirected_network(cluster: SimCluster, random: Random) -> bool:
    """L11: cut the network that carries a VM's redirected I/O. TCP reports nothing."""
    vms = [vm for vm in _vms(cluster) if _host(cluster, vm) != _disk(cluster, vm)["owner"]]
    if len(cluster.networks) < 2 or not vms:
        return False
    vm = random.choice(vms)
    node, owner = _host(cluster, vm), _disk(cluster, vm)["owner"]
    agent = cluster.machines[node].agent
    assert agent is not None
    assert agent.disks is not None
    client = agent.disks.find_client(_disk(cluster, vm)["volume"])
    assert client is not None
    cluster.net.noise = replace(cluster.net.noise, timeout_s=math.inf)
    lost_paths = LosePath(cluster, node)
    lost_paths.inject()
    if not liveness.holds_within(
        cluster, REDIRECT_S, lambda: client.machine.phase is Phase.REDIRECTED
    ):
        raise Violation("L11", f"{node} has not redirected its I/O in {REDIRECT_S:g} s")
    cut = Cut(cluster, ((client.network, owner, node), (client.network, node, owner)))
    cut.inject()
    liveness.check_io_continues(cluster, vm)
    cut.heal()
    lost_paths.heal()
    return True


def kill_volume_owner(cluster: SimCluster, random: Random) -> bool:
    """L12: kill a node that runs a VM and owns its volume. The VM prefers one of the others."""
    vms = [vm for vm in _vms(cluster) if _host(cluster, vm) == _disk(cluster, vm)["owner"]]
    if len(cluster.machines) < 3 or not vms:
        return False
    vm = random.choice(vms)
    node = _host(cluster, vm)
    preferred = random.choice(sorted(cluster.machines.keys() - {node}))
    _ask(cluster, SetGroup(vm, (("PreferredOwners", (node, preferred)),)))
    if functional_level(cluster).supports(Feature.COMPUTE_RESILIENCY):
        _ask(cluster, SetGroup(vm, (("ResiliencyPeriod", 10),)))
    cluster.machines[node].kill()
    liveness.check_failover(cluster, vm, preferred)
    cluster.machines[node].start()
    return True


def move_to_anti_affinity_peer(cluster: SimCluster, random: Random) -> bool:
    """L13: move a VM to a node that automatic placement would avoid."""
    vms = _vms(cluster)
    pairs = [(a, b) for a in vms for b in vms if _host(cluster, a) != _host(cluster, b)]
    if not pairs:
        return False
    vm, peer = random.choice(pairs)
    for group in (vm, peer):
        _ask(cluster, SetGroup(group, (("AntiAffinityClassNames", ("probe",)),)))
    _ask(cluster, MoveGroup(vm, _host(cluster, peer)))
    liveness.check_move(cluster, vm, _host(cluster, peer))
    return True


def preempt_key(cluster: SimCluster, random: Random) -> bool:
    """L14: preempt the key of a node that runs a VM, whose next write finds that out."""
    first = min(cluster.storage_checks.disks)
    vms = [vm for vm in _vms(cluster) if _disk(cluster, vm)["id"] == first]
    if not vms or not PreemptKey(cluster, node := _host(cluster, random.choice(vms))).inject():
        return False
    liveness.check_disks_regained(cluster, node)
    return True


def lose_one_path(cluster: SimCluster, random: Random) -> bool:
    """L15: cut or stall one of the two paths between a VM's node and the SAN."""
    if not (vms := _vms(cluster)):
        return False
    vm, portal = random.choice(vms), random.randrange(PORTALS)
    node = _host(cluster, vm)
    is_silent = random.random() < 0.5
    fault = StallPath(cluster, node, portal) if is_silent else LosePath(cluster, node, [portal])
    fault.inject()
    liveness.check_path_failover(cluster, vm)
    fault.heal()
    return True


PROBES: dict[str, Callable[[SimCluster, Random], bool]] = {
    "L11": cut_redirected_network,
    "L12": kill_volume_owner,
    "L13": move_to_anti_affinity_peer,
    "L14": preempt_key,
    "L15": lose_one_path,
}


def run_probe(cluster: SimCluster, first: int) -> str:
    """Run the first suitable probe from position `first` on. Return its invariant, or ""."""
    noise, random, names = cluster.net.noise, cluster.world.stream("probes"), list(PROBES)
    cluster.net.noise = replace(noise, loss=0.0)  # lost heartbeats could be a second fault
    try:
        for position in range(first, first + len(names)):
            name = names[position % len(names)]
            cluster.log(f"# probe for {name}")
            if PROBES[name](cluster, random):
                return name
        return ""
    finally:
        cluster.net.noise = noise


def _vms(cluster: SimCluster) -> list[VmName]:
    return sorted(vm for vm, copies in cluster.checker.running().items() if copies)


def _host(cluster: SimCluster, vm: VmName) -> NodeName:
    return NodeName(cluster.checker.vms[vm]["owner"])


def _disk(cluster: SimCluster, vm: VmName) -> Mapping[str, Any]:
    volume = cluster.checker.vms[vm]["spec"]["home"]
    return next(row for row in cluster.storage_checks.disks.values() if row["volume"] == volume)


def _ask(cluster: SimCluster, request: Request) -> None:
    answers: list[Response] = []
    cluster.submit(request, answers.append)
    cluster.world.run_while(lambda: not answers, cluster.world.now + ANSWER_S, 0.01)
    if not (answers and isinstance(answers[0], Accepted)):
        raise AssertionError(f"a healthy cluster did not accept {request}: {answers}")
