"""Check that all faults have healed, by inspecting the cluster and not the fault objects."""

from collections.abc import Iterator

from lab.simulation.cluster import SimCluster
from lab.simulation.witness import SimWitness
from protocol.units import plural


def wounds(cluster: SimCluster) -> list[str]:
    """Return a message for each fault that is still in effect."""
    return [*_of_wires(cluster), *_of_programs(cluster), *_of_storage(cluster)]


def _of_wires(cluster: SimCluster) -> Iterator[str]:
    net, setting = cluster.net, cluster.setting
    if net.cuts:
        yield f"still cut: {plural(net.cuts, 'network path')}"
    if net.longer_s:
        yield f"still delayed: {plural(len(net.longer_s), 'network path')}"
    if net.weather != setting.weather:
        yield "the network is still faulty"
    if cluster.pages_per_s != setting.pages_per_s:
        yield "bandwidth is still limited"


def _of_programs(cluster: SimCluster) -> Iterator[str]:
    for node, machine in cluster.machines.items():
        if machine.agent is None:
            yield f"{node} is not running"
        elif machine.agent.frozen or machine.workers_frozen:
            yield f"{node} is still paused"
        if machine.clock.rate != machine.clock.own_rate:
            yield f"the clock of {node} is still drifting"
    running = [place.process for place in cluster.coordinators.values() if place.process]
    if not running:
        yield "no coordinator is running"
    elif any(process.frozen for process in running):
        yield "a coordinator is still paused"


def _of_storage(cluster: SimCluster) -> Iterator[str]:
    for name, place in cluster.coordinators.items():
        if place.store.is_out or place.store.trouble != cluster.setting.trouble:
            yield f"the store connection of {name} is still faulty"
    for path, witness in cluster.witnesses.items():
        if witness.is_down or witness.trouble is not SimWitness.CALM:
            yield f"the witness at {path} is still down or faulty"
    if cluster.san is not None and not cluster.san.is_well:
        yield "the SAN is still down, slow or cut off"
